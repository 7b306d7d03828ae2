package local

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Node manages this node: its lease, its groups, the fencing it executes, and its watchdog.
// It acts on the entries that the replica has applied, and answers the coordinator.
type Node struct {
	*step.Context
	consensus *consensus.Member

	nodeLease   clock.Instant // this node may run its groups until then
	leaseTiming state.Timing  // under which that was set
	Lapsed      bool          // the node lease has ended
	Paused      clock.Instant // end of the newest pause

	Groups         map[string]*localGroup
	hadLog         bool          // this daemon has had a log, so it knows the groups that may run here
	order          []*localGroup // see sorted
	Index          groupIndex
	batches        map[uint64]*batch             // under way, by the ID of each operation
	asked          bool                          // a group has decided to start, and operate has not asked for permission yet
	listed         uint64                        // the change at which groups was last completed
	advanced       []*localGroup                 // groups that the last operate did not skip
	failSeq        int64                         // numbers the failures of all groups
	tasks          uint64                        // numbers the tasks of all databases
	report         uint64                        // version of reports
	wholeSince     uint64                        // oldest version that a report may build on
	inspections    map[string]protocol.Inspected // by group, newest
	roles          map[string]protocol.Role      // of the previous daemon, by group, until beginHooks takes them
	checks         []protocol.CheckReport        // in the order of their first results
	ReportedChecks []protocol.CheckReport        // as in the newest report
	sentTo         answerState

	Hardware  *api.Hardware  // nil until Identified
	NoPing    bool           // this node reaches none of the ping hosts
	File      api.FileStatus // as the driver has last reported it
	Key       api.KeyStatus  // the same
	NoAddress string         // the same; see AddressState
	Leave     leaveProgress

	Shortage api.Shortage // as the driver has last reported it

	// Each part has its own state, which only its own methods change.
	Executor executor
	Watchdog watchdog
}

func New(s *step.Context, r *consensus.Member) *Node {
	ln := &Node{
		Context: s, consensus: r,
		// Groups left by the previous daemon may run until its lease ends. Without a node lease, none
		// may run.
		nodeLease: s.Options.NodeLease, Lapsed: s.Options.NodeLease.IsZero() || s.Now.Reached(s.Options.NodeLease),
		wholeSince: 1, Groups: map[string]*localGroup{}, batches: map[uint64]*batch{}, inspections: map[string]protocol.Inspected{},
	}
	ln.Executor = executor{local: ln, Calls: map[string]*fenceCall{}, permits: map[string]permit{}, devices: map[string]api.DeviceStatus{}}
	ln.Watchdog = watchdog{local: ln}
	ln.roles = map[string]protocol.Role{}
	for _, role := range s.Options.Roles {
		ln.roles[role.Group] = role
	}
	return ln
}

// sorted returns the groups by name. Callers must not modify the slice.
func (ln *Node) sorted() []*localGroup {
	if ln.order == nil {
		for _, name := range step.SortedKeys(ln.Groups) {
			ln.order = append(ln.order, ln.Groups[name])
		}
	}
	return ln.order
}

// PinnedHere lists the running groups whose only complete copy of the data is here, with
// reasons.
func (ln *Node) PinnedHere() []string {
	var pinned []string
	for _, lg := range ln.sorted() {
		if frozen, _ := ln.frozen(lg); frozen || lg.allStopped() {
			continue
		}
		var rep protocol.GroupReport
		for _, lr := range lg.resources {
			rep.MergeCopyState(lr.def.Name, lr.copyState)
		}
		if g := ln.loggedGroup(lg); g != nil && g.Owner == ln.Self && rep.CopyState.Sole == "" {
			rep.CopyState.Sole = g.WhyPrimaryAlone()
		}
		if rep.CopyState.Sole != "" {
			pinned = append(pinned, fmt.Sprintf("%s (%s)", lg.name, rep.CopyState.Sole))
		}
	}
	return pinned
}

// Blocked reports whether a stop has failed on this node.
func (ln *Node) Blocked() bool {
	for lg := range ln.Index.Active.All() {
		if lg.any(api.ResourceStopFailed) {
			return true
		}
	}
	return false
}

// Running names a managed group that is not known to be stopped, or returns "".
func (ln *Node) Running() string {
	for lg := range ln.Index.Active.All() {
		if frozen, _ := ln.frozen(lg); !frozen || lg.Op != 0 {
			return lg.name
		}
	}
	return ""
}

// KeptRunning names a group that runs here and is in maintenance or unmanaged.
func (ln *Node) KeptRunning() string {
	for lg := range ln.Index.Active.All() {
		if frozen, _ := ln.frozen(lg); frozen && !lg.allStopped() {
			return lg.name
		}
	}
	return ""
}

// Idle reports whether no operation is under way here.
func (ln *Node) Idle() bool { return len(ln.batches) == 0 }

// probed reports whether every resource has been probed and the watchdog's state is known. A
// node is taken in only then; otherwise a group would start on whichever node found out
// first.
func (ln *Node) probed() bool {
	if ln.Watchdog.pending() || ln.Options.AwaitHardware && ln.Hardware == nil || ln.leaseTooLong() {
		return false
	}
	for lg := range ln.Index.unprobed.All() {
		if !ln.probeOverdue(lg) {
			return false
		}
	}
	return ln.consensus.Log.HasState()
}

// probeOverdue reports whether the other groups no longer wait for this one's probes, which may hang.
// The group itself is still reported as unknown, so it starts nowhere else. That is not enough for a
// node that is to be taken in with a new boot or from another lineage: that entry says what it runs.
func (ln *Node) probeOverdue(lg *localGroup) bool {
	if !ln.consensus.Log.HasState() || ln.consensus.Rejoining() || lg.probing.IsZero() {
		return false
	}
	ns := ln.consensus.Log.State.Nodes[ln.Self]
	return ns != nil && ns.Joined && ns.Boot == ln.Options.Boot && ln.SurelyElapsed(lg.probing, ln.consensus.Deadtime())
}

// isIn reports whether the log has taken in this start of the daemon. Until then no group is
// stopped for lack of a grant, because the coordinator has not decided about it yet.
func (ln *Node) isIn() bool {
	return ln.consensus.Log != nil && !ln.consensus.Rejoining() && ln.consensus.Log.State.Nodes[ln.Self].HasJoined(ln.Options.Boot, ln.Options.Start)
}
