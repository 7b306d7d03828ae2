package coordinator

import (
	"iter"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// obstacle is one thing that withholds a grant. The decision and the status both get their obstacles from this file, so
// no grant waits without a reason. An obstacle has no text, because a failover of thousands of groups finds one for each
// group in many steps; see explainObstacle.
type obstacle struct {
	kind  obstacleKind
	node  string // the node that the grant waits for, if any
	group string // the other group that the grant waits for, if any
}

type obstacleKind int

const (
	noObstacle obstacleKind = iota

	// These keep the group from starting on the target.
	targetNotStopped    // the target has not reported the group as stopped
	targetBehind        // the target's report is older than the group's newest entry
	targetLacksConfig   // the target does not know the present configuration
	unheardSinceBoot    // the sole voter has booted, and has had no contact with the node
	upgradeAwaited      // the log is inherited, and the node may still run the old version
	unconfirmedStop     // the group may still run on the node
	conflictOnTarget    // a group that must be apart may still run on the target
	runningHooks        // the last owner is running its stop hook
	prerequisiteAwaited // a prerequisite does not run, or is about to stop

	// These leave it open whether the target has the right data.
	rankAwaited      // the node has yet to sample its copy of the storage
	electionDue      // the election of the database's primary has not begun
	positionAwaited  // the node has yet to answer in that election
	targetIneligible // the target's server must not be promoted

	obstacleKinds // the number of kinds
)

// concernsElection reports whether the obstacle belongs to the election of a database's primary.
func (o obstacle) concernsElection() bool {
	return o.kind == electionDue || o.kind == positionAwaited || o.kind == targetIneligible
}

// obstacleToGrant returns the first obstacle to a grant that follows the placement p, which must have chosen a node. The
// kind is noObstacle if the grant may be proposed.
func (c *Coordinator) obstacleToGrant(g *state.Group, p placement.Decision) obstacle {
	for first := range c.obstaclesToStart(g, p.Node) {
		return first
	}
	// The data is compared last, because it can change until the group runs nowhere.
	if node := c.placer.awaitedRank(g, p); node != "" {
		return obstacle{kind: rankAwaited, node: node}
	}
	return c.obstacleToPromotion(g, p.Node)
}

// obstaclesToStart returns all obstacles to a start of the group on target. Together with knownStopped and mayDisplace,
// this is the rule that prevents two owners.
func (c *Coordinator) obstaclesToStart(g *state.Group, target string) iter.Seq[obstacle] {
	return func(yield func(obstacle) bool) {
		if kind := c.obstacleOnTarget(g, target); kind != noObstacle && !yield(obstacle{kind: kind, node: target}) {
			return
		}
		for _, node := range c.log.State.AwaitedAfterBoot(g) {
			if !yield(obstacle{kind: unheardSinceBoot, node: node}) {
				return
			}
		}
		for _, member := range c.membersToUpgrade() {
			if !yield(obstacle{kind: upgradeAwaited, node: member}) {
				return
			}
		}
		// The stops come before the obstacles that may last long, so that a silent node is fenced during that wait.
		for _, node := range c.awaitedStops(g, target, c.requiredProof(g)) {
			if !yield(obstacle{kind: unconfirmedStop, node: node}) {
				return
			}
		}
		if other := c.conflictingGroup(g.Spec.Name, target); other != "" && !yield(obstacle{kind: conflictOnTarget, node: target, group: other}) {
			return
		}
		if node := c.nodeRunningHooks(g); node != "" && !yield(obstacle{kind: runningHooks, node: node}) {
			return
		}
		if c.isAdoption(g, target) {
			return // an adoption starts nothing, and so needs no prerequisites
		}
		if prerequisite := c.awaitedPrerequisite(g); prerequisite != nil {
			yield(obstacle{kind: prerequisiteAwaited, group: prerequisite.Spec.Name})
		}
	}
}

// obstacleOnTarget returns why the target itself is not ready for a grant. The target too must have reported the group as
// stopped after the newest entry. Otherwise a restart could begin to start resources before all have stopped.
func (c *Coordinator) obstacleOnTarget(g *state.Group, target string) obstacleKind {
	report := c.peers.report(target, g.Spec.Name)
	switch {
	case report.State != api.GroupStopped && !c.isAdoption(g, target):
		return targetNotStopped
	case report.Index < g.Index:
		return targetBehind
	case !c.knowsConfig(target):
		return targetLacksConfig
	}
	return noObstacle
}

// isAdoption reports whether a grant to target would adopt resources that are running there already.
func (c *Coordinator) isAdoption(g *state.Group, target string) bool {
	report := c.peers.report(target, g.Spec.Name)
	return report.Foreign && g.Adoption.FoundOn(target) && c.databases().RunsForAdoption(g, target, report)
}

// awaitedStops returns the nodes whose stop of the group a start on target has to wait for.
func (c *Coordinator) awaitedStops(g *state.Group, target string, requires config.Requires) []string {
	return slices.DeleteFunc(c.possibleHosts(g.Spec.Name, g), func(node string) bool {
		return node == target || c.isProvenStopped(g, node, requires) || selfFencing{c, g}.mayDisplace(node)
	})
}

// isProvenStopped reports whether knownStopped holds for a node, or its fence devices have found it off.
func (c *Coordinator) isProvenStopped(g *state.Group, node string, requires config.Requires) bool {
	stopped, _ := c.knownStopped(g.Spec.Name, g, node, requires)
	return stopped || c.isFoundOff(node)
}

// obstacleToPromotion returns what keeps the database server on target from becoming the primary. An adoption promotes
// nothing.
func (c *Coordinator) obstacleToPromotion(g *state.Group, target string) obstacle {
	if !g.HasDatabase() || c.isAdoption(g, target) {
		return obstacle{}
	}
	if !c.log.State.DatabaseOf(g).Electing {
		return obstacle{kind: electionDue}
	}
	if node := c.databases().AwaitedByPromotion(g, target); node != "" {
		return obstacle{kind: positionAwaited, node: node}
	}
	// This must stay the last obstacle, because a forced move overrides it and looks no further.
	if c.databases().WhyIneligible(g, target) != "" {
		return obstacle{kind: targetIneligible, node: target}
	}
	return obstacle{}
}
