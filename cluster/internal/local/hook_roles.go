package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// This file decides which hooks of a group are due, and advanceHooks runs those hooks. The decision compares the
// group's state on this node with the hooks that have been queued, so a restarted daemon catches up by the same rules.

// roleHookDelay is how long a node that may be about to get a group delays the standby and failed hooks. These hooks
// are not harmless, because they may demote a database.
const roleHookDelay = 10 * time.Second

// updateRole queues the hooks for this node's current role in the group.
func (ln *Node) updateRole(lg *localGroup) {
	if ln.isFrozen(lg) || lg.anyIn(api.ResourceUnknown) {
		return
	}

	g := ln.loggedGroup(lg)
	h := lg.hooks
	owns := g != nil && ln.hasJoined() && ln.mayKeep(lg)
	blocked := slices.IndexFunc(lg.resources, inState(api.ResourceStopFailed, api.ResourceBlocked))
	switch {
	case blocked >= 0:
		lr := lg.resources[blocked]
		h.enqueue(config.HookFailed, lr.def.Name+" is blocked: "+lr.reason)
	case owns && lg.runningSince != 0 && !slices.ContainsFunc(lg.resources, (*localResource).needsStart):
		ln.updateRunningRole(lg, g)
	case lg.active():
	// The group is starting or stopping. Wait for the outcome.
	case owns && !ln.leaseExpired && !ln.startForbidden(lg):
		// The group is about to start, or is being restarted on this node.
		if h.started && lg.runningSince == 0 {
			h.enqueue(config.HookStop, "it has stopped, and is restarting on this node")
		}
	default:
		ln.updateStoppedRole(lg, g)
		return
	}
	h.idleSince = clock.Instant{}
}

// updateRunningRole queues the start hook of a group that runs on this node.
func (ln *Node) updateRunningRole(lg *localGroup, g *state.Group) {
	if ln.strictCheckUnmet(lg) {
		return // the group was found running, but a strict check has not passed yet
	}

	h := lg.hooks
	reason := ln.ownerChangeReason(g, "it is running on this node")
	if h.lastQueued == config.HookStart && h.done.Regained != g.Regained {
		h.lastQueued = ""
		reason = "it also ran on the other side of a partition"
	}
	h.done.Regained = g.Regained
	h.enqueue(config.HookStart, reason)
}

// updateStoppedRole queues the hooks of a group that is stopped on this node, and is not about to start. g may be nil.
func (ln *Node) updateStoppedRole(lg *localGroup, g *state.Group) {
	h := lg.hooks
	fault, known := ln.faultReason(lg, g)
	gaveUp := h.started && lg.ranAsOwner()
	if h.started {
		h.enqueue(config.HookStop, ln.stopReason(g, fault))
		h.handingOver = fault == "" && !ln.leaseExpired
	}

	if g != nil && (g.Removed() || !slices.Contains(g.Spec.Nodes, ln.Self)) {
		h.skipTo(config.HookStop) // this node no longer has a role in the group
		return
	}
	if ln.Leaving {
		h.enqueue(config.HookShutdown, ln.stopReason(g, ""))
		return
	}
	if g == nil || ln.consensus.Log.Pristine() {
		return
	}
	if !h.hasRole && ln.mayBeAdopted(g) {
		return // the other cluster manager is still in charge
	}
	if !h.hasRole && !lg.ranAsOwner() && ln.inheritsRole(g) {
		if known {
			h.skipTo(stoppedHook(fault))
		}
		return
	}
	if known || h.lastQueued != config.HookFailed {
		ln.queueStandbyOrFailed(h, g, fault, known, gaveUp)
	}
}

// queueStandbyOrFailed queues the hook of a node that does not have the group. fault and known come from Node.faultReason.
func (ln *Node) queueStandbyOrFailed(h *hookQueue, g *state.Group, fault string, known, gaveUp bool) {
	hook := stoppedHook(fault)
	if h.lastQueued == hook {
		return
	}

	// A node that has just given the group up does not get the group back, except in a restart.
	restarting := !ln.leaseExpired && (g.Restart || g.LineChanged())
	settled := h.lastQueued == config.HookStandby || gaveUp && !restarting
	if !settled {
		if h.idleSince.IsZero() {
			h.idleSince = ln.Now
		}
		uncertain := !known || ln.mayGetSoon(g)
		if uncertain && !ln.IsDue(h.idleSince.Add(roleHookDelay)) {
			return
		}
	}
	h.enqueue(hook, ln.stopReason(g, fault))
}

// stoppedHook returns the hook of a node that does not have the group. fault comes from Node.faultReason.
func stoppedHook(fault string) config.Hook {
	if fault == "" {
		return config.HookStandby
	}
	return config.HookFailed
}

// mayGetSoon reports whether this node may get the group within moments, as far as the log tells.
func (ln *Node) mayGetSoon(g *state.Group) bool {
	switch {
	case !ln.hasJoined():
		return true
	case !g.Wanted(), g.Halted != "":
		return false
	case g.Banned(ln.Self), g.FailedOn(ln.Self) != nil, ln.consensus.Log.State.Nodes[ln.Self].Evacuated():
		return false
	case g.Owner == "", g.Owner == ln.Self, g.Moved == ln.Self:
		return true
	case ln.consensus.Lead != nil && !ln.consensus.Hears(g.Owner):
		return true
	}

	failsBackSoon := g.Spec.AutoFailback && g.Moved == "" && ln.consensus.Config().FailbackDelay < roleHookDelay
	rank := slices.Index(g.Preferred(), ln.Self)
	outranksOwner := rank >= 0 && rank < slices.Index(g.Spec.Nodes, g.Owner)
	return failsBackSoon && outranksOwner && ln.failingCheckReason(g) == ""
}

// faultReason returns the failure, failing check or lost link that keeps the group off this node, or "". known is
// false while a check has no result yet.
func (ln *Node) faultReason(lg *localGroup, g *state.Group) (reason string, known bool) {
	if g == nil {
		return "", true
	}
	if f := g.LastResortOn(ln.Self); f != nil {
		return f.Resource + " has failed: " + f.Reason, true
	}
	if n := len(lg.failures); n > 0 && ln.startForbidden(lg) {
		return lg.failures[n-1].Resource + " has failed: " + lg.failures[n-1].Reason, true
	}
	if g.Halted != "" && slices.ContainsFunc(g.Failures, func(f api.Failure) bool { return f.Node == ln.Self }) {
		return g.Halted, true
	}
	if failing := ln.failingCheckReason(g); failing != "" {
		return failing, true
	}

	if reason := lg.linkFault(); reason != "" {
		return reason, true
	}
	awaitsResult := slices.ContainsFunc(g.Spec.Needs, func(n config.Need) bool {
		return n.Weight == 0 && ln.runsCheck(n.Check) && ln.checkResult(n.Check) == nil
	})
	return "", !awaitsResult
}

// failingCheckReason describes a check that the group needs, that has no weight, and that fails on this node. Without
// such a check, the result is "".
func (ln *Node) failingCheckReason(g *state.Group) string {
	for _, r := range ln.checks {
		requires := func(n config.Need) bool { return n.Check == r.Check && n.Weight == 0 }
		if !r.OK && slices.ContainsFunc(g.Spec.Needs, requires) {
			return "check " + r.Check + " is failing: " + r.Reason
		}
	}
	return ""
}

// stopReason explains why the group does not run on this node. g may be nil.
func (ln *Node) stopReason(g *state.Group, fault string) string {
	switch {
	case fault != "":
		return fault
	case ln.Leaving:
		return ln.Self + " is shutting down"
	case g == nil, ln.leaseExpired:
		return ln.Self + " has no contact with a coordinator"
	case g.Owner != "" && g.Owner != ln.Self:
		return g.Owner + " owns the group"
	}
	return ln.ownerChangeReason(g, "no node owns the group")
}

// ownerChangeReason returns what the history says of the group's newest grant or release.
func (ln *Node) ownerChangeReason(g *state.Group, otherwise string) string {
	for _, n := range slices.Backward(ln.consensus.Log.State.History) {
		if n.Index == g.Index && n.Group == g.Spec.Name && n.Others == "" {
			return n.Text
		}
		if n.Index < g.Index {
			break
		}
	}
	return otherwise
}
