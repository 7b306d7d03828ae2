package daemon

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/cmd/havend/startup"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// inspectMachineTimeout is how long a status waits for the key file.
const inspectMachineTimeout = 200 * time.Millisecond

// machineWatch caches the result of inspectMachine, which may hang on a file.
type machineWatch struct {
	mu       sync.Mutex
	problems []problem.Problem
	running  chan struct{} // closed when the inspection in progress ends; nil: there is none
}

// check starts inspect unless it is still running, and returns its result. After inspectMachineTimeout it returns
// the previous result.
func (w *machineWatch) check(inspect func() []problem.Problem) []problem.Problem {
	done := w.start(inspect)
	select {
	case <-done:
	case <-time.After(inspectMachineTimeout):
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.problems)
}

func (w *machineWatch) start(inspect func() []problem.Problem) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running != nil {
		return w.running
	}

	done := make(chan struct{})
	w.running = done
	go func() {
		found := inspect()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.problems = found
		w.running = nil
		close(done)
	}()
	return done
}

func (d *daemon) logMachineProblems() {
	for _, p := range d.keys.CheckWitnessKey() {
		d.log.Warn(oneLine(p))
	}
	for _, p := range d.inspectMachine() {
		d.log.Warn(p.OneLine(), "fix", p.Fix)
	}
}

// inspectMachine returns problems if the key file or the host name differ from those that the daemon uses.
func (d *daemon) inspectMachine() (found []problem.Problem) {
	s, node := d.settings, d.self.node
	found = d.keys.Inspect()
	if host := s.MismatchedHostName(node); host != "" {
		// Haven does not need the host name any more, so this alone leaves the status OK.
		p := problem.Problem{
			Level:    problem.OK,
			Fix:      "hostname " + node,
			Headline: fmt.Sprintf("the hostname of node %s has changed to %s", node, host),
		}
		if usesDRBD(&d.view.Active().Config, node) {
			p.Level = problem.Warn
			p.Impact = "DRBD identifies its resources by hostname"
		}
		found = append(found, p)
	}
	return found
}

// usesDRBD reports whether a group with a DRBD resource may run on a node.
func usesDRBD(c *config.Cluster, node string) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		hasDRBD := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == "drbddisk" })
		return hasDRBD && slices.Contains(g.Nodes, node)
	})
}

// watchAddresses tells the core which of its own addresses this machine lacks. The links do not show
// that: a running daemon keeps a former address until it has the new one.
func (d *daemon) watchAddresses(ctx context.Context) {
	reported := ""
	for process.Tick(ctx, time.Second) == nil {
		own, _ := d.view.Active().Config.Node(d.self.node)
		var needed []string
		for _, at := range d.settings.Listen.BindAddresses(&own, 0) {
			if !at.Addr().IsUnspecified() {
				needed = append(needed, at.Addr().String())
			}
		}
		if missing := startup.MissingAddresses(needed); missing != reported {
			reported = missing
			d.inbox.put(protocol.AddressState{Missing: missing})
		}
	}
}
