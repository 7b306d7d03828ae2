package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// This file decides which hooks of a group are due; hooks.go runs them. It compares what is true on this
// node with what the hooks have been told, so a restarted daemon catches up by the same rules.

// rolePatience is how long a node that may be about to get a group holds back standby and failed.
// People demote a database in them.
const rolePatience = 10 * time.Second

// followRole queues the hooks that tell of this node's present role for the group.
func (ln *Node) followRole(lg *localGroup) {
	if frozen, _ := ln.frozen(lg); frozen || lg.any(api.ResourceUnknown) {
		return
	}
	var g *state.Group
	if ln.consensus.Log.HasState() {
		g = ln.consensus.Log.State.Groups[lg.name]
	}
	h := lg.hooks
	owns := g != nil && ln.isIn() && ln.mayKeep(lg)
	switch i := slices.IndexFunc(lg.resources, inState(api.ResourceStopFailed, api.ResourceBlocked)); {
	case i >= 0:
		h.tell(config.HookFailed, lg.resources[i].def.Name+" is blocked: "+lg.resources[i].reason)
	case owns && lg.since != 0 && !slices.ContainsFunc(lg.resources, (*localResource).missing):
		ln.followRunningRole(lg, g)
	case lg.Op != 0 || !lg.allStopped():
	case owns && !ln.Lapsed && !ln.exhausted(lg): // it is about to start, or its resources are restarted in place
		if h.started && lg.since == 0 {
			h.tell(config.HookStop, "it has stopped, and starts here again")
		}
	default:
		ln.followStoppedRole(lg, g)
		return
	}
	h.idleSince = clock.Instant{}
}

// followRunningRole is followRole for a group that runs here.
func (ln *Node) followRunningRole(lg *localGroup, g *state.Group) {
	h, why := lg.hooks, ln.whyOwnerChanged(g, "it runs here")
	if ln.lacksStrictNeed(lg) {
		return // it was adopted before the first result
	}
	if h.told == config.HookStart && h.done.Regained != g.Regained {
		h.told, why = "", "it has also run on the other side of a partition"
	}
	h.done.Regained = g.Regained
	h.tell(config.HookStart, why)
}

// followStoppedRole is followRole for a group that is stopped here, and is not to start. g may be nil.
func (ln *Node) followStoppedRole(lg *localGroup, g *state.Group) {
	h := lg.hooks
	fault, known := ln.fault(lg, g)
	gaveUp := h.started && lg.ranAsOwner
	if h.started {
		h.tell(config.HookStop, ln.whyStopped(g, fault))
		h.handingOver = fault == "" && !ln.Lapsed
	}
	if g != nil && (g.Removed || !slices.Contains(g.Spec.Nodes, ln.Self)) {
		h.skipTo(config.HookStop) // it has no role any more
		return
	}
	if ln.Leaving {
		h.tell(config.HookShutdown, ln.whyStopped(g, ""))
		return
	}
	if g != nil && !ln.consensus.Log.Pristine() && (known || h.told != config.HookFailed) {
		ln.tellStandbyOrFailed(h, g, fault, known, gaveUp)
	}
}

// tellStandbyOrFailed queues the hook of a node that goes on without the group. fault and known are the results of fault.
func (ln *Node) tellStandbyOrFailed(h *hookQueue, g *state.Group, fault string, known, gaveUp bool) {
	hook, why := config.HookFailed, fault
	if fault == "" {
		hook, why = config.HookStandby, ln.whyStopped(g, "")
	}
	// A node that has just given the group up does not get it back, except in a restart.
	settled := h.told == config.HookStandby || gaveUp && (ln.Lapsed || !g.Restart && !g.Changed)
	if h.told != hook && (settled || !ln.holdsBack(h, !known || ln.mayGet(g))) {
		h.tell(hook, why)
	}
}

// holdsBack reports whether a role that is in doubt has to wait longer.
func (ln *Node) holdsBack(h *hookQueue, doubt bool) bool {
	if h.idleSince.IsZero() {
		h.idleSince = ln.Now
	}
	return doubt && !ln.timeFor(h.idleSince.Add(rolePatience))
}

// mayGet reports whether this node may get the group within moments, as far as the log tells.
func (ln *Node) mayGet(g *state.Group) bool {
	switch {
	case !ln.isIn():
		return true
	case !g.Wanted, g.Halted != "", g.Banned(ln.Self), g.FailedOn(ln.Self) != nil, ln.consensus.Log.State.Nodes[ln.Self].Standby:
		return false
	case g.Owner == "", g.Owner == ln.Self, g.Moved == ln.Self, ln.consensus.Lead != nil && !ln.consensus.Hears(g.Owner):
		return true
	}
	rank := slices.Index(g.Preferred(), ln.Self)
	return g.Spec.AutoFailback && g.Moved == "" && ln.consensus.Config().FailbackDelay < rolePatience &&
		rank >= 0 && rank < slices.Index(g.Spec.Nodes, g.Owner) && ln.failingNeed(g) == ""
}

// fault returns the failure or the failing check that keeps the group off this node, or "". known is
// false while a check has no result yet.
func (ln *Node) fault(lg *localGroup, g *state.Group) (why string, known bool) {
	if g == nil {
		return "", true
	}
	if f := g.FailedOn(ln.Self); f != nil {
		return f.Resource + " has failed: " + f.Reason, true
	}
	if n := len(lg.failures); n > 0 && ln.exhausted(lg) {
		return lg.failures[n-1].Resource + " has failed: " + lg.failures[n-1].Reason, true
	}
	if g.Halted != "" && slices.ContainsFunc(g.Failures, func(f api.Failure) bool { return f.Node == ln.Self }) {
		return g.Halted, true
	}
	why = ln.failingNeed(g)
	return why, why != "" || !slices.ContainsFunc(g.Spec.Needs, func(n config.Need) bool {
		check, _ := ln.consensus.Config().ServiceCheck(n.Check)
		return n.Weight == 0 && check.AppliesTo(ln.Self) && !slices.ContainsFunc(ln.checks, func(r protocol.CheckReport) bool { return r.Check == n.Check })
	})
}

// failingNeed describes a needed check without a weight that fails here, or returns "".
func (ln *Node) failingNeed(g *state.Group) string {
	for _, r := range ln.checks {
		if !r.OK && slices.ContainsFunc(g.Spec.Needs, func(n config.Need) bool { return n.Check == r.Check && n.Weight == 0 }) {
			return "check " + r.Check + " fails: " + r.Reason
		}
	}
	return ""
}

// whyStopped explains why the group does not run here. g may be nil.
func (ln *Node) whyStopped(g *state.Group, fault string) string {
	switch {
	case fault != "":
		return fault
	case ln.Leaving:
		return ln.Self + " is shutting down"
	case g == nil, ln.Lapsed:
		return ln.Self + " has no contact with a coordinator"
	case g.Owner != "" && g.Owner != ln.Self:
		return g.Owner + " has the group"
	}
	return ln.whyOwnerChanged(g, "no node has the group")
}

// whyOwnerChanged returns what the history says of the group's newest grant or release.
func (ln *Node) whyOwnerChanged(g *state.Group, otherwise string) string {
	for _, n := range slices.Backward(ln.consensus.Log.State.History) {
		if n.Index == g.Index && n.Group == g.Spec.Name && n.Others == "" {
			return n.Text
		} else if n.Index < g.Index {
			break
		}
	}
	return otherwise
}
