package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// I11 to I14: the rules for maintenance, fencing and watchdogs.

// fenceRules is the state of the fencing rules.
type fenceRules struct {
	requested map[*node]bool        // an operator has requested it fenced; until it is off
	justified map[*node]bool        // a failure in this boot justifies fencing it
	fenced    map[*node]*fencedNode // by the latest successful fencing
}

// fenceExpected reports whether a request or a failure justifies fencing the node.
func (r *rules) fenceExpected(n *node) bool { return r.fencing.requested[n] || r.fencing.justified[n] }

type fencedNode struct {
	by      *fenceOp
	at      time.Duration
	regular bool
}

// checkFence checks a Fence before it is carried out (I12).
func (r *rules) checkFence(op *fenceOp) {
	n := op.by
	w := r.w
	e := &op.effect
	switch {
	case op.target == nil:
		w.violate("contract", "%s fences %q, which is not a node", n.name, e.Target)
		return
	case op.target == n:
		w.violate("I12", "%s fences itself", n.name)
		return
	case len(e.Devices) == 0 || e.Before.IsZero():
		w.violate("contract", "%s fences %s without a device or without a deadline: %d devices, deadline %v",
			n.name, e.Target, len(e.Devices), e.Before)
		return
	}
	for i, d := range e.Devices {
		if !slices.Contains(d.Targets, e.Target) || i > 0 && d.Level < e.Devices[i-1].Level {
			w.violate("contract", "%s fences %s with %s: the device is not for that target, or the levels are out of order",
				n.name, e.Target, d.Name)
			return
		}
	}
	op.irregular = op.irregular || op.delayCountsFromStart()
	n.fencing = op
	window := 3*w.timing.Deadtime + 5*time.Second
	w.countCheck("I12")
	if r.neverRan(op) {
		w.violate("I12", "%s fences %s for a group that has not run there in this boot: %s", n.name, e.Target, e.Reason)
		return
	}
	bothHealthy := op.target.responsive() && r.steady(op.target, window) && r.steady(n, window)
	if bothHealthy && r.faultFreeFor(window) && !r.fenceExpected(op.target) {
		w.violate("I12", "%s fences %s, which answers and has had no failure: %s", n.name, e.Target, e.Reason)
		return
	}
	r.checkFenceQuorum(op)
}

// neverRan reports whether the reason for fencing is a failure on the target, in its present
// boot, of a group that has not run there.
func (r *rules) neverRan(op *fenceOp) bool {
	name := op.effect.Group
	g, n := r.groups[name], op.target
	if g == nil || g.failedStops[n] == nil || g.ran[n] || n.hasPartOf(name) {
		return false
	}
	return slices.ContainsFunc(op.by.daemon.status().Nodes, func(ns api.NodeStatus) bool {
		return ns.Boot == n.bootID()
	})
}

// checkFenceQuorum checks that a minority does not fence, and marks fence races.
func (r *rules) checkFenceQuorum(op *fenceOp) {
	n := op.by
	w := r.w
	e := &op.effect
	voters := w.votersInForce()
	votes := n.knownVoters()
	op.race = len(voters) == 2 || len(n.activeConfig().Voters()) == 2
	if len(votes) > 0 {
		voters = slices.DeleteFunc(voters, func(v *node) bool { return !slices.Contains(votes, v.name) })
	}
	if len(voters) < 3 {
		return
	}
	why := cmp.Or(
		exemptIf(r.policyIsChanging(), exemptPolicyChanged),
		exemptIf(w.now-r.disturbedAt < 2*r.graceWithDrift(), exemptFault))
	if !w.applies("I12", why) {
		return
	}
	reached := 0
	for _, v := range voters {
		justLeft := v.daemon == nil && w.recent(v.endedAt, 2*r.graceWithDrift())
		reachable := v.responsive() && w.connected(n, v)
		if v == n || justLeft || reachable {
			reached++
		}
	}
	if reached*2 <= len(voters) {
		w.violate("I12", "%s fences %s, though it has reached only %d of %d voters for %s",
			n.name, e.Target, reached, len(voters), w.now-r.disturbedAt)
	}
}

// delayCountsFromStart reports whether the delay has counted from the daemon's own start, not from a silence
// that both nodes have noticed: after a boot alone, or because the previous daemon died while it fenced.
func (op *fenceOp) delayCountsFromStart() bool {
	n := op.by
	w := op.w
	if n.bootAlone() == config.BootFence && !n.upFor(w.timing.Initdead+3*n.lastConfig().FenceDelay) {
		return true
	}
	last := n.fencing
	predecessorFenced := last != nil && last.boot == op.boot && last.generation != op.generation
	return predecessorFenced && !n.upFor(w.timing.Deadtime+4*n.lastConfig().FenceDelay)
}

// steady reports whether the node's daemon has run for d without a pause.
func (r *rules) steady(n *node, d time.Duration) bool {
	return n.upFor(d) && r.w.now-n.resumedAt > d
}

// checkFenceRace checks I13 just before fencing cuts a node's power.
func (r *rules) checkFenceRace(op *fenceOp, regular bool) {
	w := r.w
	regular = regular && !op.irregular && !r.fenceExpected(op.target)
	previous := r.fencing.fenced[op.by]
	r.fencing.fenced[op.target] = &fencedNode{op, w.now, regular}
	if !op.race || !w.applies("I13", exemptIf(!regular, "ordered, or a device or daemon has failed")) {
		return
	}
	if previous == nil || !previous.regular {
		return
	}
	mutual := previous.by.by == op.target && previous.at >= op.requestedAt
	withinDelay := max(w.now-op.requestedAt, w.now-previous.by.requestedAt) <= r.headStart(op)
	race := previous.by.race && op.by.lastConfig().TwoNode == config.TwoNodeFence
	if !mutual || !withinDelay || !race {
		return
	}
	// Both nodes lost the same fence race.
	w.violate("I13", "%s and %s have fenced each other: ordered %s and %s ago",
		op.by.name, op.target.name, w.now-op.requestedAt, w.now-previous.by.requestedAt)
}

// recordNextBoot notices a message from a node that has booted since this one has fenced it.
func (n *node) recordNextBoot(m *protocol.Message) {
	op := n.fencing
	if op == nil || op.fencedBoot == "" || m.From != op.target.name {
		return
	}
	// A peer without a log takes no part in a fence race. A node continues without such a peer in order to admit it, and
	// does not count it as off.
	hasLog := m.Hello == nil || !m.Hello.Empty
	op.heardNextBoot = m.Boot != op.fencedBoot && hasLog // a late message of the fenced boot leaves that open again
}

// recordFenceOutcome notices that the log has the result of this node's fencing, or has admitted its target again.
func (n *node) recordFenceOutcome(notice api.Notice) {
	op := n.fencing
	if op == nil || notice.Index == 0 || notice.Node != op.target.name {
		return
	}
	if notice.Kind == api.NoticeIn || notice.Fence == api.FenceSucceeded {
		op.fencedBoot = ""
	}
}

// checkFencedBoot checks I13 when a node continues alone: a peer that it has heard in a new boot is not off, and may
// win the race too.
func (r *rules) checkFencedBoot(n *node) {
	op := n.fencing
	if op == nil || op.fencedBoot == "" || !n.runsDaemon(op.generation) {
		return
	}
	op.fencedBoot = ""
	peer := op.target
	racing := n.lastConfig().TwoNode == config.TwoNodeFence && r.policyChangedAt == 0
	if racing && op.heardNextBoot && peer.daemon != nil && peer.falselyOffAt == 0 {
		r.w.violate("I13", "%s continues without %s, which it has heard in a new boot since fencing it", n.name, peer.name)
	}
}

// headStart returns how long fencing may take in a race. A device that both daemons have checked may be slower than
// fence_delay allows, as long as it acts within its timeout.
func (r *rules) headStart(op *fenceOp) time.Duration {
	inForce := op.by.lastConfig()
	start := inForce.FenceDelay - inForce.Deadtime
	if d := op.effect.Devices[0]; len(inForce.Fencing) == 1 && d.MonitorInterval > 0 && op.by.startedAt == 0 {
		return max(start, d.Timeout)
	}
	return start
}

// justifyFencing records a failure that may justify fencing the node. For a changed
// group any failure does, since another definition may be in force.
func (r *rules) justifyFencing(g *groupState, n *node, stop bool) {
	if !g.ran[n] && !n.hasPartOf(g.name) {
		return // no node is fenced for a group that never ran there
	}
	fencesOnFailure := func(d config.Resource) bool { return d.OnFailure == config.FailFence }
	if stop || r.isRedefining(g) || slices.ContainsFunc(g.def.Resources, fencesOnFailure) {
		r.fencing.justified[n] = true
	}
}

// checkReset is called before a watchdog reset. The reset violates I14 if the
// daemon was running, and nothing depended on it or its stop time was not over.
func (r *rules) checkReset(n *node) {
	w := r.w
	window := n.watchdog.timeout + 3*time.Second + 2*w.timing.Keepalive
	why := cmp.Or(
		exemptIf(!n.responsive() || !r.steady(n, window), "its daemon was not running"),
		exemptIf(r.fenceExpected(n), "it is to be fenced"),
		exemptIf(r.overstaysDisplacement(n), "it was displaced, and has not stopped in time"),
		exemptIf(n.cannotVerifyUnrecordedStop(), "a program is missing, and the log lacks its stop"),
		exemptIf(n.falselyOffAt > 0, exemptFalselyOff))
	if !w.applies("I14", why) {
		return
	}
	if n.leaseValid() && w.now-n.leaseExpiredAt > window && n.upFor(window+r.graceWithDrift()) {
		w.violate("I14", "%s is reset by its watchdog, though its daemon was running and its lease was valid", n.name)
		return
	}
	fedUntil := n.nodeLease.Add(n.lastConfig().Watchdog.EffectiveStopTime())
	withinStopTime := !n.leaseValid() && !n.clocks().Reached(fedUntil)
	if n.daemon.hasStarted && withinStopTime && !r.policyIsChanging() {
		w.violate("I14", "%s is reset by its watchdog before its stop time is over", n.name)
		return
	}
	for _, p := range n.resources {
		if r.group(p.group).failedStops[n] != nil {
			return // the daemon cannot know that it is gone, and the other nodes count on the reset
		}
		if r.survivesLeaseExpiry(n, r.group(p.group)) && p.stuck == nil && p.op == nil {
			continue
		}
		if p.present() || w.now-p.changedAt < window {
			return
		}
	}
	w.violate("I14", "%s is reset by its watchdog, though its daemon was running and no resource had to stop", n.name)
}

// cannotVerifyUnrecordedStop reports whether a node without a lease has failed to stop a resource whose program is missing,
// while its log still names it as the owner. The previous daemon may have stopped that resource, but could not record the
// stop without a coordinator. The new daemon cannot tell that from a service that still runs.
func (n *node) cannotVerifyUnrecordedStop() bool {
	if n.daemon == nil || n.leaseValid() || n.daemon.hasStarted {
		return false
	}
	return slices.ContainsFunc(n.resources, func(p *resource) bool { return p.stopUnable && n.owns(p.group) })
}

// checkWatchdogArmed checks that storage does not start without a required watchdog
// (I14).
func (r *rules) checkWatchdogArmed(n *node, g *groupState) {
	w := r.w
	inForce := n.activeConfig()
	def, _ := inForce.Group(g.name)
	exclusive := slices.ContainsFunc(def.Resources, func(d config.Resource) bool { return d.Exclusive })
	if !exclusive || inForce.Watchdog.Mode != config.WatchdogRequired {
		return
	}
	armed := n.watchdog.open && n.daemon.feedsWatchdog
	if w.applies("I14", exemptIf(r.isRedefining(g), exemptRedefined)) && !armed {
		w.violate("I14", "%s starts %s, which has storage, without a watchdog", n.name, g.name)
	}
}

// survivesLeaseExpiry reports whether the group keeps running when the node is cut off.
func (r *rules) survivesLeaseExpiry(n *node, g *groupState) bool {
	f := n.lastConfig()
	if r.frozenAt(n, g) != nil {
		return true
	}
	if isWatchdogFenced(f, n.name) || !n.hasConfiguredRequires(g) {
		return false
	}
	if r.policyIsChanging() || r.isRedefining(g) {
		return false
	}
	return waitsForFencing(f, g.def.Requires)
}

// hasConfiguredRequires reports whether the node acts on the value of requires in the operator's file, and on no other.
func (n *node) hasConfiguredRequires(g *groupState) bool {
	gs := n.groupStatus(g.name)
	return g.version == 1 || gs != nil && gs.Requires == string(g.def.Requires) && n.daemon.status().Pending == ""
}

// ---- I11

// freeze is an acknowledged maintenance or unmanage request.
type freeze struct {
	group       string // empty: of every group
	node        string // empty: on every node
	at          time.Duration
	index       uint64
	lineage     string
	owners      map[string]string // of the groups, then
	unconfirmed bool              // the reply warned that an owner may not have received it
}

func (f *freeze) covers(g *groupState, n *node) bool {
	coversGroup := f.group == "" || f.group == g.name
	coversNode := f.node == "" || f.node == n.name
	return coversGroup && coversNode
}

// pins reports whether the request keeps the group on n, which owned it when maintenance began.
func (f *freeze) pins(g *groupState, n *node) bool {
	return f.covers(g, n) && f.owners[g.name] == n.name
}

// appliedBy reports whether the node's daemon has applied the log up to the request's index.
func (f *freeze) appliedBy(n *node) bool {
	return n.daemon != nil && n.daemon.status().Index >= f.index
}

// showsMaintenance reports whether the node shows maintenance of any kind.
func (n *node) showsMaintenance() bool {
	if n.daemon == nil {
		return false
	}
	s := n.daemon.publishedStatus()
	return s.Maintenance || slices.ContainsFunc(s.Nodes, func(s api.NodeStatus) bool { return s.Maintenance }) ||
		slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Maintenance || g.Unmanaged })
}

// owns reports whether the group is the node's by the newest entry it knows.
func (n *node) owns(group string) bool {
	owner, _ := n.ownerOf(group)
	return owner == n.name
}

// recordFreeze records an acknowledged maintenance request.
func (r *rules) recordFreeze(n *node, issued *issuedRequest) {
	req := &issued.request
	f := &freeze{
		group:       req.Group,
		node:        req.Node,
		at:          r.w.now,
		index:       issued.result.Index,
		lineage:     n.lineage(),
		unconfirmed: issued.result.NotPermanent,
	}
	for _, other := range r.w.ops.requests {
		if other.request.Verb != api.RequestReady && other.request.Verb != api.RequestManage {
			continue
		}
		concurrent := !other.answered || other.at+other.took >= issued.at
		mayCommitLate := other.result.Code != api.CodeOK && other.at+time.Minute > issued.at
		if concurrent || mayCommitLate {
			return // the order of the two is unknown
		}
	}
	if req.Group != "" && r.inForce.since >= issued.at {
		return // the request may have gone to another group with the resources
	}
	f.owners = map[string]string{}
	for _, s := range n.daemon.status().Groups {
		f.owners[s.Name] = s.Owner
	}
	r.frozen = append(r.frozen, f)
}

// regroupFreezes lets the requests follow the resources into the groups of a new configuration. A request ends with a
// group that keeps none of them, even if its name is used again.
func (r *rules) regroupFreezes(before, after *config.Cluster) {
	var frozen []*freeze
	for _, f := range r.frozen {
		owners := map[string]string{}
		for _, g := range after.Groups {
			for _, origin := range originsOf(&g, before, after) {
				owners[g.Name] = cmp.Or(owners[g.Name], f.owners[origin])
				endsIt := func(req *issuedRequest) bool {
					return req.at >= f.at && req.request.Group == g.Name && (req.request.Verb == api.RequestReady || req.request.Verb == api.RequestManage)
				}
				if f.group == origin && !slices.ContainsFunc(r.w.ops.requests, endsIt) {
					inherited := *f
					inherited.group = g.Name
					inherited.owners = owners
					frozen = append(frozen, &inherited)
				}
			}
		}
		if f.group == "" {
			f.owners = owners
			frozen = append(frozen, f)
		}
	}
	r.frozen = frozen
}

// originsOf returns the groups of an earlier configuration that a group continues: those whose resources it has, or else
// that of the same name. A service that another group keeps is a second instance, and does not come from that group.
func originsOf(g *config.Group, before, after *config.Cluster) (names []string) {
	for _, def := range g.Resources {
		origin := groupThatLoses(def, before, after)
		if same, _ := before.Group(g.Name); hasDefinition(&same, def) {
			origin = same.Name
		}
		if origin != "" && !slices.Contains(names, origin) {
			names = append(names, origin)
		}
	}
	if len(names) == 0 {
		return []string{g.Name}
	}
	return names
}

// groupThatLoses returns the name of a group that has a resource before a change but not afterwards, or "".
func groupThatLoses(def config.Resource, before, after *config.Cluster) string {
	for _, old := range before.Groups {
		if next, _ := after.Group(old.Name); hasDefinition(&old, def) && !hasDefinition(&next, def) {
			return old.Name
		}
	}
	return ""
}

// endFreeze is called when a request that ends maintenance is given.
func (r *rules) endFreeze(req *api.Request) {
	r.frozen = slices.DeleteFunc(r.frozen, func(f *freeze) bool { return f.group == req.Group && f.node == req.Node })
}

// stopsLeftover reports whether the operation stops the remains of a group that had
// another owner when maintenance began. A machine that was suspended does that
// when it resumes, and it does not violate the request.
func (f *freeze) stopsLeftover(o *operation, g *groupState) bool {
	owner := f.owners[g.name]
	ownedElsewhere := owner != "" && owner != o.n.name
	if o.op.Action != api.Stop || f.node != "" || !ownedElsewhere {
		return false
	}
	return o.n.leaseExpiredWithin(g.def.StopBudget() + 2*time.Second)
}

// frozenAt returns the maintenance request that covers the group on the node, if
// the node has received it.
func (r *rules) frozenAt(n *node, g *groupState) *freeze {
	for _, f := range r.frozen {
		if f.covers(g, n) && f.lineage == n.lineage() && f.appliedBy(n) {
			return f
		}
	}
	return nil
}

// checkFrozen checks a Start or Stop against I11.
func (r *rules) checkFrozen(o *operation) {
	n := o.n
	w := r.w
	g := r.group(o.op.Group)
	if len(r.frozen) == 0 || !w.applies("I11", exemptIf(n.daemon.leaving, exemptLeaving)) {
		return
	}
	if f := r.frozenAt(n, g); f != nil && o.at-f.at > 50*time.Millisecond && !f.stopsLeftover(o, g) {
		w.violate("I11", "%s begins %s of %s/%s, which has been in maintenance for %s",
			n.name, o.op.Action, g.name, o.op.Resource.Name, w.now-f.at)
		return
	}
	if o.op.Action != api.Start {
		return
	}
	for _, other := range w.nodes {
		if other == n || !other.powered || other.falselyOffAt > 0 || !other.hasPartOf(g.name) {
			continue
		}
		for _, f := range r.frozen {
			if f.pins(g, other) && f.lineage == n.lineage() {
				w.violate("I11", "%s starts %s/%s, which runs on %s and has been in maintenance there for %s",
					n.name, g.name, o.op.Resource.Name, other.name, w.now-f.at)
				return
			}
		}
	}
}

// checkAddressExpiry checks I11 just before the kernel removes an address.
func (r *rules) checkAddressExpiry(p *resource) {
	n := p.n
	g := r.group(p.group)
	resetPending := n.watchdog.open && n.daemon == nil
	if len(r.frozen) == 0 || resetPending {
		return
	}
	r.w.countCheck("I11")
	for _, other := range r.w.nodes {
		if other != n && other.powered && other.hasPartOf(g.name) {
			return
		}
	}
	for _, f := range r.frozen {
		protected := f.pins(g, n) && p.changedAt < f.at && f.lineage == n.lineage()
		if protected && (!f.unconfirmed || f.appliedBy(n)) {
			r.w.violate("I11", "the kernel of %s removes %s, which has been in maintenance for %s",
				n.name, p.key, r.w.now-f.at)
			return
		}
	}
}
