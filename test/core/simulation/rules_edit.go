package simulation

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
)

// The rules for edits of running groups. I50: a resource that an edit leaves valid is neither stopped nor moved, whether
// the edit is put in force, refused or cancelled. I51: what stops for an edit does so in the reverse of its old start
// order.

// editAudit follows the newest edit of the groups. It ends with the next request that may stop a group.
type editAudit struct {
	digest string
	at     time.Duration
	plan   *editPlan // nil: the edit is not audited, or no longer

	restSince time.Duration // since when the cluster has had nothing left to do for it
}

const (
	// editRest is how long a cluster must be idle before an edit counts as finished.
	editRest = 3 * time.Second
	// editAftermath is how long the audit goes on after that.
	editAftermath = 30 * time.Second
)

const exemptUnsettled exemption = "the cluster was not at rest"

// onRequest is called before a daemon gets a request or a reload.
func (r *rules) onRequest(n *node, req *api.Request) {
	switch {
	case req.Verb == api.RequestConfig && !req.DryRun && n.daemon != nil:
		r.onEdit(n, req)
	case mayStopGroups(req) && r.edit != nil:
		r.edit.plan = nil
	}
}

// mayStopGroups reports whether a request, other than an edit, may be the cause of a stop.
func mayStopGroups(req *api.Request) bool {
	harmless := []api.Verb{
		api.RequestMaintenance, api.RequestReady, api.RequestUnmanage, api.RequestManage, api.RequestNewest,
		api.RequestWhatIf, api.RequestDryRun, api.RequestConfig,
	}
	return !slices.Contains(harmless, req.Verb)
}

func (r *rules) onEdit(n *node, req *api.Request) {
	previous := r.edit
	if previous != nil && previous.digest == req.Digest && !r.isFinished(previous) {
		return // the operator tries again
	}
	before := n.activeConfig()
	if previous == nil && reflect.DeepEqual(before.Groups, req.Config.Groups) {
		return
	}
	owners, atRest := r.ownersAtRest(n)
	why := cmp.Or(
		exemptIf(!atRest || previous != nil && !r.isFinished(previous), exemptUnsettled),
		exemptIf(!samePolicy(before, req.Config) || before.Timing() != req.Config.Timing(), exemptPolicyChanged),
		exemptIf(hasDuplicates(before) || hasDuplicates(req.Config), "two resources are the same"))
	r.edit = &editAudit{digest: req.Digest, at: r.w.now}
	if why != "" {
		r.w.tally.count("I50", why, 1)
		return
	}
	r.edit.plan = newEditPlan(before, req.Config, owners)
	r.edit.plan.yieldToRequests(n.daemon.status())
}

func (r *rules) isFinished(e *editAudit) bool {
	return e.restSince > 0 && r.w.now-e.restSince >= editRest
}

// ownersAtRest returns the node of each group that runs. The cluster is at rest if the status of n agrees, and no group
// is about to start or stop.
func (r *rules) ownersAtRest(n *node) (owners map[string]*node, atRest bool) {
	w := r.w
	s := n.daemon.status()
	mayTakeEffect := func(req *issuedRequest) bool {
		uncertain := !req.succeeded() && req.result.Code != api.CodeNoSuch
		recent := w.now-req.at < editRest || uncertain && w.now-req.at < lookback
		return recent && mayStopGroups(&req.request)
	}
	if !s.Quorum || r.isBusy() || slices.ContainsFunc(w.ops.requests, mayTakeEffect) {
		return nil, false
	}
	owners = map[string]*node{}
	for _, gs := range s.Groups {
		def, configured := n.activeConfig().Group(gs.Name)
		on := slices.DeleteFunc(slices.Clone(w.machines()), func(m *node) bool { return !m.hasPartOf(gs.Name) })
		switch {
		case !configured:
			return nil, false
		case len(on) == 0 && gs.Owner == "" && !gs.ShouldRun():
		case len(on) == 1 && on[0].name == gs.Owner && gs.ShouldRun() && on[0].runsExactly(&def):
			owners[gs.Name] = on[0]
		default:
			return nil, false
		}
	}
	return owners, true
}

// runsExactly reports whether the node runs the whole group for Haven, as it is defined.
func (n *node) runsExactly(def *config.Group) bool {
	isOdd := func(r *resource) bool {
		return r.group == def.Name && r.present() && (r.foreign || !hasDefinition(def, r.def))
	}
	return n.runs(def) && !slices.ContainsFunc(n.resources, isOdd)
}

// isBusy reports whether a configuration is on its way, or a resource is being started or stopped.
func (r *rules) isBusy() bool {
	digest := ""
	for _, n := range r.w.nodes {
		if slices.ContainsFunc(n.resources, func(p *resource) bool { return p.op != nil || p.stuck != nil }) {
			return true
		}
		if n.daemon == nil || n.witness {
			continue
		}
		s := n.daemon.status()
		digest = cmp.Or(digest, s.Digest)
		isChanging := func(g api.GroupStatus) bool {
			return g.StopPending || g.HasReason(placement.ReasonOldLine) || g.Owner != "" && g.State != api.GroupRunning && s.IsManaged(g, g.Owner)
		}
		if s.Pending != "" || s.Digest != digest || n.isApplying() || slices.ContainsFunc(s.Groups, isChanging) {
			return true
		}
	}
	return false
}

// yieldToRequests gives up the claims on the groups that a request in force may stop or move: a new group takes over the
// requests of an old one.
func (p *editPlan) yieldToRequests(s *api.Status) {
	for _, m := range p.running {
		if !m.stays {
			continue
		}
		n := m.r.n.name
		own, _ := s.FindNode(n)
		displaces := func(gs api.GroupStatus) bool {
			old, _ := p.before.Group(gs.Name)
			isOrigin := gs.Name == m.next.Name || slices.ContainsFunc(old.Resources, func(def config.Resource) bool {
				return hasDefinition(m.next, def)
			})
			banned := slices.ContainsFunc(gs.Bans, func(b api.Ban) bool { return b.Node == n })
			movedAway := gs.Moved != "" && gs.Moved != n || gs.Home != ""
			stopped := !gs.Wanted && gs.Name == m.next.Name
			restarts := slices.ContainsFunc(p.running, func(other *member) bool {
				return other.old.Name == gs.Name && other.r.awaitsRestart()
			})
			return isOrigin && (banned || movedAway || stopped || restarts)
		}
		m.stays = !own.Standby && !slices.ContainsFunc(s.Groups, displaces)
	}
	p.propagateStops()
}

// watchEdit notices when the newest edit has been carried out, and then counts the resources that have stayed.
func (r *rules) watchEdit() {
	w := r.w
	r.watchContact()
	e := r.edit
	if e == nil || r.isFinished(e) && e.plan == nil {
		return
	}
	if !r.isFinished(e) {
		w.trueFor(&e.restSince, !r.isBusy() && !r.maintenanceSince(w.now))
	}
	if e.plan == nil || !r.isFinished(e) {
		return
	}
	for _, m := range e.plan.running {
		if m.stays && !m.counted {
			m.counted = true
			w.tally.count("I50", r.whyMayStopAnyway(m), 1)
		}
	}
	if w.now-e.restSince > editAftermath {
		e.plan = nil
	}
}

// watchContact records which nodes may look silent to a coordinator, or lack a majority.
func (r *rules) watchContact() {
	w := r.w
	slowDisk := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.disk.full || n.disk.extraLatency > 0 })
	slow := slowDisk || w.net.loss > 0 || w.net.delay > 0 || w.net.jitter > 0 || w.net.mtu > 0
	for _, n := range w.nodes {
		if slow || !n.isInContact() {
			n.outOfContactAt = w.now
		}
	}
}

// isInContact reports whether the node reaches a majority, and every node that could be its coordinator.
func (n *node) isInContact() bool {
	votes, voters := 0, 0
	for _, other := range n.w.nodes {
		heard := n.hears(other)
		reachesThird := func(third *node) bool { return third != other && other.hears(third) }
		if !heard && other.responsive() && slices.ContainsFunc(n.w.nodes, reachesThird) {
			return false
		}
		if def, _ := n.w.configInForce().Node(other.name); def.Votes > 0 {
			voters++
			if heard {
				votes++
			}
		}
	}
	return 2*votes > voters
}

// checkEditStop checks I50 and I51 when a stop of a resource begins, or the kernel removes an address.
func (r *rules) checkEditStop(p *resource, op *protocol.Operation) {
	m := r.auditedMember(p)
	if m == nil || m.stopBegun {
		return
	}
	w := r.w
	plan := r.edit.plan
	if m.stays && r.whyMayStopAnyway(m) == "" {
		w.violate("I50", "%s stops %s, which the edit of %s ago leaves valid", p.n.name, p.key, w.now-r.edit.at)
	}
	m.stopBegun = true
	m.stopsForEdit = op != nil && stopsOldLine(op, m.old) && !m.stays && !plan.mayMove(m.old)
	if !m.stopsForEdit || !w.applies("I51", r.whyDisturbed(m)) {
		return
	}
	_, later := neighbours(m.old, m.def)
	for _, def := range later {
		if other := plan.member(def); !other.stopEnded && other.r.state == stateRunning && other.r.knownRunning {
			w.violate("I51", "%s stops %s, while %s, which was started after it, still runs", p.n.name, p.key, other.r.key)
		}
	}
}

// checkEditHook checks I50 for a hook: a group that keeps all its resources running has not stopped, whatever becomes of
// its name.
func (r *rules) checkEditHook(n *node, h protocol.RunHook) {
	if r.edit == nil || r.edit.plan == nil || h.Hook != config.HookStop {
		return
	}
	plan := r.edit.plan
	old, wasThere := plan.before.Group(h.Group)
	next, _ := plan.after.Group(h.Group)
	mayStop := func(def config.Resource) bool {
		m := plan.member(def)
		return m == nil || m.r.n != n || !m.stays || r.whyMayStopAnyway(m) != ""
	}
	if wasThere && !slices.ContainsFunc(slices.Concat(old.Resources, next.Resources), mayStop) {
		r.w.violate("I50", "%s runs the stop hook of %s, whose resources the edit leaves valid", n.name, h.Group)
	}
}

// stopsOldLine reports whether an operation acts on a group as it was before the edit.
func stopsOldLine(op *protocol.Operation, old *config.Group) bool {
	line := slices.Concat(op.Earlier, []config.Resource{op.Resource}, op.Later)
	return op.Group == old.Name && slices.EqualFunc(line, old.Resources, sameDefinition)
}

// checkEditStopped checks I51 across groups when a stop has ended: no old prerequisite has begun to stop before. Direct
// ones are enough: a group in between either stops too, or keeps running and so shows that it needs no request.
func (r *rules) checkEditStopped(p *resource) {
	m := r.auditedMember(p)
	if m == nil || m.stopEnded {
		return
	}
	m.stopEnded = true
	if !m.stopsForEdit || r.whyDisturbed(m) != "" {
		return
	}
	plan := r.edit.plan
	for _, name := range m.old.After {
		first, _ := plan.before.Group(name)
		for _, def := range first.Resources {
			if other := plan.member(def); other != nil && other.stopsForEdit {
				r.w.violate("I51", "%s has stopped %s only after %s began to stop %s, which was started before it",
					p.n.name, p.key, other.r.n.name, other.r.key)
			}
		}
	}
}

// auditedMember returns the resource in the plan of the edit, or nil.
func (r *rules) auditedMember(p *resource) *member {
	if r.edit == nil || r.edit.plan == nil {
		return nil
	}
	if m := r.edit.plan.member(p.def); m != nil && m.r == p {
		return m
	}
	return nil
}

// whyMayStopAnyway returns the fault or the placement rule that may stop a resource which the edit leaves valid.
func (r *rules) whyMayStopAnyway(m *member) exemption {
	plan := r.edit.plan
	// A group that has to move takes its dependents down, and may displace a group that is kept apart from it.
	groups := append(plan.prerequisitesOf(m), *m.old, *m.next)
	for _, g := range groups {
		rivals := append(keptApartFrom(plan.before, g.Name), keptApartFrom(plan.after, g.Name)...)
		for _, rival := range rivals {
			stops := func(def config.Resource) bool { return !plan.keeps(def) }
			if !plan.isSettled(&rival) || slices.ContainsFunc(rival.Resources, stops) || r.whyGroupIsDisturbed(&rival) != "" {
				return "another group may displace it"
			}
		}
		if !plan.isSettled(&g) {
			return "it may move to a better node"
		}
	}
	return r.whyDisturbed(m)
}

// whyDisturbed returns the fault that has hit the groups of a resource, or their prerequisites, around the edit.
func (r *rules) whyDisturbed(m *member) exemption {
	plan := r.edit.plan
	groups := append(prerequisites(plan.before, m.old.Name), *m.old)
	if m.next != nil {
		groups = append(plan.prerequisitesOf(m), *m.old, *m.next)
		groups = append(groups, prerequisites(plan.before, m.next.Name)...) // they can take down the group that it joins
	}
	for i := range groups {
		if why := r.whyGroupIsDisturbed(&groups[i]); why != "" {
			return why
		}
	}
	return ""
}

// whyGroupIsDisturbed returns the fault that has hit an old or a new group, or a node on which it has resources.
func (r *rules) whyGroupIsDisturbed(def *config.Group) exemption {
	w := r.w
	since := max(r.edit.at-r.reactionTime(), editRest) // the first boot is no fault
	g := r.group(def.Name)
	if g.failedWithin(w.now, w.now-since) || len(g.failedStops) > 0 {
		return exemptFailure
	}
	if n := r.edit.plan.nodeOf(def); n != nil && n.isUnfitFor(def) {
		return exemptFailure
	}
	for _, res := range def.Resources {
		m := r.edit.plan.member(res)
		switch {
		case m == nil:
		case m.r.n.wasDisturbedSince(since):
			return exemptFault
		case r.group(m.r.group).failedWithin(w.now, w.now-since):
			return exemptFailure
		}
	}
	return ""
}

// isUnfitFor reports whether the node has a fault that may keep a group off it, even if no operation has failed.
func (n *node) isUnfitFor(def *config.Group) bool {
	return n.w.missesWatchdog(n, def) || slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		c := n.copyOf(res)
		t := n.faultsOf(def.Name + "/" + res.Name)
		lacksData := c != nil && !c.primary && !c.v.inSync() || c != nil && !c.upToDate()
		return lacksData || t.unable || t.soft || t.shortage || t.late || t.addressTaken
	})
}

// wasDisturbedSince reports whether the node may have lost its groups since then. A quick restart of its daemon must
// go unnoticed.
func (n *node) wasDisturbedSince(since time.Duration) bool {
	w := n.w
	if !n.responsive() || n.daemon.leaving || n.falselyOffAt > 0 || n.twin != nil || w.rules.fenceExpected(n) {
		return true
	}
	restarted := n.startedAt >= since
	if restarted && (!n.quickRestart || n.leaveRequestedAt >= since || w.rules.quorumAtRisk(n)) {
		return true
	}
	paused := n.resumedAt >= since && n.resumedAt != n.startedAt
	return paused || n.outOfContactAt >= since || n.leaseExpiredWithin(w.now-since) || len(w.configInForce().Ping) > 0
}
