package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// The rules, by the names violations carry:
//
//	I1  a group runs on one node. With requires = "quorum" or "fencing" never on
//	    two, nor with any other where one of two nodes fences the other first;
//	    with "nothing" on two only while something was silent, and no longer than
//	    grace − deadtime and the stops (in a two-node takeover split: until the heal).
//	    A resource that still runs under its former group counts for the new one
//	I2  nothing is started without a valid node lease and a grant that names the node
//	I3  within a group resources start in order and stop in reverse; addresses that are
//	    neighbours go in any order
//	I4  committed entries are the same on all nodes of a lineage
//	I5  one coordinator echoes at a time
//	I6  no acknowledged request is lost
//	I7  when the faults have ended the cluster settles, everything wanted
//	    runs once, and all nodes agree
//	I8  a healthy group is neither stopped nor restarted without a cause
//	I9  a group that could not be stopped starts nowhere else while it is there, until a cleanup or, unless it has
//	    storage, the silence of that node; an owner may restart it if it requires nothing
//	I10 nothing is started over and over
//	I11 a group in maintenance is neither started, stopped nor taken over
//	I12 a node that answers is not fenced without a cause, nor for a group that has
//	    not run there in its present boot; a minority never fences
//	I13 two nodes do not both lose one fence race, and none wins it by having fenced an earlier boot
//	I14 no storage without the watchdog that is required, no reset without a cause
//	I15 a group does not stay where its needs fail if another node meets them
//	I16 a group that is down runs again soon after the cause has passed, and the address of a
//	    node that dies is on another one a second after deadtime
//	I17 of two copies of a group's data that were both written, the one with more
//	    acknowledged writes is kept; clients write steadily to every node they reach
//	I18 a new configuration changes what its dry run predicts, and not the unchanged prefix of a group
//	I19 a witness receives nothing that may hold a password or a command, and never coordinates
//	I20 a connected, healthy majority decides
//	I21 a lineage that has recovered from a lost majority wins over all earlier ones
//	I22 a group that is found whole on one node is not stopped without a cause, and no group
//	    starts beside what a node is known to run for another manager
//	I23 a node starts nothing of a group while it has anything of one that must be apart; at rest they
//	    are on different nodes, and a group is down only if there is no room for it beside the earlier ones
//	I24 a group starts only where its strict checks have passed, and does not stay where one fails
//	I25 a group starts only while those that it runs after run, and stops before they are stopped on purpose
//	I26 a database loses no write that was acknowledged synchronously, and none at all in a planned move; a synchronous
//	    primary acknowledges nothing new once the next one is promoted; at rest each server replicates, or names a remedy.
//	    Only an operator can accept a loss: by a forced move, boot_alone, or a node that is confirmed to be off.
//	    No replica is rewound that has writes from before Haven, or writes that a restore or a forced move has given up
//	I27 no node serves replicated storage without a write that was acknowledged; rules_volume.go has the exemptions.
//	    Here and in I26, a forced move loses no write that was acknowledged after the request
//	I28 a lease ends one grace after a send time that was confirmed, and then the node stops its groups, unless
//	    fencing, an absent voter, an unclaimed address or maintenance keeps them
//	I29 each start has its own echo, which names the grant; no echo permits one while the node's fencing is pending
//	I30 a node's own term and its vote are on disk before any message has them; a vote is not given within the promise
//	    to a coordinator, nor as soon after the daemon's start
//	I31 a coordinator renews leases only within the promises of a majority, and never once it has resigned or
//	    another one is elected
//	I32 a group is granted only when it has stopped elsewhere or, with requires = "nothing", that node is silent;
//	    a lease does not count as expired within a grace after a change of voters
//	I33 if the status is OK, a group survives the loss of its owner, also with slow disks and a bad network
//	I34 while one of three voters is absent, and only then, an owner keeps the groups that require nothing without quorum
//	I35 a resource that something else starts on a standby is stopped within its monitor interval
//	I40 a resource that the configuration has released gets no operation and no hook
//	I41 restarting a daemon or rebooting a standby disturbs no running group
//	I42 a group is taken from a node that may still run it only if its storage fences itself, and nothing else runs there
//	I43 a running service whose check fails is restarted once and tried on each node; then it keeps running
//	I50 a resource that an edit of the groups leaves valid is neither stopped nor moved; edit_plan.go says which those are
//	I51 what stops for an edit does so in the reverse of its old start order, also across groups that after has joined
//	I52 when the faults have ended, an edit comes in force, nothing is left pending, and every group is managed
//	I60 a group whose disk hangs on its owner runs elsewhere within 60 s, if the cluster has the means. A hang that is
//	    short, on a standby or on all nodes is no cause for I8, I12 and I14
//	I61 the status does not say that a node can take over a group whose disk hangs there
//
// and "contract", "codec", "store", "start", "spin", "writes", "panic" for a core that
// does not keep to its interface.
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

	fencing          fenceRules
	released         []releasedResource
	frozen           []*freeze               // maintenance requests in force
	changeOps        map[string][]*operation // by group: its starts and stops during the command change
	removals         []removal
	inForce          newestConfiguration
	edit             *editAudit // the newest; nil: the groups have never been edited
	hadPrerequisites bool       // some group has had prerequisites

	disturbedAt     time.Duration // the last time anything was broken or healed
	absentAt        time.Duration // the last time a node without a lease relied on the absence of a voter
	undecidedSince  time.Duration // since when a healthy majority has decided nothing
	maintenanceAt   time.Duration // the last time maintenance was requested, or shown by a node
	policyChangedAt time.Duration // the last change of nodes, quorum, watchdog or fencing, in the file or on a node
	checkChangedAt  time.Duration // the last time the check of a resource was made to fail, or was repaired
	requestedAt     time.Duration // the last time an operator requested anything
	electedAt       time.Duration // the last time a node became coordinator,
	term            uint64        // and in which term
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
	storageUpTo     int           // all versions up to this one have storage, and require nothing
	redefinedAt     time.Duration // when it last changed, in the file or on a node
	takesOverFrom   time.Duration // when a resource that the group has gained was removed from its previous group
	inheritsFailure bool          // it has taken resources from a group that had failed, and may be halted for that
	regroupedAt     time.Duration // when it last exchanged resources with another group
	removedAt       time.Duration // when the operator last took it out of the file

	gainsPrerequisite bool // its last redefinition, or one that this has overtaken, has added a group to after

	started  bool // it has had an owner
	adoption adoptionState

	displaced displacement // the newest one

	futile map[string]futileStarts // by resource

	overlap      bool          // it is on several nodes
	overlapSince time.Duration // when the overlap began
	overlapID    uint64        // number of the overlap, to detect stale timers
	overlapNodes string        // the nodes of the overlap, for messages
	// overlapEndedAt is when the last overlap ended.
	overlapEndedAt  time.Duration
	frozenOverlapAt time.Duration // when maintenance was last the cause of one

	ran         map[*node]bool        // where it was started, or monitored by its owner, in the present boot
	failedStops map[*node]*failedStop // where it could not be stopped
	cleanedAt   time.Duration         // time of the last cleanup

	stopFailedAt map[*node]time.Duration // when a stop last ended without success there, for whatever reason

	failedAt map[string]time.Duration // node: when something failed there last
	starts   []groupStart             // of the first resource, lately

	monitorFailedOn *node // where a monitor of the first resource has failed since that resource's last start
	restarts        int   // how many starts in a row have been restarts within failure_limit

	operatedAt time.Duration            // when a start or stop was last requested
	startedAt  map[string]time.Duration // "NODE RESOURCE": its last start, unless a new definition may only have added an address
	anyStartAt map[string]time.Duration // the same keys: its last start, without that exception
	restored   map[string]bool          // the same keys: that start may have restored an expired address, which restarts nothing

	written        map[*node]time.Duration // how long clients have written to each since the newest start
	wasUnreachable bool                    // since then, a node has served it out of their reach
	measuredAt     time.Duration           // when that was last counted
	serving        []*node                 // since then

	downtime         time.Duration // total time in which no node ran all of it
	outageSince      time.Duration // start of the current outage; zero: none
	complete         bool
	needsUnmetSince  time.Duration // since when its needs are unmet, although another node meets them
	strictUnmetSince time.Duration // since when it runs where a strict check fails
	downSince        time.Duration // since when it is down, although it could run
}

// failedStop is a stop that failed, or a start that cannot be killed.
type failedStop struct {
	known bool // it has had time to get into the log
	at    time.Duration
	owner string // of the group, as the node knew it then
}

// lostBy reports whether the node cannot know of the failure: it has lost its disk since,
// and has formed a cluster alone.
func (f *failedStop) lostBy(n *node) bool { return n.disk.lostAt > f.at && n.daemon.status().Alone }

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
	r.fencing = fenceRules{requested: map[*node]bool{}, justified: map[*node]bool{}, fenced: map[*node]*fencedNode{}}
}

func (r *rules) group(name string) *groupState {
	g := r.groups[name]
	if g == nil {
		g = &groupState{
			name: name, ran: map[*node]bool{}, written: map[*node]time.Duration{}, failedAt: map[string]time.Duration{},
			failedStops: map[*node]*failedStop{}, startedAt: map[string]time.Duration{}, restored: map[string]bool{},
			anyStartAt:   map[string]time.Duration{},
			stopFailedAt: map[*node]time.Duration{},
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
		isNew := func(prerequisite string) bool { return !slices.Contains(g.def.After, prerequisite) }
		g.gainsPrerequisite = slices.ContainsFunc(def.After, isNew) || g.gainsPrerequisite && r.isRedefining(g)
		g.def = def
		r.redefine(g)
		g.noteStorage()
		r.hadPrerequisites = r.hadPrerequisites || len(def.After) > 0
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
	r.watchContact()
	r.w.after(0, r.watchContact) // most callers inject the fault next, and deadtime may end before the periodic sample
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
	r.checkResourceOrder(o)
	r.checkAfter(o)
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

// checkResourceOrder checks I3 against the core's knowledge when it requests an operation,
// not when the operation begins.
func (r *rules) checkResourceOrder(o *operation) {
	n := o.n
	w := r.w
	g := r.group(o.op.Group)
	if o.op.Action != api.Start && o.op.Action != api.Stop {
		return
	}
	def, current := definitionOf(o)
	if g.version == 1 {
		def = g.def
	} else if !current {
		g.redefinedAt = w.now
	}
	at := slices.IndexFunc(def.Resources, func(res config.Resource) bool { return res.Name == o.op.Resource.Name })
	if !w.applies("I3", exemptIf(at < 0 || g.version > 1 && !current, exemptRedefined)) {
		return
	}
	name := o.op.Group + "/" + o.op.Resource.Name
	if len(o.op.Earlier) != at {
		w.violate("contract", "%s orders %s of %s and names %d earlier resources, not %d",
			n.name, o.op.Action, name, len(o.op.Earlier), at)
		return
	}
	known := func(def config.Resource) *resource { return n.byKey[g.name+"/"+def.Name] }
	isAdded := func(res config.Resource) bool { return g.version > 1 && isAddedAddress(res, known(res), def) }
	if o.op.Action == api.Stop && isAdded(o.op.Resource) {
		return
	}
	from, to := concurrentRange(def.Resources, at)
	switch o.op.Action {
	case api.Start:
		for _, before := range def.Resources[:from] {
			p := known(before)
			if !isAdded(before) && (p == nil || !p.assumedRunning()) {
				w.violate("I3", "%s starts %s while %s is not known to run", n.name, name, before.Name)
				return
			}
		}
	case api.Stop:
		r.checkStopOrder(o, def.Resources[to:], def.StopBudget())
	}
}

// checkStopOrder checks I3 for a stop: none of the later resources still runs. budget is the group's time to stop.
func (r *rules) checkStopOrder(o *operation, later []config.Resource, budget time.Duration) {
	n := o.n
	name := o.op.Group + "/" + o.op.Resource.Name
	if own := n.byKey[name]; own != nil && own.expired {
		return // it is restored while the later resources keep running
	}
	// When the lease expires, addresses stop first; and a cleanup lets that sequence continue.
	// So they do on a node that counts as fenced, whose lease may still be valid.
	expired := n.leaseExpiredWithin(budget+2*time.Second) || n.falselyOffAt > 0
	for _, after := range later {
		p := n.byKey[o.op.Group+"/"+after.Name]
		if p == nil || !p.knownRunning || p.state != stateRunning {
			continue
		}
		if expired && after.Address {
			continue
		}
		if o.op.Resource.Address && (expired || p.changedAt < n.leaseExpiredAt) {
			continue
		}
		r.w.violate("I3", "%s stops %s while the later resource %s still runs", n.name, name, after.Name)
		return
	}
}

// isAddedAddress reports whether a new definition may have added an address to a running group, or moved the address
// forward in the list. The other resources do not wait for such an address. p is nil if the node has never seen it.
func isAddedAddress(res config.Resource, p *resource, def config.Group) bool {
	return res.Address && (p == nil || p.changedAt == 0 || p.wasMovedIn(def))
}

// wasMovedIn reports whether the resource is down, and an edit has since moved it forward in the group's list.
func (r *resource) wasMovedIn(def config.Group) bool {
	at := slices.IndexFunc(def.Resources, func(res config.Resource) bool { return res.Name == r.def.Name })
	isLaterNow := func(earlier config.Resource) bool {
		return slices.ContainsFunc(def.Resources[at+1:], func(res config.Resource) bool { return sameResource(res, earlier) })
	}
	return r.state != stateRunning && slices.ContainsFunc(r.ranAfter, isLaterNow)
}

// assumedRunning reports whether the core may take the resource to be running.
func (r *resource) assumedRunning() bool { return r.knownRunning || r.unchecked || r.batchPending() }

// batchPending reports whether the core may not have processed an address's monitor yet. It processes the address
// monitors of a group as one batch.
func (r *resource) batchPending() bool {
	return r.def.Address && r.ran && slices.ContainsFunc(r.n.daemon.ops, func(o *operation) bool {
		return o.op.Group == r.group && o.op.Action == api.Monitor && o.op.Resource.Address
	})
}

func (r *rules) onOperationBegin(o *operation) {
	r.recordChange(o)
	switch o.op.Action {
	case api.Start:
		if g := r.group(o.op.Group); g.indexOf(o.op.Resource.Name) == 0 {
			r.measure(g)
			clear(g.written)
			g.wasUnreachable = false
		}
		r.updateRequires(o)
		r.checkStart(o)
		r.checkBesideForeign(o)
		r.checkBesideRefused(o)
		r.checkWatchdogArmed(o.n, r.group(o.op.Group))
		r.checkFrozen(o)
	case api.Stop:
		r.checkEditStop(o.r, &o.op)
		r.checkAdoptedStop(o)
		r.checkStopCause(o)
		r.checkKeptCopy(o)
		r.checkFrozen(o)
	}
}

func (r *rules) checkStart(o *operation) {
	n := o.n
	w := r.w
	g := r.group(o.op.Group)
	name := o.op.Group + "/" + o.op.Resource.Name
	w.countCheck("I2")
	if o.op.Before.IsZero() {
		w.violate("I2", "%s starts %s without a deadline", n.name, name)
		return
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
		return
	}
	for _, other := range w.nodes {
		if other != n && w.applies("I9", r.whyMayStartBeside(g, other, n)) && g.failedStops[other] != nil {
			w.violate("I9", "%s starts %s, which could not be stopped on %s", n.name, name, other.name)
			return
		}
	}
}

// indexOf returns the resource's index in the group, or -1.
func (g *groupState) indexOf(resource string) int {
	return slices.IndexFunc(g.def.Resources, func(r config.Resource) bool { return r.Name == resource })
}

// concurrentRange returns the range of resources that may start or stop concurrently with the one at that index.
func concurrentRange(all []config.Resource, at int) (from, to int) {
	inSequence := func(r config.Resource) bool { return !r.Address || r.Check != nil }
	if inSequence(all[at]) {
		return at, at + 1
	}
	for i, r := range all {
		if inSequence(r) && i > at {
			return from, i
		}
		if inSequence(r) {
			from = i + 1
		}
	}
	return from, len(all)
}

// maxStartsPerMinute is the limit of I10. It is more than any sensible cluster needs for one group.
const maxStartsPerMinute = 40

// groupStart is a start that counts for I10.
type groupStart struct {
	at      time.Duration
	node    *node
	lineage string
}

// checkStartRate checks I10 for a start of a group's first resource. The restarts that failure_limit asks for count as
// one with the start before them, because the monitor interval sets their pace, and the backoff applies only after them.
func (r *rules) checkStartRate(g *groupState, o *operation) {
	r.w.countCheck("I10")
	isRestart := g.monitorFailedOn == o.n
	g.monitorFailedOn = nil
	if isRestart && g.restarts+1 < o.op.Resource.FailureLimit {
		g.restarts++
		return
	}
	g.restarts = 0
	g.starts = append(g.starts, groupStart{at: r.w.now, node: o.n, lineage: o.n.lineage()})
	for r.w.now-g.starts[0].at > time.Minute {
		g.starts = g.starts[1:]
	}

	// The sides of a split brain cannot know of each other's retries, so the limit applies to each side.
	count := 0
	for _, start := range g.starts {
		if start.node == o.n || start.lineage == o.n.lineage() {
			count++
		}
	}
	if count > maxStartsPerMinute {
		r.w.violate("I10", "%s has been started %d times within a minute", g.name, count)
	}
}

// recordFailedMonitor notes a result that justifies one restart of the group's first resource.
func (g *groupState) recordFailedMonitor(o *operation) {
	failed := o.failed() || o.outcome == api.Stopped
	if failed && o.op.Action == api.Monitor && !o.op.Idle && g.indexOf(o.op.Resource.Name) == 0 {
		g.monitorFailedOn = o.n
	}
}

// lookback is how long an event counts as a possible cause of a stop.
const lookback = time.Minute

// checkStopCause checks I8: a healthy group is not stopped without a cause.
func (r *rules) checkStopCause(o *operation) {
	n := o.n
	w := r.w
	g := r.group(o.op.Group)
	if o.r.foreign || r.whyStopIsExpected(n, g) != "" || r.whyMayStop(n, g) != "" {
		return
	}
	reason := "the group is healthy, and there was no failure and no order"
	if !n.leaseValid() {
		reason = "its lease has lapsed, though a majority was up"
	}
	w.violate("I8", "%s stops %s/%s: %s", n.name, g.name, o.op.Resource.Name, reason)
}

// mustKeepRunning reports whether the group must stay on the node, whatever happens to the others or the network.
func (r *rules) mustKeepRunning(n *node, g *groupState) bool {
	if !r.survivesLeaseExpiry(n, g) || !n.owns(g.name) {
		return false
	}
	nodeHealthy := r.steady(n, lookback) && n.disk.extraLatency == 0
	return nodeHealthy && r.requestedAt == 0 && !g.def.AutoFailback
}

// sampleStopCauses counts for I8, every ten seconds, the running groups whose stop would be a violation now. Counting
// stops would say nothing: each of them is either exempt or a violation.
func (r *rules) sampleStopCauses() {
	w := r.w
	if w.now%(10*time.Second) != 0 {
		return
	}
	for _, def := range w.configInForce().Groups {
		g := r.group(def.Name)
		for _, n := range w.nodes {
			if n.responsive() && n.serves(g) {
				w.tally.count("I8", cmp.Or(r.whyStopIsExpected(n, g), r.whyMayStop(n, g)), 1)
			}
		}
	}
}

// whyMayStop returns the fault or the placement rule that explains a stop of the group on the node.
func (r *rules) whyMayStop(n *node, g *groupState) exemption {
	independent := r.mustKeepRunning(n, g)
	interrupted := !n.quickRestart && (!n.upFor(lookback) || r.w.now-n.resumedAt < lookback)
	switch {
	case r.unhealthy(n, g):
		return exemptFailure
	case !independent && (!r.faultFreeFor(lookback) || interrupted):
		return exemptFault
	case r.prerequisiteExplainsStop(n.activeConfig(), g), r.mayBeDisplaced(n.activeConfig(), g):
		return "another group has changed"
	case r.awaitsResetForStop(n):
		return "its node is about to be reset for a failed stop"
	case g.def.AutoFailback && g.def.Nodes[0] != n.name:
		return "failback"
	case !independent && r.quorumAtRisk(n):
		return "voters are absent"
	}
	return ""
}

// whyStopIsExpected returns the request or the decision of the cluster that explains a stop of the group on the node.
func (r *rules) whyStopIsExpected(n *node, g *groupState) exemption {
	w := r.w
	movedTemporarily := func(s api.GroupStatus) bool { return s.Name == g.name && s.Home != "" }
	movedAway := func(s api.GroupStatus) bool { return s.Name == g.name && s.Moved != "" && s.Moved != n.name }
	switch {
	case n.daemon.leaving:
		return exemptLeaving
	case w.recent(n.leaveRequestedAt, w.timing.Deadtime) && n.endedAt >= n.leaveRequestedAt:
		return exemptLeaving // the previous daemon has announced its leave
	case w.recent(r.requestedAt, lookback):
		return exemptRequest
	case slices.ContainsFunc(n.daemon.status().Groups, movedAway):
		return exemptRequest // a move that has had to wait, as for a blocked dependent
	case r.isRedefining(g):
		return exemptRedefined
	case slices.ContainsFunc(n.daemon.status().Groups, movedTemporarily):
		return "a timed move ends"
	case g.overlap || w.recent(g.overlapEndedAt, lookback):
		return "it ran twice"
	case n.falselyOffAt > 0:
		return exemptFalselyOff
	case slices.ContainsFunc(w.nodes, func(v *node) bool { return w.recent(v.disk.freedAt, lookback) }):
		return exemptFault // decisions delayed by a full disk take effect now
	case len(g.def.Needs) > 0:
		mayMove := movesAutomatically(g.def) || w.now-n.failingChangedAt < lookback || !n.needsMet(&g.def)
		return exemptIf(mayMove, "a service that it needs has failed, or is better elsewhere")
	}
	return ""
}

// unhealthy reports whether the group has failed lately, or is not known to run
// well on the node.
func (r *rules) unhealthy(n *node, g *groupState) bool {
	w := r.w
	if g.failedStops[n] != nil {
		return true // a new daemon tries the failed stop again
	}
	for name, at := range g.failedAt {
		// A group that is to stop after a failure does so wherever it is by then.
		halts := slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool {
			return d.OnFailure == config.FailStop
		})
		if w.now-at < 2*lookback && (name == n.name || halts) {
			return true
		}
	}
	return slices.ContainsFunc(g.def.Resources, func(def config.Resource) bool {
		return n.resourceMayBeUnhealthy(g.name, def)
	})
}

// resourceMayBeUnhealthy reports whether the daemon has any reason to doubt that a resource runs well.
func (n *node) resourceMayBeUnhealthy(group string, def config.Resource) bool {
	p := n.byKey[group+"/"+def.Name]
	switch {
	case p == nil || p.state != stateRunning:
		return true
	case !n.quickRestart && !p.knownRunning:
		return true
	case n.quickRestart && n.w.now-p.changedAt < lookback:
		return true
	case def.Address && n.w.recent(p.carrierRestoredAt, time.Second):
		return true // the move may have been decided just before
	}
	faults := p.faults()
	if faults.noStatus && p.distrust != api.Unmonitored {
		return true // its status may have been usable at the last check
	}
	return faults.anyButNoStatus() || p.hung
}

// quorumAtRisk reports whether absent voters may have cost the node its lease.
func (r *rules) quorumAtRisk(n *node) bool {
	w := r.w
	votes := w.votersInForce()
	up, away := 0, 0
	for _, v := range votes {
		online := v.upFor(lookback) || v.daemon != nil && v.quickRestart
		// A node with a full disk answers its coordinator but cannot elect another.
		cannotElect := v.disk.full && r.coordinatorLost(n, lookback)
		if online && !cannotElect {
			up++
		}
		if !v.upFor(lookback) {
			away++
		}
	}
	if away > 1 {
		return true // each restart holds a vote back; together they outlast the grace
	}
	if up*2 > len(votes) {
		return false
	}
	// A daemon does not continue without a peer that it has never heard, or if it cannot store that decision.
	return !w.mayContinueWithoutPeer() || n.quickRestart || n.disk.full
}

// coordinatorLost reports whether the latest coordinator of the node's lineage
// is down, or has been up for no more than d.
func (r *rules) coordinatorLost(n *node, d time.Duration) bool {
	lineage := n.lineage()
	last := r.w.byName[r.echoedBy[lineage]]
	return last != nil && !last.upFor(d)
}

// onOperationEnd is called when an operation has ended, before its Result is delivered.
func (r *rules) onOperationEnd(o *operation) {
	g := r.group(o.op.Group)
	if o.op.Action == api.Start && o.outcome != api.AddressInUse && g.indexOf(o.op.Resource.Name) == 0 {
		r.checkStartRate(g, o)
	}
	g.recordFailedMonitor(o)
	if o.outcome == api.Running {
		o.r.ranAfter = o.op.Earlier
	}
	if o.outcome == api.Unable && o.op.Action == api.Stop && r.mayHaveRun(o) && !o.r.def.Address {
		r.justifyFencing(g, o.n, true)
	}
	if o.op.Action == api.Monitor && o.outcome == api.Stopped {
		r.onFoundStopped(o.r)
	}
	if o.op.Action == api.Stop {
		r.onStopEnd(o, g)
	}
	r.checkFutileStart(o)
	if o.op.Watch {
		return // its failure explains no stop and no fencing
	}
	if !o.failed() {
		r.recordRecovery(o)
		return
	}

	g.failedAt[o.n.name] = r.w.now
	r.justifyFencing(g, o.n, o.op.Action == api.Stop || o.outcome == api.Unfinished)
	blocksGroup := o.op.Action == api.Stop && !o.cancelled || o.outcome == api.Unfinished
	if blocksGroup && o.daemonAlive() {
		r.recordFailedStop(g, o)
	}
}

func (r *rules) onStopEnd(o *operation, g *groupState) {
	if o.outcome == api.Stopped {
		r.checkEditStopped(o.r)
	} else {
		g.stopFailedAt[o.n] = r.w.now
	}
}

// mayHaveRun reports whether the daemon must assume that a resource runs whose program is missing.
func (r *rules) mayHaveRun(o *operation) bool {
	if o.r.ran {
		return true // its start is on record, and the daemon cannot see that it has died
	}
	// After maintenance or a restart, the daemon cannot know that the group's start never got that far.
	return (r.maintenanceSince(o.n.startedAt) || o.n.quickRestart) && o.n.hasPartOf(o.op.Group)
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

// watchFailedStop makes a failed stop count for I9 once it has had five quiet seconds to
// get into the log. Without a coordinator it cannot, and then a later probe may
// rightly find that nothing is left.
func (r *rules) watchFailedStop(g *groupState, o *operation, f *failedStop) {
	n := o.n
	quiet := 5*time.Second + r.w.timing.Deadtime
	r.w.after(quiet, func() {
		stillFailed := g.failedStops[n] == f && !r.isCleanedRetry(o)
		f.known = stillFailed && r.faultFreeFor(quiet) && n.upFor(quiet) && r.w.quorateStatus() != nil
	})
}

// clearFailedStops clears a group's failed stops and returns them, in case the request is
// refused. An unreachable node does not retry, so its stop stays failed.
func (r *rules) clearFailedStops(group string, at *node) (before map[*node]*failedStop) {
	g := r.group(group)
	before = g.failedStops
	g.failedStops = map[*node]*failedStop{}
	for n := range before {
		if n != at && !r.w.connected(at, n) {
			g.failedStops[n] = &failedStop{}
		}
	}
	g.cleanedAt = r.w.now
	r.checkSingleOwner(group)
	return before
}

// restoreFailedStops restores the failed stops after a refused cleanup.
func (r *rules) restoreFailedStops(group string, before map[*node]*failedStop) {
	for n, f := range before {
		left := n.hasPartOf(group) // it may have booted since
		if g := r.group(group); g.failedStops[n] == nil && left {
			g.failedStops[n] = f
		}
	}
	r.checkSingleOwner(group)
}

func (r *rules) onResourceDied(p *resource) {
	r.group(p.group).failedAt[p.n.name] = r.w.now
	r.justifyFencing(r.group(p.group), p.n, false)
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
	delete(r.fencing.justified, n)
	delete(r.fencing.requested, n)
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
		n.recordNextBoot(&ev.Message)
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
		stopFailed := g.failedStops[n] != nil || held || p.stuck != nil
		if !stopFailed && !r.recentMaintenance() {
			r.w.violate("contract", "%s exits while %s runs there", n.name, p.key)
		}
	}
}
