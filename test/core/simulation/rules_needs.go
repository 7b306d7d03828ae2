package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// I15 and I24: a group runs where the checks that it needs pass.

// excludingReasons are the reasons that keep a group off a node whatever the checks say.
var excludingReasons = []placement.ReasonCode{
	placement.ReasonSilent, placement.ReasonNotIn, placement.ReasonAwaited, placement.ReasonMaintenance, placement.ReasonStandby,
	placement.ReasonBanned, placement.ReasonFailed, placement.ReasonNoWatchdog, placement.ReasonNoPing, placement.ReasonUnfit,
	placement.ReasonOlder, placement.ReasonMissingDependency, placement.ReasonWaitingStop, placement.ReasonWaitingFencing,
	placement.ReasonFencing, placement.ReasonBlocked, placement.ReasonShortage, placement.ReasonResetting,
	placement.ReasonApart, placement.ReasonWaitingApart, placement.ReasonUnplugged,
}

// needsMet reports whether all services that the group requires work on the
// node.
func (n *node) needsMet(def *config.Group) bool {
	return !slices.ContainsFunc(def.Needs, func(need config.Need) bool {
		return need.Weight == 0 && n.failing[need.Check]
	})
}

// mayKeep reports whether the node meets the needs of a group that it owns, or an operator has accepted that it does not.
func (n *node) mayKeep(def *config.Group, g *api.GroupStatus) bool {
	return n.needsMet(def) || g.Moved == n.name && n.failuresWereAccepted(def)
}

// failuresWereAccepted reports whether an operator has forced the group to the node while all the checks failed there that
// fail now.
func (n *node) failuresWereAccepted(def *config.Group) bool {
	return slices.ContainsFunc(n.w.ops.requests, func(req *issuedRequest) bool {
		isNew := func(need config.Need) bool {
			return need.Weight == 0 && n.failing[need.Check] && !req.failing[need.Check]
		}
		return req.mayForceMoveTo(n) && req.request.Group == def.Name && !slices.ContainsFunc(def.Needs, isNew)
	})
}

// watchNeeds periodically checks that each group is on a node that meets its
// needs.
func (r *rules) watchNeeds() {
	w := r.w
	w.after(100*time.Millisecond, r.watchNeeds)
	groups := w.configInForce().Groups
	for i := range groups {
		def := &groups[i]
		g := r.group(def.Name)
		limit := w.timing.Deadtime + time.Second
		if !def.AddressesOnly() {
			for _, res := range def.Resources {
				limit += res.StartTimeout + res.StopTimeout + res.MonitorTimeout
			}
		}
		r.watchStrict(def, limit)
		where := r.betterNode(def)
		if where != "" && slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hangsInStop(def) }) {
			where = "" // it may start nowhere before that stop has ended
		}
		applies := len(def.Needs) > 0 && w.applies("I15", cmp.Or(
			exemptIf(!r.faultFreeFor(limit+2*r.graceWithDrift()), exemptFault),
			exemptIf(w.now-r.requestedAt < limit+r.graceWithDrift(), exemptRequest)))
		lasts := w.trueFor(&g.needsUnmetSince, applies && where != "")
		if lasts > limit {
			w.violate("I15", "%s has not run on a node that meets its needs for %s, but could be on %s",
				def.Name, lasts, where)
		}
	}
}

// hangsInStop reports whether a stop of one of the group's resources hangs on the node.
func (n *node) hangsInStop(def *config.Group) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool {
		stopping := p.op != nil && p.op.op.Action == api.Stop
		return p.group == def.Name && stopping && p.faults().hangStop
	})
}

// betterNode returns a node that the group should move to, if it runs on none that
// meets its needs.
func (r *rules) betterNode(def *config.Group) string {
	if len(def.Needs) == 0 {
		return ""
	}
	var able []*node
	for _, n := range r.w.nodes {
		if !slices.Contains(def.Nodes, n.name) || !n.responsive() || !n.needsMet(def) {
			continue
		}
		if n.runs(def) {
			return ""
		}
		if n.upFor(r.graceWithDrift()) {
			able = append(able, n)
		}
	}
	if len(able) == 0 {
		return ""
	}
	_, g := r.statusIfShouldRun(def)
	if g == nil || g.Pinned != "" {
		return ""
	}
	if owner := r.w.byName[g.Owner]; owner != nil {
		suitable := owner.responsive() && owner.mayKeep(def, g)
		if suitable || owner.missesDependencyOf(def) {
			return "" // it is starting there, has failed, or its state is unknown
		}
	}
	if slices.ContainsFunc(g.Why, r.forbidsAnyStart) {
		return ""
	}
	for _, n := range slices.Backward(able) {
		excludes := func(reason api.Reason) bool {
			return (reason.Node == n.name || reason.Node == "") && slices.Contains(excludingReasons, reason.Code)
		}
		if !slices.ContainsFunc(g.Why, excludes) {
			return n.name
		}
	}
	return ""
}

// forbidsAnyStart reports whether a reason holds on every node, as when the group is not known to have stopped
// elsewhere.
func (r *rules) forbidsAnyStart(reason api.Reason) bool {
	switch reason.Code {
	case placement.ReasonWaitingStop, placement.ReasonWaitingFencing, placement.ReasonWaitingAfter, placement.ReasonBootedAlone,
		placement.ReasonFencing, placement.ReasonBlocked, placement.ReasonHalted, placement.ReasonFrozen:
		return true
	}
	return r.awaitsOfflineNode(reason)
}

// hasReason reports whether code is among the reasons for the group's placement.
func hasReason(g *api.GroupStatus, code placement.ReasonCode) bool {
	return slices.ContainsFunc(g.Why, func(reason api.Reason) bool { return reason.Code == code })
}

// runs reports whether all of the group actually runs on the node.
func (n *node) runs(def *config.Group) bool {
	return !slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		p := n.byKey[def.Name+"/"+res.Name]
		return p == nil || p.state != stateRunning
	})
}

// trueFor returns how long a polled condition has been true. since holds its
// start.
func (w *World) trueFor(since *time.Duration, condition bool) time.Duration {
	if !condition {
		*since = 0
		return 0
	}
	if *since == 0 {
		*since = w.now
	}
	return w.now - *since
}

// statusIfShouldRun returns the coordinator's status of a group that should run. It
// returns nil if the group should not, or no decision is possible now.
func (r *rules) statusIfShouldRun(def *config.Group) (*api.Status, *api.GroupStatus) {
	s := r.w.quorateStatus()
	if s == nil || s.LogUnwritable != "" || s.Maintenance {
		return nil, nil
	}
	i := slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == def.Name })
	if i < 0 {
		return nil, nil
	}
	g := &s.Groups[i]
	isCurrent := r.inForce.digest == "" || s.Digest == r.inForce.digest
	if !g.ShouldRun() || g.Maintenance || g.Unmanaged || !isCurrent || r.w.isApplyingFile(s) {
		return nil, nil
	}
	return s, g
}

// isApplyingFile reports whether the operator's file may be on its way to replace the configuration of that status.
func (w *World) isApplyingFile(s *api.Status) bool {
	return s.Digest != w.digest() && (s.Pending != "" || slices.ContainsFunc(w.nodes, (*node).isApplying))
}

// quorateStatus returns the status of a coordinator with quorum, or nil.
func (w *World) quorateStatus() *api.Status {
	for _, n := range slices.Backward(w.nodes) {
		if n.responsive() {
			if s := n.daemon.status(); s.Coordinator == n.name && s.Quorum {
				return s
			}
		}
	}
	return nil
}

// movesAutomatically reports whether a healthy group may leave its node for a better one.
func movesAutomatically(g config.Group) bool { return g.AutoFailback || g.MoveByWeight }

// checkStrictStart checks a start against the results that its daemon has.
func (r *rules) checkStrictStart(o *operation) {
	def, _ := o.n.activeConfig().Group(o.op.Group)
	for _, need := range def.Needs {
		check, _ := o.n.activeConfig().ServiceCheck(need.Check)
		if !need.Strict || !check.AppliesTo(o.n.name) {
			continue
		}
		r.w.countCheck("I24")
		if !o.n.daemon.checkResults[need.Check] {
			r.w.violate("I24", "%s starts %s/%s, but check %s has not passed there",
				o.n.name, def.Name, o.op.Resource.Name, need.Check)
		}
	}
}

// watchStrict checks that a group stops within limit where a strict check fails.
func (r *rules) watchStrict(def *config.Group, limit time.Duration) {
	w := r.w
	wrong := slices.ContainsFunc(w.nodes, func(n *node) bool {
		fails := slices.ContainsFunc(def.Needs, func(need config.Need) bool {
			return need.Strict && n.failing[need.Check]
		})
		return fails && n.upFor(limit) && n.runs(def) && !n.hasFault(def)
	})
	if wrong {
		_, g := r.statusIfShouldRun(def)
		running := g != nil && g.State == api.GroupRunning
		wrong = running && r.faultFreeFor(limit+2*r.graceWithDrift()) && !hasReason(g, placement.ReasonFrozen)
	}
	lasts := w.trueFor(&r.group(def.Name).strictUnmetSince, wrong)
	if lasts > limit {
		w.violate("I24", "%s has run for %s where a strict check fails", def.Name, lasts)
	}
}
