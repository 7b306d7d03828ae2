package coordinator

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// An instance is the unit of a service that runs on all nodes, on one of them. Its failures are counted like those of a
// resource. Only its check moves a group, and the recorded failures keep the group from moving back and forth.

// proposeInstanceFailures proposes the failures of a group's instances on a node that the log has not counted yet.
func (c *Coordinator) proposeInstanceFailures(g *state.Group, node string, p *peer) {
	for _, name := range g.Spec.Everywhere {
		r := &state.FailureRecord{Group: g.Spec.Name, Node: node, RunID: p.runID, Failure: p.checks[name].Failure, Instance: true}
		if !g.HasCounted(r) && slices.Contains(g.Spec.Nodes, node) {
			c.proposeOnce(r)
		}
	}
}

// ineligibleNodes returns api.GroupStatus.Ineligible. An owner restarts a hung instance in place if no other node is left.
func ineligibleNodes(g *state.Group, p placement.Decision) []string {
	if len(g.Spec.Everywhere) == 0 {
		return nil
	}
	return placement.Ineligible(p.Reasons)
}

// addInstanceFailures adds the recorded failures of a group's instances to the fitness of a node that could get the group.
// The group does not fail back to a node that it has left for such a failure, or on which an instance keeps failing.
func (pl *placer) addInstanceFailures(f *placement.Fitness, g *state.Group, node string) {
	if node == cmp.Or(g.Owner, g.Last) {
		return
	}
	for _, failure := range g.Failures {
		if !failure.Instance || failure.Node != node || !failure.AsOwner && !failure.HasReachedLimit() {
			continue
		}
		reason := placement.ReasonOn(node, placement.ReasonFailed, failure.Resource+" has failed", failure.Reason).
			Quoting(failure.Output).Until("haven resource cleanup %s", phrase.Shell(g.Spec.Name))
		if pl.faultFollowsGroup(g, failure) {
			addFailure(f, config.Need{}, reason)
		} else {
			addFailure(f, config.Need{Weight: config.MaxNeedWeight}, reason)
		}
	}
}

// faultFollowsGroup reports whether a check fails wherever the group is, as under overload. The check has then failed on
// an earlier owner, and has failed on the present one right after the move, or after several such moves. Another move
// would only reset the clients' connections.
//
// An earlier owner that has recovered only later was probably repaired, and an owner whose unit is down serves nobody.
// In both cases a move helps.
func (pl *placer) faultFollowsGroup(g *state.Group, earlier api.Failure) bool {
	c, name := pl.coordinator, earlier.Resource
	if report, _ := c.peers.check(g.Owner, name); report.Instance != api.InstanceUnhealthy || !earlier.AsOwner {
		return false
	}
	check, _ := c.consensus.Config().ServiceCheck(name)
	failed, recovered := pl.changed[g.Owner+" "+name], pl.changed[earlier.Node+" "+name]
	if recovered.Boot-failed.Boot > check.Interval+time.Second {
		return false
	}

	window := time.Duration(check.Fall)*(check.Interval+check.Timeout) + time.Second
	if !c.movesWithoutStop(g) {
		window += reportTime(check)
	}
	left, known := c.log.FailureTime(earlier.Index)
	return earlier.HasReachedLimit() || known && failed.Boot-left.Boot <= window
}
