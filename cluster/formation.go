package cluster

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"
)

// foreign is the last Hello of a node that is not of this lineage, or that
// misses its coordinator.
type foreign struct {
	hello   Hello
	lineage string
	parent  string
	boot    string
	start   string
	at      Instant
}

// sayHello speaks to the nodes this one shares no coordinator with: to form a
// cluster, to be taken into one, to heal a fork.
func (r *replica) sayHello() {
	lonely := r.log == nil || r.lead == nil && !r.beatLately()
	if !lonely {
		return
	}
	if r.log == nil && r.id.Lineage != "" {
		return // a first state is being stored: what that comes from can be said only then
	}
	if !r.helloed.IsZero() && !r.due(r.helloed, r.keepalive()/2) {
		return
	}
	r.helloed = r.now
	if r.id.Lineage == "" && len(r.file.Voters()) == 1 && !r.disk.busy() && !r.leaving {
		r.formation.found() // nobody's Hello has to be waited for
	}
	for _, n := range r.others() {
		r.greet(n)
	}
	for _, n := range r.acquaintances() {
		r.greet(n.Name)
	}
}

func (r *replica) beatLately() bool {
	if r.follow.from == "" {
		return false
	}
	return !r.over(r.follow.at, r.keepalive()+r.keepalive()/2)
}

func (r *replica) greet(node string) {
	h := &Hello{Digest: r.digest, Empty: r.id.Lineage == "", Lead: r.active(), StoreDelay: r.opts.StoreDelay,
		Rank: r.conf().Rank(r.node)}
	if r.log != nil {
		h.Index = r.log.last()
		h.Voters = len(r.log.state.Voters)
		h.Alone = r.log.soleVoter()
		h.Lives = r.livesOn() && !r.id.Outdone
		h.Origin, h.Forks = r.log.state.origin(), r.log.state.Forks
	}
	if f, ok := r.hellos[node]; ok && f.lineage != r.id.Lineage && f.lineage != "" && r.log != nil {
		h.Heir = slices.Contains(r.log.state.Past, f.lineage)
		if r.active() {
			h.Meet, h.MeetStart, h.Led = f.lineage, f.start, r.lead.ledAtMeeting(f.lineage, r.now)
		}
	}
	h.Outlived = r.log.outlived(r.hellos[node].lineage)
	r.send(node, Message{Hello: h})
}

// foreigner is a message other than a Hello from outside this lineage: it is
// answered with a Hello, so that both sides learn of each other.
func (r *replica) foreigner(m *Message) {
	if m.Lineage == r.id.Lineage {
		return
	}
	f := r.hellos[m.From]
	if f.lineage != m.Lineage {
		f = foreign{lineage: m.Lineage, parent: m.Parent, boot: m.Boot, start: m.Start}
		r.hellos[m.From] = f
	}
	if f.at.IsZero() || r.now.Longest(f.at) >= r.keepalive()/8 {
		f.at = r.now
		r.hellos[m.From] = f
		r.greet(m.From)
	}
}

func (r *replica) hello(m *Message) {
	h := m.Hello
	if m.Lineage == r.id.Lineage && m.Lineage != "" {
		r.kin[m.From] = r.now
	}
	old, known := r.hellos[m.From]
	r.hellos[m.From] = foreign{hello: *h, lineage: m.Lineage, parent: m.Parent, boot: m.Boot, start: m.Start, at: r.now}
	if r.disk.busy() || r.leaving {
		return
	}
	r.introduce(m.From)
	switch {
	case r.id.Lineage == "" && m.Lineage == "":
		if h.Digest != r.digest {
			r.obstacle.explain(r.step, "the configuration of %s differs from the one here, and a cluster is formed only with the same one: compare the files, and run `haven configure reload` on both", m.From)
			return
		}
		r.formation.found()
	case r.id.Lineage == "":
		if !known || old.lineage != m.Lineage {
			r.greet(m.From)
		}
	case m.Lineage == "":
		r.formation.refound()
		r.stale = true // it is taken in: decide.go
	case r.log != nil && h.Outlived == r.id.Lineage:
		r.surrender(m.From)
	case m.Lineage != r.id.Lineage:
		r.meet(m)
	case r.log != nil && r.log.soleVoter() && h.Voters > 1 && r.log.end().before(m.Applied):
		r.expelled(m.From) // the other one votes again: this store is from before that
	}
}

// formation creates the first log of a cluster. The first voter makes the first state and
// sends it to the others in a Form. When all have stored it, it calls an election.
type formation struct {
	replica   *replica
	confirmed map[string]bool // nodes that an operator has confirmed to be off
	stored    map[string]bool // voters that have stored the first state
}

// found starts a new cluster: every voter is there, has nothing stored and has
// read the same configuration, and this node is the first of them. A node with
// an empty store never forms a cluster without the others: what it has
// forgotten, they may remember.
func (fm *formation) found() {
	r := fm.replica
	voters := fm.formers()
	if len(voters) == 0 || voters[0] != r.node || r.laid != nil {
		return
	}
	delay := r.opts.StoreDelay
	for _, v := range voters[1:] {
		f, ok := r.hellos[v]
		if !ok || f.lineage != "" || r.now.Longest(f.at) > 2*r.deadtime() {
			return
		}
		if f.hello.Digest != r.digest {
			return
		}
		delay = max(delay, f.hello.StoreDelay)
	}
	fm.create(delay)
}

// formers are the voters that have to be there for a first cluster: all of them
// but those of which an operator has said that they are off.
func (fm *formation) formers() []string {
	return slices.DeleteFunc(fm.replica.file.Voters(), func(n string) bool { return fm.confirmed[n] })
}

// foundAlone starts a cluster of one of two nodes whose peer never turned up:
// only under boot_alone = "takeover".
func (fm *formation) foundAlone() {
	r := fm.replica
	s := newState(r.file, r.digest, hex.EncodeToString(r.opts.Random(16)))
	me := s.Nodes[r.node].RaftID
	for name, n := range s.Nodes {
		if name != r.node {
			n.RaftID = 0
		}
	}
	s.Voters, s.Learners = []uint64{me}, nil
	for _, n := range r.file.Voters() {
		if n != r.node {
			s.presumeNewest(1, n) // an empty store knows even less than an old one
		}
	}
	s.StoreDelay = time.Duration(r.opts.StoreDelay)
	r.elect.forked = true
	r.begin(s, me, 1, 1, nil)
}

func (fm *formation) create(delay int64) {
	r := fm.replica
	s := newState(r.file, r.digest, hex.EncodeToString(r.opts.Random(16)))
	for n := range fm.confirmed { // it joins as a learner when it comes
		s.Voters = slices.DeleteFunc(s.Voters, func(id uint64) bool { return id == s.node(n).RaftID })
		s.node(n).RaftID, s.node(n).Known = 0, true
	}
	for _, n := range r.file.Voters() {
		if fm.confirmed[n] {
			s.presumeNewest(1, n) // that it is off does not say that it has nothing newer
		}
	}
	s.StoreDelay = time.Duration(delay)
	r.begin(s, s.Nodes[r.node].RaftID, 1, 1, fm.sendForms)
}

// begin stores a first or forked state, opens the log on it, and then goes on.
func (r *replica) begin(s *state, id, index, term uint64, then func()) {
	r.id = Identity{Format: StoreFormat, Node: r.node, Lineage: s.Lineage, Parent: s.Parent, RaftID: id}
	r.endLead()
	var failures map[uint64]Instant
	if r.log != nil {
		failures = r.log.failures
	}
	r.log = nil
	r.unfollow()
	r.elect.fresh = true
	first := firstStored(r.id, s, index, term)
	r.disk.after(Store{Reset: true, Identity: &first.Identity, Snapshot: first.Snapshot, HardState: first.HardState}, func() {
		r.openLog(&first)
		r.elect.tried = Instant{}
		if r.log == nil {
			return
		}
		maps.Copy(r.log.failures, failures)
		if then != nil {
			then()
		}
	})
}

func (r *replica) openLog(st *Stored) {
	h, err := openRaftLog(st, electionTick(r.deadtime(), r.keepalive()))
	if err != nil {
		r.fatal(err.Error())
		return
	}
	r.log, r.decided = h, decision{}
	r.elect.restart(r.now)
	r.elect.answered, r.elect.complete = Instant{}, false
	r.touch()
	r.kin = map[string]Instant{}
	r.up.opened()
}

// pristine reports whether nothing has been decided in this lineage yet as far
// as this node knows.
func (h *raftLog) pristine() bool { return h != nil && h.last() == 1 && h.snapped == 1 }

// undecided reports whether nothing can have been decided in this lineage: this node
// and those it has heard of it have just its first state, and no coordinator. That is
// what is left of a first formation which others have gone on without since.
func (r *replica) undecided() bool {
	if !r.log.pristine() || r.active() || r.follow.from != "" {
		return false
	}
	for _, f := range r.hellos {
		if f.lineage == r.id.Lineage && f.hello.Index > 1 {
			return false
		}
	}
	return true
}

// sendForms hands the first state to every voter.
func (fm *formation) sendForms() {
	r := fm.replica
	first := r.log.newestSnapshot()
	if first == nil {
		return
	}
	for _, v := range fm.formers() {
		if v != r.node {
			r.send(v, Message{Form: &Form{Lineage: r.id.Lineage, Digest: r.digest, Initial: first}})
		}
	}
}

// refound sends the first state again to a voter that has not stored it, while
// nobody can have decided anything: every voter is heard, and each has either
// nothing or just the first state.
func (fm *formation) refound() {
	r := fm.replica
	if !r.log.pristine() || r.lead != nil || len(r.log.state.Voters) < 2 {
		return
	}
	for _, v := range fm.formers() {
		if v == r.node {
			continue
		}
		f, ok := r.hellos[v]
		if !ok || r.now.Longest(f.at) > 2*r.deadtime() || f.lineage != "" && (f.lineage != r.id.Lineage || f.hello.Index > 1) {
			return
		}
	}
	fm.sendForms()
}

// form stores the first state that the first voter hands out.
func (fm *formation) form(m *Message) {
	r := fm.replica
	f := m.Form
	if f.Stored {
		delete(r.hellos, m.From) // its Hello without a store is history
		if f.Lineage == r.id.Lineage && r.log != nil && r.lead == nil && r.log.pristine() {
			fm.formed(m.From)
		}
		return
	}
	if r.id.Lineage == f.Lineage {
		r.send(m.From, Message{Form: &Form{Lineage: f.Lineage, Stored: true}})
		return
	}
	if r.id.Lineage != "" || r.disk.busy() || r.laid != nil || f.Digest != r.digest {
		return
	}
	s, err := readFirst(f.Initial)
	if err != nil || s.Lineage != f.Lineage || s.Nodes[r.node] == nil {
		return
	}
	from := m.From
	r.begin(s, s.Nodes[r.node].RaftID, 1, 1, func() {
		r.send(from, Message{Form: &Form{Lineage: f.Lineage, Stored: true}})
	})
}

// formed is told that a voter has the first state. When all have, this node
// need not wait for anybody's silence to call the first election.
func (fm *formation) formed(node string) {
	r := fm.replica
	fm.stored[node] = true
	for _, v := range fm.formers() {
		if v != r.node && !fm.stored[v] {
			return
		}
	}
	if r.log.isFollower() {
		r.log.campaign()
	}
}

// welcomed makes this node a follower of the lineage that took it in.
func (r *replica) welcomed(m *Message) {
	w := m.Welcome
	if r.id.Lineage != "" || r.disk.busy() || w.Boot != r.opts.Boot || w.Start != r.opts.Start || m.Lineage == "" {
		return
	}
	r.id = Identity{Format: StoreFormat, Node: r.node, Lineage: m.Lineage, Parent: m.Parent, RaftID: w.RaftID}
	// The store keeps what it has until the first snapshot is there (pump).
	r.openLog(&Stored{Identity: r.id})
}

// obstacle is the reason why this node has no cluster.
type obstacle struct {
	why    string          // the newest reason
	at     Instant         // when it last applied
	logged map[string]bool // reasons that were logged
}

// explain says why there is no cluster yet: in the status the newest reason, in the log
// each one once, since two nodes may give different ones by turns.
func (o *obstacle) explain(s *step, format string, a ...any) {
	before := o.why
	o.why, o.at = fmt.Sprintf(format, a...), s.now
	if o.why != before {
		s.touch()
	}
	if !o.logged[o.why] {
		if o.logged == nil {
			o.logged = map[string]bool{}
		}
		o.logged[o.why] = true
		s.note("warn", "waiting", "", "", "%s", o.why)
	}
}
