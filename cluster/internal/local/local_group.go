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
// group and this node's lease, and starts, stops or probes one stage at a time.
type localGroup struct {
	name      string
	def       config.Group // the definition being acted on; see updateDefinition
	resources []*localResource

	op             uint64 // first ID of the running batch of starts, stops or probes, or 0
	cancelled      bool   // the last such batch was cancelled
	addressMonitor uint64 // first ID of the running batch of monitors of plain addresses, or 0

	ranAsOwner bool // this daemon has run it as its owner
	operated   bool // this daemon has started or stopped one of its resources

	wasAdoptable    bool // the last result of adoptable
	foreign         bool // it was found running, and is left alone until the log decides on its adoption
	lifetimePending bool // it is no longer foreign, but its addresses may still have no kernel lifetime

	watchUntil clock.Instant // see watchesStopped

	probingSince clock.Instant // since when it waits for probes; zero: it does not

	leaseExpired bool // the node lease ended, and the group has not fully stopped since

	// Permission to start: the newest grant that a coordinator has confirmed, and the send
	// time of that request. It counts only if sent at or after askedAt.
	permitIndex  uint64
	permitSent   clock.Instant
	awaitsPermit bool
	askedAt      clock.Instant // when this node decided to start

	retryAt clock.Instant // when a start that was contested or late is retried

	policy        state.KeepPolicy
	inMaintenance bool              // it was in maintenance at the last advance
	lifetime      protocol.Lifetime // of its addresses, as wanted
	lifetimeSet   bool              // the kernel has it

	failures     []api.FailureReport // not yet in the log
	cleaned      uint64              // newest cleanup carried out
	runningSince int64               // running since, ignoring restarts, in Unix milliseconds, or BeforeThisDaemon

	database *localDatabase // nil if it has none

	hooks           *hookQueue // nil if it has none
	ranWithoutHooks bool       // this daemon has been in the cluster while the group had none

	queued     bool                 // it is in groupIndex.queue
	due        time.Duration        // when it must be advanced again, on CLOCK_BOOTTIME; 0: never
	timerIndex int                  // then its place in groupIndex.timers
	reported   protocol.GroupReport // as last reported
	version    uint64               // of the report in which it changed last
}

// localResource is the state of one resource on this node.
type localResource struct {
	def               config.Resource
	state             api.ResourceState
	reason            string
	softFailure       string             // a soft failure, which causes no restart
	unchecked         bool               // the soft failure is that the status cannot be checked
	started           bool               // started by this daemon or in an abandoned lineage, and not stopped since
	grant             uint64             // the grant of its last start
	lacks             string             // the missing program, interface or device, or ""
	missingCount      int                // how often that has been seen in a row
	copyState         protocol.CopyState // of this node's copy of its data
	sampled           int64              // see GroupReport.Sampled
	peerUpToDateAt    uint64             // see CopyReport
	skipNextCopyState bool               // the next handleCopyReport may be too old to prove that the peer is up to date
	monitor           uint64             // ID of the running monitor, or 0
	next              clock.Instant      // when the next monitor or probe is due
	contestedSince    clock.Instant      // when a start first found it on another machine
	noStatus          bool               // it has no usable status
	cleaned           bool               // it has not been probed since an operator's cleanup
	watched           bool               // its last monitor had a clear answer, which for an address holds until a Suspect
	suspect           bool               // a Suspect came: monitor at once
	unprobed          bool               // it was started here, and the probe could not check its status

	failing         bool // its last monitor failed, and it has not been stopped or probed since
	failedUnmanaged bool // its monitor failed while it was unmanaged

	interference interference // how often another manager has undone its start or stop

	blind   bool // its probe could not tell whether it runs (api.Blind)
	foreign bool // its monitor began while the group could be adopted
	adopted bool // it is blind, the rest of the group was adopted, and it has not been started since

	trimmed bool // it is in state.Group.Trimmed
	added   bool // it is in state.Group.Added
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

// reprobe discards the resource's state, so that it is probed at once.
func (lr *localResource) reprobe() {
	lr.state = api.ResourceUnknown
	lr.reason = ""
	lr.next = clock.Instant{}
}

// noteResource logs a notice about a resource. text is appended to "group/resource".
func (ln *Node) noteResource(level api.NoticeLevel, kind api.NoticeKind, lg *localGroup, lr *localResource, text string) {
	ln.Note(level, kind, lg.name, lr.def.Name, "%s/%s%s", lg.name, lr.def.Name, text)
}

func newLocalGroup(g config.Group, leaseExpired bool) *localGroup {
	lg := &localGroup{name: g.Name, def: g, leaseExpired: leaseExpired}
	uses := make(map[string]int, len(g.Resources))
	for _, res := range g.Resources {
		uses[res.Name]++
	}
	for _, res := range g.Resources {
		lr := &localResource{def: res, state: api.ResourceUnknown, ambiguous: uses[res.Name] > 1}
		lg.resources = append(lg.resources, lr)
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
	if ln.groupsAddedAt != ln.Changes.Common { // only such a change can add a group
		ln.groupsAddedAt = ln.Changes.Common
		ln.addGroups(s)
	}

	known := len(ln.groups)
	ln.forEachChanged(&ln.index.synced, func(lg *localGroup) { ln.syncGroup(lg, s.Groups[lg.name]) })
	if len(ln.groups) < known {
		ln.advanced = slices.DeleteFunc(ln.advanced, ln.isForgotten)
	}
}

// addGroups creates the localGroups that are missing.
func (ln *Node) addGroups(s *state.State) {
	for name, g := range s.Groups {
		if ln.groups[name] != nil || !slices.Contains(g.Spec.Nodes, ln.Self) && !g.MayRunOn(ln.Self) {
			continue
		}
		def := g.Definition(ln.Self)
		if !g.GrantedTo(ln.Self) {
			def.Resources = withOldResources(def.Resources, g.Old)
		}

		lg := newLocalGroup(def, ln.leaseExpired)
		ln.groups[name] = lg
		ln.sortedCache = nil
		ln.enqueue(lg)
	}
}

// withOldResources returns current plus the resources of earlier definitions that it does not have. They may still
// run, so they must be probed and stopped too.
func withOldResources(current, old []config.Resource) []config.Resource {
	all := slices.Clone(current)
	for _, res := range old {
		if !containsResource(current, res) {
			all = append(all, res)
		}
	}
	return all
}

func containsResource(list []config.Resource, res config.Resource) bool {
	return slices.ContainsFunc(list, func(r config.Resource) bool { return state.SameResource(r, res) })
}

// syncGroup updates one group from the log. g is nil if the log no longer has it.
func (ln *Node) syncGroup(lg *localGroup, g *state.Group) {
	if g == nil {
		if lg.allStopped() && lg.idle() && !lg.hooks.unfinished() {
			ln.forget(lg)
		}
		return
	}

	replaced := lg.updateDefinition(g, ln.Self)
	lg.markChanges(g, ln.Self)
	lg.applyCleanup(g)
	if replaced {
		ln.enqueue(lg)
		ln.Stale = true
	}

	// Drop the failures that the log has, including those from a snapshot.
	if len(lg.failures) > 0 {
		stored := g.Reported[ln.Self+" "+ln.Options.Start]
		lg.failures = slices.DeleteFunc(lg.failures, func(f api.FailureReport) bool { return f.Number <= stored })
	}
	ln.reindex(lg)
}

// updateDefinition applies the log's definition of the group. Changed resources take effect only after the old ones
// have stopped. It reports whether it has replaced them.
func (lg *localGroup) updateDefinition(g *state.Group, node string) (replaced bool) {
	def := g.Definition(node)
	if state.SameResources(lg.def.Resources, def.Resources) {
		lg.def = def
		for i, lr := range lg.resources {
			lr.define(def.Resources[i])
		}
		return false
	}

	granted := g.GrantedTo(node)
	if granted || lg.allStopped() && lg.idle() {
		replaced = lg.replaceResources(def)
	}
	if replaced {
		return true
	}

	if !lg.operated && lg.idle() && granted {
		// This daemon has not acted on the group yet, and knew an old definition from a
		// snapshot. The running resources were granted under the current one.
		lg.def = def
		lg.resources = newLocalGroup(def, lg.leaseExpired).resources
		return true
	}
	return false
}

// applyCleanup carries out an operator's cleanup: the failed resources are probed again.
func (lg *localGroup) applyCleanup(g *state.Group) {
	if g.Cleaned <= lg.cleaned {
		return
	}
	lg.cleaned = g.Cleaned
	for _, lr := range lg.resources {
		if lr.state == api.ResourceStopFailed || lr.state == api.ResourceBlocked || lr.state == api.ResourceFailed {
			lr.reprobe()
			lr.cleaned = true
		}
	}
}

func (lg *localGroup) resource(name string) *localResource {
	for _, lr := range lg.resources {
		if lr.def.Name == name {
			return lr
		}
	}
	return nil
}

func (lg *localGroup) allIn(state api.ResourceState) bool {
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state != state })
}

// idle reports whether no operation of the group is under way.
func (lg *localGroup) idle() bool {
	return lg.op == 0 && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.monitor != 0 })
}

func (lg *localGroup) allStopped() bool { return lg.allIn(api.ResourceStopped) }

func (lg *localGroup) anyIn(state api.ResourceState) bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state == state })
}

// active reports whether the group is not known to be stopped.
func (lg *localGroup) active() bool { return lg.op != 0 || !lg.allStopped() }

// expire handles the expiry of the node lease: whatever runs of the group must stop.
func (lg *localGroup) expire() {
	lg.dropPermit()
	if lg.active() {
		lg.leaseExpired = true
	}
}

// dropPermit discards the permission to start, and any request for one.
func (lg *localGroup) dropPermit() {
	lg.permitIndex = 0
	lg.awaitsPermit = false
}
