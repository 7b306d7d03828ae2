package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// maxServerOrders limits the orders about servers, because every status update carries all
// of them.
const maxServerOrders = 1000

// checkServer checks an order about a real server, and normalises the server's name.
func (c *Coordinator) checkServer(o *api.Order) *api.OrderResult {
	if o.Server == "" {
		return state.Refuse(api.CodeUsage, "%s needs a server", o.Verb)
	}
	server, err := api.ParseServer(o.Server)
	if err != nil {
		return state.Refuse(api.CodeUsage, "%v", err)
	}
	o.Server = server
	s := c.log.State
	want := api.ServerOrder{Director: o.Director, Server: o.Server, Want: o.Verb}
	if reason := s.UnknownServer(&s.Config, want); reason != "" {
		return state.Refuse(api.CodeNoSuch, "%s", reason)
	}
	if len(s.ServerOrders.With(want)) > maxServerOrders {
		return state.Refuse(api.CodeUnsatisfied,
			"orders about %d servers are in force, which is the limit: enable some, or take them out of the configuration", maxServerOrders)
	}
	return nil
}
