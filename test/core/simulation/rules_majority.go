package simulation

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/config"
)

// I20: a connected, healthy majority of the configured voters decides, whatever has happened to the others.

// watchMajority checks I20.
func (r *rules) watchMajority() {
	w := r.w
	majority := w.healthyMajority()
	stuck := majority != nil && w.applies("I20", w.whyMajorityMayWait()) && !slices.ContainsFunc(majority, (*node).decides)
	// A voter may wait for initdead for another one that is known to have a newer entry.
	limit := w.timing.Initdead + w.healTimeout() + 10*time.Second
	if lasts := w.trueFor(&r.undecidedSince, stuck); lasts > limit {
		w.violate("I20", "%s and its neighbours have been a healthy majority for %s, but decide nothing", majority[0].name, lasts)
	}
}

// healthyMajority returns a majority of the configured voters whose members are healthy and all reach each other, or nil.
func (w *World) healthyMajority() []*node {
	voters := w.votersInForce()
	for _, first := range voters {
		if first.witness || !first.isHealthyVoter() {
			continue
		}
		members := []*node{first}
		for _, n := range voters {
			unreachable := func(m *node) bool { return !w.connected(n, m) || !w.connected(m, n) }
			if n != first && n.isHealthyVoter() && !slices.ContainsFunc(members, unreachable) {
				members = append(members, n)
			}
		}
		if len(members) > len(voters)/2 {
			return members
		}
	}
	return nil
}

func (n *node) isHealthyVoter() bool {
	hasGoodDisk := !n.disk.full && n.disk.extraLatency == 0
	return n.responsive() && !n.daemon.leaving && hasGoodDisk && n.daemon.publishedStatus().LogID != ""
}

// decides reports whether the node has a coordinator whose entries are committed.
func (n *node) decides() bool {
	s := n.daemon.publishedStatus()
	return s.Quorum && s.LogUnwritable == "" && !s.Stalled
}

// whyMajorityMayWait returns why the voters of the log may not be the configured ones, or why they may not hear each
// other.
func (w *World) whyMajorityMayWait() exemption {
	lostStore := func(n *node) bool { return n.disk.lostAt > 0 || n.disk.restored || n.disk.obsolete }
	overrulesVotes := func(req *issuedRequest) bool {
		withoutQuorum := req.request.Verb == api.RequestConfirm && req.result.Index == 0 && !req.result.Unchanged
		return withoutQuorum || req.request.Verb == api.RequestForget || req.request.Verb == api.RequestReplace
	}
	isStandIn := func(n *node) bool {
		if n.daemon == nil {
			return false
		}
		_, isReal := n.daemon.core.(*cluster.Core)
		return !isReal
	}
	return cmp.Or(
		exemptIf(slices.ContainsFunc(w.nodes, isStandIn), "the core is a test's stand-in"),
		exemptIf(w.net.loss > 0 || w.net.delay > 0 || w.net.mtu > 0, "the network is degraded"),
		exemptIf(w.rules.policyIsChanging(), exemptPolicyChanged),
		exemptIf(len(w.machines()) > len(w.nodes), "a node has a twin"),
		exemptIf(slices.ContainsFunc(w.nodes, lostStore), "a store was lost"),
		exemptIf(slices.ContainsFunc(w.ops.requests, overrulesVotes), "an operator has changed the votes"))
}

// I34: while one of three voters has shut down or has been offline for a while, an owner keeps the groups that require
// nothing without quorum. It does so only then.

const (
	absentAfterFailure  = 90 * time.Second // after a voter has failed
	absentAfterShutdown = 10 * time.Second // after a node has shut down
	steadyAfter         = 10 * time.Second // after the groups have started, or the last fault has ended
)

// watchAbsent checks that no node counts a voter as absent that is back, and records when a node relies on an absence.
// Only a node that runs something without a lease does. A majority soon counts any isolated node as absent, and that
// must not excuse what the isolated node still runs.
func (r *rules) watchAbsent(n *node) {
	w := r.w
	if n.knowsOfAbsence && !n.leaseValid() && slices.ContainsFunc(n.resources, (*resource).present) {
		r.absentAt = w.now
	}
	if !n.responsive() || n.witness {
		return
	}
	absent := n.daemon.publishedStatus().Absent
	n.knowsOfAbsence = len(absent) > 0
	for _, name := range absent {
		voter := w.byName[name]
		limit := w.settleTimeout()
		isBack := voter != nil && voter.isHealthyVoter() && voter.upFor(limit) && r.faultFreeFor(limit)
		if isBack && n.decides() && w.applies("I34", w.whyMajorityMayWait()) {
			w.violate("I34", "%s counts %s as absent, though that has been back for %s", n.name, name, limit)
		}
	}
}

// isolateOwner isolates the node that runs all groups until its lease has expired, and checks I34.
func (c *command) isolateOwner() error {
	w := c.w
	if len(w.nodes) != 3 || !slices.ContainsFunc(w.nodes, (*node).isLongAway) {
		return errors.New("no voter of three is absent")
	}
	i := slices.IndexFunc(w.nodes, (*node).runsAllGroupsSteadily)
	if i < 0 || !w.rules.faultFreeFor(steadyAfter) {
		return errors.New("no node has run all groups undisturbed")
	}
	owner := w.nodes[i]

	w.countCheck("I34")
	if err := w.Do("cut " + owner.name); err != nil {
		return err
	}
	w.Run(3 * owner.timing.Grace)
	if err := w.Do("heal"); err != nil {
		return err
	}
	w.Run(3 * owner.timing.Grace)
	wronglyStopped := func(p *resource) bool {
		def, _ := w.configInForce().Group(p.group)
		mustKeep := def.Requires == config.RequiresNothing && !def.RisksTwoPrimaries()
		return mustKeep && w.now-p.changedAt < 6*owner.timing.Grace
	}
	if w.violation == nil && slices.ContainsFunc(owner.resources, wronglyStopped) {
		w.violate("I34", "%s stops a group in a partition, though another voter is absent", owner.name)
	}
	return nil
}

// isLongAway reports whether the others have had time to record the node's absence.
func (n *node) isLongAway() bool {
	delay := absentAfterFailure
	if n.leaveRequestedAt > n.startedAt {
		delay = absentAfterShutdown
	}
	return n.daemon == nil && n.endedAt > 0 && n.w.now-n.endedAt > delay
}

// runsAllGroupsSteadily reports whether all groups run on the node, and no resource has changed there recently.
func (n *node) runsAllGroupsSteadily() bool {
	missing := func(g config.Group) bool { return !n.runs(&g) }
	changed := func(p *resource) bool { return n.w.now-p.changedAt < steadyAfter }
	return n.responsive() && !slices.ContainsFunc(n.w.configInForce().Groups, missing) && !slices.ContainsFunc(n.resources, changed)
}
