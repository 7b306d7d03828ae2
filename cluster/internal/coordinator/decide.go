package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/config"
)

// Decide compares the log with the nodes' reports and proposes the next entries. Repeated calls are harmless, because
// proposeOnce drops duplicates.
func (c *Coordinator) Decide() {
	if !c.lead.Active || c.consensus.DiskBusy() {
		return
	}
	// An entry that is proposed without quorum might be outdated by the time of the commit. After a resignation, the
	// followers would take a new entry for a heartbeat.
	if c.logUnwritable() != "" || c.lease.hearsNoMajority() || c.lead.Resigned {
		return
	}

	c.fencer.unmark()
	for _, n := range c.consensus.Nodes() {
		c.admission.decideNode(n)
		c.admission.decideOnline(n.Name)
	}
	for _, n := range c.consensus.OtherNodes() {
		c.admission.assignRaftID(n)
	}
	c.batchProposals(c.decideGroups)
	c.placer.ageNewGroups()
	for _, n := range c.consensus.NodeNames() {
		c.fencer.decideFencing(n)
		c.admission.decideOffline(n)
	}
	c.admission.decideConfiguration()
	c.admission.decideOutage()
}

// decideGroups runs the rules for each group that may need a decision, and remembers those that remain unsettled.
func (c *Coordinator) decideGroups() {
	agenda := c.dirtyGroups()
	groups := c.Groups()
	c.unsettled = agenda[:0]
	for _, i := range agenda {
		if groups[i].settled() {
			continue
		}
		if settled := c.runGroupRules(&groups[i]); !settled {
			c.unsettled = append(c.unsettled, i)
		}
	}
}

// dirtyGroups returns the positions of the groups that may need a decision, in order: those that were
// not settled, and those that have changed since.
func (c *Coordinator) dirtyGroups() []int {
	since, agenda := c.decided, c.unsettled
	c.decided = c.Changes.Newest
	if c.Changes.AllSince(since) {
		agenda = agenda[:0]
		for i := range c.log.State.OrderedGroups() {
			agenda = append(agenda, i)
		}
		return agenda
	}
	for name := range c.Changes.GroupsSince(since) {
		if i, ok := c.log.State.GroupPositions()[name]; ok {
			agenda = append(agenda, i)
		}
	}
	slices.Sort(agenda)
	return slices.Compact(agenda)
}

// CachedGroup is what a coordinator has concluded about a group.
type CachedGroup struct {
	*state.Group
	Topic     *step.Topic
	settledAt uint64 // the change at which nothing was left to decide or wait for; 0: not settled
}

// settled reports whether the group needed no decision, and has not changed since.
func (g *CachedGroup) settled() bool { return g.settledAt == g.Topic.Changed() }

// Groups returns the cached groups, in the order of State.OrderedGroups. Callers must not modify them.
func (c *Coordinator) Groups() []CachedGroup {
	if c.listed != c.Changes.Common { // a change to all groups empties the cache
		c.listed = c.Changes.Common
		c.cache = c.cache[:0]
		for _, g := range c.log.State.OrderedGroups() {
			c.cache = append(c.cache, CachedGroup{Group: g, Topic: c.Changes.Topic(g.Spec.Name)})
		}
	}
	return c.cache
}

// runGroupRules runs all rules for one group. It reports whether the group is settled until its next change.
func (c *Coordinator) runGroupRules(cached *CachedGroup) bool {
	name := cached.Spec.Name
	g := cached.Group
	changed := cached.Topic.Changed()
	timers := c.PendingTimers
	c.fencer.expireFencedNode(name, g)
	c.decideFailures(name, g)
	c.decideBlocks(name, g)
	c.decideNewestCopy(name, g)
	c.decideHungStorage(name, g)
	selfFencing{c, g}.decideSelfFencing()
	selfFencing{c, g}.decideVacated()
	c.decideDatabase(name, g)
	c.decideForcedMove(g)
	c.decideTimedMove(name, g)
	c.decideDependents(g)
	c.decideGroup(name, g)
	cached.settledAt = c.SettledAt(g, changed, timers)
	return cached.settledAt != 0
}

// SettledAt returns changed if the conclusion just reached may be cached, or 0 if time alone
// can alter it. timers is the number of pending timers from before the conclusion.
func (c *Coordinator) SettledAt(g *state.Group, changed uint64, timers int) uint64 {
	retrying := c.placer.retries[g.Spec.Name] != nil
	if c.PendingTimers > timers || g.Removed() || len(g.Blocks) > 0 || retrying {
		return 0
	}
	return changed
}

// decideGroup proposes the next change to a group's ownership, such as a release or a grant.
func (c *Coordinator) decideGroup(name string, g *state.Group) {
	c.decideFoundRunning(name, g)
	if c.pending(aboutGroup(name)) || c.log.State.Frozen(g) {
		return
	}
	if id, ok := g.DatabaseID(); ok && c.pending(aboutStorage(id)) {
		return
	}
	if s := c.log.State; s.PendingScope().Regroups(name) {
		c.decideRegrouped(name, g, s.Pending)
		return
	}
	if found := c.decideAdoption(name, g); found {
		return
	}

	p := c.placer.place(g)
	if p.Wait != "" && !c.consensus.HasNode(p.Wait) {
		c.PendingTimers++ // UpdatePresence does not watch a removed node, so do not cache
	}
	c.placer.noteNewGroup(name, g)
	c.placer.decideRetry(name, g, p)
	if p.Node != "" {
		c.fencer.fenceSilentBlockers(name, g)
	}

	if g.Owner == "" {
		switch {
		case g.Removed() && len(g.Blocks) == 0 && c.stoppedEverywhere(g):
			c.proposeOnce(&state.DeleteGroupRecord{
				Group: name, Prev: g.Index,
				Reason: name + " is no longer configured, and has stopped on all nodes",
			})
		case p.Node != "" && len(g.Blocks) == 0:
			c.tryGrant(name, g, p)
		}
		c.decideStopped(name, g)
		return
	}
	c.decideOwned(name, g, p)
}

// decideOwned decides whether a group with an owner is released, fails over, or stays on the owner.
func (c *Coordinator) decideOwned(name string, g *state.Group, p placement.Decision) {
	preparing := c.decideSwitchover(g, p)
	if reason := c.whyReleased(name, g, p); reason != "" {
		if preparing || c.stopDependentsFirst(g, p) {
			return
		}
		delete(c.released, name)
		if c.peers.report(g.Owner, name).State == api.GroupRunning {
			c.released.Set(name, c.Now)
		}
		release := &state.ReleaseRecord{Group: name, Prev: g.Index, Reason: reason}
		if c.isResetting(g.Owner) {
			release.Destination = p.Node // the owner may be back from its reset before the grant
		}
		c.proposeOnce(release)
	} else if p.Node != "" && p.Node != g.Owner && len(g.Blocks) == 0 {
		c.tryGrant(name, g, p) // the owner may be unreachable: fail over as soon as that is safe
	} else if p.Node == g.Owner && len(g.Blocks) == 0 && !c.decideStalledFailover(name, g, p) {
		c.decideResourceChange(name, g, p)
		c.decideStartHookRerun(name, g)
	}
}

// whyReleased returns why the owner must stop a group, or "". The method proposes nothing, and also serves dry runs.
func (c *Coordinator) whyReleased(name string, g *state.Group, p placement.Decision) string {
	_, regroupsAll := c.log.State.PendingScope().Stops(g)
	switch {
	case !g.Wanted() || g.Halted != "":
		return fmt.Sprintf("stopping %s on %s", name, g.Owner)
	case c.IsLeaving(g.Owner):
		return fmt.Sprintf("%s is shutting down and stopping %s", g.Owner, name)
	case regroupsAll:
		return fmt.Sprintf("stopping %s on %s, for a new configuration", name, g.Owner)
	case c.needsRestart(g):
		return fmt.Sprintf("restarting %s", name)
	case len(g.Blocks) > 0:
	case c.presenceOf(g.Owner) == Silent || c.presenceOf(g.Owner) == Absent:
		// The owner cannot be asked to stop.
	case g.Interrupted != "":
		return fmt.Sprintf("stopping %s on %s: %s", name, g.Owner, g.Interrupted)
	case g.HasDatabase() && c.needsElection(g):
		return fmt.Sprintf("stopping %s on %s: its primary is not running there; the servers will elect a new primary", name, g.Owner)
	case p.Node == g.Owner || p.Wait != "":
	case c.keepsWorkingPart(g, p):
	case p.Node == "":
		return fmt.Sprintf("no node can run %s: %s", name, p.Brief())
	default:
		return fmt.Sprintf("moving %s from %s to %s: %s", name, g.Owner, p.Node, p.MainReason(g.Owner))
	}
	return ""
}

// needsRestart reports whether a restart was requested, or the group's new definition cannot be applied in place.
func (c *Coordinator) needsRestart(g *state.Group) bool {
	if g.LineChanged() && c.log.State.GainsOutdatedCopy(g) {
		return true
	}
	return g.Restart || g.LineChanged() && !c.changesInPlace(g)
}

// needsElection reports whether the owner of a database must not run its server as the primary without an election.
func (c *Coordinator) needsElection(g *state.Group) bool {
	return c.ownersReport(g).Database.NeedsElection() || !c.log.State.DatabaseOf(g).Primary.Is(g.Owner) && !g.LineChanged()
}

// decideStopped records which nodes have stopped a group that gets no new owner. Without this record, a later daemon
// that cannot probe the group would assume that the group is running, and attempt a stop that fails.
func (c *Coordinator) decideStopped(name string, g *state.Group) {
	if c.pending(aboutGroup(name)) {
		return
	}
	for _, n := range g.MayRunOnNodes {
		if ok, confirmed := c.knownStopped(name, g, n, config.RequiresFencing); ok && confirmed {
			c.proposeOnce(&state.StoppedRecord{Group: name, Node: n, Prev: g.Index})
		}
	}
}
