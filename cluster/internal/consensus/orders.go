package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
)

const StoredHere = "; stored on this node only, because the other one is away"

// OrderResult is the answer to an order that is in the log.
func (l *Log) OrderResult(o *api.Order) *api.OrderResult {
	res := &api.OrderResult{Text: "done", Bare: true, Index: l.Applied, Node: o.Node, Alone: l.Alone()}
	if o.Verb == api.OrderMove && o.Node != "" {
		res.Text = fmt.Sprintf("%s moves to %s", o.Group, o.Node)
		res.Bare = false
	}
	if o.Loses != "" {
		res.Warn("; this loses " + o.Loses)
	}
	switch o.Verb {
	case api.OrderConfig:
		if i := slices.IndexFunc(l.State.Refused, func(m api.Refusal) bool { return m.ID == o.ID }); i >= 0 {
			refusal := l.State.Refused[i].Result
			return &refusal
		}
		res.InForce = l.State.Digest == o.Digest
	case api.OrderDrain, api.OrderDisable, api.OrderEnable:
		res.Bare = false
		s := l.State
		if why := s.UnknownServer(&s.Config, api.ServerOrder{Director: o.Director, Server: o.Server}); why != "" {
			res.Code = api.CodeNoSuch
			res.Text = why // a new configuration has removed the server
			return res
		}
		res.Unchanged = s.ChangedNothing(o.ID)
		res.Text = serverOrderReply(o, res.Unchanged)
	}
	if res.Alone {
		res.Warn(StoredHere)
	}
	return res
}
