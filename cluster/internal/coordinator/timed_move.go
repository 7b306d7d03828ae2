package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// returnTimeout is how long the move back is retried before the group is left where it is.
const returnTimeout = 10 * time.Minute

// decideReturn ends a timed move. The move back has the same time limit, so no constraint is
// left behind.
func (c *Coordinator) decideReturn(name string, g *state.Group) {
	v := g.TimedMove
	if v == nil {
		return
	}
	key := fmt.Sprintf("%s %d", name, v.Index)
	since := c.timedMoves.Start(key, c.Now)
	if !c.SurelyElapsed(since, v.For) || c.Log.State.Frozen(g) {
		return
	}
	if undoing := c.undoDrill(name, g); undoing {
		return
	}

	o := api.Order{ID: "end of move " + key, Verb: api.OrderClear, Group: name, Node: cmp.Or(g.Moved, v.Home), By: "haven", Ends: v.Index}
	if v.Home != "" && g.Owner != v.Home && g.Moved != v.Home {
		back := o
		back.Verb = api.OrderMove
		back.Node = v.Home
		back.For = v.For
		if c.mustStay(&back) == "" && c.checkMove(&back) == nil {
			o = back
		} else if !c.SurelyElapsed(since, v.For+returnTimeout) {
			return
		}
	}
	c.proposeOnce(&state.OrderRecord{Order: o})
}

// undoDrill undoes what a drill has done to a resource, even if the drill was killed. It restarts
// a group whose monitor has not noticed the stop, and forgets the failure, which could keep the group
// from going back. It reports whether there was anything to undo.
func (c *Coordinator) undoDrill(name string, g *state.Group) bool {
	v := g.TimedMove
	switch {
	case v.Stopped == "":
		return false
	case !v.Noticed && g.Owner == v.Home:
		o := api.Order{ID: fmt.Sprintf("end of drill %s %d", name, v.Index), Verb: api.OrderRestart, Group: name, By: "haven", Ends: v.Index}
		c.proposeOnce(&state.OrderRecord{Order: o})
	case slices.ContainsFunc(g.Failures, func(f api.Failure) bool { return f.Resource == v.Stopped && f.Node == v.Home }):
		r := &state.ExpireFailuresRecord{Group: name, Node: v.Home, Resource: v.Stopped,
			Reason: fmt.Sprintf("%s/%s: the failure on %s is forgotten: it was a drill", name, v.Stopped, v.Home)}
		c.proposeOnce(r)
	default:
		return false
	}
	return true
}
