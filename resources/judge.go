package resources

import (
	"context"
	"errors"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/config"
	"haven/process"
)

const (
	// judgeTime is how long an agent may take to say what a copy is worth.
	judgeTime = 5 * time.Second
	// judgeEvery is the time between two questions what a copy is worth.
	judgeEvery = 3 * time.Second
	// judgeSoon is the same while this node alone has the newest data: until it has
	// said that this is over, nobody else could take the group over.
	judgeSoon = time.Second
)

// judgeCopies asks the agents that know it what this node's copies of the groups'
// data are worth, whether they run here or not, and delivers what they say, until
// the context ends. Without anything to ask about it sleeps until the configuration
// is another.
func (m *Manager) judgeCopies(ctx context.Context, v View) {
	var seen *config.Cluster
	var judged []config.Group
	for ctx.Err() == nil {
		changed := v.Changed()
		if c, _ := v.Config(); c != seen {
			seen, judged = c, m.judged(c)
		}
		wait := judgeEvery
		for _, g := range judged {
			for _, r := range g.Resources {
				s, ok := m.judge(ctx, g.Name, r)
				if ctx.Err() != nil {
					return
				}
				if s.Sole != "" {
					wait = judgeSoon
				}
				if ok { // also what has been told: the core may not have had the group then
					m.o.Deliver(cluster.Judged{Group: g.Name, Resource: r.Name, Standing: cluster.Standing(s)})
				}
			}
		}
		again := (<-chan time.Time)(nil)
		if len(judged) > 0 {
			again, changed = time.After(wait), nil
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// judged are the groups this node may run, with those of their resources that
// there is something to ask about.
func (m *Manager) judged(c *config.Cluster) []config.Group {
	var all []config.Group
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, m.o.Node) {
			continue
		}
		g.Resources = slices.DeleteFunc(slices.Clone(g.Resources), func(r config.Resource) bool {
			_, ok := m.agent(r.Agent).(agents.Replicated)
			return !ok
		})
		if len(g.Resources) > 0 {
			all = append(all, g)
		}
	}
	return all
}

// judge asks what this node's copy of a resource is worth; ok is false where its
// agent has no opinion. It changes nothing, and may run beside an operation of the
// same resource.
func (m *Manager) judge(ctx context.Context, group string, r config.Resource) (s agents.CopyState, ok bool) {
	judge, ok := m.agent(r.Agent).(agents.Replicated)
	if !ok {
		return s, false
	}
	ctx, cancel := context.WithTimeout(ctx, judgeTime)
	defer cancel()
	// Its programs are no operation's: they are killed when it ends, whatever it started.
	runner := transient{Programs{Purpose: "judge"}}
	return judge.CopyState(ctx, &agents.Call{Group: group, Resource: r, Runner: runner, Log: m.o.Log}), true
}

// transient runs programs of which nothing may stay.
type transient struct{ Programs }

// Spawn is refused: nothing may stay.
func (transient) Spawn(context.Context, process.Command) (int, error) {
	return 0, errNothingStays
}

var errNothingStays = errors.New("start a program: nothing may stay running after a question")
