package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// A rehearsal starts a group in a sandbox, whose processes a status script may mistake for the real service. So the
// daemon's gate (resources/rehearsalgate/gate.go) replaces the findings of the probes that overlap with a
// rehearsal by "no result". This file models that gate, for the worst case: every status script sees the sandbox.

const (
	// rehearsalQuietTime is the pause between a real start or stop and a rehearsal.
	rehearsalQuietTime = time.Second
	// rehearsalInterval is how often a node tries to begin rehearsals. The daemon repeats a canceled rehearsal that soon.
	rehearsalInterval = 5 * time.Second
)

// sandbox is a rehearsal in progress. It ends with its daemon.
type sandbox struct {
	group     config.Group
	cancelled bool
}

// rehearse makes the node rehearse its groups again and again, until the faults end.
func (n *node) rehearse() error {
	if n.rehearsalRun == 0 {
		n.rehearsalRuns++
		n.rehearsalRun = n.rehearsalRuns
		n.rehearsePeriodically(n.rehearsalRun)
	}
	return nil
}

// rehearsePeriodically begins the rehearsals that the gate admits, and repeats that for as long as the run lasts.
func (n *node) rehearsePeriodically(run int) {
	if n.rehearsalRun != run {
		return
	}
	n.w.after(n.w.between(rehearsalInterval, 2*rehearsalInterval), func() { n.rehearsePeriodically(run) })
	if !n.responsive() {
		return
	}
	d := n.daemon
	if slices.ContainsFunc(d.ops, (*operation).startsOrStops) || n.w.recent(d.startOrStopEndedAt, rehearsalQuietTime) {
		return
	}
	for _, g := range n.lastConfig().Groups {
		if n.mayRehearse(g) {
			n.openSandbox(g)
		}
	}
}

// mayRehearse reports whether the node is a standby of a group with services, and has no sandbox for that group.
func (n *node) mayRehearse(g config.Group) bool {
	isOpen := func(s *sandbox) bool { return s.group.Name == g.Name }
	if !slices.Contains(g.Nodes, n.name) || g.AddressesOnly() || slices.ContainsFunc(n.daemon.sandboxes, isOpen) {
		return false
	}
	return !slices.ContainsFunc(n.resources, func(r *resource) bool { return r.group == g.Name && r.knownPresent() })
}

func (n *node) openSandbox(g config.Group) {
	s := &sandbox{group: g}
	n.daemon.sandboxes = append(n.daemon.sandboxes, s)
	for _, o := range n.daemon.ops {
		o.meetSandboxes()
	}
	n.closeSandboxAfter(s, n.w.between(4*time.Second, 20*time.Second))
}

// cancelRehearsal ends a rehearsal early. Its processes take a while to end.
func (n *node) cancelRehearsal(s *sandbox) {
	if !s.cancelled {
		s.cancelled = true
		n.closeSandboxAfter(s, n.w.between(500*time.Millisecond, 3*time.Second))
	}
}

func (n *node) closeSandboxAfter(s *sandbox, delay time.Duration) {
	d := n.daemon
	n.w.after(delay, func() {
		d.sandboxes = slices.DeleteFunc(d.sandboxes, func(open *sandbox) bool { return open == s })
	})
}

func (o *operation) startsOrStops() bool { return o.op.Action == api.Start || o.op.Action == api.Stop }

// maySee reports whether the operation is a probe, or the monitor of a stopped resource, that may find the processes in a
// sandbox. An address is never found there, because the sandbox has its own network.
func (o *operation) maySee(s *sandbox) bool {
	isProbe := o.op.Watch || o.op.Action == api.Probe && !o.op.Resource.Address
	isProbed := func(r config.Resource) bool { return r.IDIn(s.group.Name) == o.op.Resource.IDIn(o.op.Group) }
	return isProbe && (o.op.Group == s.group.Name || slices.ContainsFunc(s.group.Resources, isProbed))
}

// meetSandboxes is called when an operation or a rehearsal begins. A start or stop has priority over all rehearsals.
func (o *operation) meetSandboxes() {
	for _, s := range o.n.daemon.sandboxes {
		if o.startsOrStops() {
			o.n.cancelRehearsal(s)
		}
		o.overlapsRehearsal = o.overlapsRehearsal || o.maySee(s)
	}
}

// passRehearsalGate returns the outcome and the reason that the core is told. A probe that has found anything during a
// rehearsal has no result, and cancels that rehearsal.
func (o *operation) passRehearsalGate(outcome api.Outcome, reason string) (api.Outcome, string) {
	n := o.n
	if o.startsOrStops() {
		n.daemon.startOrStopEndedAt = n.w.now
	}
	if !o.overlapsRehearsal {
		return outcome, reason
	}
	seesSandbox := outcome == api.Stopped && o.r.isScript() && !o.r.faults().noStatus
	if !seesSandbox && !outcome.CountsAsFound() {
		return outcome, reason
	}

	for _, s := range n.daemon.sandboxes {
		if o.maySee(s) && !s.cancelled {
			n.w.tracef("%s cancels its rehearsal of %s, which the %s of %s may have seen", n.name, s.group.Name, o.op.Action, o.op.Resource.Name)
			n.cancelRehearsal(s)
		}
	}
	return api.NoResult, ""
}
