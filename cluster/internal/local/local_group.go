package local

import (
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// localGroup is the state of one group on this node. It follows the newest entry about the
// group and this node's lease, and starts, stops or probes one stage at a time (batch.go).
type localGroup struct {
	name      string
	def       config.Group // the definition being acted on; see follow
	resources []*localResource

	Op             uint64 // the first of the starts, stops or probes under way; 0: none
	cancelled      bool   // the last of those were cancelled
	addressMonitor uint64 // the same for the monitors of its plain addresses

	ranAsOwner bool // this daemon has run it as its owner
	operated   bool // this daemon has started or stopped one of its resources

	wasAdoptable bool // the last answer of adoptable
	Foreign      bool // it was found here, and is left alone until the log decides (adoption.go)
	unbound      bool // that is over, but the kernel may still keep its addresses for ever

	watchUntil clock.Instant // see watchesStopped

	probing clock.Instant // since when it waits for probes; zero: it does not

	lapsed bool // the node lease ended, and the group has not fully stopped since

	// Permission to start: the newest grant that a coordinator has confirmed, and the send
	// time of that request. It counts only if sent at or after askedAt.
	permitIndex  uint64
	permitted    clock.Instant
	awaitsPermit bool
	askedAt      clock.Instant // when this node decided to start

	retry clock.Instant // when a start that was contested or late is retried

	policy        state.KeepPolicy
	inMaintenance bool              // it was in maintenance at the last advance
	lifetime      protocol.Lifetime // of its addresses, as wanted
	lifetimeSet   bool              // the kernel has it

	failures []api.FailureReport // not yet in the log
	cleaned  uint64              // newest cleanup carried out
	since    int64               // running since, ignoring restarts, in Unix milliseconds, or BeforeThisDaemon

	database *localDatabase // nil if it has none

	hooks    *hookQueue // nil if it has none
	hookless bool       // this daemon has been in the cluster while the group had none

	queued   bool                 // it is in groupIndex.queue
	due      time.Duration        // when it must be advanced again, on CLOCK_BOOTTIME; 0: never
	timer    int                  // then its place in groupIndex.timers
	Reported protocol.GroupReport // as last reported
	version  uint64               // of the report in which it changed last
}

// localResource is the state of one resource on this node.
type localResource struct {
	def               config.Resource
	state             api.ResourceState
	reason            string
	soft              string             // a soft failure, which causes no restart
	unchecked         bool               // soft, if it is set, is that the status cannot be checked
	began             bool               // this daemon started it, or an abandoned lineage records a start; a stop ends that
	grant             uint64             // the grant of its last start
	lacks             string             // the missing program, interface or device, or ""
	lackCount         int                // how often that has been seen in a row
	copyState         protocol.CopyState // of this node's copy of its data
	sampled           int64              // see GroupReport.Sampled
	peerUpToDateAt    uint64             // see CopyReport
	skipNextCopyState bool               // the next CopyReported may be too old to prove that the peer is up to date
	monitor           uint64             // Monitor under way
	next              clock.Instant
	contestedSince    clock.Instant // when a start first found it on another machine
	noStatus          bool          // it has no usable status
	cleaned           bool          // it has not been probed since an operator's cleanup
	watched           bool          // its last monitor had a clear answer, which for an address holds until a Suspect
	suspect           bool          // a Suspect came: monitor at once
	unprobed          bool          // it was started here, and the probe could not check its status

	failing         bool // its last monitor failed, and it has not been stopped or probed since
	failedUnmanaged bool // its monitor failed while it was unmanaged

	rounds rounds // see interference.go

	blind   bool // its probe was Blind
	foreign bool // its monitor began while the group could be adopted
	adopted bool // it is blind, the rest of the group was adopted, and it has not been started since

	trimmed bool // it is in GroupState.Trimmed
	added   bool // it is in GroupState.Added
	ran     bool // this daemon has started it or found it running
	// ambiguous means that an old and a new definition have its name, until both are stopped. The driver
	// knows resources by their names, so a monitor of one would overlap the stop of the other.
	ambiguous bool
}

// define gives the resource its newest options. A monitor puts a changed check into force.
func (lr *localResource) define(def config.Resource) {
	lr.suspect = lr.suspect || !reflect.DeepEqual(lr.def.Check, def.Check)
	lr.def = def
}

func newLocalGroup(g config.Group, lapsed bool) *localGroup {
	lg := &localGroup{name: g.Name, def: g, lapsed: lapsed}
	uses := make(map[string]int, len(g.Resources))
	for _, res := range g.Resources {
		uses[res.Name]++
	}
	for _, res := range g.Resources {
		lg.resources = append(lg.resources, &localResource{def: res, state: api.ResourceUnknown, ambiguous: uses[res.Name] > 1})
	}
	return lg
}

// SyncGroups keeps a localGroup for each group that this node may run or still runs, and
// updates it from the log.
func (ln *Node) SyncGroups() {
	if !ln.consensus.Log.HasState() {
		return
	}
	ln.hadLog = true
	s := ln.consensus.Log.State
	if ln.listed != ln.Changes.Common { // only such a change can add a group
		ln.listed = ln.Changes.Common
		for name, g := range s.Groups {
			if ln.Groups[name] != nil || !slices.Contains(g.Spec.Nodes, ln.Self) && !g.MayRunOn(ln.Self) {
				continue
			}
			def := g.Definition(ln.Self)
			if !g.GrantedTo(ln.Self) {
				def.Resources = append(slices.Clone(def.Resources), slices.DeleteFunc(slices.Clone(g.Old), func(old config.Resource) bool {
					return slices.ContainsFunc(def.Resources, func(r config.Resource) bool { return state.SameResource(r, old) }) // an owner's grant has it too
				})...)
			}
			ln.Groups[name], ln.order = newLocalGroup(def, ln.Lapsed), nil
			ln.enqueue(ln.Groups[name])
		}
	}
	known := len(ln.Groups)
	ln.changedSince(&ln.Index.synced, func(lg *localGroup) {
		g := s.Groups[lg.name]
		if g == nil {
			if lg.allStopped() && lg.idle() && !lg.hooks.owes() {
				ln.forget(lg)
			}
			return
		}
		if lg.follow(g, ln.Self) {
			ln.enqueue(lg)
			ln.Stale = true
		}
		// Drop the failures that the log has, including those from a snapshot.
		if len(lg.failures) > 0 {
			stored := g.Reported[ln.Self+" "+ln.Options.Start]
			lg.failures = slices.DeleteFunc(lg.failures, func(f api.FailureReport) bool { return f.Number <= stored })
		}
		ln.reindex(lg)
	})
	if len(ln.Groups) < known {
		ln.advanced = slices.DeleteFunc(ln.advanced, ln.isForgotten)
	}
}

// follow applies a new definition and an operator's cleanup. Changed resources take effect
// only after the old ones have stopped. It reports whether it has replaced them.
func (lg *localGroup) follow(g *state.Group, node string) (replaced bool) {
	switch def, granted := g.Definition(node), g.GrantedTo(node); {
	case state.SameResources(lg.def.Resources, def.Resources):
		lg.def = def
		for i, lr := range lg.resources {
			lr.define(def.Resources[i])
		}
	case (granted || lg.allStopped() && lg.idle()) && lg.takeLine(def):
		replaced = true
	case !lg.operated && lg.idle() && granted:
		// This daemon has not acted on the group yet, and knew an old definition from a
		// snapshot. The running resources were granted under the current one.
		fresh := newLocalGroup(def, lg.lapsed)
		lg.def, lg.resources, replaced = fresh.def, fresh.resources, true
	}
	lg.markLine(g, node)
	if g.Cleaned > lg.cleaned {
		lg.cleaned = g.Cleaned
		for _, lr := range lg.resources {
			if lr.state == api.ResourceStopFailed || lr.state == api.ResourceBlocked || lr.state == api.ResourceFailed {
				lr.state, lr.reason, lr.cleaned, lr.next = api.ResourceUnknown, "", true, clock.Instant{}
			}
		}
	}
	return replaced
}

func (lg *localGroup) resource(name string) *localResource {
	for _, lr := range lg.resources {
		if lr.def.Name == name {
			return lr
		}
	}
	return nil
}

func (lg *localGroup) all(state api.ResourceState) bool {
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state != state })
}

// idle reports whether no operation of the group is under way.
func (lg *localGroup) idle() bool {
	return lg.Op == 0 && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.monitor != 0 })
}

func (lg *localGroup) allStopped() bool { return lg.all(api.ResourceStopped) }

func (lg *localGroup) any(state api.ResourceState) bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state == state })
}

// expire handles the end of the node lease, and reports whether anything must be stopped.
func (lg *localGroup) expire() bool {
	lg.permitIndex, lg.awaitsPermit = 0, false
	if lg.allStopped() && lg.Op == 0 {
		return false
	}
	lg.lapsed = true
	return true
}
