package coordinator

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/problem"
)

// Predictor answers what-if questions and dry runs. The implementation is in package prediction.
type Predictor interface {
	// WhatIf returns what would happen to each group if a node lost power now.
	WhatIf(r Rules, node string) *api.RequestResult
	// WhyNeeded returns why an orderly shutdown of a node would leave a group down or cost the quorum, or "".
	WhyNeeded(r Rules, node string) string
	// DryRun returns what requests, which have passed their checks, would do together. The missing nodes count as silent.
	DryRun(r Rules, requests []api.Request, missing []string) *api.RequestResult
	// Preview returns what a RequestConfig would do to groups and nodes.
	Preview(r Rules, req *api.Request) []api.Transition
}

// Rules lets a prediction consult the coordinator's rules without proposing anything. A Rules value is valid for one
// Step. Most methods only forward to the coordinator, whose methods document the details.
type Rules struct {
	Self   string            // the node that coordinates
	State  *state.State      // must not be modified
	Member *consensus.Member // for the configuration and the timing in use

	c *Coordinator
}

// Rules returns the rules for the cluster as it is now.
func (c *Coordinator) Rules() Rules {
	return Rules{Self: c.Self, State: c.log.State, Member: c.consensus, c: c}
}

// PresenceOf returns the presence of a node.
func (r Rules) PresenceOf(node string) Presence { return r.c.presenceOf(node) }

// IsSilent reports whether a node has not answered for deadtime.
func (r Rules) IsSilent(node string) bool { return r.c.isSilent(node) }

// IsOut reports whether a node is known to run nothing.
func (r Rules) IsOut(node string) bool { return r.c.isOut(node) }

// ConditionOf returns what a node has last reported about itself, or a zero Condition.
func (r Rules) ConditionOf(node string) protocol.Condition { return r.c.peers.condition(node) }

// ProblemsOf returns the problems that a node has found itself. Callers must not modify the slice.
func (r Rules) ProblemsOf(node string) []problem.Problem {
	if p := r.c.peers[node]; p != nil {
		return p.problems
	}
	return nil
}

// CheckFails reports whether the newest result of a check on a node is a failure. A silent node has no results.
func (r Rules) CheckFails(node, check string) bool {
	result, reported := r.c.peers.check(node, check)
	return reported && !result.OK && !r.c.isSilent(node)
}

// ReportOf returns what a node has last reported about a group, or a zero report.
func (r Rules) ReportOf(node string, g *state.Group) protocol.GroupReport {
	return r.c.peers.report(node, g.Spec.Name)
}

// LinkProblem returns why a virtual IP of the group would not work on a standby node, or "".
func (r Rules) LinkProblem(g *state.Group, node string) string { return r.c.linkProblem(g, node) }

// HasSlowDisk reports whether a node's disk is too slow for a failover in time.
func (r Rules) HasSlowDisk(node string) bool { return r.c.slowDisk(node) != "" }

// SlowVoters returns the voters with a slow disk that are healthy otherwise.
func (r Rules) SlowVoters() []string { return r.c.slowVoters() }

// SpareVoters returns how many healthy voters the quorum can do without. The result is negative if too few voters are
// healthy.
func (r Rules) SpareVoters() int { return r.c.admission.spareVoters() }

// FailureTolerance returns how many voters can fail at once without a quorum loss.
func (r Rules) FailureTolerance() int { return r.c.admission.failureTolerance() }

// CutOffWithout returns the next coordinator after the loss of a node, and the nodes that would be cut off.
func (r Rules) CutOffWithout(lost string) (leader string, cutOff []string) {
	return r.c.cutOffWithout(lost)
}

// Place returns where a group should run.
func (r Rules) Place(g *state.Group) placement.Decision { return r.c.placer.place(g) }

// WhyPinned returns why only the owner of a group has a complete copy of its data, or "".
func (r Rules) WhyPinned(g *state.Group) string { return r.c.whyOnlyCopy(g) }

// Fitness returns what a group's checks say about a node.
func (r Rules) Fitness(g *state.Group, node string) placement.Fitness {
	return r.c.placer.fitness(g, node)
}

// Retries returns how often this coordinator has retried a group that had failed on all nodes.
func (r Rules) Retries(g *state.Group) int { return r.c.placer.retries[g.Spec.Name].count() }

// RetryBackoff returns the pause that follows so many retries.
func (Rules) RetryBackoff(retries int) time.Duration { return retryBackoff(retries) }

// WouldRelease reports whether the placement p takes a group from its owner.
func (r Rules) WouldRelease(g *state.Group, p placement.Decision) bool {
	shutsDown := g.Owner != "" && g.Owner == r.c.leaving // unlike a standby, that stops even a blocked group
	return shutsDown && len(g.Blocks) > 0 || r.c.whyReleased(g.Spec.Name, g, p) != ""
}

// DescribeSwitchover returns a clause about what a database's primary would wait for before the placement p, or "".
func (r Rules) DescribeSwitchover(g *state.Group, p placement.Decision) string {
	return r.c.databases().DescribeSwitchover(g, r.c.successorOf(g, p))
}

// DescribeBlockedStop returns a clause about the dependent that would hold up a stop of the group, or "".
func (r Rules) DescribeBlockedStop(g *state.Group) string {
	if len(r.State.Dependents(g)) == 0 {
		return ""
	}
	if p := r.Place(g); r.c.whyStopping(g, p) != "" {
		for _, stop := range r.c.pendingStops(g, p) {
			if stop.stuck() {
				return "; but " + r.c.explainPendingStop(stop).Text
			}
		}
	}
	return ""
}

// PossibleHosts returns the nodes on which a group must be known to be stopped before a grant.
func (r Rules) PossibleHosts(g *state.Group) []string { return r.c.possibleHosts(g.Spec.Name, g) }

// RequiredProof returns what a grant of the group requires of a silent node.
func (r Rules) RequiredProof(g *state.Group) config.Requires { return r.c.requiredProof(g) }

// KnownStopped reports whether a group is known to be stopped on a node, with the proof that the group requires.
func (r Rules) KnownStopped(g *state.Group, node string) bool {
	return r.c.isProvenStopped(g, node, r.c.requiredProof(g))
}

// AwaitedStops returns the nodes whose stop of the group a grant to target has to wait for.
func (r Rules) AwaitedStops(g *state.Group, target string) []string {
	return r.c.awaitedStops(g, target, r.c.requiredProof(g))
}

// SkipsWatchdog reports whether the failover of a group from a silent node would not wait for that node's watchdog.
func (r Rules) SkipsWatchdog(g *state.Group, node string) bool {
	return selfFencing{r.c, g}.skipsWatchdog(node)
}

// IsVacated reports whether a node that has lost a group with self-fencing storage no longer has the group's addresses.
func (r Rules) IsVacated(g *state.Group, node string) bool {
	return selfFencing{r.c, g}.isVacated(node)
}

// SilenceEndsBlock reports whether a node has been silent for so long that its block no longer holds.
func (r Rules) SilenceEndsBlock(g *state.Group, b api.BlockingFailure) bool {
	return r.c.silenceEndsBlock(g, b)
}

// NeedsFencing reports whether a grant of the group would have a silent node fenced.
func (r Rules) NeedsFencing(g *state.Group, node string) bool {
	return r.c.needsFencing(g, node, r.c.requiredProof(g))
}

// ExposedStorage returns the resource of a group for which the watchdog of a virtual machine is no proof, or "".
func (r Rules) ExposedStorage(g *state.Group, node string) string { return r.c.exposedStorage(g, node) }

// IsFenceable reports whether a node has a fence device, and may be fenced.
func (r Rules) IsFenceable(node string) bool { return r.c.fencer.fenceable(node) }

// IsResetByWatchdog reports whether a node that is to be fenced must have been reset by its watchdog.
func (r Rules) IsResetByWatchdog(node string) bool {
	return r.c.fencer.resetByWatchdog(node, new(r.State.Node(node)))
}
