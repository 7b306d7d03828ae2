package coordinator

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/phrase"
)

// downWithPrerequisite returns why a group needs no node because a prerequisite stays down, or a zero Reason. Such a
// group must not push other groups off a node. A responding owner keeps the group until an InterruptRecord arrives.
// Failures of the prerequisite do not count, because a failed group is retried every few seconds.
func (pl *placer) downWithPrerequisite(g *state.Group) api.Reason {
	c := pl.coordinator
	if len(g.Spec.After) == 0 {
		return api.Reason{}
	}
	if g.Owner != "" && !c.isSilent(g.Owner) && !c.isOut(g.Owner) {
		return api.Reason{}
	}
	if prerequisite := c.log.State.StoppedWith(g); prerequisite != "" {
		if stopped := c.log.State.Groups[prerequisite].StoppedResources(); len(stopped) > 0 {
			prerequisite += "/" + stopped[0]
		}
		reason := api.Reason{
			Code: placement.ReasonAfterStopped,
			Text: "it depends on " + prerequisite + ", which was stopped by an operator",
		}
		return reason.Until("haven resource start %s", phrase.Shell(prerequisite))
	}
	for _, prerequisite := range config.Reachable(c.log.State.Prerequisites, g) {
		usable := func(node string) bool {
			r := pl.whyExcluded(prerequisite, node)
			return !r.Excludes() || r.Code == placement.ReasonFailed
		}
		if c.whyDown(prerequisite) != "" && (prerequisite.Halted != "" || !slices.ContainsFunc(prerequisite.Spec.Nodes, usable)) {
			return api.Reason{
				Code: placement.ReasonWaitingAfter,
				Text: "it depends on " + prerequisite.Spec.Name + ", which no node can run",
			}
		}
	}
	return api.Reason{}
}

func aboutDependents(group string) string { return "dependents " + group }

// proposeInterrupt proposes to stop the dependents of a group, unless none is left to interrupt.
func (c *Coordinator) proposeInterrupt(g *state.Group, cause string) {
	if s := c.log.State; slices.ContainsFunc(s.Dependents(g), s.Interruptible) {
		c.proposeOnce(&state.InterruptRecord{Group: g.Spec.Name, Reason: cause})
	}
}

// decideDependents interrupts the dependents of a group that is down, or of which an operator has stopped a part.
func (c *Coordinator) decideDependents(g *state.Group) {
	if len(c.log.State.Dependents(g)) == 0 {
		return
	}
	if cause := cmp.Or(c.whyDown(g), whyWithheld(g)); cause != "" {
		c.proposeInterrupt(g, cause)
	}
}

// ownersReport returns what the owner has reported after applying the group's newest entry, or a zero report.
func (c *Coordinator) ownersReport(g *state.Group) protocol.GroupReport {
	if g.Owner == "" || c.presenceOf(g.Owner) != Present && !c.IsLeaving(g.Owner) {
		return protocol.GroupReport{}
	}
	if r := c.peers[g.Owner].report[g.Spec.Name]; r.Index >= g.Index {
		return r
	}
	return protocol.GroupReport{}
}

// whyDown returns why a group is known to be out of service, or "" if the group may be serving.
func (c *Coordinator) whyDown(g *state.Group) string {
	s, name := c.log.State, g.Spec.Name
	switch {
	case g.Adoption.Possible() && c.mayBeAdopted(g):
		return ""
	case g.Owner == "":
		return name + " is not running"
	case c.isOut(g.Owner),
		c.isSilent(g.Owner) && !s.Frozen(g) && s.Node(g.Owner).ThawIndex == 0: // silence never counts during maintenance
		return fmt.Sprintf("%s went down with %s", name, g.Owner)
	}
	for _, r := range c.ownersReport(g).Resources {
		if r.State != api.ResourceRunning && r.State != api.ResourceUnknown && !r.Changing && !r.Disabled {
			return fmt.Sprintf("%s/%s is not running on %s", name, r.Name, g.Owner)
		}
	}
	return ""
}

// mayBeAdopted reports whether a group that has never had an owner was found running, or still awaits a node's probe.
func (c *Coordinator) mayBeAdopted(g *state.Group) bool {
	name := g.Spec.Name
	return len(c.awaitedProbes(name, g)) > 0 || slices.ContainsFunc(c.possibleHosts(name, g), func(n string) bool {
		return c.runsUnadopted(n, g)
	})
}

// reportedRunning reports whether the owner has reported the whole group as running, and no newer entry is pending.
func (c *Coordinator) reportedRunning(g *state.Group) bool {
	report := c.ownersReport(g)
	isPartlyStopped := len(g.Withheld) > 0 || slices.ContainsFunc(report.Resources, func(r api.ResourceStatus) bool { return r.Disabled })
	return report.State == api.GroupRunning && !isPartlyStopped && !c.isProposed(aboutGroup(g.Spec.Name))
}

// prerequisitesRun reports whether all prerequisites of a group are running, so that the owner may start the group's
// resources.
func (c *Coordinator) prerequisitesRun(g *state.Group) bool {
	return !slices.ContainsFunc(c.log.State.Prerequisites(g), func(prerequisite *state.Group) bool {
		return !c.reportedRunning(prerequisite)
	})
}

// awaitedPrerequisite returns the prerequisite that a grant of g has to wait for, or nil. A running prerequisite is
// awaited until its start hook has ended, because administrators promote databases in that hook. A direct or indirect
// prerequisite that is about to stop is awaited too, because g would be interrupted again at once.
func (c *Coordinator) awaitedPrerequisite(g *state.Group) *state.Group {
	for _, prerequisite := range c.log.State.Prerequisites(g) {
		r := c.ownersReport(prerequisite)
		if !c.reportedRunning(prerequisite) || r.AwaitHooks || len(r.Failures) > 0 {
			return prerequisite
		}
	}
	for _, prerequisite := range config.Reachable(c.log.State.Prerequisites, g) {
		if c.isProposed(aboutDependents(prerequisite.Spec.Name)) || c.aboutToStop(prerequisite) {
			return prerequisite
		}
	}
	return nil
}

// aboutToStop reports whether a group will be stopped as soon as its dependents are. Every dependent asks this question,
// and the answer depends on all of them, so the answer is memoized.
func (c *Coordinator) aboutToStop(g *state.Group) bool {
	return c.stopping.Get(c.Context, g.Spec.Name, func() bool {
		p := c.placer.place(g)
		return c.whyStopping(g, p) != "" && !c.stopIsBlocked(g, c.pendingStops(g, p)) && !c.databases().SwitchoverOverdue(g)
	})
}

// whyStopping returns why the owner is about to stop the group, or resources that the dependents rely on. Otherwise the
// result is "".
func (c *Coordinator) whyStopping(g *state.Group, p placement.Decision) string {
	name := g.Spec.Name
	if g.Owner == "" || c.log.State.Frozen(g) {
		return ""
	}
	if reason := c.whyReleased(name, g, p); reason != "" {
		return reason
	}
	if stops := g.DueStops(); len(stops) > 0 {
		return name + "/" + stops[0] + " is about to stop, as requested"
	}
	if p.Node != g.Owner || len(g.Blocks) > 0 {
		return ""
	}
	if c.changesInPlace(g) && g.Change().Disturbs() && !c.changeIsHeldUp(g) {
		return name + " is getting a new resource list"
	}
	return ""
}

// stopDependentsFirst begins to stop the dependents of g that may still run. The result reports whether such dependents
// exist, in which case g must not stop yet.
func (c *Coordinator) stopDependentsFirst(g *state.Group, p placement.Decision) bool {
	stops := c.pendingStops(g, p)
	if len(stops) == 0 {
		return false
	}
	c.keepOnAgenda()
	for _, stop := range stops {
		if stop.silent && c.needsFencing(stop.group, stop.node, c.requiredProof(stop.group)) && !stop.frozen {
			c.fencer.markForFencing(stop.node, stop.group.Spec.Name)
		}
	}
	if !c.stopIsBlocked(g, stops) {
		c.proposeInterrupt(g, cmp.Or(c.whyStopping(g, p), g.Spec.Name+" is about to stop"))
	}
	return true
}

// stopIsBlocked reports whether a group's stop may have to wait a long time for a dependent. The other dependents then
// keep running, because an early stop would gain nothing. A shutdown has its own deadline, and never counts as blocked.
func (c *Coordinator) stopIsBlocked(g *state.Group, stops []pendingStop) bool {
	return slices.ContainsFunc(stops, pendingStop.stuck) && !c.IsLeaving(g.Owner)
}

// pendingStop is a dependent group that is not yet known to have stopped on a node.
type pendingStop struct {
	group          *state.Group
	node           string
	frozen, silent bool
}

// stuck reports whether a release would fail to stop the dependent.
func (l pendingStop) stuck() bool { return l.frozen || l.silent || len(l.group.Blocks) > 0 }

// pendingStops returns what a stop of the group has to wait for. p is the group's placement. Recovery from a failure
// waits for nothing, and a shutdown does not wait for dependents that need an operator.
func (c *Coordinator) pendingStops(g *state.Group, p placement.Decision) (all []pendingStop) {
	s := c.log.State
	if len(s.Dependents(g)) == 0 || c.isRecovering(g, p) {
		return nil
	}
	for _, d := range config.Reachable(s.Dependents, g) {
		if c.IsLeaving(g.Owner) && (s.Frozen(d) || len(d.Blocks) > 0) {
			continue
		}
		if node, active := c.activeOn(d); active {
			all = append(all, pendingStop{
				group: d, node: node, frozen: s.Frozen(d), silent: node != "" && c.isSilent(node),
			})
		}
	}
	return all
}

// activeOn reports whether a group may be running or about to start, and names the node if one is known. A node that
// has neither had a grant nor reported the group does not count.
func (c *Coordinator) activeOn(g *state.Group) (node string, active bool) {
	name := g.Spec.Name
	for _, n := range c.possibleHosts(name, g) {
		state := c.peers.report(n, name).State
		reportedActive := state != "" && state != api.GroupStopped && state != api.GroupUnknown
		if !g.MayRunOn(n) && !g.Adoption.FoundOn(n) && !reportedActive {
			continue
		}
		if ok, _ := c.knownStopped(name, g, n, c.requiredProof(g)); !ok {
			return n, true
		}
	}
	node = c.nodeRunningHooks(g)
	return node, node != "" || c.isProposed(aboutGroup(name))
}

// isRecovering reports whether a group has failed, or is moving because of a failure on the owner.
func (c *Coordinator) isRecovering(g *state.Group, p placement.Decision) bool {
	if c.whyDown(g) != "" || g.Halted != "" {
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
		failing := func(node string) int { return c.placer.fitness(g, node).Weight - g.Spec.BaseWeight(node) }
		return failing(p.Node) < failing(g.Owner)
	}
	return false
}
