package local

import (
	"math"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// mayKeep reports whether the group may keep running here.
func (ln *Node) mayKeep(lg *localGroup) bool {
	if lg.lapsed || ln.Leaving && !ln.keepsForDependents(lg) || ln.SurvivedFencing() || ln.consensus.Displaced() {
		return false
	}
	if !ln.consensus.Log.HasState() {
		return !ln.Lapsed || ln.survivesLapse(lg)
	}
	if !ln.isIn() {
		return !ln.Lapsed || (ln.consensus.Rejoining() || !ln.Options.NodeLease.IsZero()) && ln.survivesLapse(lg)
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	return g != nil && g.Owner == ln.Self &&
		(state.SameResources(g.Spec.Resources, lg.def.Resources) || state.SameResources(g.Definition(ln.Self).Resources, lg.def.Resources))
}

// restarts returns the names of the resources that are expected to start here again if they stop now.
func (ln *Node) restarts(lg *localGroup) map[string]bool {
	if ln.exhausted(lg) || lg.lapsed || ln.Leaving || ln.ownedElsewhere(lg) {
		return nil
	}
	again := lg.def.Resources
	if g := ln.consensus.Log.State.Groups[lg.name]; !ln.mayKeep(lg) || len(g.Trimmed) > 0 {
		if again = g.Spec.Resources; !g.Restart && !g.Changed {
			return nil
		}
	}
	names := map[string]bool{}
	for _, r := range again {
		names[r.Name] = true
	}
	return names
}

// ownedElsewhere reports whether the log has given the group to another node.
func (ln *Node) ownedElsewhere(lg *localGroup) bool {
	if ln.consensus.Log == nil {
		return false
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	return g != nil && g.Owner != "" && g.Owner != ln.Self
}

// mayStart reports whether the next stage may start, and requests permission if necessary.
// Permission is an echo that names the current grant and answers a request sent after the
// decision to start.
func (ln *Node) mayStart(lg *localGroup) bool {
	if !lg.awaitsPermit {
		ln.Index.asking.set(lg, false) // it goes to the end
		lg.awaitsPermit, lg.askedAt, ln.asked = true, ln.Now, true
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	if ln.Watchdog.lacking(g) {
		return false
	}
	if lg.permitIndex == g.Index && lg.permitted.Boot >= lg.askedAt.Boot {
		lg.awaitsPermit = false
		return true
	}
	return false
}

// wantedPermits returns the starts and fencing attempts that wait for permission.
func (ln *Node) wantedPermits() []protocol.Permission {
	var ask []protocol.Permission
	for _, target := range step.SortedKeys(ln.Executor.Calls) {
		if call := ln.Executor.Calls[target]; call.Op == 0 && !call.Done {
			ask = append(ask, protocol.Permission{Fence: target})
		}
	}
	for lg := range ln.Index.asking.All() {
		if lg.awaitsPermit {
			ask = append(ask, protocol.Permission{Start: lg.name})
		}
	}
	return ask
}

// Operate starts the next operations of the groups that have changed or whose time has come. It
// then asks for all their permissions at once.
func (ln *Node) Operate() {
	const never = time.Duration(math.MaxInt64)
	wake := ln.Wake
	ln.advanced = ln.takeDue(ln.advanced[:0])
	for _, lg := range ln.advanced {
		effects := len(ln.Effects)
		ln.Wake = never
		ln.advance(lg)
		if len(ln.Effects) > effects {
			ln.enqueue(lg) // what it has begun may have consequences
		}
		ln.advanceHooks(lg)
		ln.reindex(lg)
		due := time.Duration(0)
		if ln.Wake != never {
			due = ln.Now.Boot + ln.Wake
		}
		ln.Index.timers.set(lg, due)
	}
	ln.Wake = wake
	if len(ln.Index.timers) > 0 {
		ln.WakeIn(ln.Index.timers[0].due - ln.Now.Boot)
	}
	if ln.asked {
		ln.asked = false
		ln.consensus.ContactNow(true)
	}
	if !ln.Index.asking.Empty() && !ln.Lapsed && ln.isIn() {
		ln.consensus.ContactNow(false)
	}
	if ln.consensus.Log != nil {
		ln.SyncGroups()
	}
}

// advance starts the next operation of one group: a probe, a start, a stop or monitors.
func (ln *Node) advance(lg *localGroup) {
	ln.followAdoption(lg)
	ln.forgetRounds(lg)
	ln.rememberPolicy(lg)
	ln.replicate(lg)
	if lg.Op != 0 {
		// Cancel a running start if the node lease has ended, or the group has another owner.
		if lg.lapsed || ln.ownedElsewhere(lg) {
			ln.cancelStart(lg)
		}
		return
	}
	frozen, inMaintenance := ln.frozen(lg)
	ln.thaw(lg, inMaintenance)
	if ln.probe(lg) {
		return
	}
	if lg.allStopped() {
		lg.lapsed = false
	}
	if frozen {
		lg.awaitsPermit = false
		if !inMaintenance {
			ln.monitor(lg)
			return
		}
		for _, lr := range lg.resources {
			ln.cancelMonitor(lr)
		}
		return
	}
	if ln.mayKeep(lg) {
		if !ln.recheckFailed(lg) {
			ln.advanceUp(lg)
		}
	} else {
		lg.awaitsPermit, lg.retry = false, clock.Instant{}
		for _, lr := range lg.resources {
			lr.contestedSince = clock.Instant{}
		}
		ln.advanceDown(lg, 0)
	}
	ln.monitor(lg)
}

// probe starts the group's next probes, and reports whether any resource still needs one. A restarted
// daemon begins with the addresses: they are renewed only once they are found, and would expire during
// a slow probe.
func (ln *Node) probe(lg *localGroup) bool {
	i := -1
	if !ln.Options.NodeLease.IsZero() {
		i = slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.state == api.ResourceUnknown && lr.def.Address })
	}
	if i < 0 {
		i = slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.state == api.ResourceUnknown })
	}
	if i < 0 {
		lg.probing = clock.Instant{}
		return false
	}
	if lg.probing.IsZero() {
		lg.probing = ln.Now
	}
	from, to := lg.stage(i)
	ln.run(lg, api.Probe, lg.where(from, to, func(lr *localResource) bool {
		return lr.state == api.ResourceUnknown && ln.timeFor(lr.next) && lr.monitor == 0
	}))
	return true
}

// timeFor reports whether the time has come, and otherwise has the group advanced again then.
func (ln *Node) timeFor(t clock.Instant) bool {
	wait := t.Boot - ln.Now.Boot
	if wait > 0 {
		ln.WakeIn(wait)
	}
	return wait <= 0
}

// CancelStarts cancels running and planned starts, whose permission is void.
func (ln *Node) CancelStarts() {
	for _, lg := range ln.sorted() {
		lg.awaitsPermit = false
		ln.cancelStart(lg)
	}
}

func (ln *Node) cancelStart(lg *localGroup) {
	if lg.Op != 0 && ln.batches[lg.Op].action == api.Start {
		ln.cancel(lg.Op)
	}
}

// advanceDown stops stages from right to left, down to the resource with the index first, and reports
// whether they are all stopped. After a lapse all addresses go first, because another node may take them
// over. A resource that cannot be stopped keeps the earlier stages running, since it may depend on them.
func (ln *Node) advanceDown(lg *localGroup, first int) (stopped bool) {
	return ln.stopWhere(lg, first, func(lr *localResource) bool { return lr.state != api.ResourceStopped })
}

// stopWhere is advanceDown for the resources that are left to stop.
func (ln *Node) stopWhere(lg *localGroup, first int, left func(*localResource) bool) (stopped bool) {
	var members []int
	if lg.lapsed {
		members = lg.where(first, len(lg.resources), func(lr *localResource) bool { return lr.def.Address && left(lr) })
	}
	for i := len(lg.resources) - 1; i >= first && members == nil; i-- {
		if left(lg.resources[i]) {
			from, to := lg.stage(i)
			members = lg.where(from, to, left)
		}
	}
	if members == nil {
		return true
	}
	// Even on_failure = "block" does not let a node keep a group it has lost.
	lost := lg.lapsed || ln.Leaving || ln.ownedElsewhere(lg)
	members = slices.DeleteFunc(members, func(i int) bool {
		state := lg.resources[i].state
		return state == api.ResourceStopFailed || state == api.ResourceBlocked && !lost
	})
	if ln.cancelMonitors(lg, members) {
		ln.run(lg, api.Stop, members)
	}
	return false
}

// advanceUp stops what is trimmed, and starts the rest from left to right.
func (ln *Node) advanceUp(lg *localGroup) {
	lg.ranAsOwner = lg.ranAsOwner || ln.isIn()
	if !ln.stopWhere(lg, 0, func(lr *localResource) bool { return lr.trimmed && lr.state != api.ResourceStopped }) {
		lg.awaitsPermit = false
		return
	}
	if i := slices.IndexFunc(lg.resources, (*localResource).missing); i >= 0 {
		ln.completeStage(lg, i)
		return
	}
	lg.awaitsPermit = false
	if lg.since == 0 {
		lg.since = consensus.BeforeThisDaemon
		if lg.operated {
			lg.since = ln.Now.Wall
		}
	}
}

// missing reports whether the resource should run on the owner, and does not.
func (lr *localResource) missing() bool { return lr.state != api.ResourceRunning && !lr.trimmed }

// completeStage starts what does not run of the stage that has the i-th resource. A failed resource is
// restarted together with the later stages only.
func (ln *Node) completeStage(lg *localGroup, i int) {
	from, to := lg.stage(i)
	stage := lg.resources[from:to]
	if slices.ContainsFunc(stage, inState(api.ResourceStopFailed, api.ResourceBlocked)) {
		return
	}
	needed := slices.ContainsFunc(stage, func(lr *localResource) bool { return lr.missing() && !lr.arriving() })
	if needed && !ln.advanceDown(lg, to) {
		return // later stages depend on this one
	}
	if failed := lg.where(from, to, inState(api.ResourceFailed)); failed != nil {
		if ln.cancelMonitors(lg, failed) {
			ln.run(lg, api.Stop, failed)
		}
		return
	}
	if ln.exhausted(lg) || slices.ContainsFunc(stage, func(lr *localResource) bool { return lr.lacks != "" }) {
		lg.awaitsPermit = false
		return // the coordinator takes the group away
	}
	if ln.besideApart(lg) || ln.lacksStrictNeed(lg) || lg.spent() {
		lg.awaitsPermit = false
		return
	}
	stopped := lg.where(from, to, func(lr *localResource) bool { return lr.state == api.ResourceStopped && !lr.trimmed })
	if ln.timeFor(lg.retry) && !ln.Lapsed && ln.isIn() && ln.cancelMonitors(lg, stopped) && ln.mayStart(lg) {
		ln.run(lg, api.Start, stopped)
	}
}

// exhausted reports whether failures or an order forbid another start on this node. It also
// counts the failures that are not in the log yet.
func (ln *Node) exhausted(lg *localGroup) bool {
	if ln.consensus.Log == nil {
		return true
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	if g == nil || g.FailedOn(ln.Self) != nil || len(g.Blocks) > 0 || !g.Wanted || g.Halted != "" {
		return true
	}
	count := map[string]int{}
	for _, f := range g.Failures {
		if f.Node == ln.Self {
			count[f.Resource] = f.Count
		}
	}
	for _, f := range lg.failures {
		res := lg.resource(f.Resource)
		count[f.Resource]++
		if f.Fatal || f.Block || res == nil {
			return true
		}
		switch res.def.OnFailure {
		case config.FailMove, config.FailStop, config.FailBlock, config.FailFence:
			return true
		}
		if res.def.FailureLimit > 0 && count[f.Resource] >= res.def.FailureLimit {
			return true
		}
	}
	return false
}

// run emits a probe, start or stop of the group's resources with these indexes, if there are any.
func (ln *Node) run(lg *localGroup, a api.Action, members []int) {
	if len(members) == 0 {
		return
	}
	lg.operated = lg.operated || a != api.Probe
	var restarts map[string]bool
	if a == api.Stop {
		restarts = ln.restarts(lg)
		if !ln.mayKeep(lg) {
			lg.since = 0
		}
		for _, lr := range lg.resources {
			lr.adopted = false // the rest no longer vouches for it
		}
	}
	lg.Op = ln.begin(lg, a, members, func(lr *localResource, op *protocol.Operation) {
		switch a {
		case api.Probe:
			op.Cleaned = lr.cleaned
			op.Foreign = ln.adoptable(lg)
		case api.Start:
			lr.state, lr.began = api.ResourceStarting, true
			op.Before = ln.nodeLease
			op.Adopt = lr.adopted
			if g := ln.consensus.Log.State.Groups[lg.name]; g != nil {
				op.Uncontested = g.HandedOver && lr.grant != g.Index // only the first start; later, another machine may have the address
				lr.grant = g.Index
				if lr.def.Replication != "" {
					op.Uncontested, lg.database.elected = g.Database.Uncontested, false
				}
			}
		case api.Stop:
			lr.state, op.Restart = api.ResourceStopping, lr.def.Address && restarts[lr.def.Name]
		}
		if a != api.Stop {
			lr.soft = "" // a stop keeps it, or the group would return to an interface that is still down
		}
	})
	ln.InvalidateGroup(lg.name)
}
