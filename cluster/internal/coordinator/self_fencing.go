package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// selfFencing has the rules for a group whose storage may fence itself.
type selfFencing struct {
	c *Coordinator
	g *state.Group
}

// skipsWatchdog reports whether the group's failover from a silent node would not wait for that node's watchdog. The
// node must still have a watchdog, because only a reset recovers a node whose storage has suspended I/O.
func (f selfFencing) skipsWatchdog(node string) bool {
	s := f.c.log.State
	if node != f.g.Holder() || f.c.requiredProof(f.g) != config.RequiresQuorum || s.Node(node).Watchdog == 0 {
		return false
	}
	return s.FencesItself(f.g)
}

// maxHeadStart is how much earlier than the addresses the rest of a group may start. A server gives clients a limited
// time to reconnect, such as the grace period of NFS. That time must not run out while the server is still unreachable.
const maxHeadStart = 10 * time.Second

// mayDisplace reports whether the group may be granted without proof of a stop on the given node. The storage shuts
// that node out, and the addresses wait for isVacated, so safety does not depend on the lease. Waiting for the lease
// only spares an owner whose short silence would otherwise have had no consequence.
func (f selfFencing) mayDisplace(node string) bool {
	if !f.skipsWatchdog(node) || !f.silenceCounts(node) {
		return false
	}
	c := f.c
	if !c.SurelyElapsed(c.silentSince(node), c.consensus.LongestGrace()) {
		return false
	}
	return c.SurelyElapsed(c.lastRenewal(node), c.consensus.LongestGrace()+config.AddressExpiry-maxHeadStart)
}

// silenceCounts reports whether a node is silent, and could keep the group only under a lease, as opposed to
// maintenance, a waiver or a pending adoption.
func (f selfFencing) silenceCounts(node string) bool {
	stopped, confirmed := f.c.knownStopped(f.g.Spec.Name, f.g, node, config.RequiresNothing)
	return stopped && !confirmed && !f.c.log.State.Node(node).Waiver.MayBeInForce()
}

// unfencedOwner returns the node from which a self-fencing group is being taken without proof of a stop, or "".
func (f selfFencing) unfencedOwner() string {
	g := f.g
	holder := g.Holder()
	if !f.skipsWatchdog(holder) || !f.c.isSilent(holder) {
		return ""
	}
	if stopped, _ := f.c.knownStopped(g.Spec.Name, g, holder, f.c.requiredProof(g)); stopped {
		return ""
	}
	return holder
}

// isVacated reports whether an unfenced former owner no longer has any address of the group. Until then the former
// owner may answer clients from memory, with old data or with a lock that the new owner knows nothing of.
func (f selfFencing) isVacated(node string) bool {
	c := f.c
	if c.isOut(node) || !f.g.MayRunOn(node) {
		return true
	}
	if c.isSilent(node) {
		return f.silenceCounts(node) && c.addressesExpired(node)
	}
	report := c.peers.report(node, f.g.Spec.Name)
	if report.Index < f.g.Index || c.isReplaced(node) {
		return false
	}
	all := f.g.WithOldResources().Resources
	hasAddress := func(r api.ResourceStatus) bool {
		isAddress := func(def config.Resource) bool { return def.Name == r.Name && def.Address }
		return r.State != api.ResourceStopped && slices.ContainsFunc(all, isAddress)
	}
	return !slices.ContainsFunc(report.Resources, hasAddress)
}

// decideVacated lets the owner start the addresses that its grant has held back.
func (f selfFencing) decideVacated() {
	g := f.g
	if g.Ownership != state.Displacing {
		return
	}
	if f.isVacated(g.UnfencedOwner) {
		f.c.proposeOnce(&state.VacatedRecord{Group: g.Spec.Name, Prev: g.Index})
	} else if f.c.needsFencing(g, g.UnfencedOwner, config.RequiresQuorum) {
		f.c.fencer.markForFencing(g.UnfencedOwner, g.Spec.Name)
	}
}

// isShutOut reports whether a node is a displaced owner that has not been seen to stop the group. The owner's starts do
// not wait for such a node: the storage shuts it out, and the addresses wait for isVacated.
func (f selfFencing) isShutOut(node string) bool {
	return node == f.g.UnfencedOwner && f.g.MayRunOn(node) && !f.c.mayBeInMaintenance(f.g, node)
}

// decideDisplacedStop records that a displaced owner has stopped the group, and is a standby like any other again.
func (f selfFencing) decideDisplacedStop() {
	g := f.g
	if g.UnfencedOwner == "" || !g.MayRunOn(g.UnfencedOwner) {
		return
	}
	// Under this requirement, silence is never enough.
	if stopped, _ := f.c.knownStopped(g.Spec.Name, g, g.UnfencedOwner, config.RequiresFencing); stopped {
		f.c.proposeOnce(&state.StoppedRecord{Group: g.Spec.Name, Node: g.UnfencedOwner, Prev: g.Index})
	}
}

// decideSelfFencing records in the log whether the owner has found that the storage fences itself. The finding must
// outlast this coordinator, which may be the very owner that fails.
func (f selfFencing) decideSelfFencing() {
	g := f.g
	report := f.c.peers.report(g.Owner, g.Spec.Name)
	if report.Index != g.Index || g.Owner == "" || f.c.isSilent(g.Owner) {
		return
	}
	present := f.c.log.State.RevisionOf(g)
	found := report.SelfFencing.Holds && report.SelfFencingConfig == present.Config
	recorded := g.SelfFencing == present
	switch {
	case found && !recorded:
		f.c.proposeOnce(&state.SelfFencingRecord{Group: g.Spec.Name, Found: present})
	case recorded && !found:
		f.c.proposeOnce(&state.SelfFencingRecord{Group: g.Spec.Name})
	}
}

// waitsForWatchdog reports whether the group's resources make every failover wait for the owner's watchdog. A group that
// is still being inspected does not count, and neither does one that is written without its replica.
func (f selfFencing) waitsForWatchdog() bool {
	g := f.g
	if f.c.log.State.Node(g.Owner).Watchdog == 0 || f.c.requiredProof(g) != config.RequiresQuorum || g.Spec.AddressesOnly() {
		return false
	}
	if f.c.exposedStorage(g, g.Owner) != "" {
		return false
	}
	mayFenceItself := slices.ContainsFunc(g.Spec.Resources, func(r config.Resource) bool { return r.SelfFencing })
	return !mayFenceItself || f.c.peers.report(g.Owner, g.Spec.Name).SelfFencing.WhyNot != ""
}

// explain says whether the group's failover waits for the watchdog, and what its addresses wait for.
func (f selfFencing) explain(out *api.GroupStatus) {
	g := f.g
	out.SelfFencing = f.skipsWatchdog(g.Owner)
	out.WaitsForWatchdog = f.waitsForWatchdog()
	if f.c.requiredProof(g) == config.RequiresQuorum || state.WatchdogFenced(f.c.consensus.Config(), g.Owner) {
		out.ExposedStorage = f.c.exposedStorage(g, g.Owner)
	}
	out.WhyNotSelfFencing = f.c.peers.report(g.Owner, out.Name).SelfFencing.WhyNot
	if g.Ownership == state.Displacing && len(g.Spec.Addresses()) > 0 {
		text := g.UnfencedOwner + " may still have the virtual IPs"
		out.Why = append(out.Why, api.Reason{Node: g.UnfencedOwner, Code: placement.ReasonWaitingStop, Text: text})
	}
}
