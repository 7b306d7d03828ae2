package realserver

import (
	"context"
	"slices"

	"haven/agents"
	"haven/agents/address"
	"haven/config"
	"haven/problem"
)

// Diagnose warns unless a later resource of the group adds each address that this one removes from lo.
func (*Agent) Diagnose(_ context.Context, c *agents.Call) (warnings []problem.Problem) {
	addrs, err := config.LoopbackAddresses(c.Resource)
	if err != nil || c.Depth != agents.Review {
		return nil
	}
	g := c.Definition
	for _, a := range addrs {
		warnings = append(warnings, address.ForwardingLoops(c.Cluster, a)...)
		at := slices.IndexFunc(g.Resources, func(r config.Resource) bool {
			s, err := address.FromResource(r)
			return r.Address && err == nil && s.Addr == a
		})
		switch {
		case at < 0:
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s is not a virtual IP of the group: the node that runs the group would have it neither on lo nor on an "+
					"interface; add IPaddr::%s after it", a, a))
		case at < len(c.Earlier):
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s comes after %s in the line: for a moment the node has %s in both places; write realserver::%s before it",
				c.Resource.Name, g.Resources[at].Name, a, a))
		case address.HasLVSSupport(g.Resources[at]):
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s has lvs_support for %s already: the two conflict; use only one", g.Resources[at].Name, a))
		}
	}
	return warnings
}
