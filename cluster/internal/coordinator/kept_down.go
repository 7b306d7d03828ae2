package coordinator

import (
	"fmt"

	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
)

// Restartability says what a group would wait for between its stop and its next start. The zero value means that the
// start would follow by itself.
type Restartability struct {
	// Obstacle says why the start would wait until an operator acts, and what to do.
	Obstacle string
	// Fences lists the silent nodes that would have to be fenced first.
	Fences []string
}

// Restartability predicts whether a group would start on the target after its owner has stopped it.
func (s Sandbox) Restartability(g *state.Group, target string) (r Restartability) {
	c := s.c
	if len(g.Blocks) > 0 {
		r.Obstacle = fmt.Sprintf("%s; first check that node, and run `haven resource cleanup %s`", g.DescribeBlock(g.Blocks[0]), phrase.Shell(g.Spec.Name))
		return r
	}
	for _, node := range c.possibleHosts(g.Spec.Name, g) {
		isAbsent := c.isOut(node) || c.isSilent(node)
		switch {
		case node == g.Owner, node == target:
		case !isAbsent:
			r.Obstacle = c.whyCannotConfirm(g, node)
		case s.awaitProof(g, node):
		case s.mayFenceForStart(g, node):
			r.Fences = append(r.Fences, node)
		default:
			r.Obstacle = c.whyProofIsMissing(node)
		}
		if r.Obstacle != "" {
			return Restartability{Obstacle: r.Obstacle}
		}
	}
	return r
}

// whyCannotConfirm returns why a node that answers would not confirm that the group is stopped there, or "".
func (c *Coordinator) whyCannotConfirm(g *state.Group, node string) string {
	switch {
	case c.log.State.Node(node).Maintenance && c.reportsActive(g, node):
		return fmt.Sprintf("the group is also active on %s, which is in maintenance; first run `haven node ready %[1]s`", node)
	case c.fencer.lagsBehindLog(node) && c.requiredProof(g) != config.RequiresNothing:
		return node + " receives no updates of the cluster state, so it cannot confirm the stop; first repair that node or its link"
	case c.whyCannotProbe(g, node) != "" && c.log.State.IsGated(g):
		return c.whyCannotProbe(g, node) + "; first correct that"
	}
	return ""
}

// awaitProof advances the sandbox until an absent node counts as stopped without a call to a fence device. The result is
// false if that never happens.
func (s Sandbox) awaitProof(g *state.Group, node string) bool {
	c := s.c
	if c.needsFencing(g, node, c.requiredProof(g)) {
		s.MarkForFencing(node, g.Spec.Name) // a watchdog counts as a fence device only for a node that is to be fenced
	}
	_, holds := s.AdvanceUntil(func() bool {
		return s.KnownStopped(g, node) || selfFencing{c, g}.mayDisplace(node) || c.isSilent(node) && s.IsResetByWatchdog(node)
	})
	return holds
}

// mayFenceForStart reports whether a start of the group would have a silent node fenced, by a device that has not failed
// at that.
func (s Sandbox) mayFenceForStart(g *state.Group, node string) bool {
	c := s.c
	job := c.log.State.Node(node).Fencing
	hasFailed := job != nil && job.Tries > 0
	return c.needsFencing(g, node, c.requiredProof(g)) && c.fencer.fenceable(node) && c.hasPowerSwitch(node) && !hasFailed
}

// whyProofIsMissing describes an absent node that only an operator can prove to be stopped.
func (c *Coordinator) whyProofIsMissing(node string) string {
	doubt := "it has not confirmed that the group is stopped there"
	if c.log.State.Node(node).Waiver.MayBeInForce() {
		doubt = "it keeps its groups without a lease during a restart of havend"
	}
	if c.isAbsentInMaintenance(node) {
		doubt = "the group may have been started there by hand during a maintenance"
	}
	return fmt.Sprintf("%s is not responding, and %s%s; first start havend on %[1]s, or power it off and run `haven node confirm-fenced %[1]s`",
		node, doubt, c.describePower(node))
}
