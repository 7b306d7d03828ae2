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

// localGroup is the state of one group on this node. The node starts, stops or probes one stage of the group at a time,
// according to the node lease and the newest log entry about the group.
type localGroup struct {
	name      string
	def       config.Group // the definition being acted on; see updateDefinition
	resources []*localResource
	onDefect  func(error) // see protocol.Options.OnDefect

	op             uint64 // first ID of the running batch of starts, stops or probes, or 0
	addressMonitor uint64 // first ID of the running batch of monitors of plain addresses, or 0

	awaitedBatches []uint64 // operations that began before a regrouping; see superviseAbandoned

	phase    groupPhase
	recorded protocol.Holding // the holding that the last KeepHolding effect has recorded
	adoption adoptionPhase

	ownerHistory ownerHistory
	operated     bool // this daemon has started or stopped one of the resources, as the owner or not

	probingSince clock.Instant // when the group began to wait for probes; zero if no probe is pending

	// leaseExpired means that the node lease has ended, and the group has not fully stopped since. The field is
	// independent of the phase, because a lease can end before the probes have shown whether the node holds the group.
	leaseExpired bool
	forcedEnd    forcedEnd

	// The start permit is the newest grant that a coordinator has confirmed, with the send time of the request.
	// The permit counts only if the request was sent at or after requestedAt.
	permitIndex uint64
	permitSent  clock.Instant
	requestedAt clock.Instant // when the group last entered groupAwaitingPermit

	start        string // see protocol.GroupReport.Start
	probeRequest probeRequest

	retryAt clock.Instant // when to retry a start that came too early or too late, or found the address in use

	policy        state.KeepPolicy
	inMaintenance bool              // the group was in maintenance at the last advance
	lifetime      protocol.Lifetime // the lifetime that was last requested for the addresses
	lifetimeSet   bool              // the kernel has the requested lifetime

	failures     []api.FailureReport // the failures that are not in the log yet
	cleaned      uint64              // the newest cleanup that this node has carried out
	runningSince int64               // when the group began to run, ignoring restarts, in Unix milliseconds; or BeforeThisDaemon

	selfFencing  selfFencing
	displacement displacement
	predecessor  predecessor

	link     linkState
	disk     groupDisk
	database *localDatabase // nil if the group has no database

	hooks           *hookQueue // nil if the group has no hooks
	ranWithoutHooks bool       // this daemon has been in the cluster while the group had no hooks

	queued     bool                 // the group is in groupIndex.queue
	due        time.Duration        // when the group must be advanced again, on CLOCK_BOOTTIME; 0: never
	timerIndex int                  // the group's place in groupIndex.timers, unless due is 0
	reported   protocol.GroupReport // the group's part of the newest report
	version    uint64               // the version of the report in which the group last changed
}

// localResource is the state of one resource on this node.
type localResource struct {
	def      config.Resource
	onDefect func(error) // see protocol.Options.OnDefect

	// Each of these life cycles has a table of transitions.
	phase      resourcePhase
	probe      probePhase
	monitoring monitorPhase
	health     healthPhase
	firstRun   firstRunPhase
	target     targetPhase
	retry      stopRetry

	reason       string
	softFailure  string      // a soft failure, which causes no restart
	lastOutcome  api.Outcome // of the newest monitor since the last start, or of a probe that could not run
	recovering   string      // see api.ResourceStatus
	output       api.Output  // what the newest operation has printed
	missing      string      // the missing program, interface or device, or ""
	missingCount int         // how many operations in a row have found something missing

	started    bool          // started by this daemon or in an abandoned lineage, and not stopped since
	grant      uint64        // the grant of the last start
	inUseSince clock.Instant // when a start first found the address on another machine

	copyStateAfter uint64 // see CopyReport.After
	newestAtReport uint64 // index of the record of the newest copy when the last copySample arrived

	monitor      uint64        // ID of the running monitor, or 0
	next         clock.Instant // when the next monitor or probe is due
	suspect      bool          // something may have changed since the last monitor began, so the next monitor is due at once
	inDoubt      bool          // a monitor has failed to tell whether the stopped resource runs, and no operation has told since
	wasActive    bool          // this daemon has started the resource or found it running, and has not seen it stopped since
	probedFor    string        // the start for which the last monitor was made; see recordProbe
	check        checkHistory
	interference interference // how often another manager has undone a start or stop
	stray        strayStorage

	// These conditions last through several phases, and are independent of each other.
	trimmed     bool // the resource is in state.Group.Trimmed
	expired     bool // the kernel has removed this address, which is to be restored; see addressExpired
	lastAttempt bool // the resource is no longer configured and was cleaned up, and is given up after one more failed stop
}

// newResource returns the state of a resource that is new in the group. The caller adds it to lg.resources.
func (lg *localGroup) newResource(def config.Resource, phase resourcePhase) *localResource {
	return &localResource{def: def, onDefect: lg.onDefect, phase: phase}
}

// setDefinition gives the resource a new definition. If the check, the items or the interval have changed, an immediate
// monitor applies the change.
func (lr *localResource) setDefinition(def config.Resource) {
	lr.suspect = lr.suspect || !reflect.DeepEqual(lr.def.Check, def.Check)
	lr.suspect = lr.suspect || !reflect.DeepEqual(lr.def.Items, def.Items)
	lr.suspect = lr.suspect || lr.def.MonitorInterval != def.MonitorInterval
	lr.def = def
}

// reprobe discards the resource's state, so that a probe follows at once.
func (lr *localResource) reprobe() {
	lr.on(probeNeeded)
	lr.reason = ""
	lr.softFailure = ""
	lr.output = ""
	lr.next = clock.Instant{}
}

// noteResource logs a notice about a resource. text is appended to "group/resource".
func (ln *Node) noteResource(level api.NoticeLevel, kind api.NoticeKind, lg *localGroup, lr *localResource, text string) {
	n := api.Notice{Level: level, Kind: kind, Group: lg.name, Resource: lr.def.Name, Output: lr.output}
	ln.Publish(n, "%s/%s%s", lg.name, lr.def.Name, text)
}

// mustNeverRunTwice reports whether a resource is exclusive storage or the primary of a database. Unlike
// config.Resource.HasData, the result is false for an agent that ranks replicas but does not declare storage.
func mustNeverRunTwice(r config.Resource) bool { return r.Exclusive || r.Replication != "" }

func (lg *localGroup) resource(name string) *localResource {
	for _, lr := range lg.resources {
		if lr.def.Name == name {
			return lr
		}
	}
	return nil
}

func (lg *localGroup) allIn(state api.ResourceState) bool {
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state() != state })
}

// idle reports whether no operation of the group is in progress.
func (lg *localGroup) idle() bool {
	return lg.op == 0 && len(lg.awaitedBatches) == 0 && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.monitor != 0 })
}

func (lg *localGroup) allStopped() bool { return lg.allIn(api.ResourceStopped) }

func (lg *localGroup) anyIn(state api.ResourceState) bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state() == state })
}

// anyFound reports whether any resource has a known state other than stopped.
func (lg *localGroup) anyFound() bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.phase != resourceStopped && lr.phase != resourceUnknown
	})
}

// active reports whether the group is not known to be stopped.
func (lg *localGroup) active() bool { return lg.op != 0 || !lg.allStopped() }

// markLeaseExpired records the expiry of the node lease, after which all resources of the group must stop.
func (lg *localGroup) markLeaseExpired() {
	lg.dropPermit()
	if lg.active() {
		lg.leaseExpired = true
	}
}

// dropPermit discards the start permit, and withdraws any request for a permit.
func (lg *localGroup) dropPermit() {
	lg.permitIndex = 0
	lg.on(groupStartWithdrawn)
}
