package coordinator

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// A forced move may start a group on a copy that lacks writes. The operator has accepted the loss of the writes that
// exist now, but not of later writes. The log therefore stores no consent: the request and the grant form one entry,
// and the request is refused unless the group is known to be stopped everywhere and can be granted at once.

// dataLossOfMove describes the data that a forced move to a node would lose, or returns "" if no data would be lost.
func (c *Coordinator) dataLossOfMove(g *state.Group, node string) string {
	if node == "" || node == g.Owner {
		return ""
	}
	if loss := c.databases().DataLossOfMove(g, node); loss != "" {
		return loss
	}
	reason := cmp.Or(c.log.State.WhyOutdated(g, node), c.log.State.WhyDataIsElsewhere(g, node))
	if copyState := c.peers.report(node, g.Spec.Name).CopyState; copyState.Stale {
		reason = cmp.Or(reason, copyState.Unfit)
	}
	if reason != "" {
		return fmt.Sprintf("the writes that %s has not received: %s", node, reason)
	}
	return ""
}

// checkForcedMove refuses a forced move that cannot happen now, and notes the ignored checks and the lost data in the
// request.
func (c *Coordinator) checkForcedMove(g *state.Group, req *api.Request) *api.RequestResult {
	if !req.Force {
		return nil
	}
	s := c.log.State
	if s.Frozen(g) {
		return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved with --force now, and a forced move does not wait: %s",
			req.Group, s.FrozenBy(g))
	}
	if res := c.databases().CheckForcedPromotion(g, req.Node); res != nil {
		return res
	}
	req.IgnoredChecks = c.checksNotPassing(g, req.Node)
	req.Loses = c.dataLossOfMove(g, req.Node)
	if req.Loses == "" {
		return nil
	}
	if res := c.refuseWhileWritten(g, req); res != nil {
		return res
	}

	if prerequisite := c.awaitedPrerequisite(g); prerequisite != nil {
		return state.Refuse(api.CodeUnsatisfied,
			"%s cannot start before %s is running, and a forced move does not wait: "+
				"run the command again when that group is running", req.Group, prerequisite.Spec.Name)
	}
	if other := c.conflictingGroup(req.Group, req.Node); other != "" {
		return state.Refuse(api.CodeUnsatisfied,
			"%s must not share %s with %s, and a forced move does not wait: stop or move %[3]s first", req.Group, req.Node, other)
	}
	return nil
}

// refuseWhileWritten refuses a move that loses data while a node may still accept writes. The additional writes would
// be lost too.
func (c *Coordinator) refuseWhileWritten(g *state.Group, req *api.Request) *api.RequestResult {
	for _, node := range c.possibleHosts(req.Group, g) {
		if !c.mayStillWrite(g, node) {
			continue
		}
		if c.presenceOf(node) == Present {
			return state.Refuse(api.CodeUnsafe, "%s is still active on %s, and the move would also lose the data that is written until it has stopped: "+
				"run `haven resource stop %[1]s`, then this command again. The move will lose %[3]s", phrase.Shell(req.Group), node, req.Loses)
		}
		return state.Refuse(api.CodeUnsafe, "%s does not respond and may still accept writes for %s, which the move would lose too: %s",
			node, req.Group, c.howToProveStop(g, node))
	}
	return nil
}

// mayStillWrite reports whether a node may still accept writes for a group. With requires = "nothing", a failover may
// begin before a silent owner's lease has expired, but that owner serves clients until the expiry.
func (c *Coordinator) mayStillWrite(g *state.Group, node string) bool {
	stopped, confirmed := c.knownStopped(g.Spec.Name, g, node, c.requiredProof(g))
	switch {
	case stopped:
		return !confirmed && mayHold(g, node) && !c.addressesExpired(node)
	case c.presenceOf(node) == Present && node != g.Owner:
		// A reported stop is enough here. The grant still waits until the node repeats the report for the newest entry.
		return c.peers.report(node, g.Spec.Name).State != api.GroupStopped
	}
	return true
}

// howToProveStop returns what an operator can do so that a group counts as stopped on a node that does not respond.
func (c *Coordinator) howToProveStop(g *state.Group, node string) string {
	confirm := fmt.Sprintf("power it off and run `haven node confirm-fenced %s`", node)
	requires := c.requiredProof(g)
	_, resets := c.log.State.Node(node).ResetTime()
	switch {
	case len(c.log.State.DevicesOf(node)) > 0:
		return fmt.Sprintf("run `haven node fence %s`, or %s; then run this command again", node, confirm)
	case requires == config.RequiresNothing:
		return "run this command again when its lease has expired, in a few seconds"
	case requires == config.RequiresQuorum && resets && c.exposedStorage(g, node) == "":
		return fmt.Sprintf("wait until its watchdog has reset it, or %s; then run this command again", confirm)
	}
	return confirm + "; then run this command again"
}

// proposeForcedMove proposes a checked move that loses data, in one entry with its grant. The result is CodeAgain while
// the grant waits for a report or an election. The requesting node then retries for a few seconds.
func (c *Coordinator) proposeForcedMove(req api.Request) *api.RequestResult {
	again := func(reason string) *api.RequestResult {
		return state.Refuse(api.CodeAgain, "%s was not moved, because %s: run the command again", req.Group, reason)
	}
	// With nothing else in flight, the entry is applied to the very state that was checked.
	if len(c.proposed) > 0 || !c.admission.mayAppendEntries() || c.log.State.PendingScope().Regroups(req.Group) {
		return again("the cluster is busy with another change")
	}
	g := c.log.State.Groups[req.Group]
	moved := placement.Decision{Node: req.Node}
	// The operator has accepted the loss that the promotion of an ineligible server causes.
	if o := c.obstacleToGrant(g, moved); o.kind != noObstacle && o.kind != targetIneligible {
		c.tackleObstacle(g, req.Node, o)
		return again("it cannot start yet (" + c.explainObstacle(g, o).Text + ")")
	}

	grant := c.newGrant(g, moved, true)
	request := &state.RequestRecord{Request: req}
	if c.consensus.Propose(request, grant) {
		c.proposed.Set(subjectOf(request), c.Now)
		c.proposed.Set(subjectOf(grant), c.Now)
	}
	return nil
}

// checksNotPassing returns the checks that a group needs, and that a node has not reported as passing.
func (c *Coordinator) checksNotPassing(g *state.Group, node string) (names []string) {
	for _, need := range g.Spec.Needs {
		check, _ := c.consensus.Config().ServiceCheck(need.Check)
		if p := c.peers[node]; check.AppliesTo(node) && (p == nil || !p.checks[need.Check].OK) {
			names = append(names, need.Check)
		}
	}
	return names
}

// decideForcedMove keeps a forced move from overriding what the operator has not seen. A move that can no longer be
// carried out is canceled. After the group has arrived, each overridden check is ignored only until the check first
// passes.
func (c *Coordinator) decideForcedMove(g *state.Group) {
	if !g.IsForcedTo(g.Moved) {
		return
	}
	record := &state.ForcedMoveRecord{Group: g.Spec.Name, Prev: g.ForcedMove.Index}
	if !g.HasArrived() {
		if obstacle := c.obstacleToForcedMove(g); obstacle != "" {
			record.Cancellation = fmt.Sprintf("the forced move of %s to %s is canceled: %s", g.Spec.Name, g.Moved, obstacle)
			c.proposeOnce(record)
		}
		return
	}
	if report := c.peers.report(g.Owner, g.Spec.Name); g.IsGrantedByForce() && report.CopyState.Stale {
		return // the start needs the operator's consent
	}
	ignored := g.ForcedMove.IgnoredChecks
	notPassing := c.checksNotPassing(g, g.Moved)
	record.IgnoredChecks = slices.DeleteFunc(slices.Clone(ignored), func(check string) bool {
		return !slices.Contains(notPassing, check)
	})
	if len(ignored) == 0 || len(record.IgnoredChecks) < len(ignored) {
		c.proposeOnce(record)
	}
}

// obstacleToForcedMove returns why a forced move that is under way would have to wait for an unknown time, or "".
func (c *Coordinator) obstacleToForcedMove(g *state.Group) string {
	if c.log.State.Frozen(g) {
		return c.log.State.FrozenBy(g)
	}
	p := c.placer.place(g)
	if p.Node == g.Moved || p.Wait != "" || c.presenceOf(g.Moved) == Awaited {
		return ""
	}
	return cmp.Or(p.On(g.Moved).Text, placement.Summary(p.Reasons))
}
