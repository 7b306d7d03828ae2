package main

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"haven/agents/standard"
	"haven/config"
	"haven/config/heartbeat"
	"haven/control/health"
	"haven/internal/network"
)

// otherHostName returns this machine's name if that does not stand for the node, and "" if it does
// or --node has replaced it.
func (s *settings) otherHostName(node string) string {
	host, err := os.Hostname()
	if s.heartbeat != "" {
		host, err = heartbeat.LocalName(s.heartbeat, "")
	}
	if s.node != "" || err != nil || standard.Names(host, node) {
		return ""
	}
	return host
}

// hasAddress reports whether an address of the configuration is this machine's. An error leaves that open.
func hasAddress(text string) (bool, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return false, err
	}
	return network.IsLocal(a)
}

// hasAddressOf reports whether this machine surely has any of a node's addresses.
func hasAddressOf(node string, nodes []config.Node) bool {
	n, _ := (&config.Cluster{Nodes: nodes}).Node(node)
	return slices.ContainsFunc(n.Addresses, func(text string) bool { has, _ := hasAddress(text); return has })
}

// machineTimeout is how long a status waits for the key file.
const machineTimeout = 200 * time.Millisecond

// machineWatch has the newest result of inspectMachine.
type machineWatch struct {
	mu       sync.Mutex
	problems []health.Problem
	running  chan struct{} // closed when the inspection under way ends; nil: there is none
}

// machineProblems returns where this machine differs from what the daemon runs with. If a file
// hangs, that is the previous result.
func (d *daemon) machineProblems() []health.Problem {
	w := &d.machine
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running == nil {
		done := make(chan struct{})
		w.running = done
		go func() {
			found := d.inspectMachine()
			w.mu.Lock()
			defer w.mu.Unlock()
			w.problems = found
			w.running = nil
			close(done)
		}()
	}
	done := w.running
	w.mu.Unlock()
	select {
	case <-done:
	case <-time.After(machineTimeout):
	}
	w.mu.Lock()
	return slices.Clone(w.problems)
}

func (d *daemon) logMachineProblems() {
	for _, p := range d.nodeKeyOnWitness() {
		d.log.Warn(oneLine(p))
	}
	for _, p := range d.inspectMachine() {
		d.log.Warn(p.Text + "; " + p.Fix)
	}
}

func (d *daemon) inspectMachine() (found []health.Problem) {
	s, node := d.settings, d.source.Node
	found = d.inspectKeys()
	if host := s.otherHostName(node); host != "" {
		// Haven does not need the host name any more, so this alone leaves the status OK.
		p := health.Problem{Level: health.OK, Fix: "hostname " + node, Text: fmt.Sprintf("the host name of node %s has changed to %s", node, host)}
		if usesDRBD(&d.inForce.Load().config, node) {
			p.Level = health.Warn
			p.Text = p.Text + ": DRBD finds its resources by that name"
		}
		found = append(found, p)
	}
	return found
}

// usesDRBD reports whether a group with a DRBD resource may run on a node.
func usesDRBD(c *config.Cluster, node string) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		return slices.Contains(g.Nodes, node) && slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == "drbddisk" })
	})
}
