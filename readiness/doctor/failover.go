package doctor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// agentRisks is only for a Surveyor: haven doctor has its findings with the configuration.
var agentRisks = check{find: checkAgents, code: agents.FailoverRisk, level: problem.Warn}

// affectedBy returns the machine with only those groups that the findings of a check would harm.
func (m *Machine) affectedBy(c check) *Machine {
	if c.affects == nil {
		return m
	}
	cluster := *m.Cluster
	cluster.Groups = slices.DeleteFunc(slices.Clone(cluster.Groups), func(g config.Group) bool { return !c.affects(m, &g) })
	narrowed := *m
	narrowed.Cluster = &cluster
	return &narrowed
}

// usesNIC reports whether a virtual IP of the group is on a network card. In a tunnel or a namespace, addresses move
// without the cloud's help.
func usesNIC(m *Machine, g *config.Group) bool {
	return slices.ContainsFunc(m.interfacesFor(g.Addresses()), func(i Interface) bool {
		stack := m.deviceStack(i.Name)
		return m.exists("/sys/class/net/" + stack[len(stack)-1] + "/device")
	})
}

// checkAgents asks the agents what would keep their resources from working after a failover.
func checkAgents(ctx context.Context, m *Machine) (found []problem.Problem) {
	if m.AgentRisks == nil {
		return nil
	}
	for _, g := range m.groups() {
		limited, cancel := context.WithTimeout(ctx, agentTimeout)
		for _, p := range m.AgentRisks(limited, g) {
			p.Fix = cmp.Or(p.Fix, "correct the error, then run haven configure verify")
			found = append(found, p)
		}
		cancel()
	}
	return found
}

// agentTimeout limits the agents of one group.
const agentTimeout = 10 * time.Second
