package simulation

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// I12 and I14: the rules for fencing and watchdogs.

// checkFence checks a Fence before it is carried out (I12).
func (r *rules) checkFence(op *fenceOp) {
	n := op.by
	w := r.w
	e := &op.effect
	switch {
	case op.target == nil:
		w.violate("contract", "%s fences %q, which is not a node", n.name, e.Target)
		return
	case op.target == n:
		w.violate("I12", "%s fences itself", n.name)
		return
	case len(e.Devices) == 0 || e.Before.IsZero():
		w.violate("contract", "%s fences %s without a device or without a deadline: %d devices, deadline %v",
			n.name, e.Target, len(e.Devices), e.Before)
		return
	}
	for i, d := range e.Devices {
		if !slices.Contains(d.Targets, e.Target) || i > 0 && d.Level < e.Devices[i-1].Level {
			w.violate("contract", "%s fences %s with %s: the device is not for that target, or the levels are out of order",
				n.name, e.Target, d.Name)
			return
		}
	}
	if r.neverRan(op) {
		w.violate("I12", "%s fences %s for a group that has not run there in this boot: %s", n.name, e.Target, e.Reason)
		return
	}
	r.checkFenceQuorum(op)
}

// neverRan reports whether the reason for fencing is a failure on the target, in its present
// boot, of a group that has not run there. Storage whose status falsely says "running" cannot be told from a stray.
func (r *rules) neverRan(op *fenceOp) bool {
	name := op.effect.Group
	g, n := r.groups[name], op.target
	if g == nil || !g.failedStops[n] || g.ran[n] || n.hasPartOf(name) {
		return false
	}
	seemsStray := func(p *resource) bool { return p.group == name && p.falselyRunning && p.def.HasData() }
	if slices.ContainsFunc(n.resources, seemsStray) {
		return false
	}
	return slices.ContainsFunc(op.by.daemon.status().Nodes, func(ns api.NodeStatus) bool {
		return ns.Boot == n.bootID()
	})
}

// checkFenceQuorum checks that a minority does not fence.
func (r *rules) checkFenceQuorum(op *fenceOp) {
	n := op.by
	w := r.w
	e := &op.effect
	voters := w.votersInForce()
	votes := n.knownVoters()
	if len(votes) > 0 {
		voters = slices.DeleteFunc(voters, func(v *node) bool { return !slices.Contains(votes, v.name) })
	}
	if len(voters) < 3 {
		return
	}
	if r.policyIsChanging() || w.now-r.disturbedAt < 2*r.graceWithDrift() {
		return
	}
	reached := 0
	for _, v := range voters {
		justLeft := v.daemon == nil && w.recent(v.endedAt, 2*r.graceWithDrift())
		reachable := v.responsive() && w.connected(n, v)
		if v == n || justLeft || reachable {
			reached++
		}
	}
	if reached*2 <= len(voters) {
		w.violate("I12", "%s fences %s, though it has reached only %d of %d voters for %s",
			n.name, e.Target, reached, len(voters), w.now-r.disturbedAt)
	}
}

// checkWatchdogArmed checks I14 for a start.
func (r *rules) checkWatchdogArmed(o *operation) {
	n := o.n
	if !o.op.Resource.Exclusive || n.activeConfig().Watchdog.Mode != config.WatchdogRequired {
		return
	}
	if n.watchdog.unreliable {
		return // no failover may rely on this node's reset, which the rules against two owners check
	}
	if !n.watchdog.open || !n.daemon.feedsWatchdog {
		r.w.violate("I14", "%s starts the storage %s without a watchdog", n.name, o.r.key)
	}
}
