package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/control/server"
	"haven/internal/process"
	"haven/problem"
)

var (
	hostnameChanged = problem.Declare("hostname-changed", problem.Kind{
		Meaning: "The host name of a running node has changed, and no longer matches the node's name in the cluster.",
		Advice:  "Restore the host name. To rename a node, see [changing nodes](../how-to/nodes.md).",
	})
	cannotListen = problem.Declare("cannot-listen", problem.Kind{
		Meaning: "A node cannot open the port for its metrics or its status page.",
		Advice: "Run `ss -ltnp` on the node to see whether another process uses the port. Stop that process, or configure another " +
			"address or port.",
	})
)

const (
	// machineInterval is the time between two inspections of the machine while it has a problem, or the status changes.
	machineInterval = time.Second
	// idleMachineInterval is the time between two inspections while the machine has no problem and the status is
	// unchanged.
	idleMachineInterval = 10 * time.Second
)

// watchMachine inspects the machine until ctx ends. It looks sooner after a change of the status, because most problems
// of the machine either follow a new configuration or take a link down.
func (d *daemon) watchMachine(ctx context.Context) {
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
		changed = d.published.Changed()
		if d.inspectMachine() {
			interval = machineInterval
			changed = nil
		}
	}
}

// inspectMachine looks for the problems that cause no event, and reports whether it has found any. It may run every
// second, so it must not read files or run programs.
func (d *daemon) inspectMachine() bool {
	node := d.self.node
	active := &d.published.Active().Config
	found := slices.Concat(
		missingAddresses(d.settings, active, node),
		closedPort(node, "metrics", d.metricsPort),
		closedPort(node, "page", d.pagePort))
	d.problems.Set("machine", found...)
	return len(found) > 0
}

// inspectIdentity compares the hostname and the key file with those that the daemon uses.
func inspectIdentity(d *daemon) {
	d.problems.Set("hostname", changedHostname(d.settings, d.self.node)...)
	d.keys.Inspect()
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

// closedPort finds a port that cannot listen. key is the port's name in the configuration.
func closedPort(node, key string, port *server.Port) []problem.Problem {
	reason := port.Problem()
	if reason == "" {
		return nil
	}
	return []problem.Problem{{
		Code:     cannotListen,
		Part:     key,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("node %s cannot open its %s port", node, key),
		Cause:    reason,
		Fix:      "configure another address or port\nto see which process uses the port, on " + node + ": ss -ltnp",
	}}
}

// logKeyProblems logs what is wrong with the keys when the daemon starts.
func (d *daemon) logKeyProblems() {
	for _, p := range slices.Concat(d.keys.CheckWitnessKey(), d.keys.Inspect()) {
		d.log.Warn(p.OneLine(), "fix", p.Fix)
	}
}
