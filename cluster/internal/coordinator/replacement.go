package coordinator

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// checkReplace refuses to replace a machine that is heard, or that may still run a group.
func (c *Coordinator) checkReplace(o *api.Order) *api.OrderResult {
	if c.pending(aboutOrder(o.ID)) {
		return nil
	}
	heard, ever := c.consensus.LastHeard(o.Node)
	recently := ever && !c.SurelyElapsed(heard, c.consensus.Deadtime())
	if c.checkConfirm(o) != nil || recently && !c.isOut(o.Node) {
		return state.Refuse(api.CodeUnsafe, "the cluster has a node %s, and still hears it: give this machine another name, or switch that one off and join again",
			o.Node)
	}
	if !c.isOut(o.Node) && !c.SurelyElapsed(c.silentSince(o.Node), c.consensus.Deadtime()) {
		return retryLater // this coordinator is new, and has not listened for long enough
	}

	var unconfirmed []string
	for _, g := range c.log.State.OrderedGroups() {
		if c.pending(aboutGroup(g.Spec.Name)) {
			return retryLater // it may be a grant to that node
		}
		if c.mayStillRun(o.Node, g) {
			unconfirmed = append(unconfirmed, g.Spec.Name)
		}
	}
	if len(unconfirmed) > 0 {
		return state.Refuse(api.CodeUnsafe, "the old %s is not known to be off, and may still run %s: "+
			"switch it off, confirm that on a node (`haven node confirm-fenced %[1]s`), and join again", o.Node, strings.Join(unconfirmed, ", "))
	}
	return nil
}

// mayStillRun reports whether a group must not count as stopped on a node that is not heard. A node
// cannot have started a group that it was never granted, except by hand in maintenance.
func (c *Coordinator) mayStillRun(node string, g *state.Group) bool {
	s, name := c.log.State, g.Spec.Name
	if c.isOut(node) || !slices.Contains(c.possibleHosts(name, g), node) {
		return false
	}
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node }) {
		return true
	}
	inMaintenance := s.Node(node).Maintenance || s.Node(node).ThawIndex > 0
	byHand := s.Frozen(g) || g.Adoption.FoundOn(node) || inMaintenance
	had := mayHold(g, node) || g.Unproven
	stopped, _ := c.knownStopped(name, g, node, c.requiredProof(g))
	return (had || byHand) && !stopped
}

// mayHold reports whether the node owns the group, or has owned it with neither a stop nor a successor on record.
func mayHold(g *state.Group, node string) bool {
	return g.Owner == node || g.Owner == "" && g.MayRunOn(node)
}
