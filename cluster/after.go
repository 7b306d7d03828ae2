package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/placement"
	"haven/config"
)

// A group that runs after another one is its dependent; the other one is its prerequisite. Three rules order them:
//
//   - A dependent is granted, and starts a resource, only while its prerequisites are reported running (awaitedBy).
//   - A prerequisite is stopped on purpose only when its dependents are known to have stopped (stopsDependents).
//   - When a prerequisite is known to be down, the log interrupts its dependents. They are released, and granted again
//     by the first rule. The recovery of the prerequisite does not wait for that.
//
// Between "reported running" and "known to be down" lies doubt, as after an election. It starts nothing and stops nothing.

// prerequisites returns the groups that g names in after.
func (s *state) prerequisites(g *groupState) (all []*groupState) {
	for _, name := range g.Group.After {
		if first := s.Groups[name]; first != nil { // a removed group may name one that is forgotten
			all = append(all, first)
		}
	}
	return all
}

// dependents returns the groups that name g in after. Callers must not modify the slice.
func (s *state) dependents(g *groupState) []*groupState { return s.listed().dependents[g.Group.Name] }

// stoppedWith returns a group that is stopped by order, and that g runs after; or "".
func (s *state) stoppedWith(g *groupState) string {
	for _, first := range config.Reachable(s.prerequisites, g) {
		if !first.Wanted && !first.Removed {
			return first.Group.Name
		}
	}
	return ""
}

// interruptible reports whether a dependent has yet to be interrupted. One in maintenance is left alone, also afterwards,
// if its prerequisite runs again by then.
func (s *state) interruptible(g *groupState) bool {
	return g.Owner != "" && g.Interrupted == "" && !s.frozen(g)
}

// interrupt has a dependent stopped, even if its prerequisite runs again before that. cause is a sentence about the prerequisite.
func (s *state) interrupt(g, first *groupState, cause string) {
	if s.interruptible(g) {
		g.Interrupted = fmt.Sprintf("it runs after %s, and %s", first.Group.Name, cause)
	}
}

func (s *state) interruptDependents(first *groupState, cause string) {
	for _, g := range s.dependents(first) {
		s.interrupt(g, first, cause)
	}
}

// interruptAfterHeal is for a group that a node keeps when two lineages meet. Each side has run its dependents after
// its own copy of the prerequisite. So a dependent starts again if it is kept on one side, and the prerequisite on the other.
func (s *state) interruptAfterHeal(kept *groupState) {
	const cause = "that is kept on the other side of the partition"
	for _, g := range s.dependents(kept) {
		if g.Owner != kept.Owner {
			s.interrupt(g, kept, cause)
		}
	}
	for _, first := range s.prerequisites(kept) {
		if first.Owner != kept.Owner {
			s.interrupt(kept, first, cause)
		}
	}
}

// downWithPrerequisite returns why a group needs no node, or a zero Reason. So it displaces no other group in vain. An
// owner that answers keeps it until it is interrupted. Failures do not count, because they are retried every few seconds.
func (pl *placer) downWithPrerequisite(g *groupState) Reason {
	c := pl.coordinator
	if len(g.Group.After) == 0 || g.Owner != "" && !c.isSilent(g.Owner) && !c.isOut(g.Owner) {
		return Reason{}
	}
	if first := c.log.state.stoppedWith(g); first != "" {
		why := Reason{Code: placement.ReasonAfterStopped, Text: "it runs after " + first + ", which is stopped by order"}
		return why.Until("haven resource start %s", first)
	}
	for _, first := range config.Reachable(c.log.state.prerequisites, g) {
		usable := func(node string) bool {
			r := pl.excluded(first, node)
			return !r.Excludes() || r.Code == placement.ReasonFailed
		}
		if c.knownDown(first) != "" && (first.Halted != "" || !slices.ContainsFunc(first.Group.Nodes, usable)) {
			return Reason{Code: placement.ReasonWaitingAfter, Text: "it runs after " + first.Group.Name + ", which can run nowhere"}
		}
	}
	return Reason{}
}

func aboutDependents(group string) string { return "dependents " + group }

// proposeInterrupt proposes to interrupt the dependents of a group, if any is left.
func (c *coordinator) proposeInterrupt(g *groupState, cause string) {
	if s := c.log.state; slices.ContainsFunc(s.dependents(g), s.interruptible) {
		c.proposeOnce(aboutDependents(g.Group.Name), record{Kind: recordInterrupt, Group: g.Group.Name, Why: cause})
	}
}

// decideDependents interrupts the dependents of a group that is down.
func (c *coordinator) decideDependents(g *groupState) {
	if len(c.log.state.dependents(g)) == 0 {
		return
	}
	if cause := c.knownDown(g); cause != "" {
		c.proposeInterrupt(g, cause)
	}
}

// ownersReport returns what the owner has reported under the group's newest entry. It is zero if there is no such report.
func (c *coordinator) ownersReport(g *groupState) GroupReport {
	if g.Owner == "" || c.presenceOf(g.Owner) != present && !c.leavingNode(g.Owner) {
		return GroupReport{}
	}
	if r := c.peers[g.Owner].report[g.Group.Name]; r.Index >= g.Index {
		return r
	}
	return GroupReport{}
}

// knownDown returns why a group is known not to serve, or "" if it does or may.
func (c *coordinator) knownDown(g *groupState) string {
	s, name := c.log.state, g.Group.Name
	switch {
	case g.Adoption.Open && c.mayBeAdopted(g):
		return ""
	case g.Owner == "":
		return name + " does not run"
	case c.isOut(g.Owner), c.isSilent(g.Owner) && !s.frozen(g) && s.node(g.Owner).ThawIndex == 0: // silence never counts during maintenance
		return fmt.Sprintf("%s is lost with %s", name, g.Owner)
	}
	for _, r := range c.ownersReport(g).Resources {
		if r.State != ResourceRunning && r.State != ResourceUnknown && !r.Changing {
			return fmt.Sprintf("%s/%s does not run on %s", name, r.Name, g.Owner)
		}
	}
	return ""
}

// mayBeAdopted reports whether a group that has never had an owner is found on a node, or a node has yet to look.
func (c *coordinator) mayBeAdopted(g *groupState) bool {
	name := g.Group.Name
	return len(c.unreported(name, g)) > 0 || slices.ContainsFunc(c.mightRun(name, g), func(n string) bool { return c.leavesAlone(n, g) })
}

// reportedRunning reports whether the owner has said that it runs all of the group, and no newer entry is pending.
func (c *coordinator) reportedRunning(g *groupState) bool {
	return c.ownersReport(g).State == GroupRunning && !c.pending(aboutGroup(g.Group.Name))
}

// prerequisitesRun reports whether the owner of a group may start a resource of it.
func (c *coordinator) prerequisitesRun(g *groupState) bool {
	return !slices.ContainsFunc(c.log.state.prerequisites(g), func(first *groupState) bool { return !c.reportedRunning(first) })
}

// awaitedBy returns the prerequisite that a grant of g has to wait for, or nil. Running is not enough if the
// grant would be interrupted at once, or before the hook start has ended: people promote a database in it.
func (c *coordinator) awaitedBy(g *groupState) *groupState {
	for _, first := range c.log.state.prerequisites(g) {
		r := c.ownersReport(first)
		if !c.reportedRunning(first) || r.AwaitHooks || len(r.Failures) > 0 || c.pending(aboutDependents(first.Group.Name)) || c.aboutToStop(first) {
			return first
		}
	}
	return nil
}

// stoppingAt is a moment at which a group was about to stop.
type stoppingAt struct {
	now    Instant
	change uint64
}

// aboutToStop reports whether a group is stopped as soon as its dependents are. Each of those asks, and the answer
// depends on all of them, so it is remembered for the moment.
func (c *coordinator) aboutToStop(g *groupState) bool {
	name := g.Group.Name
	at := stoppingAt{c.now, c.changes.topic(name).changed()}
	if c.stopping[name] != at {
		if p := c.placer.place(g); c.whyStopped(g, p) == "" || c.heldUp(g, c.pendingStops(g, p)) {
			return false
		}
		c.stopping[name] = at
	}
	c.open++
	return true
}

// whyStopped returns why the owner is about to stop the group, or a part of it that its dependents come after; or "".
func (c *coordinator) whyStopped(g *groupState, p placement.Decision) string {
	name := g.Group.Name
	if g.Owner == "" || c.log.state.frozen(g) {
		return ""
	}
	if why := c.whyReleased(name, g, p); why != "" {
		return why
	}
	if p.Node == g.Owner && len(g.Blocks) == 0 && c.changesInPlace(g) && g.change().disturbs() && c.placer.keepsOldDefinition(name, g) == "" {
		return name + " gets a new line"
	}
	return ""
}

// stopsDependents reports whether a group must not be stopped yet, because a dependent may still run, and has those stopped.
func (c *coordinator) stopsDependents(g *groupState, p placement.Decision) bool {
	pendingStops := c.pendingStops(g, p)
	if len(pendingStops) == 0 {
		return false
	}
	c.open++
	for _, l := range pendingStops {
		if l.silent && c.needsFencing(l.node, c.required(l.group)) && !l.frozen {
			c.fencer.markForFencing(l.node, l.group.Group.Name)
		}
	}
	if !c.heldUp(g, pendingStops) {
		c.proposeInterrupt(g, cmp.Or(c.whyStopped(g, p), g.Group.Name+" is about to stop"))
	}
	return true
}

// heldUp reports whether a stop of the group may have to wait for long. Its other dependents then keep running:
// stopping them would gain nothing. A shutdown has a deadline of its own.
func (c *coordinator) heldUp(g *groupState, pendingStops []pendingStop) bool {
	return slices.ContainsFunc(pendingStops, pendingStop.stuck) && !c.leavingNode(g.Owner)
}

// pendingStop is the stop of a dependent on a node that is not known to be done.
type pendingStop struct {
	group          *groupState
	node           string
	frozen, silent bool
}

// stuck reports whether a release would not stop it.
func (l pendingStop) stuck() bool { return l.frozen || l.silent || len(l.group.Blocks) > 0 }

// pendingStops returns what a stop of the group has to wait for. p is its placement. The recovery from a failure waits for
// nothing, and a shutdown not for an operator.
func (c *coordinator) pendingStops(g *groupState, p placement.Decision) (all []pendingStop) {
	s := c.log.state
	if len(s.dependents(g)) == 0 || c.recovers(g, p) {
		return nil
	}
	for _, d := range config.Reachable(s.dependents, g) {
		if c.leavingNode(g.Owner) && (s.frozen(d) || len(d.Blocks) > 0) {
			continue
		}
		if node, active := c.activeOn(d); active {
			all = append(all, pendingStop{group: d, node: node, frozen: s.frozen(d), silent: node != "" && c.isSilent(node)})
		}
	}
	return all
}

// activeOn reports whether a group may run or is about to, and on which node, if it has one. A node that has neither
// had a grant nor reported the group does not count.
func (c *coordinator) activeOn(g *groupState) (node string, active bool) {
	name := g.Group.Name
	for _, n := range c.mightRun(name, g) {
		var state GroupState
		if p := c.peers[n]; p != nil {
			state = p.report[name].State
		}
		if !g.mayRunOn(n) && !g.Adoption.foundOn(n) && (state == "" || state == GroupStopped || state == GroupUnknown) {
			continue
		}
		if ok, _ := c.notElsewhere(name, g, n, c.required(g)); !ok {
			return n, true
		}
	}
	node = c.runsHooksFor(g)
	return node, node != "" || c.pending(aboutGroup(name))
}

// recovers reports whether a group has failed, or leaves its owner because something has failed there.
func (c *coordinator) recovers(g *groupState, p placement.Decision) bool {
	if c.knownDown(g) != "" || g.Halted != "" {
		return true
	}
	switch p.On(g.Owner).Code {
	case placement.ReasonFailed, placement.ReasonNeeds, placement.ReasonStrict, placement.ReasonResetting:
		return true
	}
	switch p.On(p.Node).Code {
	case placement.ReasonLink:
		return true
	case placement.ReasonFailback:
		failing := func(node string) int { return c.placer.fitness(g, node).Weight - g.Group.BaseWeight(node) }
		return failing(p.Node) < failing(g.Owner)
	}
	return false
}
