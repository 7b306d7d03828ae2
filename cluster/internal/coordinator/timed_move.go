package coordinator

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// returnTimeout is how long the move back is retried before the group is left on the current owner.
const returnTimeout = 10 * time.Minute

// decideTimedMove ends a timed move. The move back has the same time limit, so no constraint is
// left behind.
func (c *Coordinator) decideTimedMove(name string, g *state.Group) {
	move := g.TimedMove
	if move == nil {
		return
	}
	key := fmt.Sprintf("%s %d", name, move.Index)
	limit := move.For
	if c.log.State.PreparesSwitchover(g) { // the time counts from the end of the preparation, which has a timeout of its own
		key += " switchover"
		limit = max(limit, returnTimeout)
	}
	since := c.timedMoves.Start(name, key, c.Now)
	if !c.SurelyElapsed(since, limit) || c.log.State.Frozen(g) {
		return
	}

	req := api.Request{
		ID: "end of move " + key, Verb: api.RequestClear, Group: name,
		Node: cmp.Or(g.Moved, move.Home), By: "haven", Ends: move.Index,
	}
	if move.Home != "" && g.Owner != move.Home && g.Moved != move.Home {
		back := req
		back.Verb = api.RequestMove
		back.Node = move.Home
		back.For = move.For
		if c.whyEvictionRefused(&back) == "" && c.checkMove(&back) == nil && !c.awaitsJob(g) {
			req = back
		} else if !c.SurelyElapsed(since, move.For+returnTimeout) {
			return
		}
	}
	c.proposeOnce(&state.RequestRecord{Request: req})
}
