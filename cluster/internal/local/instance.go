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

// instance is this node's unit of a service that runs on all nodes. It has two life cycles. That of the unit
// (unitTransitions) starts it whenever it is down, and that of the check (checkTransitions) restarts it once if it is
// active but does not work. Neither needs a grant, a lease or a quorum, and neither ever stops the unit.
type instance struct {
	local  *Node
	def    config.ServiceCheck
	groups []string // those that have the service in their lines
	beside []string // the units of the other such services of those groups

	unit      unitPhase
	awaited   uint64        // the ID of the WatchUnit or StartUnit in progress
	backoff   time.Duration // before the next start; 0: the unit has neither run nor been started yet
	upSince   clock.Instant // when the unit was first seen active; zero: it is not active
	downSince clock.Instant // when it was first seen down; zero: it is not down
	upgradeAt clock.Instant // when the phase has last become unitUpgrading

	check        checkPhase
	result       protocol.Checked
	failingSince clock.Instant
	recoveredAt  clock.Instant // when it has last stopped failing
	examination  uint64        // the ID of the ExamineUnits in progress, or 0
	examinedAt   clock.Instant
	finding      finding                // why the check fails
	peerFailures map[string]peerFailure // by node

	end      finding       // the last end without a plan, or the last failed start
	endedAt  clock.Instant // when that was
	failure  api.FailureReport
	failedAt clock.Instant
}

// syncInstances keeps an instance for each service that the configuration has on this node.
func (ln *Node) syncInstances() {
	digest := ln.consensus.ConfigDigest()
	if digest == ln.instancesDigest {
		return
	}
	ln.instancesDigest = digest
	cfg := ln.consensus.Config()
	wanted := slices.DeleteFunc(cfg.ChecksOn(ln.Self), func(def config.ServiceCheck) bool { return def.Everywhere == "" })

	former := ln.instances
	ln.instances = nil
	for _, def := range wanted {
		x := &instance{local: ln, peerFailures: map[string]peerFailure{}}
		isSame := func(old *instance) bool { return old.def.Name == def.Name && old.def.Everywhere == def.Everywhere }
		if i := slices.IndexFunc(former, isSame); i >= 0 {
			x = former[i]
		}
		x.define(def, cfg, wanted)
		ln.instances = append(ln.instances, x)
	}
	for _, old := range former {
		if !slices.Contains(ln.instances, old) {
			old.setKept(false)
		}
	}
}

// define applies a configuration, which has the given services on this node.
func (x *instance) define(def config.ServiceCheck, cfg *config.Cluster, all []config.ServiceCheck) {
	x.def = def
	x.groups = nil
	x.beside = nil
	x.examination = 0 // its answer would be about other units
	var names []string
	for i := range cfg.Groups {
		if g := &cfg.Groups[i]; slices.Contains(g.Everywhere, def.Name) {
			x.groups = append(x.groups, g.Name)
			names = append(names, g.Everywhere...)
		}
	}
	for _, other := range all {
		if other.Name != def.Name && slices.Contains(names, other.Name) {
			x.beside = append(x.beside, other.Everywhere)
		}
	}
}

// findInstance returns the first instance that fulfils a condition, or nil.
func (ln *Node) findInstance(matches func(*instance) bool) *instance {
	if i := slices.IndexFunc(ln.instances, matches); i >= 0 {
		return ln.instances[i]
	}
	return nil
}

// handleUnit passes an answer of the driver to the instance that waits for it. An outdated answer is dropped.
func (ln *Node) handleUnit(ev protocol.Event) {
	ln.superviseInstances() // the last step may have ended with an entry that begins a maintenance
	for _, x := range ln.instances {
		switch ev := ev.(type) {
		case protocol.UnitWatched:
			if ev.ID == x.awaited {
				x.unitWatched(ev.Status)
			}
		case protocol.UnitStarted:
			if ev.ID == x.awaited {
				x.startEnded(ev)
			}
		case protocol.UnitsExamined:
			if ev.ID == x.examination {
				x.unitsExamined(ev.Statuses[0], ev.Statuses[1:])
			}
		}
	}
}

// superviseInstances decides which units are kept running, and brings the reports of their checks up to date.
func (ln *Node) superviseInstances() {
	ln.syncInstances()
	for _, x := range ln.instances {
		x.setKept(x.shouldBeKept())
		x.followCheck()
	}
}

// shouldBeKept reports whether this node must keep the unit running.
func (x *instance) shouldBeKept() bool {
	ln := x.local
	if !ln.consensus.Log.HasState() {
		// A cluster that has not formed has no maintenance. Between two lineages, the last decision applies.
		return !ln.hadLog || x.isKept()
	}
	return !x.isAttended() && (x.isKept() || !ln.mayStopUnit(x.def.Everywhere))
}

// isAttended reports whether an operator may be working on the unit: the node is in standby, or the cluster, the node or
// one of the unit's groups is in maintenance, or such a group is unmanaged.
func (x *instance) isAttended() bool {
	s := x.local.consensus.Log.State
	self := s.Node(x.local.Self)
	isFrozen := func(name string) bool {
		g := s.Groups[name]
		return g != nil && (g.Maintenance || g.Unmanaged)
	}
	return s.Maintenance || self.Maintenance || self.Standby || slices.ContainsFunc(x.groups, isFrozen)
}

// mayStopUnit reports whether a group may be stopping a unit on this node, or is about to. That is so when a resource has
// just become a service for all nodes. A start would make the stop fail, which blocks the group or fences the node.
//
// The unit may also be part of a resource with another name, so any resource that has to stop counts. Without a lease,
// a new list of resources may wait for long, and so counts only if it drops the unit by name.
func (ln *Node) mayStopUnit(unit string) bool {
	return slices.ContainsFunc(ln.sortedGroups(), func(lg *localGroup) bool {
		reported := ln.stateOf(lg)
		if reported == api.GroupBlocked || ln.isFrozen(lg) || !lg.active() {
			return false
		}
		g := ln.loggedGroup(lg)
		isOutdated := g == nil || g.Removed() || !state.SameResources(lg.def.Resources, g.Spec.Resources)
		hasUnit := slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
			isGone := lr.trimmed && lr.state() == api.ResourceStopped
			return lr.def.RunsUnit(unit) && !isGone
		})
		return hasUnit || reported == api.GroupStopping || isOutdated && !ln.leaseExpired
	})
}
