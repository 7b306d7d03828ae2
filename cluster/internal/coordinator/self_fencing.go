package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// skipsWatchdog reports whether the failover of a group from a silent node would not wait for that node's watchdog. It
// must still have one: nothing else ends a node whose storage is frozen.
func skipsWatchdog(c *Coordinator, g *state.Group, node string) bool {
	if node != g.Owner || c.requiredProof(g) != config.RequiresQuorum || c.log.State.Node(node).Watchdog == 0 {
		return false
	}
	return state.FencesItself(c.log.State, g)
}

// maxHeadStart is how long before its addresses a group may start. A server gives its clients a limited time to come
// back, as in the grace period of NFS. That must not pass while they cannot reach it.
const maxHeadStart = 10 * time.Second

// mayDisplace reports whether a group may be granted although a node is not known to have stopped it. Its storage shuts
// that node out, and its addresses wait for isVacated. So safety does not depend on the lease. The wait for it only
// spares an owner whose short silence would have had no consequence.
func mayDisplace(c *Coordinator, g *state.Group, node string) bool {
	if !skipsWatchdog(c, g, node) || !silenceCounts(c, g, node) {
		return false
	}
	if !c.SurelyElapsed(c.silentSince(node), c.consensus.LongestGrace()) {
		return false
	}
	return c.SurelyElapsed(c.lastRenewal(node), c.consensus.LongestGrace()+config.AddressExpiry-maxHeadStart)
}

// silenceCounts reports whether a node is silent, and nothing but its lease lets it keep the group.
func silenceCounts(c *Coordinator, g *state.Group, node string) bool {
	stopped, confirmed := c.knownStopped(g.Spec.Name, g, node, config.RequiresNothing)
	return stopped && !confirmed
}

// displacedOwner returns the owner of a group that is being granted, unless it is known to have stopped.
func displacedOwner(c *Coordinator, g *state.Group) string {
	if !skipsWatchdog(c, g, g.Owner) {
		return ""
	}
	if stopped, _ := c.knownStopped(g.Spec.Name, g, g.Owner, c.requiredProof(g)); stopped {
		return ""
	}
	return g.Owner
}

// isVacated reports whether a displaced node no longer has an address of the group. Until then it may answer a client
// from its memory: with old data, or with a lock that the new owner knows nothing of.
func isVacated(c *Coordinator, g *state.Group, node string) bool {
	if c.isOut(node) || !g.MayRunOn(node) {
		return true
	}
	if c.isSilent(node) {
		return silenceCounts(c, g, node) && addressesExpired(c, node)
	}
	report := c.peers.report(node, g.Spec.Name)
	if report.Index < g.Index || c.isReplaced(node) {
		return false
	}
	all := g.WithOldResources().Resources
	hasAddress := func(r api.ResourceStatus) bool {
		isAddress := func(def config.Resource) bool { return def.Name == r.Name && def.Address }
		return r.State != api.ResourceStopped && slices.ContainsFunc(all, isAddress)
	}
	return !slices.ContainsFunc(report.Resources, hasAddress)
}

// decideVacated lets the owner of a group start the addresses that its grant has held back.
func decideVacated(c *Coordinator, g *state.Group) {
	if !g.AddressesHeld || g.Owner == "" {
		return
	}
	c.PendingTimers++ // it waits for more than a report about this group
	if isVacated(c, g, g.Displaced) {
		c.proposeOnce(&state.VacatedRecord{Group: g.Spec.Name, Prev: g.Index})
	} else if c.needsFencing(g.Displaced, config.RequiresQuorum) {
		c.fencer.markForFencing(g.Displaced, g.Spec.Name)
	}
}

// decideSelfFencing puts what the owner has found into the log, so that it outlasts this coordinator, which may be
// that owner.
func decideSelfFencing(c *Coordinator, g *state.Group) {
	report := c.peers.report(g.Owner, g.Spec.Name)
	if report.Index != g.Index || g.Owner == "" || c.isSilent(g.Owner) {
		return
	}
	present := state.RevisionOf(c.log.State, g)
	found := report.SelfFencing.Holds && report.SelfFencingConfig == present.Config
	recorded := g.SelfFencing == present
	switch {
	case found && !recorded:
		c.proposeOnce(&state.SelfFencingRecord{Group: g.Spec.Name, Found: present})
	case recorded && !found:
		c.proposeOnce(&state.SelfFencingRecord{Group: g.Spec.Name})
	}
}

// explainSelfFencing says whether the group's failover waits for the watchdog, and what its addresses wait for.
func explainSelfFencing(c *Coordinator, out *api.GroupStatus, g *state.Group) {
	out.SelfFencing = skipsWatchdog(c, g, g.Owner)
	out.WhyNotSelfFencing = c.peers.report(g.Owner, out.Name).SelfFencing.WhyNot
	if g.AddressesHeld && g.Owner != "" && len(g.Spec.Addresses()) > 0 {
		text := g.Displaced + " may still have the virtual IPs"
		out.Why = append(out.Why, api.Reason{Node: g.Displaced, Code: placement.ReasonWaitingStop, Text: text})
	}
}
