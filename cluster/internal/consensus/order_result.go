package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// OrderResult returns the answer to an order that is in the log.
func (l *Log) OrderResult(o *api.Order) *api.OrderResult {
	res := &api.OrderResult{Text: "done", Bare: true, Index: l.Applied, Node: o.Node, Alone: l.Alone()}
	if o.Verb == api.OrderMove && o.Node != "" {
		res.Text = fmt.Sprintf("moving %s to %s", o.Group, o.Node)
		res.Bare = false
	}
	if o.Loses != "" {
		res.Warn("; this loses " + o.Loses)
	}
	if i := slices.IndexFunc(l.State.Refused, func(r api.Refusal) bool { return r.ID == o.ID }); i >= 0 {
		refusal := l.State.Refused[i].Result
		return &refusal
	}
	switch o.Verb {
	case api.OrderConfig:
		res.Active = l.State.Digest == o.Digest
	case api.OrderDrain, api.OrderDisable, api.OrderEnable:
		res.Bare = false
		res.Unchanged = l.State.ChangedNothing(o.ID)
		res.Text = serverOrderReply(o, res.Unchanged)
	}
	if res.Alone {
		res.Warn("; stored on this node only, because its peer is offline")
	}
	return res
}

// serverOrderReply returns the reply to an order about a server.
func serverOrderReply(o *api.Order, unchanged bool) string {
	where := state.InDirector(o.Director)
	undo := api.UndoServer(o)
	switch {
	case unchanged && o.Verb == api.OrderDrain:
		return fmt.Sprintf("%s is already drained%s", o.Server, where)
	case unchanged && o.Verb == api.OrderDisable:
		return fmt.Sprintf("%s is already disabled%s", o.Server, where)
	case unchanged:
		return fmt.Sprintf("nothing to undo: no operator has drained or disabled %s%s", o.Server, where)
	case o.Verb == api.OrderDrain:
		return fmt.Sprintf("%s is drained%s: it gets no new connections, existing ones continue; undo: %s",
			o.Server, where, undo)
	case o.Verb == api.OrderDisable:
		return fmt.Sprintf("%s is disabled%s: it is removed from the IPVS table immediately; undo: %s", o.Server, where, undo)
	}
	return fmt.Sprintf("%s is enabled%s: it receives traffic while its checks pass", o.Server, where)
}
