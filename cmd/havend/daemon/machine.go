package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/reporting"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

var hostnameChanged = problem.Declare("hostname-changed", problem.Kind{
	Meaning: "The host name of a running node has changed, and no longer matches the node's name in the cluster.",
	Advice:  "Restore the host name. To rename a node, see [changing nodes](../how-to/nodes.md).",
})

const (
	// machineInterval is the time between two inspections of the machine while it has a problem, or the status changes.
	machineInterval = time.Second
	// idleMachineInterval is the time between two inspections while the machine has no problem and the status is
	// unchanged.
	idleMachineInterval = 10 * time.Second
	// identityInterval is the time between two inspections of the hostname and the key file.
	identityInterval = 5 * time.Second
)

// machineWatch looks for the problems of this machine that cause no event.
type machineWatch struct {
	node  *node
	keys  *keys.Manager
	ports *reporting.Ports
}

// watch inspects the machine until ctx ends. It looks sooner after a change of the status, because most problems
// of the machine either follow a new configuration or take a link down.
func (m *machineWatch) watch(ctx context.Context) {
	interval := machineInterval
	var changed <-chan struct{}
	for {
		select {
		case <-time.After(process.UntilTick(interval)):
		case <-changed:
			interval = machineInterval
			changed = nil
			continue
		case <-ctx.Done():
			return
		}

		interval = idleMachineInterval
		changed = m.node.published.Changed()
		if m.inspect() {
			interval = machineInterval
			changed = nil
		}
	}
}

// inspect looks for the problems that cause no event, and reports whether it has found any. It may run every
// second, so it must not read files or run programs.
func (m *machineWatch) inspect() bool {
	n := m.node
	found := slices.Concat(missingAddresses(n.settings, &n.published.Active().Config, n.name), m.ports.Problems(n.name))
	n.problems.Set("machine", found...)
	return len(found) > 0
}

// watchIdentity calls inspectIdentity at an interval, until ctx ends.
func (m *machineWatch) watchIdentity(ctx context.Context) {
	for process.Tick(ctx, identityInterval) == nil {
		m.inspectIdentity()
	}
}

// inspectIdentity compares the hostname and the key file with those that the daemon uses.
func (m *machineWatch) inspectIdentity() {
	m.node.problems.Set("hostname", changedHostname(m.node.settings, m.node.name)...)
	m.keys.Inspect()
}

// missingAddresses finds the node's addresses that this machine lacks. The links do not reveal a missing address: a
// running daemon keeps a former address until it has the new one.
func missingAddresses(s *startup.Settings, c *config.Cluster, node string) []problem.Problem {
	own, _ := c.Node(node)
	var needed []string
	for _, at := range s.Listen.BindAddresses(&own, 0) {
		if !at.Addr().IsUnspecified() {
			needed = append(needed, at.Addr().String())
		}
	}
	missing := startup.MissingAddresses(needed)
	if missing == "" {
		return nil
	}
	return []problem.Problem{{
		Code:     api.ProblemAddressMissing,
		Part:     missing,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("node %s does not have its address %s", node, missing),
		Impact:   "that link will be down after the next start of its daemon",
		Fix:      "assign that address to " + node + " permanently\nor correct [nodes] in the configuration",
	}}
}

// changedHostname finds a hostname that is not the node's name. Haven no longer needs the hostname, so the mismatch
// alone leaves the status OK. An agent that depends on the hostname reports a problem of its own.
func changedHostname(s *startup.Settings, node string) []problem.Problem {
	host := s.MismatchedHostName(node)
	if host == "" {
		return nil
	}
	return []problem.Problem{{
		Code:     hostnameChanged,
		Level:    problem.OK,
		Headline: fmt.Sprintf("the hostname of node %s has changed to %s", node, host),
		Fix:      "on " + node + ": hostname " + node,
	}}
}

// logKeyProblems logs what is wrong with the keys when the daemon starts.
func (m *machineWatch) logKeyProblems() {
	for _, p := range slices.Concat(m.keys.CheckWitnessKey(), m.keys.Inspect()) {
		m.node.log.Warn(p.OneLine(), "fix", p.Fix)
	}
}
