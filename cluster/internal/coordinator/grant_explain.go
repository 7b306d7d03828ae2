package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
)

// explainGrant appends to reasons why a group has not been granted to the node that the placement p has chosen.
func (c *Coordinator) explainGrant(reasons []api.Reason, g *state.Group, p placement.Decision) []api.Reason {
	known := len(reasons)
	for o := range c.obstaclesToStart(g, p.Node) {
		reasons = append(reasons, c.explainObstacle(g, o))
	}
	s := c.log.State
	isSetAside := s.Frozen(g) || len(g.Blocks) > 0 || s.PendingScope().Regroups(g.Spec.Name) // each has a reason of its own
	if len(reasons) > known || isSetAside {
		return reasons
	}
	return append(reasons, c.explainObstacle(g, c.obstacleToGrant(g, p)))
}

// explainObstacle returns the reason that the status shows for an obstacle. A grant without an obstacle waits only for
// the log.
func (c *Coordinator) explainObstacle(g *state.Group, o obstacle) api.Reason {
	reason := func(code placement.ReasonCode, text string) api.Reason {
		return api.Reason{Node: o.node, Code: code, Text: text}
	}
	switch o.kind {
	case noObstacle:
		return reason(placement.ReasonWaitingLog, "the decision to start it has yet to be written to the cluster state")
	case targetNotStopped:
		return reason(placement.ReasonWaitingTarget, c.whyTargetIsNotStopped(g, o.node))
	case targetBehind:
		return reason(placement.ReasonWaitingTarget, o.node+" has not yet confirmed the newest decision about the group"+c.describeDisk(o.node))
	case targetLacksConfig:
		return reason(placement.ReasonWaitingTarget, o.node+" has not yet received the present configuration"+c.describeDisk(o.node))
	case unheardSinceBoot:
		return explainBootWithout(c.Self, o.node)
	case upgradeAwaited:
		return reason(placement.ReasonAwaited, "waiting for "+o.node+" to run the new version of Haven")
	case unconfirmedStop:
		return reason(placement.ReasonWaitingStop, c.whyStopIsUnknown(g, o.node))
	case conflictOnTarget:
		return reason(placement.ReasonWaitingApart, o.group+" must not share a node with this group, and has not yet stopped on "+o.node)
	case runningHooks:
		return reason(placement.ReasonWaitingStop, o.node+" has stopped the group, and is still running its hooks")
	case prerequisiteAwaited:
		return c.explainPrerequisite(c.log.State.Groups[o.group])
	case rankAwaited:
		return reason(placement.ReasonAwaited, "waiting for "+o.node+" to report how current its copy of the data is")
	case electionDue:
		return reason(placement.ReasonWaitingLog, "the decision to elect a primary has yet to be written to the cluster state")
	case positionAwaited:
		return reason(placement.ReasonAwaited, "waiting for the replication position of the server on "+o.node)
	case targetIneligible:
		return reason(placement.ReasonWaitingTarget, "the server on "+o.node+" cannot be promoted: "+c.databases().WhyIneligible(g, o.node))
	}
	return api.Reason{}
}

// whyTargetIsNotStopped says what the target of a grant has reported in place of a stop.
func (c *Coordinator) whyTargetIsNotStopped(g *state.Group, target string) string {
	switch c.peers.report(target, g.Spec.Name).State {
	case "", api.GroupUnknown:
		return target + " has not yet found out whether the group is running there"
	case api.GroupStopping:
		return target + " is still stopping the group, and can start it only afterwards"
	}
	return target + " has to stop the group before it can start it again"
}

// describeDisk returns a clause about a node's slow disk, which begins with a semicolon, or "".
func (c *Coordinator) describeDisk(node string) string {
	if slow := c.slowDisk(node); slow != "" {
		return "; its disk is slow: " + slow
	}
	return ""
}

// explainBootWithout says that the sole voter waits for a node that it has not heard since booting.
func explainBootWithout(voter, node string) api.Reason {
	text := voter + " has booted without contact to " + node + ", which may have taken over in the meantime"
	return api.Reason{Node: node, Code: placement.ReasonBootedAlone, Text: text}
}

// whyStopIsUnknown says why knownStopped does not hold for a node.
func (c *Coordinator) whyStopIsUnknown(g *state.Group, node string) string {
	if c.isOut(node) {
		return node + " has left the cluster during a maintenance, so Haven cannot tell whether the group was started there by hand" +
			c.describePower(node)
	}
	if resource := c.exposedStorage(g, node); resource != "" && c.isSilent(node) {
		return node + " has not confirmed that it stopped the group: its virtual machine may only be paused, and then write to " + resource + " again"
	}
	return node + " has not confirmed that it stopped the group" + c.describePower(node)
}
