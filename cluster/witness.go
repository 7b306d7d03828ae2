package cluster

import (
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// refuseOnWitness is the answer to every order that is given on a witness.
func (c *Core) refuseOnWitness() api.OrderResult {
	var nodes []string
	for _, n := range c.consensus.Config().Nodes {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	return *state.Refuse(api.CodeNoPermission, "%s is a witness, which gives no orders and changes no configuration: run this command on %s",
		c.step.Self, strings.Join(nodes, " or "))
}
