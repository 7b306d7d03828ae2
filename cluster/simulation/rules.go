package simulation

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster"
	"haven/config"
)

// The rules, by the names violations carry:
//
//	I1  a group runs on one node. With requires = "quorum" or "fencing" never on
//	    two, nor with any other where one of two nodes shoots the other first;
//	    with "nothing" on two only while something was silent, and no longer than
//	    G − deadtime and the stops (in a two-node takeover split: until the heal)
//	I2  nothing is started without a valid hold and a grant that names the node
//	I3  within a group resources start in order and stop in reverse
//	I4  committed entries are the same on all nodes of a lineage
//	I5  one coordinator echoes at a time
//	I6  no acknowledged order is lost
//	I7  when the faults have ended the cluster comes to rest, everything wanted
//	    runs once, and all nodes say the same
//	I8  what is healthy is neither stopped nor restarted without a cause
//	I9  what could not be stopped starts nowhere else until a cleanup
//	I10 nothing is started over and over
//	I11 what is in maintenance is neither started, stopped nor taken over
//	I12 a node that answers is not shot without a cause, and a minority shoots nobody
//	I13 two nodes do not shoot each other in one silence
//	I14 no storage without the watchdog that is required, no reset without a cause
//	I15 a group that needs something is not without it while it could be elsewhere
//	I16 what is down runs again soon after the cause has passed, and the address of a
//	    node that dies is on another one a second after deadtime
//	I17 of two copies of a group's data that were both written, the one is kept that
//	    has served longer since the nodes parted
//
// and "contract", "codec", "store", "start", "spin", "panic" for a core that
// does not keep to its interface.
type rules struct {
	w      *World
	groups map[string]*groupTruth

	log     map[string]map[uint64][]byte // lineage, index: committed entries
	echoed  map[string]uint64            // lineage: newest term echoed
	speaker map[string]string            // lineage: the node that echoed in that term
	acked   map[string]uint64            // lineage: newest index of an acknowledged order
	checked map[*node]*checkedLog

	shots      shotRules
	offered    map[string]uint64 // digest: entry of the newest order that offered it
	frozen     []*freeze         // maintenance orders in force
	everFrozen bool              // maintenance was ordered at some time

	disturbedAt time.Duration // the last time anything was broken or healed
	aloneAt     time.Duration // the last time a group was on two nodes and one of more than two decided alone
	orderedAt   time.Duration // the last time an operator ordered anything
	electedAt   time.Duration // the last time a node became coordinator,
	term        uint64        // and in which term
}

type checkedLog struct {
	lineage string
	upto    uint64
}

// groupTruth is the actual state and history of a group.
type groupTruth struct {
	name    string
	def     config.Group
	strict  bool          // it requires "quorum" or "fencing", since its last start
	fenced  bool          // it requires "fencing"
	version int           // how often the definition changed
	dropped time.Duration // when the operator last took it out of the file

	overlap bool
	since   time.Duration
	turn    uint64 // of the overlap
	where   string
	// overlapped is when the last overlap ended.
	overlapped time.Duration
	keptBoth   time.Duration // when maintenance was last the cause of one

	stuck map[*node]*failedStop // where it could not be stopped
	clean time.Duration         // time of the last cleanup

	troubled map[string]time.Duration // node: when something failed there last
	starts   []time.Duration          // of the first resource, lately

	alone    map[*node]time.Duration // how long each has served it whole since the newest start
	measured time.Duration           // when that was last counted
	serving  []*node                 // since then

	missing time.Duration // total time in which no node ran all of it
	missed  time.Duration // start of the current outage; zero: none
	whole   bool
	worse   time.Duration // since when its needs are unmet, although another node meets them
	down    time.Duration // since when it is down, although it could run
}

// failedStop is a stop that failed, or a start that cannot be killed.
type failedStop struct {
	known bool // it has had time to get into the log
}

func (r *rules) init(w *World) {
	r.w = w
	r.groups = map[string]*groupTruth{}
	r.log = map[string]map[uint64][]byte{}
	r.echoed = map[string]uint64{}
	r.speaker = map[string]string{}
	r.acked = map[string]uint64{}
	r.checked = map[*node]*checkedLog{}
	r.offered = map[string]uint64{}
	r.shots = shotRules{ordered: map[*node]bool{}, guilty: map[*node]bool{}, killed: map[*node]*death{}}
}

func (r *rules) group(name string) *groupTruth {
	g := r.groups[name]
	if g == nil {
		g = &groupTruth{name: name, alone: map[*node]time.Duration{}, troubled: map[string]time.Duration{}, stuck: map[*node]*failedStop{}}
		r.groups[name] = g
	}
	return g
}

// configured takes note of the operator's file.
func (r *rules) configured(c *config.Cluster) {
	for _, def := range c.Groups {
		g := r.group(def.Name)
		g.def = def
		g.version++
		if g.version == 1 {
			g.require(def.Requires)
		}
	}
}

// require sets the group's value of requires.
func (g *groupTruth) require(value config.Requires) {
	g.strict = value == config.RequiresQuorum || value == config.RequiresFencing
	g.fenced = value == config.RequiresFencing
}

// regranted is called at a start. If no node has any of the group's resources,
// the grant is new and carries the configuration's value of requires.
func (r *rules) regranted(o *operation) {
	g := r.group(o.op.Group)
	if g.version == 1 {
		return
	}
	st := o.n.daemon.status()
	def, ok := o.n.inForce().Group(g.name)
	if !ok {
		return
	}
	since, known := r.offered[st.Digest]
	i := slices.IndexFunc(st.Groups, func(s cluster.GroupStatus) bool { return s.Name == g.name })
	if !known || i < 0 || st.Groups[i].Grant <= since {
		// The grant's value is unknown: assume the weaker one.
		g.strict = g.strict && def.Requires != config.RequiresNothing
		g.fenced = g.fenced && def.Requires == config.RequiresFencing
		return
	}
	for _, n := range r.w.nodes {
		if slices.ContainsFunc(n.resources, func(p *resource) bool { return p.group == g.name && p.present() }) {
			return
		}
	}
	g.require(def.Requires)
}

// disturb records that a fault has begun or ended.
func (r *rules) disturb() { r.disturbedAt = r.w.now }

// quiet reports whether nothing has been wrong with the network, disks and the
// scheduling for at least d.
func (r *rules) quiet(d time.Duration) bool {
	if r.w.now-r.disturbedAt < d || r.w.net.faulty() {
		return false
	}
	for _, n := range r.w.nodes {
		if n.stopped || n.disk.slow > 0 || n.disk.full && (r.disturbedAt >= n.disk.filled || n.started >= n.disk.filled) || n.daemon != nil && n.daemon.frozen {
			return false
		}
	}
	return true
}

// ---- I1

// counts reports whether, for I1, the group counts as running on the node.
func (g *groupTruth) counts(n *node) bool {
	strict := n.w.rules.strict(g)
	if strict && n.stopped && !g.fenced && (g.def.AddressesOnly() || n.dog.doze || !n.dog.open) {
		return false // a suspended machine serves no client; only fencing guarantees more
	}
	if n.lied > 0 {
		return false // it was falsely reported as off
	}
	for _, r := range n.resources {
		if r.group != g.name || !r.present() {
			continue
		}
		if strict && r.def.WithAddress && !n.addressed(g) {
			continue // no packet comes to it
		}
		if strict {
			return true
		}
		if n.stopped || g.stuck[n] != nil {
			continue // it cannot be stopped there
		}
		if r.def.Address && r.state == truthRunning {
			return true
		}
		// A resource that only a daemon can stop counts only while the daemon runs.
		if n.awake() && r.stuck == nil {
			return true
		}
	}
	return false
}

// addressed reports whether the node has an address of the group.
func (n *node) addressed(g *groupTruth) bool {
	return slices.ContainsFunc(n.resources, func(r *resource) bool { return r.group == g.name && r.def.Address && r.present() })
}

// recount checks I1 after any change to the group's resources.
func (r *rules) recount(group string) {
	g := r.group(group)
	r.measure(g)
	var on []*node
	for _, n := range r.w.nodes {
		if n.powered && g.counts(n) {
			on = append(on, n)
		}
	}
	if len(on) < 2 {
		if g.overlap {
			g.overlap, g.overlapped = false, r.w.now
		}
		return
	}
	if g.overlap {
		return
	}
	g.overlap, g.since = true, r.w.now
	r.w.alonePossible() // it may be over when the time is up
	g.turn++
	g.where = ""
	resumed := g.clean > 0 && g.clean == r.w.now
	for _, n := range on {
		if g.where != "" {
			g.where += " and "
		}
		g.where += n.name
		resumed = resumed || n.thawed == r.w.now
	}
	turn := g.turn
	if r.strict(g) {
		dozed := time.Duration(0)
		for _, n := range on {
			if n.thawed == r.w.now && n.dog.open {
				dozed = n.dog.timeout
			}
		}
		if !resumed || g.fenced || !g.def.AddressesOnly() && dozed == 0 {
			r.w.violate("I1", "%s requires %s and is on %s", group, g.def.Requires, g.where)
			return
		}
		r.w.after(g.def.StopBudget()+time.Second+dozed, func() { r.overlapped(g, turn) })
		return
	}
	if !resumed && r.quiet(2*r.lease()+g.def.StopBudget()+10*time.Second) && on[0].upFor(r.lease()) && on[1].upFor(r.lease()) {
		r.w.violate("I1", "%s is on %s, and nothing had been silent", group, g.where)
		return
	}
	r.w.after(r.overlapLimit(g), func() { r.overlapped(g, turn) })
}

// measure keeps the time in which no node serves the whole group.
func (r *rules) measure(g *groupTruth) {
	var serving []*node
	for _, n := range r.w.nodes {
		if n.serves(g) {
			serving = append(serving, n)
		}
	}
	for _, n := range g.serving {
		g.alone[n] += r.w.now - g.measured
	}
	g.serving, g.measured = serving, r.w.now
	whole := len(serving) > 0
	switch {
	case whole && !g.whole && g.missed > 0:
		g.missing += r.w.now - g.missed
		g.missed = 0
	case !whole && g.whole:
		g.missed = r.w.now
	}
	g.whole = whole
}

// serves reports whether the node runs the whole group.
func (n *node) serves(g *groupTruth) bool {
	if !n.powered || n.stopped {
		return false
	}
	for _, def := range g.def.Resources {
		if p := n.byKey[g.name+"/"+def.Name]; p == nil || p.state != truthRunning {
			return false
		}
	}
	return true
}

// checkKeptCopy checks I17 when one of two nodes that serve a group stops it.
func (r *rules) lesser(o *operation) {
	n, g := o.n, r.group(o.op.Group)
	storage := slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.Exclusive })
	if !storage || g.version != 1 || !n.serves(g) || !n.held() || n.daemon.leaving || r.orderedAt > 0 || len(g.troubled) > 0 {
		return
	}
	if g.def.AutoFailback && !slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.Replicated }) {
		return // only a replicated disk reveals two copies: the group fails back
	}
	r.measure(g)
	for _, other := range r.w.nodes {
		if other == n || !other.serves(g) || !other.awake() {
			continue
		}
		if mine, kept := g.alone[n], g.alone[other]; mine > kept+2*r.w.file.Deadtime+time.Second {
			r.w.violate("I17", "%s stops %s, which it has served for %s, for the copy of %s, which has served for %s", n.name, g.name, mine, other.name, kept)
		}
	}
}

func (n *node) upFor(d time.Duration) bool { return n.daemon != nil && n.w.now-n.started > d }

// lease is G with the margin for drifting clocks.
func (r *rules) lease() time.Duration {
	g := r.w.grantLease()
	return g + g/50 + 50*time.Millisecond
}

func (r *rules) overlapLimit(g *groupTruth) time.Duration {
	limit := r.lease() - r.w.file.Deadtime + g.def.StopBudget() + 300*time.Millisecond
	if g.clean > 0 && g.clean == g.since {
		for _, def := range g.def.Resources {
			limit += def.MonitorTimeout // it is probed first
		}
	}
	if r.w.brief() {
		limit += lastArm
	}
	return limit
}

// alonePossible reports whether one of two voters may continue alone, by the
// operator's file or by an older configuration still in force. It is also true
// for the time of a heal after the last node of a larger cluster has done so.
func (w *World) alonePossible() bool {
	if w.anywhere(func(c *config.Cluster) bool { return len(c.Voters()) == 2 && c.TwoNode == config.Takeover }) {
		return true
	}
	if w.file.TwoNode == config.Takeover && slices.ContainsFunc(w.nodes, func(n *node) bool { return n.daemon != nil && n.daemon.status().Alone }) {
		w.rules.aloneAt = w.now
	}
	return w.rules.aloneAt > 0 && w.now-w.rules.aloneAt < w.healTime()+w.rules.lease()
}

// votes returns the voters as the node knows them. Lost nodes drop out over
// time.
func (n *node) votes() (voters []string) {
	for _, s := range n.daemon.status().Nodes {
		if s.Voter {
			voters = append(voters, s.Name)
		}
	}
	return voters
}

// anywhere reports whether holds is true of the operator's file, or of any
// daemon's configuration.
func (w *World) anywhere(holds func(*config.Cluster) bool) bool {
	return holds(&w.file) || w.rules.shots.altered && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.daemon != nil && holds(n.inForce())
	})
}

// inForce returns the configuration that the node's daemon uses.
func (n *node) inForce() *config.Cluster {
	if c, ok := n.w.ops.newest[n.daemon.status().Digest]; ok {
		return &c
	}
	return &n.file
}

// strict reports whether the group must never be on two nodes, not even for a moment.
func (r *rules) strict(g *groupTruth) bool {
	f := &r.w.file
	// The value of the newest grant counts. But if two voters may each continue
	// alone, no hold lapses and "quorum" is refused, so that value is left over.
	former := func() bool { return g.def.Requires == config.RequiresNothing && r.w.alonePossible() }
	return g.strict && !former() || f.TwoNode == config.TwoNodeFence && len(f.Nodes) == 2 && len(f.Voters()) == 2 && f.BootAlone != config.BootTakeover && !r.shots.altered
}

func (r *rules) overlapped(g *groupTruth, turn uint64) {
	if !g.overlap || g.turn != turn {
		return
	}
	w := r.w
	if r.everFrozen && slices.ContainsFunc(w.nodes, (*node).frozenByItself) {
		// A group in maintenance is never stopped.
		g.keptBoth = w.now
		w.after(time.Second, func() { r.overlapped(g, turn) })
		return
	}
	limit := r.overlapLimit(g)
	if r.strict(g) {
		limit = g.def.StopBudget() + time.Second
	} else if w.alonePossible() || w.anywhere(func(c *config.Cluster) bool { return c.NoQuorum == config.QuorumIgnore }) {
		// Both may decide for themselves until they meet again.
		limit += w.healTime()
		if !r.quiet(limit) || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.powered && !n.upFor(limit) }) {
			w.after(500*time.Millisecond, func() { r.overlapped(g, turn) })
			return
		}
	} else if r.shots.altered && !r.quiet(limit+w.healTime()) {
		w.after(500*time.Millisecond, func() { r.overlapped(g, turn) }) // a new configuration may have ended that only now
		return
	}
	if left := g.keptBoth + limit - w.now; g.keptBoth > g.since && left > 0 {
		w.after(left, func() { r.overlapped(g, turn) })
		return
	}
	w.violate("I1", "%s has been on %s for %s, allowed are %s", g.name, g.where, w.now-g.since, limit)
}

// healTime is how long two halves of a split may take to become one again.
func (w *World) healTime() time.Duration {
	return 4*w.file.Deadtime + 20*w.file.Keepalive + 2*time.Second
}

// ---- operations

// ordered checks an operation before it begins.
func (r *rules) ordered(o *operation) {
	op := &o.op
	for _, other := range o.n.daemon.ops {
		if other.op.ID == op.ID {
			r.w.violate("contract", "%s uses operation id %d twice", o.n.name, op.ID)
		}
		if other.op.Group != op.Group {
			continue
		}
		one, two := other.op.Action != cluster.Monitor, op.Action != cluster.Monitor
		same := other.op.Resource.Name == op.Resource.Name
		if one && two || same && (one || two) {
			r.w.violate("contract", "%s orders %s of %s/%s while %s of %s is under way", o.n.name,
				op.Action, op.Group, op.Resource.Name, other.op.Action, other.op.Resource.Name)
		}
	}
	if op.Action == cluster.Start {
		if owner, grant := o.n.ownerOf(op.Group); owner != o.n.name {
			r.w.violate("I2", "%s orders the start of %s/%s, which by the newest entry it knows (%d) belongs to %q", o.n.name, op.Group, op.Resource.Name, grant, owner)
		}
	}
	r.inOrder(o)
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

// inOrder checks I3 against the core's knowledge when it orders an operation,
// not when the operation begins.
func (r *rules) inOrder(o *operation) {
	n, w := o.n, r.w
	g := r.group(o.op.Group)
	at := g.place(o.op.Resource.Name)
	if at < 0 || g.version != 1 {
		return
	}
	name := o.op.Group + "/" + o.op.Resource.Name
	if len(o.op.Earlier) != at {
		w.violate("contract", "%s orders %s of %s and names %d earlier resources, not %d", n.name, o.op.Action, name, len(o.op.Earlier), at)
		return
	}
	known := func(def config.Resource) *resource { return n.byKey[g.name+"/"+def.Name] }
	switch o.op.Action {
	case cluster.Start:
		for _, before := range g.def.Resources[:at] {
			if p := known(before); p == nil || !p.believe && !p.unasked {
				w.violate("I3", "%s starts %s while %s is not known to run", n.name, name, before.Name)
				return
			}
		}
	case cluster.Stop:
		// At a lapse addresses go first, and a cleanup lets what it has begun go on.
		lapsed := n.lately(g.def.StopBudget() + 2*time.Second)
		for _, after := range g.def.Resources[at+1:] {
			p := known(after)
			if p == nil || !p.believe || p.state != truthRunning || lapsed && after.Address ||
				o.op.Resource.Address && (lapsed || p.changed < n.lapsed) {
				continue
			}
			w.violate("I3", "%s stops %s before %s, which runs", n.name, name, after.Name)
			return
		}
	}
}

func (r *rules) begins(o *operation) {
	switch o.op.Action {
	case cluster.Start:
		if g := r.group(o.op.Group); g.place(o.op.Resource.Name) == 0 {
			r.measure(g)
			clear(g.alone)
		}
		r.regranted(o)
		r.beginsStart(o)
		r.guardedBy(o.n, r.group(o.op.Group))
		r.touches(o)
	case cluster.Stop:
		r.needless(o)
		r.lesser(o)
		r.touches(o)
	}
}

func (r *rules) beginsStart(o *operation) {
	n, w := o.n, r.w
	g := r.group(o.op.Group)
	name := o.op.Group + "/" + o.op.Resource.Name
	if o.op.Before.IsZero() {
		w.violate("I2", "%s starts %s without a deadline", n.name, name)
		return
	}
	if !n.held() {
		w.violate("I2", "%s starts %s without a valid hold", n.name, name)
		return
	}
	if o.op.Before.Boot > n.hold.Boot || o.op.Before.Raw > n.hold.Raw {
		w.violate("I2", "%s may begin %s until after its own hold ends", n.name, name)
		return
	}
	// A group released between the order and its begin has no owner. The next
	// owner waits for the stop.
	if owner, grant := n.ownerOf(o.op.Group); owner != n.name && owner != "" {
		w.violate("I2", "%s starts %s, which by the newest entry it knows (%d) belongs to %q", n.name, name, grant, owner)
		return
	}
	if c, ok := w.file.Node(n.name); ok && c.Witness {
		w.violate("I2", "the witness %s starts %s", n.name, name)
		return
	}
	for _, other := range w.nodes {
		if f := g.stuck[other]; f != nil && f.known && other != n {
			w.violate("I9", "%s starts %s, which could not be stopped on %s", n.name, name, other.name)
			return
		}
	}
}

// place returns the resource's index in the group, or -1.
func (g *groupTruth) place(resource string) int {
	return slices.IndexFunc(g.def.Resources, func(r config.Resource) bool { return r.Name == resource })
}

// startsAMinute is more than any sensible cluster needs for one group.
const startsAMinute = 40

func (r *rules) count(g *groupTruth) {
	g.starts = append(g.starts, r.w.now)
	for r.w.now-g.starts[0] > time.Minute {
		g.starts = g.starts[1:]
	}
	if len(g.starts) > startsAMinute {
		r.w.violate("I10", "%s has been started %d times within a minute", g.name, len(g.starts))
	}
}

// checkStopCause checks I8: a healthy group is not stopped without a cause.
func (r *rules) needless(o *operation) {
	n, w, g := o.n, r.w, r.group(o.op.Group)
	const while = time.Minute
	votes := w.voters()
	up, away := 0, 0
	for _, v := range votes {
		// A node with a full disk answers its coordinator but cannot elect another.
		if (v.upFor(while) || v.daemon != nil && v.adopts) && !(v.disk.full && r.bereft(n, while)) {
			up++
		}
		if !v.upFor(while) {
			away++
		}
	}
	switch {
	case g.version != 1 || n.daemon.leaving:
		return
	case w.now-r.orderedAt < while && r.orderedAt > 0:
		return
	case slices.ContainsFunc(n.daemon.status().Groups, func(s cluster.GroupStatus) bool { return s.Name == g.name && s.Home != "" }):
		return // a temporary move ends by itself
	case g.overlap || g.overlapped > 0 && w.now-g.overlapped < while:
		return // one of two has to give way
	case n.lied > 0:
		return
	case slices.ContainsFunc(w.nodes, func(v *node) bool { return v.disk.roomy > 0 && w.now-v.disk.roomy < while }):
		return // decisions delayed by a full disk take effect now
	case len(g.def.Needs) > 0 && (g.def.AutoFailback || w.now-n.ailed < while || !n.well(&g.def)):
		return // something that it needs has failed here, or is better elsewhere
	case r.kept(n, g) && n.owns(g.name) && r.orderedAt == 0 && r.steady(n, while) && n.disk.slow == 0 && !g.def.AutoFailback:
		// The group must keep running, whatever happens to the others or the
		// network.
		up, away = len(votes), 0
	case !r.quiet(while) || !n.upFor(while) && !n.adopts || w.now-n.thawed < while && !n.adopts:
		return
	}
	for name, at := range g.troubled {
		// A group that is to stop after a failure does so wherever it is by then.
		halts := slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.OnFailure == config.FailStop })
		if w.now-at < 2*while && (name == n.name || halts) {
			return
		}
	}
	for _, def := range g.def.Resources {
		p := n.byKey[g.name+"/"+def.Name]
		if p == nil || !p.believe && !n.adopts || p.state != truthRunning || n.adopts && w.now-p.changed < while {
			return
		}
		if t := *n.trouble(p.key); t != (trouble{noStatus: t.noStatus}) || t.noStatus && p.doubt != cluster.Unmonitored {
			return // its status may have been usable at the last check
		}
	}
	if g.def.AutoFailback && g.def.Nodes[0] != n.name {
		return
	}
	if away > 1 {
		return // each restart holds a vote back; together they outlast G
	}
	if up*2 <= len(votes) && (!w.alonePossible() || n.adopts || n.disk.full) {
		return // a daemon does not continue alone if it never heard its peer, or cannot store that
	}
	why := "it is well, nothing failed and nobody ordered it"
	if !n.held() {
		why = "its right to run it has lapsed, though a majority was there"
	}
	w.violate("I8", "%s stops %s/%s: %s", n.name, g.name, o.op.Resource.Name, why)
}

// coordinatorLost reports whether the latest coordinator of the node's lineage
// is down, or has been up for no more than d.
func (r *rules) bereft(n *node, d time.Duration) bool {
	lineage := n.disk.stored.Identity.Lineage
	last := r.w.byName[r.speaker[lineage]]
	return last != nil && !last.upFor(d)
}

// ends is called when an operation has ended, before its Result is delivered.
func (r *rules) ends(o *operation) {
	if g := r.group(o.op.Group); o.op.Action == cluster.Start && o.outcome != cluster.Contested && g.place(o.op.Resource.Name) == 0 {
		r.count(g)
	}
	// Its start is on record, and without its program the daemon cannot know that
	// it has died.
	if o.outcome == cluster.Unable && o.op.Action == cluster.Stop && o.r.ran && !o.r.def.Address {
		r.blamed(r.group(o.op.Group), o.n, true)
	}
	// A running resource that has lost its program cannot be stopped either. One
	// that was stopped earlier is no obstacle: the log records that.
	if o.outcome == cluster.Failed || o.outcome == cluster.Unfinished || o.outcome == cluster.Unable && o.op.Action == cluster.Stop && o.r.present() {
		g := r.group(o.op.Group)
		g.troubled[o.n.name] = r.w.now
		r.blamed(g, o.n, o.op.Action == cluster.Stop || o.outcome == cluster.Unfinished)
		if (o.op.Action == cluster.Stop && !o.cancelled || o.outcome == cluster.Unfinished) && o.alive() {
			f := &failedStop{}
			g.stuck[o.n] = f
			r.watch(g, o.n, f)
			r.recount(g.name)
		}
	}
}

// watch makes a failed stop count for I9 once it has had five quiet seconds to
// get into the log.
func (r *rules) watch(g *groupTruth, n *node, f *failedStop) {
	quiet := 5*time.Second + r.w.file.Deadtime
	r.w.after(quiet, func() {
		f.known = g.stuck[n] == f && r.quiet(quiet) && n.upFor(quiet)
	})
}

// cleaned clears a group's failed stops and returns them, in case the order is
// refused. An unreachable node does not retry, so its stop stays failed.
func (r *rules) cleaned(group string, at *node) (before map[*node]*failedStop) {
	g := r.group(group)
	before, g.stuck = g.stuck, map[*node]*failedStop{}
	for n := range before {
		if n != at && (r.w.hops(at, n) == 0 || r.w.hops(n, at) == 0) {
			g.stuck[n] = &failedStop{}
		}
	}
	g.clean = r.w.now
	r.recount(group)
	return before
}

// uncleaned restores the failed stops after a refused cleanup.
func (r *rules) uncleaned(group string, before map[*node]*failedStop) {
	for n, f := range before {
		left := slices.ContainsFunc(n.resources, func(p *resource) bool { return p.group == group && p.present() }) // it may have booted since
		if g := r.group(group); g.stuck[n] == nil && left {
			g.stuck[n] = f
		}
	}
	r.recount(group)
}

func (r *rules) died(p *resource) {
	r.group(p.group).troubled[p.n.name] = r.w.now
	r.blamed(r.group(p.group), p.n, false)
}

// ---- power and daemons

func (r *rules) powerLost(n *node) {
	for _, name := range r.names() {
		delete(r.groups[name].stuck, n)
	}
	n.unmet = n.lied > 0 && slices.ContainsFunc(r.w.nodes, func(o *node) bool { return o != n && (r.w.hops(n, o) == 0 || r.w.hops(o, n) == 0) })
	n.lied = 0
	delete(r.shots.guilty, n)
	delete(r.shots.ordered, n)
}

func (r *rules) names() []string {
	names := make([]string, 0, len(r.groups))
	for name := range r.groups {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (r *rules) daemonStarted(n *node) { n.recountAll() }
func (r *rules) daemonEnded(n *node)   { n.recountAll() }

// before is called for each event before a core gets it.
func (r *rules) before(n *node, ev cluster.Event) {
	if _, ok := ev.(cluster.Leave); ok {
		n.daemon.leaving = true
	}
}

// exits checks that a leaving daemon has stopped everything, except groups with
// a failed stop. Such a resource may be dead: without its program it cannot be
// checked.
func (r *rules) exits(n *node, reason string) {
	if !n.daemon.leaving && n.wanted() {
		r.w.violate("contract", "%s exits unasked: %s", n.name, reason)
		return
	}
	for _, p := range n.resources {
		held := slices.ContainsFunc(n.resources, func(q *resource) bool { return q.group == p.group && q.unstopped })
		if g := r.group(p.group); p.present() && g.stuck[n] == nil && !held && p.stuck == nil && !r.everFrozen {
			r.w.violate("contract", "%s exits while %s runs there", n.name, p.key)
		}
	}
}

// ---- I4 and I5

// applied compares what is committed on a disk with what is committed elsewhere.
func (r *rules) applied(n *node, s *cluster.Store) {
	st := &n.disk.stored
	c := r.checked[n]
	if c == nil || c.lineage != st.Identity.Lineage || s.Reset {
		c = &checkedLog{lineage: st.Identity.Lineage}
		r.checked[n] = c
	}
	if c.lineage == "" || len(st.HardState) == 0 || len(s.HardState) == 0 && len(s.Entries) == 0 {
		return
	}
	var hs raftpb.HardState
	if err := proto.Unmarshal(st.HardState, &hs); err != nil {
		r.w.violate("store", "%s stores a hard state nobody can read: %v", n.name, err)
		return
	}
	commit := hs.GetCommit()
	if commit <= c.upto {
		return
	}
	table := r.log[c.lineage]
	if table == nil {
		table = map[uint64][]byte{}
		r.log[c.lineage] = table
	}
	for _, e := range st.Entries {
		if e.Index <= c.upto || e.Index > commit {
			continue
		}
		known, ok := table[e.Index]
		if !ok {
			table[e.Index] = e.Data
			continue
		}
		if !bytes.Equal(known, e.Data) && !sameEntry(known, e.Data) {
			r.w.violate("I4", "%s has another entry %d committed in lineage %.8s than the others", n.name, e.Index, c.lineage)
			return
		}
	}
	c.upto = commit
}

// forget allows all entries after last to be lost.
func (r *rules) forget(lineage string, last uint64) {
	for index := range r.log[lineage] {
		if index > last {
			delete(r.log[lineage], index)
		}
	}
	r.acked[lineage] = min(r.acked[lineage], last)
	for _, g := range r.w.ops.orders {
		g.forgotten = g.forgotten || g.result.Index > last
	}
}

func sameEntry(a, b []byte) bool {
	var x, y raftpb.Entry
	return proto.Unmarshal(a, &x) == nil && proto.Unmarshal(b, &y) == nil &&
		x.GetTerm() == y.GetTerm() && x.GetType() == y.GetType() && bytes.Equal(x.GetData(), y.GetData())
}

func (r *rules) sends(n *node, e *cluster.Send) {
	m := &e.Message
	if m.From != n.name || m.Boot != n.bootID() || m.Start != n.daemon.start {
		r.w.violate("contract", "%s sends a message as %s, boot %s, start %s", n.name, m.From, m.Boot, m.Start)
		return
	}
	if m.Beat != nil && m.Beat.Term > r.term {
		r.term, r.electedAt = m.Beat.Term, r.w.now
	}
	if m.Echo == nil {
		return
	}
	term := m.Echo.Term
	newest := r.echoed[m.Lineage]
	if term < newest {
		r.w.violate("I5", "%s echoes in term %d of lineage %.8s, though term %d has been echoed", n.name, term, m.Lineage, newest)
		return
	}
	if who, ok := r.speaker[m.Lineage]; ok && term == newest && who != n.name {
		r.w.violate("I5", "%s and %s both echo in term %d of lineage %.8s", who, n.name, term, m.Lineage)
		return
	}
	if term > newest {
		r.echoed[m.Lineage] = term
		r.speaker[m.Lineage] = n.name
		r.elected(n, m.Lineage)
	}
}

// elected checks a new coordinator for the orders that were acknowledged.
func (r *rules) elected(n *node, lineage string) {
	if r.w.opts.Trace != nil {
		n.changed()
	}
	if acked := r.acked[lineage]; acked > 0 {
		// In the same step it may have gone on to another lineage.
		if s := n.daemon.status(); s.Index < acked && strings.HasPrefix(lineage, s.Lineage) && s.Lineage != "" {
			r.w.violate("I6", "%s coordinates with %d entries applied, though an order in entry %d was acknowledged", n.name, s.Index, acked)
		}
	}
}
