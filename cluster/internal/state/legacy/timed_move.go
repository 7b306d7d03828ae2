package legacy

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// TimedMove is a move in force that has a time limit.
type TimedMove struct {
	Index uint64        `json:"index"` // its entry
	Home  string        `json:"home"`  // where the group ran before
	For   time.Duration `json:"for"`
}

// hasTimedMove reports whether the timed move of that entry is still in force.
func (g *Group) hasTimedMove(index uint64) bool {
	return g != nil && g.TimedMove != nil && g.TimedMove.Index == index
}

// setTimedMove records a move's time limit, and returns a text for the history. before is the timed
// move that this one replaces.
func (g *Group) setTimedMove(index uint64, o *api.Request, before *TimedMove) string {
	if o.For <= 0 {
		return ""
	}
	g.TimedMove = &TimedMove{Index: index, Home: cmp.Or(g.Owner, g.Last), For: o.For}
	if o.Ends > 0 {
		g.TimedMove.Home = before.Home
		return ": moving back"
	}
	return fmt.Sprintf(" for %s, then back to %s", config.FormatDuration(o.For), g.TimedMove.Home)
}
