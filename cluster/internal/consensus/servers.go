package consensus

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// serverOrderReply returns the reply to an order about a server.
func serverOrderReply(o *api.Order, unchanged bool) string {
	where := state.InDirector(o.Director)
	undo := api.UndoServer(o)
	switch {
	case unchanged && o.Verb == api.OrderDrain:
		return fmt.Sprintf("%s is drained already%s", o.Server, where)
	case unchanged && o.Verb == api.OrderDisable:
		return fmt.Sprintf("%s is disabled already%s", o.Server, where)
	case unchanged:
		return fmt.Sprintf("nothing to undo: no order has drained or disabled %s%s", o.Server, where)
	case o.Verb == api.OrderDrain:
		return fmt.Sprintf("%s is drained%s: it gets no new connections, existing ones continue; undo: %s", o.Server, where, undo)
	case o.Verb == api.OrderDisable:
		return fmt.Sprintf("%s is disabled%s: it is out of the table at once; undo: %s", o.Server, where, undo)
	}
	return fmt.Sprintf("%s is enabled%s: it serves while its checks pass", o.Server, where)
}
