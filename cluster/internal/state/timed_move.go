package state

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// A move can have a time limit. The cluster itself then moves the group back, even if the
// client that gave the order is gone.

// TimedMove is a move in force that has a time limit.
type TimedMove struct {
	Index uint64        `json:"index"` // its entry
	Home  string        `json:"home"`  // where the group ran before
	For   time.Duration `json:"for"`
	// Stopped is the resource that a drill stops on Home. Noticed means that the cluster has
	// counted a failure of it, or restarted the group, since.
	Stopped string `json:"stopped,omitempty"`
	Noticed bool   `json:"noticed,omitempty"`
}

// hasTimedMove reports whether the timed move of that entry is still in force.
func (g *Group) hasTimedMove(index uint64) bool {
	return g != nil && g.TimedMove != nil && g.TimedMove.Index == index
}

// setTimedMove records a move's time limit, and returns a text for the history. before is the timed
// move that this one replaces.
func (g *Group) setTimedMove(index uint64, o *api.Order, before *TimedMove) string {
	if o.For <= 0 {
		return ""
	}
	g.TimedMove = &TimedMove{Index: index, Home: cmp.Or(g.Owner, g.Last), For: o.For, Stopped: o.Resource}
	if o.Ends > 0 {
		g.TimedMove.Home = before.Home
		return ": moving back"
	}
	return fmt.Sprintf(" for %s, then back to %s", config.FormatDuration(o.For), g.TimedMove.Home)
}

// markDrillNoticed records that the resource of a drill, if there is one, will be started again.
func (g *Group) markDrillNoticed() {
	if g.TimedMove != nil {
		g.TimedMove.Noticed = true
	}
}
