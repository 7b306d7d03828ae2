package coordinator

import (
	"fmt"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// This file prepares a pending configuration that has a state.Scope.

// checkScope refuses a configuration that could not be prepared now.
func (c *Coordinator) checkScope(req *api.Request, scope state.Scope) *api.RequestResult {
	s := c.log.State
	if len(scope.Groups) > 0 && !slices.Equal(s.Config.Voters(), req.Config.Voters()) {
		// The configuration would wait for the new voters without a time limit, and no affected group could fail over
		// meanwhile.
		return state.Refuse(api.CodeBadConfig, "resources cannot move between groups while the voters change: "+
			"nothing was changed; apply the two changes one after the other")
	}
	if obstacle := c.obstacleTo(scope); obstacle != "" {
		return state.Refuse(api.CodeUnsatisfied, "nothing was changed, because %s", obstacle)
	}
	return nil
}

// obstacleTo returns why the preparation of a configuration would wait for an operator, and what to do; or "".
func (c *Coordinator) obstacleTo(scope state.Scope) string {
	for _, node := range c.joinedNodes(scope) {
		if c.isSilent(node) {
			return fmt.Sprintf("%s is not responding, and may run a group that this change affects: bring %[1]s back online, "+
				"or power it off and run `haven node confirm-fenced %[1]s`; then make the change again", node)
		}
		if reason := c.whyUnableToConfirm(node); reason != "" {
			return fmt.Sprintf("%s cannot confirm the change (%s): correct the cause, or stop havend on %[1]s; then make the change again",
				node, reason)
		}
	}
	for _, g := range c.affectedGroups(scope) {
		if obstacle := c.obstacleInGroup(scope, g); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// whyUnableToConfirm returns why a node that answers heartbeats may never confirm an entry, or "".
func (c *Coordinator) whyUnableToConfirm(node string) string {
	p := c.peers[node]
	switch {
	case c.isBehind(node):
		return "it does not receive updates of the cluster state"
	case p != nil && p.crashLooping:
		return "havend keeps restarting there"
	}
	return c.diskFault(node)
}

// obstacleInGroup returns why one of the old groups cannot be prepared without an operator, or "".
func (c *Coordinator) obstacleInGroup(scope state.Scope, g *state.Group) string {
	s, name := c.log.State, g.Spec.Name
	stops, _ := scope.Stops(g)
	switch {
	case len(g.Blocks) > 0:
		return fmt.Sprintf("%s is blocked: %s; check that node, run `haven resource cleanup %[1]s`, and make the change again",
			phrase.Shell(name), g.DescribeBlock(g.Blocks[0]))
	case len(g.Adoption.Found) > 0:
		return fmt.Sprintf("%s was found running and is not adopted yet: see `haven status`, and make the change again afterwards", name)
	case s.Frozen(g) && len(stops) > 0:
		return fmt.Sprintf("resources of %s would have to stop first, but %s", name, s.FrozenBy(g))
	}

	// Only the owner hands its resources to the new groups. Any other node would stop them, even in maintenance.
	for _, node := range c.possibleHosts(name, g) {
		mustStop := node != g.Owner && (scope.Regroups(name) || g.MayRunOn(node))
		if !mustStop || !s.Node(node).Joined || !isActive(c.peers.report(node, name).State) {
			continue
		}
		if s.Frozen(g) {
			return fmt.Sprintf("%s would have to stop on %s first, but %s", name, node, s.FrozenBy(g))
		}
		if s.Node(node).Maintenance {
			return fmt.Sprintf("%s would have to stop on %s first, but %[2]s is in maintenance (`haven node ready %[2]s`)", name, node)
		}
	}
	return ""
}

// joinedNodes returns the nodes of a scope that have neither shut down nor been fenced.
func (c *Coordinator) joinedNodes(scope state.Scope) []string {
	return slices.DeleteFunc(slices.Clone(scope.Nodes), func(node string) bool { return !c.log.State.Node(node).Joined })
}

// affectedGroups returns the old groups of a scope, by name: those that are regrouped, and those whose requires changes.
func (c *Coordinator) affectedGroups(scope state.Scope) (groups []*state.Group) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(scope.Groups)), maps.Keys(scope.Requires))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if g := c.log.State.Groups[name]; g != nil {
			groups = append(groups, g)
		}
	}
	return groups
}

// nodesYetToConfirm returns the nodes that have yet to confirm the pending configuration. A confirmation shows that the
// node was responding after the request was made, so nothing is stopped for a change that is about to be canceled.
func (c *Coordinator) nodesYetToConfirm(p *state.PendingConfig) []string {
	return slices.DeleteFunc(c.joinedNodes(p.Scope), func(node string) bool {
		hasApplied := c.presenceOf(node) == Present && (node == c.Self || c.peers[node].applied >= p.Index)
		return hasApplied && (!c.log.State.TimingIsChanging() || c.timing.isUsedBy(node))
	})
}

// preparationWaitsFor returns what the pending configuration waits for, or "" if its scope is prepared.
func (c *Coordinator) preparationWaitsFor(p *state.PendingConfig) string {
	if nodes := c.nodesYetToConfirm(p); len(nodes) > 0 {
		text := "waiting for " + phrase.And(nodes) + " to confirm the change"
		if c.consensus.Grace() < c.consensus.LongestGrace() {
			text += " after the current leases have expired"
		}
		return text
	}
	for _, g := range c.affectedGroups(p.Scope) {
		if node := c.nodeStillStopping(p.Scope, g); node != "" {
			return fmt.Sprintf("waiting for %s to stop the resources of %s that cannot keep running", node, g.Spec.Name)
		}
	}
	return ""
}

// nodeStillStopping returns a node that may still run hooks of an old group, or resources that must stop before the
// activation. Otherwise the result is "". The new groups know nothing of the old groups, so only this wait keeps a
// regrouped resource from running twice. The wait also keeps a stricter value of requires from becoming active while a
// former owner still runs the group.
func (c *Coordinator) nodeStillStopping(scope state.Scope, g *state.Group) string {
	for _, node := range g.MayRunOnNodes {
		if !c.log.State.Node(node).Joined {
			continue
		}
		stopped := false
		if node == g.Owner {
			stops, _ := scope.Stops(g)
			stopped = len(stops) == 0 || c.hasTrimmed(g) && slices.Equal(g.Trimmed, api.NamesOf(stops))
		} else {
			ok, confirmed := c.knownStopped(g.Spec.Name, g, node, c.requiredProof(g))
			stopped = ok && confirmed
		}
		if !stopped || c.peers.report(node, g.Spec.Name).AwaitHooks {
			return node
		}
	}
	return c.nodeRunningHooks(g)
}

// decidePreparation cancels a pending configuration that cannot be prepared. The result reports whether the
// configuration may become active.
func (c *Coordinator) decidePreparation(p *state.PendingConfig) bool {
	if p.Scope.IsEmpty() {
		return true
	}
	if obstacle := c.obstacleTo(p.Scope); obstacle != "" {
		c.proposeOnce(&state.CancelConfigRecord{Prev: p.Index, Reason: obstacle})
		return false
	}
	if c.log.State.TimingIsChanging() {
		c.WakeIn(c.timing.interval) // no answer tells of this node's own lease
	}
	if c.preparationWaitsFor(p) == "" {
		// Without other proposals, the activation is applied to the very state that was checked here.
		return len(c.proposed) == 0
	}
	for _, g := range c.affectedGroups(p.Scope) {
		if c.isKeptDown(p.Scope, g) {
			reason := g.Spec.Name + " has stopped in the meantime, and would stay down until the change is complete: make the change again"
			c.proposeOnce(&state.CancelConfigRecord{Prev: p.Index, Reason: reason})
			break
		}
	}
	return false
}

// isKeptDown reports whether a group that was meant to keep running has stopped, and only the pending configuration
// prevents a new start. The operator has not agreed to that downtime, which lasts as long as the slowest stop in the
// scope.
func (c *Coordinator) isKeptDown(scope state.Scope, g *state.Group) bool {
	if len(scope.Groups[g.Spec.Name].Keeps) == 0 || c.log.State.Node(g.Owner).Joined {
		return false
	}
	return c.nodeStillStopping(scope, g) == "" && c.placer.place(g).Node != ""
}

// decideRegrouped replaces the rest of decideGroup for a group in the scope of the pending configuration. The group
// stops what cannot keep running, and gets no grant.
func (c *Coordinator) decideRegrouped(name string, g *state.Group, pending *state.PendingConfig) {
	if g.Owner == "" || len(c.nodesYetToConfirm(pending)) > 0 && !c.IsLeaving(g.Owner) {
		return
	}
	p := c.placer.place(g)
	if p.Node != "" && c.ownersReport(g).State == api.GroupRunning {
		// Postpone any move, which would leave the group stopped until the activation.
		p = placement.Decision{Node: g.Owner}
	}
	if c.whyReleased(name, g, p) != "" {
		c.decideOwned(name, g, p)
		return
	}
	stops, _ := pending.Scope.Stops(g)
	names := api.NamesOf(stops)
	trimmed := g.Line == state.LineTrimming && slices.Equal(g.Trimmed, names)
	if len(stops) == 0 || trimmed || c.presenceOf(g.Owner) != Present {
		return
	}
	c.proposeOnce(&state.TrimRecord{
		Group: name, Node: g.Owner, Prev: g.Index, Config: pending.Index, Stops: names,
		Reason: fmt.Sprintf("%s is stopping %s of %s, for a new configuration", g.Owner, phrase.And(names), name),
	})
}
