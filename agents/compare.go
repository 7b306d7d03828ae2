package agents

import (
	"context"

	"haven/config"
	"haven/problem"
)

// Comparer is a native agent that knows local settings which must be the same on all nodes of a group. It is asked about
// every group, because a unit or a script may run the same service.
type Comparer interface {
	// LocalSettings returns this node's settings for the group, or none. It changes nothing, and has the effort of a Survey.
	LocalSettings(ctx context.Context, g *config.Group, run RunFunc) []Settings
}

// RunFunc runs a read-only program and returns its standard output. ok is false if the program is missing, fails or
// times out.
type RunFunc = func(ctx context.Context, program string, args ...string) (text string, ok bool)

// Settings are the values of one kind on one node.
type Settings struct {
	Name   string            `json:"name"`   // in the plural, such as "NFS exports"
	Values map[string]string `json:"values"` // by what a message calls each; never a secret
	// Level, Impact and Fix describe a difference between two nodes.
	Level  problem.Level `json:"level"`
	Impact string        `json:"impact"`
	Fix    string        `json:"fix"`
}

// LocalSettings returns what all Comparers know about a group.
func (r *Registry) LocalSettings(ctx context.Context, g *config.Group, run RunFunc) (all []Settings) {
	for _, a := range r.options.Natives {
		if c, ok := a.(Comparer); ok {
			all = append(all, c.LocalSettings(ctx, g, run)...)
		}
	}
	return all
}
