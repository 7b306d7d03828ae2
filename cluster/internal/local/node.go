package local

import (
	"maps"
	"net/netip"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/internal/clock"
	"haven/problem"
)

// Node manages the lease, the groups, the fencing attempts and the watchdog of this node. A Node acts on the entries
// that consensus has applied, and answers the coordinator. A Node is not safe for concurrent use.
type Node struct {
	*step.Context
	consensus *consensus.Member

	nodeLease    clock.Instant // the time until which this node may run its groups
	leaseExpired bool          // the lease has expired, or this node has not had a lease yet

	groups            map[string]*localGroup
	sortedCache       []*localGroup // see sortedGroups
	index             groupIndex
	leftoverLifetimes map[string]bool              // the forgotten groups for which the driver still has a longer lifetime than the lease
	hadLog            bool                         // this daemon has had a log, and so knows the groups that may run on this node
	groupsAddedAt     step.Revision                // the change at which syncGroups last looked for new groups
	roles             map[string]protocol.HookRole // the previous daemon's roles, by group, which beginHooks consumes

	batches          map[uint64]*batch // the batches in progress, by the ID of each operation
	advanced         []*localGroup     // groups that the last operate did not skip
	newPermitRequest bool              // a group has decided to start, and operate has not asked for permission yet
	failSeq          int64             // numbers the failures of all groups
	startSeq         uint64            // numbers the starts of all gated groups
	taskSeq          uint64            // numbers the tasks of all databases

	formerStorage []state.Storage      // the records of abandoned lineages, kept until this node has joined the next lineage
	dismissals    []protocol.Replicate // of the database servers that groups have dropped during the current operate

	instances       []*instance // in the order of the configuration
	instancesDigest string      // the configuration that they follow
	instanceFailSeq int64       // numbers their failures
	view            *api.Status // see SetView

	reportVersion    uint64
	oldestReportBase uint64                        // oldest version that an incremental report may build on
	inspections      map[string]protocol.Inspected // the newest inspection, by group
	draining         map[netip.Addr]*drain         // see protocol.Draining
	forwarding       map[string]api.Forwarding     // by group
	evidence         map[string]api.Evidence       // the newest evidence, by group
	checks           []protocol.CheckReport        // the newest result of each check, in the order of first arrival
	reportedChecks   []protocol.CheckReport        // the checks in the newest report
	reportedProblems []problem.Problem             // the problems in the newest report
	answers          answerState                   // accessed only through syncAnswers

	// These fields hold the driver's newest reports on the condition of this machine.
	hardware   *api.Hardware     // nil until protocol.Identified
	noPing     bool              // this node reaches none of the ping hosts
	shortage   bool              // see protocol.ShortageChanged
	installing bool              // see protocol.InstallationChanged
	problems   []problem.Problem // see protocol.Observed

	disks       map[string]protocol.DiskReport    // see protocol.DisksReported
	copies      map[string]copySample             // by storage name; see copyOf
	connections map[string]replication.Connection // the newest PermitConnection, by storage name

	markedAt clock.Instant // when this daemon has last raised its mark, or zero

	catchUp  catchUp
	claims   claimWatch
	carrier  carrier
	leave    leaveProgress
	restart  restartProgress
	fencer   fencer
	watchdog watchdog
}

// New returns the Node of a starting daemon. The Node has no groups until Reconcile is called.
func New(ctx *step.Context, member *consensus.Member) *Node {
	// Groups left by the previous daemon may run until that daemon's lease expires. Without a lease, no group may run.
	lease := ctx.Options.NodeLease
	ln := &Node{
		Context:           ctx,
		consensus:         member,
		nodeLease:         lease,
		leaseExpired:      lease.IsZero() || ctx.Now.Reached(lease),
		oldestReportBase:  1,
		groups:            map[string]*localGroup{},
		leftoverLifetimes: map[string]bool{},
		roles:             map[string]protocol.HookRole{},
		batches:           map[uint64]*batch{},
		inspections:       map[string]protocol.Inspected{},
		draining:          map[netip.Addr]*drain{},
		forwarding:        map[string]api.Forwarding{},
		evidence:          map[string]api.Evidence{},
		copies:            map[string]copySample{},
		connections:       map[string]replication.Connection{},
	}
	ln.fencer = fencer{
		local:    ln,
		attempts: map[string]*fenceAttempt{},
		permits:  map[string]fencePermit{},
		checks:   map[protocol.DeviceTarget]protocol.FenceHealth{},
	}
	ln.watchdog = watchdog{local: ln}
	ln.claims = claimWatch{local: ln}
	ln.catchUp = catchUp{local: ln, behind: true, since: ctx.Now, connected: ctx.Now}
	for _, role := range ctx.Options.Roles {
		ln.roles[role.Group] = role
	}
	return ln
}

// sortedGroups returns the groups by name. Callers must not modify the slice.
func (ln *Node) sortedGroups() []*localGroup {
	if ln.sortedCache == nil {
		for _, name := range slices.Sorted(maps.Keys(ln.groups)) {
			ln.sortedCache = append(ln.sortedCache, ln.groups[name])
		}
	}
	return ln.sortedCache
}

// readyToJoin reports whether every resource has been probed and the watchdog's state is known. A node is admitted only
// then. Otherwise a group would start on whichever node finished these steps first.
func (ln *Node) readyToJoin() bool {
	awaitsHardware := ln.Options.AwaitHardware && ln.hardware == nil
	if ln.watchdog.isArming() || awaitsHardware || ln.leaseTooLong() {
		return false
	}
	if ln.catchUp.behind && !ln.hasJoined() {
		return false // this node does not know yet which resources to probe
	}
	for lg := range ln.index.unprobed.all() {
		if !ln.probeOverdue(lg) {
			return false
		}
	}
	return ln.consensus.Log.HasState()
}

// probeOverdue reports whether the group's probes have taken so long that this node joins without the results. The
// group is still reported as unknown, and so starts nowhere else. A node that joins after a boot or from another
// lineage must wait for all probes, because the join entry lists the groups that the node runs.
func (ln *Node) probeOverdue(lg *localGroup) bool {
	if !ln.consensus.Log.HasState() || ln.consensus.Rejoining() || lg.probingSince.IsZero() {
		return false
	}
	ns := ln.consensus.Log.State.Nodes[ln.Self]
	joinedInThisBoot := ns != nil && ns.Joined && ns.Boot == ln.Options.Boot
	return joinedInThisBoot && ln.SurelyElapsed(lg.probingSince, ln.consensus.Deadtime())
}

// hasJoined reports whether the log has admitted this run of the daemon. Until then no group is stopped for lack of a
// grant, because the coordinator has not decided on this node's groups yet.
func (ln *Node) hasJoined() bool {
	if ln.consensus.Log == nil || ln.consensus.Rejoining() {
		return false
	}
	return ln.consensus.Log.State.Nodes[ln.Self].HasJoined(ln.Options.Boot, ln.Options.RunID)
}

// loggedGroup returns the log's state of a group, or nil.
func (ln *Node) loggedGroup(lg *localGroup) *state.Group {
	if !ln.consensus.Log.HasState() {
		return nil
	}
	return ln.consensus.Log.State.Groups[lg.name]
}
