package simulation

import (
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// I16: while the faults last, healthy members that may decide run the group. Only the simulated world is asked whether
// they may, so no reason of a core excuses a group that is down.

// await waits until the group runs on a node that may decide, or until nothing demands that any more.
func (c *command) await() error {
	w := c.w
	def, ok := w.groupNamed(c.next())
	if !ok {
		return fmt.Errorf("there is no such group")
	}
	limit := w.settleTimeout()
	for end := w.now + limit; w.violation == nil; w.Run(time.Second) {
		able := w.mustRunOneOf(&def)
		reachesAble := func(n *node) bool {
			return n.runs(&def) && slices.ContainsFunc(able, func(a *node) bool { return a == n || w.connected(a, n) })
		}
		if len(able) == 0 {
			return nil
		}
		if slices.ContainsFunc(w.nodes, reachesAble) {
			return nil
		}
		if w.now >= end {
			w.violate("I16", "%s is still down after %s, though %s is healthy and may decide", def.Name, limit, able[0].name)
		}
	}
	return nil
}

// mustRunOneOf returns the nodes of which one has to run the group. There are none if it may stay down.
func (w *World) mustRunOneOf(def *config.Group) (able []*node) {
	if len(w.rules.group(def.Name).failedStops) > 0 {
		return nil
	}
	for _, n := range w.nodes {
		if !slices.Contains(def.Nodes, n.name) || !n.isHealthy() || n.hasFault(def) {
			continue
		}
		if n.mayDecide(def) && n.canOutlastOthers(def) {
			able = append(able, n)
		}
	}
	return able
}

// isHealthy reports whether the daemon runs, stays, and can write.
func (n *node) isHealthy() bool { return n.responsive() && !n.daemon.leaving && !n.disk.full }

// hears reports whether the other node is the same, or answers.
func (n *node) hears(other *node) bool {
	return other == n || other.responsive() && n.w.connected(n, other)
}

// mayDecide reports whether the node is part of a healthy, connected majority, or of a pair that lets it run the
// group alone.
func (n *node) mayDecide(def *config.Group) bool {
	w := n.w
	voters := w.votersInForce()
	votes := 0
	for _, v := range voters {
		if v.isHealthy() && n.hears(v) {
			votes++
		}
	}
	if 2*votes > len(voters) {
		return true
	}
	if len(voters) != 2 || len(w.configInForce().Voters()) > 2 {
		return false
	}
	answersButCannotWrite := func(v *node) bool { return v != n && n.hears(v) }
	if slices.ContainsFunc(voters, answersButCannotWrite) {
		return false // only silence lets one of a pair continue alone
	}
	if w.configInForce().TwoNode == config.TwoNodeFence && !n.canFence() {
		return false
	}
	if n.bootAlone() != config.BootWait {
		return true
	}
	hasJoined := !n.daemon.lease.echoed.IsZero() || n.daemon.term != nil
	bootedAlone := !slices.ContainsFunc(n.daemon.gossip.contacted, func(at time.Duration) bool { return at > 0 })
	return hasJoined && (!bootedAlone || def.Requires == config.RequiresNothing)
}

// canOutlastOthers reports whether the node can learn that the group runs on no silent node, as far as it requires that.
func (n *node) canOutlastOthers(def *config.Group) bool {
	switch def.Requires {
	case config.RequiresFencing:
		return n.canFence()
	case config.RequiresQuorum:
		silent := func(other *node) bool { return !other.witness && !n.hears(other) }
		return def.AddressesOnly() || n.w.configInForce().Watchdog.Enabled() || !slices.ContainsFunc(n.w.nodes, silent)
	}
	return true
}

// canFence reports whether all fence devices work for the node.
func (n *node) canFence() bool {
	return !slices.ContainsFunc(n.w.fences.devices, func(d *fenceDevice) bool { return d.mode(n).kind != "ok" })
}

// Serving returns the nodes on which the whole group runs, and that are not suspended.
func (w *World) Serving(group string) (names []string) {
	for _, n := range w.nodes {
		if n.serves(w.rules.group(group)) {
			names = append(names, n.name)
		}
	}
	return names
}

// hasFault reports whether a resource of the group has a fault on the node.
func (n *node) hasFault(def *config.Group) bool {
	if n.diskHangs(def.Resources...) {
		return true
	}
	if c := n.copyOf(def.Resources...); c != nil && c.mayBeRefused() {
		return true
	}
	return slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		faults := *n.faultsOf(def.Name + "/" + res.Name)
		faults.failCheck = false // that is no reason for a group to be down
		return faults != resourceFaults{}
	})
}
