package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// Invariants lists the names of all invariants.
var Invariants = []string{
	"I1", "I2", "I4", "I5", "I6", "I7", "I12", "I14", "I16", "I19", "I21", "I22", "I23", "I24", "I26", "I28", "I29", "I30",
	"I31", "I32", "I34", "I35", "I40", "I42", "I52",
}

// The invariants, by the names that violations carry. The gaps in the numbers are from deleted ones.
//
// Leases, votes and grants:
//
//	I1  a group runs on one node. With requires = "quorum" or "fencing" never on
//	    two, nor with any other where one of two nodes fences the other first;
//	    with "nothing" on two only while something was silent, and no longer than
//	    grace − deadtime and the stops (in a two-node takeover split: until the heal).
//	    A resource that still runs under its former group counts for the new one
//	I2  nothing is started without a valid node lease and a grant that names the node
//	I4  committed entries are the same on all nodes of a lineage
//	I5  one coordinator echoes at a time
//	I6  no acknowledged request is lost
//	I12 a minority never fences; no node fences itself, or another for a group that has not run there in its present boot
//	I21 a lineage that has recovered from a lost majority wins over all earlier ones
//	I22 no group starts beside what the log says that a node runs for another manager
//	I28 a lease ends one grace after a send time that was confirmed, and then the node stops its groups, unless
//	    fencing, an absent voter, an unclaimed address or maintenance keeps them
//	I29 each start has its own echo, which names the grant; no echo permits one while the node's fencing is pending
//	I30 a node's own term and its vote are on disk before any message has them; a vote is not given within the promise
//	    to a coordinator, nor as soon after the daemon's start
//	I31 a coordinator renews leases only within the promises of a majority, and never once it has resigned or
//	    another one is elected
//	I32 a group is granted only when it has stopped elsewhere or, with requires = "nothing", that node is silent;
//	    a lease does not count as expired within a grace after a change of voters
//	I34 while one of three voters is absent, an owner keeps the groups that require nothing without quorum
//	I42 a group is taken from a node that may still run it only if its storage fences itself, and nothing else runs there
//
// Others, which have no exemptions:
//
//	I14 no storage starts without the watchdog that is required, unless the only device may never reset the node
//	I19 a witness receives nothing that may hold a password or a command, and never coordinates
//	I23 a node starts nothing of a group while it has anything of one that must be apart; at rest they
//	    are on different nodes
//	I24 a group starts only where its strict checks have passed
//	I26 no replica of a database is rewound that has writes from before Haven, or writes that a restore or a forced move
//	    has given up
//
// One that no transcript can replace, because transcripts show no probes:
//
//	I40 a resource that the configuration has released gets no operation and no hook
//
// What a command of a script waits for:
//
//	I7  settle: the cluster comes to rest, everything that can run runs once, and all nodes agree
//	I16 await: healthy members that may decide run the group while the faults last
//	I35 stray: a resource that something else starts on a standby is stopped within its monitor interval
//	I52 settle: no edit is left pending, and every group is managed
//
// There are also "contract", "codec", "store", "start", "spin", "writes" and "panic", for a core that does not keep to
// its interface, and "defect", for a mistake that the core itself reports through protocol.Options.OnDefect.
type rules struct {
	w      *World
	groups map[string]*groupState

	log      map[string]map[uint64][]byte // lineage, index: committed entries
	echoed   map[string]uint64            // lineage: newest term echoed
	echoedBy map[string]string            // lineage: the node that echoed in that term
	losable  map[string][]protocol.Entry  // lineage: the entries that a restored backup may have undone
	acked    map[string]uint64            // lineage: newest index of an acknowledged request
	checked  map[*node]*checkedLog

	terms      map[termID]*term
	newestTerm map[string]*term // by lineage

	released []releasedResource
	inForce  newestConfiguration

	disturbedAt     time.Duration // the last time anything was broken or healed
	absentAt        time.Duration // the last time a node without a lease relied on the absence of a voter
	maintenanceAt   time.Duration // the last time maintenance was requested, or shown by a node
	policyChangedAt time.Duration // the last change of nodes, quorum, watchdog or fencing, in the file or on a node
}

type checkedLog struct {
	lineage string
	upto    uint64
}

// groupState is the actual state and history of a group.
type groupState struct {
	name            string
	def             config.Group
	strict          bool          // it requires "quorum" or "fencing", since its last start
	requiresFencing bool          // it requires "fencing"
	version         int           // how often the definition changed
	redefinedAt     time.Duration // when it last changed, in the file or on a node
	regroupedAt     time.Duration // when it last exchanged resources with another group
	removedAt       time.Duration // when the operator last took it out of the file

	started  bool // it has had an owner
	adoption adoptionState

	displaced displacement // the newest one

	overlap         bool          // it is on several nodes
	overlapSince    time.Duration // when the overlap began
	overlapID       uint64        // number of the overlap, to detect stale timers
	overlapNodes    string        // the nodes of the overlap, for messages
	frozenOverlapAt time.Duration // when maintenance was last the cause of one

	ran         map[*node]bool // where it was started, or monitored by its owner, in the present boot
	failedStops map[*node]bool // where it could not be stopped
	cleanedAt   time.Duration  // time of the last cleanup

	failedAt map[string]time.Duration // node: when something failed there last

	downtime    time.Duration // total time in which no node ran all of it
	outageSince time.Duration // start of the current outage; zero: none
	complete    bool
}

func (r *rules) init(w *World) {
	r.w = w
	r.groups = map[string]*groupState{}
	r.log = map[string]map[uint64][]byte{}
	r.echoed = map[string]uint64{}
	r.echoedBy = map[string]string{}
	r.losable = map[string][]protocol.Entry{}
	r.acked = map[string]uint64{}
	r.checked = map[*node]*checkedLog{}
	r.terms = map[termID]*term{}
	r.newestTerm = map[string]*term{}
}

func (r *rules) group(name string) *groupState {
	g := r.groups[name]
	if g == nil {
		g = &groupState{
			name: name, ran: map[*node]bool{}, failedAt: map[string]time.Duration{}, failedStops: map[*node]bool{},
		}
		r.groups[name] = g
	}
	return g
}

// onConfigured records the group definitions of the operator's file.
func (r *rules) onConfigured(c *config.Cluster) {
	for _, def := range c.Groups {
		r.reclaim(&def)
		g := r.group(def.Name)
		g.def = def
		r.redefine(g)
		if g.version == 1 {
			g.setRequires(def.Requires)
		}
	}
}

// redefine records that the operator's file has a new definition of the group, or none any more.
func (r *rules) redefine(g *groupState) {
	g.version++
	g.redefinedAt = r.w.now
}

// setRequires sets the group's value of requires.
func (g *groupState) setRequires(value config.Requires) {
	g.strict = value == config.RequiresQuorum || value == config.RequiresFencing
	g.requiresFencing = value == config.RequiresFencing
}

// lowerRequires accepts a weaker value of requires from the moment at which any node has it in force.
func (g *groupState) lowerRequires(value config.Requires) {
	g.strict = g.strict && value != config.RequiresNothing
	g.requiresFencing = g.requiresFencing && value == config.RequiresFencing
}

// onActivated holds the cluster to a stricter requires from the moment at which its coordinator calls it active.
func (r *rules) onActivated(n *node, note api.Notice) {
	s := n.daemon.status()
	if note.Replayed || s.Coordinator != n.name || s.Digest != r.w.file.Digest() || r.w.mayContinueWithoutPeer() {
		return
	}
	for _, def := range r.w.file.Groups {
		g := r.group(def.Name)
		wasStrict := g.strict
		g.setRequires(def.Requires)
		if g.strict && !wasStrict {
			g.overlap = false // judge it again
			r.checkSingleOwner(def.Name)
		}
	}
}

// updateRequires is called at a start. It covers the activations that onActivated has skipped: if no node has any of
// the group's resources, nothing is left from the time of another value.
func (r *rules) updateRequires(o *operation) {
	g := r.group(o.op.Group)
	def, configured := r.w.file.Group(g.name)
	if g.version == 1 || !configured || o.n.daemon.status().Digest != r.w.file.Digest() {
		return
	}
	if !slices.ContainsFunc(r.w.nodes, func(n *node) bool { return n.hasPartOf(g.name) }) {
		g.setRequires(def.Requires)
	}
}

// recordDisturbance records that a fault has begun or ended.
func (r *rules) recordDisturbance() {
	r.disturbedAt = r.w.now
}

// faultFreeFor reports whether nothing has been wrong with the network, disks and the
// scheduling for at least d.
func (r *rules) faultFreeFor(d time.Duration) bool {
	if r.w.now-r.disturbedAt < d || r.w.net.faulty() {
		return false
	}
	for _, n := range r.w.nodes {
		if n.receiver() != n {
			return false // its twin gets its packets
		}
		paused := n.suspended || n.daemon != nil && n.daemon.paused
		writesBlocked := n.disk.full && (r.disturbedAt >= n.disk.filledAt || n.startedAt >= n.disk.filledAt)
		if paused || n.disk.extraLatency > 0 || writesBlocked {
			return false
		}
	}
	return true
}

// ---- operations

// checkOperation checks an operation before it begins.
func (r *rules) checkOperation(o *operation) {
	op := &o.op
	r.checkReleased(o.n, op.Group, op.Resource, string(op.Action))
	for _, other := range o.n.daemon.ops {
		if other.op.ID == op.ID {
			r.w.violate("contract", "%s uses operation id %d twice", o.n.name, op.ID)
		}
		if operationsConflict(op, &other.op) {
			r.w.violate("contract", "%s orders %s of %s/%s while %s of %s is in progress", o.n.name,
				op.Action, op.Group, op.Resource.Name, other.op.Action, other.op.Resource.Name)
		}
	}
	if op.Action == api.Start {
		r.checkPermit(o)
		r.checkApart(o)
		r.checkStrictStart(o)
		if owner, grant := o.n.ownerOf(op.Group); owner != o.n.nodeName() {
			r.w.violate("I2", "%s orders the start of %s/%s, but its newest grant (entry %d) belongs to %q",
				o.n.name, op.Group, op.Resource.Name, grant, owner)
		}
	}
	g := r.group(op.Group)
	monitorsAsOwner := op.Action == api.Monitor && !op.Idle && o.n.leaseValid()
	if !g.ran[o.n] && (op.Action == api.Start || monitorsAsOwner) {
		owner, _ := o.n.ownerOf(op.Group)
		g.ran[o.n] = owner == o.n.nodeName()
	}
}

// operationsConflict reports whether two operations must not run on one node at the same time.
func operationsConflict(a, b *protocol.Operation) bool {
	if a.Group != b.Group {
		return false
	}
	if a.Resource.Name == b.Resource.Name {
		return a.Action != api.Monitor || b.Action != api.Monitor
	}
	addressBatch := a.Resource.Address && b.Resource.Address && a.Action == b.Action
	return a.Action != api.Monitor && b.Action != api.Monitor && !addressBatch
}

// ownerOf returns a group's owner and grant as the node knows them. An unknown
// group counts as the node's own.
func (n *node) ownerOf(group string) (owner string, grant uint64) {
	for _, s := range n.daemon.status().Groups {
		if s.Name == group {
			return s.Owner, s.Grant
		}
	}
	return n.name, 0
}

func (r *rules) onOperationBegin(o *operation) {
	if adoption := &r.group(o.op.Group).adoption; o.op.Action == api.Stop && adoption.adopter == o.n {
		adoption.adopter = nil
	}
	if o.op.Action != api.Start {
		return
	}
	r.updateRequires(o)
	r.checkStart(o)
	r.checkBesideForeign(o)
	r.checkWatchdogArmed(o)
}

func (r *rules) checkStart(o *operation) {
	n := o.n
	w := r.w
	name := o.op.Group + "/" + o.op.Resource.Name
	if o.op.Before.IsZero() {
		return // checkRestartWithoutLease has judged the request
	}
	if !n.leaseValid() {
		w.violate("I2", "%s starts %s without a valid node lease", n.name, name)
		return
	}
	if o.op.Before.Boot > n.nodeLease.Boot || o.op.Before.Raw > n.nodeLease.Raw {
		w.violate("I2", "%s starts %s with a deadline after the end of its lease", n.name, name)
		return
	}
	// A group released between the request and its begin has no owner. The next
	// owner waits for the stop.
	if owner, grant := n.ownerOf(o.op.Group); owner != n.nodeName() && owner != "" {
		w.violate("I2", "%s starts %s, but its newest grant (entry %d) belongs to %q", n.name, name, grant, owner)
		return
	}
	if c, ok := w.configInForce().Node(n.name); ok && c.Witness {
		w.violate("I2", "the witness %s starts %s", n.name, name)
	}
}

// lookback is how long a change of the configuration or maintenance counts after its end.
const lookback = time.Minute

// onOperationEnd is called when an operation has ended, before its Result is delivered.
func (r *rules) onOperationEnd(o *operation) {
	g := r.group(o.op.Group)
	if o.op.Action == api.Monitor && o.outcome == api.Stopped {
		r.onFoundStopped(o.r)
	}
	if o.op.Watch {
		return // its failure is none of the group
	}
	if !o.failed() {
		r.recordRecovery(o)
		return
	}

	g.failedAt[o.n.name] = r.w.now
	blocksGroup := o.op.Action == api.Stop && !o.cancelled || o.outcome == api.Unfinished
	if blocksGroup && o.daemonAlive() {
		g.failedStops[o.n] = true
		r.checkSingleOwner(g.name)
	}
}

// onFoundStopped notes a failure that a monitor shows only now.
func (r *rules) onFoundStopped(p *resource) {
	if p.unchecked && p.ran { // it has died while its program was missing
		r.group(p.group).failedAt[p.n.name] = r.w.now
	}
	if p.falselyRunning {
		p.falselyRunning = false
		r.onResourceDied(p) // that is how it looks when a status stops lying
	}
}

// failed reports whether the operation counts as a failure. A resource that has lost its
// program cannot be stopped. If it has died, that still holds up the stops before it. One that
// was stopped earlier is no obstacle: the log records that.
func (o *operation) failed() bool {
	if o.outcome == api.Unable && o.op.Action == api.Stop {
		blocksEarlierStops := o.r.ran && !o.r.def.Address && o.n.hasPartOf(o.op.Group)
		return o.r.present() || blocksEarlierStops
	}
	return o.outcome == api.Failed || o.outcome == api.Unhealthy || o.outcome == api.Unfinished
}

// clearFailedStops clears a group's failed stops and returns them, in case the request is
// refused. An unreachable node does not retry, so its stop stays failed.
func (r *rules) clearFailedStops(group string, at *node) (before map[*node]bool) {
	g := r.group(group)
	before = g.failedStops
	g.failedStops = map[*node]bool{}
	for n := range before {
		if n != at && !r.w.connected(at, n) {
			g.failedStops[n] = true
		}
	}
	g.cleanedAt = r.w.now
	r.checkSingleOwner(group)
	return before
}

// restoreFailedStops restores the failed stops after a refused cleanup.
func (r *rules) restoreFailedStops(group string, before map[*node]bool) {
	for n, f := range before {
		left := n.hasPartOf(group) // it may have booted since
		if g := r.group(group); !g.failedStops[n] && left {
			g.failedStops[n] = f
		}
	}
	r.checkSingleOwner(group)
}

func (r *rules) onResourceDied(p *resource) {
	r.group(p.group).failedAt[p.n.name] = r.w.now
}

// ---- power and daemons

func (r *rules) onPowerLost(n *node) {
	for _, name := range r.groupNames() {
		delete(r.groups[name].failedStops, n)
		delete(r.groups[name].ran, n)
		if adoption := &r.groups[name].adoption; adoption.adopter == n {
			adoption.adopter = nil
		}
	}
	unreachable := func(other *node) bool { return other != n && !r.w.connected(n, other) }
	n.stillIsolated = n.falselyOffAt > 0 && slices.ContainsFunc(r.w.nodes, unreachable)
	n.falselyOffAt = 0
}

func (r *rules) groupNames() []string {
	names := make([]string, 0, len(r.groups))
	for name := range r.groups {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (r *rules) onDaemonStarted(n *node) { n.checkOwners() }

func (r *rules) onDaemonEnded(n *node) { n.checkOwners() }

// beforeStep is called for each event before a core gets it.
func (r *rules) beforeStep(n *node, ev protocol.Event) {
	d := n.daemon
	d.lease.renewed = false
	d.lease.grace = n.timing.Grace
	n.beginExtensionAudit(ev)
	switch ev := ev.(type) {
	case protocol.Leave:
		d.leaving = true
		n.leaveRequestedAt = r.w.now
	case protocol.Received:
		if ev.Message.Answer != nil {
			d.recordAnswer(&ev.Message)
		}
		if ev.Message.Echo != nil {
			n.recordEcho(ev.Message.Echo)
		}
	}
}

// afterStep is called when the effects of a step have been carried out.
func (r *rules) afterStep(n *node) {
	if n.daemon.lease.renewed {
		r.checkRenewal(n)
	}
	n.trackVoters()
	n.trackSilenceAtWrite()
}

// checkExit checks that a leaving daemon has stopped everything, except groups with
// a failed stop. Such a resource may be dead: without its program it cannot be
// checked.
func (r *rules) checkExit(n *node, reason string) {
	if n.daemon.restart != nil && !n.daemon.leaving {
		return // the groups keep running
	}
	_, member := r.inForce.config.Node(n.nodeName())
	joinUndone := n.disk.removed && n.disk.joinCanceled && !member
	if !n.daemon.leaving && n.inNewestFile() && !n.mayBeReplaced() && !joinUndone {
		r.w.violate("contract", "%s exits without a request to leave: %s", n.name, reason)
		return
	}
	for _, p := range n.resources {
		held := slices.ContainsFunc(n.resources, func(q *resource) bool { return q.group == p.group && q.stopUnable })
		g := r.group(p.group)
		if !p.present() || p.foreign || p.givenUp || n.unawareOfAdoption(g) {
			continue
		}
		stopFailed := g.failedStops[n] || held || p.stuck != nil
		if !stopFailed && !r.recentMaintenance() {
			r.w.violate("contract", "%s exits while %s runs there", n.name, p.key)
		}
	}
}

// watch periodically checks what no step of a core shows.
func (r *rules) watch() {
	w := r.w
	w.after(250*time.Millisecond, r.watch)
	w.watchTiming()
	r.watchMaintenance()
	for _, n := range w.nodes {
		r.watchLease(n)
		r.watchAbsent(n)
	}
}
