package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// recordFailedStop records a stop that has failed, or an operation that cannot be killed. A failed retry is no news.
func (r *rules) recordFailedStop(g *groupState, o *operation) {
	n := o.n
	if f := g.failedStops[n]; f != nil && f.known {
		return
	}
	f := &failedStop{at: r.w.now}
	f.owner, _ = n.ownerOf(g.name)
	g.failedStops[n] = f
	r.watchFailedStop(g, o, f)
	r.checkSingleOwner(g.name)
}

// isCleanedRetry reports whether an operation is the retry of a failed stop, and began before a cleanup of that failure
// took effect. The retry may predate the operator's repair, so only the next stop can block the group again.
func (r *rules) isCleanedRetry(o *operation) bool {
	return slices.ContainsFunc(r.w.ops.requests, func(req *issuedRequest) bool {
		clearsFailure := req.request.Group == o.op.Group && req.failed[o.n] != nil
		overtakes := clearsFailure && req.answered && o.at <= req.at+req.took
		return overtakes && (req.result.Code == api.CodeOK || r.w.isRequestStored(req.request.ID))
	})
}

// onGivenUp handles the warning that a resource is left to the operator. It then no longer counts as a part of its
// group. That takes a cleanup, and a resource that holds no data and is no longer configured.
func (r *rules) onGivenUp(n *node, note api.Notice) {
	g := r.group(note.Group)
	p := n.byKey[note.Group+"/"+note.Resource]
	def, _ := n.activeConfig().Group(g.name)
	holdsData := p.def.Exclusive || p.def.Replication != ""
	if g.cleanedAt == 0 || holdsData || gives(&def, n, p.def) {
		return
	}
	p.givenUp = true
	r.checkSingleOwner(g.name)
}

// longestStopRetryPause is how long a node may wait before it retries a failed stop.
const longestStopRetryPause = 30 * time.Second

// awaitsStopRetry reports whether a stop of the group has failed on n, and the next retry is not overdue. Until then
// the node cannot know that the cause has been fixed.
func (r *rules) awaitsStopRetry(g *groupState, n *node) bool {
	at, failed := g.stopFailedAt[n]
	return failed && r.w.recent(at, longestStopRetryPause)
}

// recordRecovery forgets a failed stop when a later operation has ended the doubt: nothing of the group is left on the
// node, or the node starts it again.
func (r *rules) recordRecovery(o *operation) {
	g := r.group(o.op.Group)
	if g.failedStops[o.n] == nil || o.op.Action == api.Monitor || !o.daemonAlive() {
		return
	}
	inDoubt := func(p *resource) bool { return p.group == g.name && p != o.r && p.unstoppable }
	known := o.outcome == api.Stopped || o.outcome == api.Running
	if known && !slices.ContainsFunc(o.n.resources, inDoubt) && (!o.n.hasPartOf(g.name) || o.op.Action == api.Start) {
		delete(g.failedStops, o.n)
	}
}

// awaitsResetForStop reports whether a node with an armed watchdog has failed to stop storage that it no longer owns. The
// node's other groups may then move away, because the reset would end them anyway.
func (r *rules) awaitsResetForStop(n *node) bool {
	return n.watchdog.open && slices.ContainsFunc(r.groupNames(), func(name string) bool {
		g := r.group(name)
		return g.failedStops[n] != nil && g.hasStorage() && !n.owns(name)
	})
}

// noteStorage updates storageUpTo for a new version of the group.
func (g *groupState) noteStorage() {
	requiresProof := g.def.Requires == config.RequiresQuorum || g.def.Requires == config.RequiresFencing
	if g.hasStorage() && !requiresProof && g.storageUpTo == g.version-1 {
		g.storageUpTo = g.version
	}
}

func (g *groupState) hasStorage() bool {
	return slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.Exclusive })
}

// whyMayStartBeside returns why I9 lets the node starter start a group whose stop has failed on n.
func (r *rules) whyMayStartBeside(g *groupState, n, starter *node) exemption {
	f := g.failedStops[n]
	switch {
	case f == nil:
		return ""
	case !f.known || f.lostBy(starter):
		return "the failure may not be in the log"
	case !n.hasPartOf(g.name):
		return "the resource has ended since"
	case g.storageUpTo != g.version && !g.strict && f.owner == starter.nodeName():
		return "the owner restarts a group that may run twice"
	case g.storageUpTo == g.version && !g.strict:
		return ""
	}
	return exemptIf(r.mayHaveBeenSilent(n, f.at), "its node may have been silent: I1 and I32 apply")
}

// mayHaveBeenSilent reports whether a node has been disturbed since the time t.
func (r *rules) mayHaveBeenSilent(n *node, t time.Duration) bool {
	return !r.faultFreeFor(r.w.now-t) || !r.steady(n, r.w.now-t)
}
