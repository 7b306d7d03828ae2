package simulation

import (
	"reflect"
	"slices"
	"time"

	"haven/config"
)

// exemption is the reason why an invariant does not apply to a case. It is empty if the invariant applies.
type exemption string

// A new configuration and maintenance exempt cases from several invariants. The exemptions last while the change or
// the request does, and for lookback afterwards.

// onInForce is called when a daemon announces the configuration in force. before is the digest of the previous one, or "".
func (r *rules) onInForce(before string, c *config.Cluster) {
	old, known := r.w.ops.configs[before]
	if !known {
		return
	}
	if !samePolicy(&old, c) {
		r.policyChangedAt = r.w.now
	}
	for name, g := range r.groups {
		was, _ := old.Group(name)
		is, _ := c.Group(name)
		if !reflect.DeepEqual(was, is) {
			g.redefinedAt = r.w.now
		}
		if is.Name != "" && is.Requires != was.Requires {
			g.lowerRequires(is.Requires)
		}
	}
}

// samePolicy reports whether two configurations agree in their nodes, quorum, watchdog and fencing.
func samePolicy(a, b *config.Cluster) bool {
	sameQuorum := a.TwoNode == b.TwoNode && a.BootAlone == b.BootAlone
	sameFencing := a.Watchdog == b.Watchdog && reflect.DeepEqual(a.Fencing, b.Fencing)
	return sameQuorum && sameFencing && reflect.DeepEqual(a.Nodes, b.Nodes)
}

// policyIsChanging reports whether the nodes may disagree about their nodes, quorum, watchdog or fencing, with each
// other or with the operator's file.
func (r *rules) policyIsChanging() bool {
	w := r.w
	if r.policyChangedAt == 0 {
		return false
	}
	return w.recent(r.policyChangedAt, lookback) || slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.daemon != nil && !samePolicy(n.activeConfig(), &w.file)
	})
}

// isRedefining reports whether a node may act on another definition of the group than that in the operator's file.
func (r *rules) isRedefining(g *groupState) bool {
	if g.version == 1 {
		return false
	}
	return r.w.recent(g.redefinedAt, lookback) || slices.ContainsFunc(r.w.nodes, func(n *node) bool {
		return n.hasOtherDefinition(g)
	})
}

// hasOtherDefinition reports whether the node has another definition of the group in force, or runs one.
func (n *node) hasOtherDefinition(g *groupState) bool {
	if n.daemon != nil && !n.witness {
		inForce, _ := n.activeConfig().Group(g.name)
		if !reflect.DeepEqual(inForce, g.def) {
			return true
		}
	}
	return slices.ContainsFunc(n.resources, func(p *resource) bool {
		defined := func(def config.Resource) bool { return sameResource(def, p.def) }
		return p.group == g.name && p.present() && !slices.ContainsFunc(g.def.Resources, defined)
	})
}

// watchMaintenance records whether a node shows maintenance. A request may take effect long after it was given.
func (r *rules) watchMaintenance() {
	if r.maintenanceAt > 0 && slices.ContainsFunc(r.w.nodes, (*node).showsMaintenance) {
		r.maintenanceAt = r.w.now
		r.watchFrozenOverlaps()
	}
}

// watchFrozenOverlaps records the overlaps in which maintenance keeps a former owner from stopping the group. Such
// maintenance may end before the deadline of the overlap.
func (r *rules) watchFrozenOverlaps() {
	for _, g := range r.groups {
		mustNotStop := func(n *node) bool {
			return n.daemon != nil && g.countsAsRunningOn(n) && !n.owns(g.name) && n.showsMaintenanceOf(g.name)
		}
		if g.overlap && slices.ContainsFunc(r.w.nodes, mustNotStop) {
			g.frozenOverlapAt = r.w.now
		}
	}
}

// maintenanceSince reports whether maintenance was requested or shown at some time since then.
func (r *rules) maintenanceSince(since time.Duration) bool {
	r.watchMaintenance()
	return r.maintenanceAt > 0 && r.maintenanceAt >= since
}

// recentMaintenance reports whether maintenance was requested or shown within lookback.
func (r *rules) recentMaintenance() bool { return r.maintenanceSince(r.w.now - lookback) }
