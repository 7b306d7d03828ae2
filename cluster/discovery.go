package cluster

import (
	"fmt"
	"slices"
)

// discovery exchanges Hellos with the nodes that have no coordinator in common with this one.
type discovery struct {
	replica  *replica
	hellos   map[string]lastHello // by node
	lastSent Instant              // when this node last sent Hellos to all others
}

// lastHello is the newest Hello of a node that has another lineage or no coordinator.
type lastHello struct {
	hello   Hello
	lineage string
	boot    string
	start   string
	at      Instant
}

// recent returns a node's newest Hello, and whether it came within deadtime.
func (d *discovery) recent(node string) (lastHello, bool) {
	f, ok := d.hellos[node]
	return f, ok && d.replica.now.Longest(f.at) <= d.replica.deadtime()
}

// forget drops the Hello of a node that has joined this lineage since.
func (d *discovery) forget(node string) { delete(d.hellos, node) }

// sendHellos sends Hellos to all nodes while this one has no coordinator, in order to form a cluster,
// join one, or heal a fork.
func (d *discovery) sendHellos() {
	r := d.replica
	lonely := r.log == nil || r.lead == nil && !r.beatLately()
	if !lonely {
		return
	}
	if r.log == nil && r.id.Lineage != "" {
		return // the lineage's origin is known only once its first state is stored
	}
	if !d.lastSent.IsZero() && !r.surelyElapsed(d.lastSent, r.beatInterval()/2) {
		return
	}
	d.lastSent = r.now
	if r.id.Lineage == "" && len(r.conf().Voters()) == 1 && !r.disk.busy() && !r.leaving {
		r.formation.tryCreate() // a single voter waits for no Hello
	}
	for _, n := range r.roster.others() {
		d.sendHello(n)
	}
	for _, n := range r.roster.introducedNodes() {
		d.sendHello(n.Name)
	}
}

// sendHello describes this node's lineage to another node. Once that node's lineage is known,
// it adds the figures that meet needs.
func (d *discovery) sendHello(node string) {
	r := d.replica
	h := &Hello{Digest: r.digestFor(node), Deserted: r.deserted(), Empty: r.id.Lineage == "", Lead: r.active(), StoreDelay: r.opts.StoreDelay,
		Rank: r.conf().Rank(r.node), Led: r.heal.abandoned != nil && r.heal.abandoned.led}
	if r.log != nil {
		h.Index, h.Term, h.Recovered = r.log.last(), r.log.end().Term, r.log.state.Recovered
		h.Voters = len(r.log.state.Voters)
		h.Alone = r.log.soleVoter()
		h.JoinedThisBoot = r.inSinceBoot() && !r.id.RivalSeen
		h.Origin, h.Forks = r.log.state.origin(), r.log.state.Forks
	} else if r.former != nil {
		h.Origin = r.former.origin()
	}
	if f, ok := d.hellos[node]; ok && f.lineage != r.id.Lineage && f.lineage != "" && r.log != nil {
		h.Descendant = slices.Contains(r.log.state.Ancestors, f.lineage)
		if r.active() {
			h.Meet, h.MeetStart = f.lineage, f.start
		}
		if r.active() && !r.isWitness(node) { // it leads no lineage, and could name any number of them
			h.LedFor = r.lead.ledAtMeeting(f.lineage, r.now)
		}
	}
	h.Superseded = r.log.superseded(d.hellos[node].lineage)
	r.send(node, Message{Hello: h})
}

// answerOutsider answers any other message from another lineage with a Hello, so that both
// sides learn of each other.
func (d *discovery) answerOutsider(m *Message) {
	r := d.replica
	if m.Lineage == r.id.Lineage {
		return
	}
	f := d.hellos[m.From]
	if f.lineage != m.Lineage {
		f = lastHello{lineage: m.Lineage, boot: m.Boot, start: m.Start}
		d.hellos[m.From] = f
	}
	if f.at.IsZero() || r.now.Longest(f.at) >= r.keepalive()/8 {
		f.at = r.now
		d.hellos[m.From] = f
		d.sendHello(m.From)
	}
}

// helloFrom handles a Hello, depending on which of the two nodes has a lineage.
//
//nolint:gocyclo // a list of cases in their order
func (d *discovery) helloFrom(m *Message) {
	r := d.replica
	h := m.Hello
	if m.Lineage == r.id.Lineage && m.Lineage != "" {
		r.heardInLineage[m.From] = r.now
	}
	old, known := d.hellos[m.From]
	d.hellos[m.From] = lastHello{hello: *h, lineage: m.Lineage, boot: m.Boot, start: m.Start, at: r.now}
	r.recovery.noteHello(m.From, d.hellos[m.From])
	if r.disk.busy() || r.leaving || r.recovery.settles(m) {
		return
	}
	r.roster.introduce(m.From)
	switch {
	case r.id.Lineage == "" && m.Lineage == "":
		if h.Digest != r.digestFor(m.From) {
			r.waitReason.explain(r.step, "the configuration of %s differs from the one here, and a cluster is formed only with the same one: "+
				"compare the files, and run `haven configure reload` on both", m.From)
			return
		}
		r.formation.tryCreate()
	case r.id.Lineage == "":
		if !known || old.lineage != m.Lineage {
			d.sendHello(m.From)
		}
	case m.Lineage == "":
		r.formation.resendForms()
		r.stale = true // the coordinator runs assignRaftID
	case r.log != nil && h.Superseded == r.id.Lineage:
		r.heal.abandon(m.From)
	case m.Lineage != r.id.Lineage:
		r.heal.meet(m)
	case r.log != nil && r.log.soleVoter() && h.Voters > 1 && r.log.end().before(m.Applied):
		r.heal.raftIDRevoked(m.From) // this store predates the peer's return as a voter
	case r.log != nil && !r.beatLately():
		r.handOverLog(m, h.end())
		r.standIn(m)
	}
}

// welcomeFrom makes this node a follower of the lineage that took it in.
func (d *discovery) welcomeFrom(m *Message) {
	r := d.replica
	w := m.Welcome
	if r.id.Lineage != "" || r.disk.busy() || w.Boot != r.opts.Boot || w.Start != r.opts.Start || m.Lineage == "" {
		return
	}
	r.id = Identity{Format: StoreFormat, Node: r.node, Lineage: m.Lineage, Parent: m.Parent, RaftID: w.RaftID}
	// The store keeps its old log until the first snapshot arrives (processReady).
	r.openLog(&Stored{Identity: r.id})
}

// waitReason is the reason why this node has no cluster.
type waitReason struct {
	why    string          // the newest reason
	at     Instant         // when it last applied
	logged map[string]bool // reasons that were logged
}

// explain sets the reason that the status shows. Each reason is logged only once, because
// two may alternate.
func (r *waitReason) explain(s *step, format string, a ...any) {
	before := r.why
	r.why, r.at = fmt.Sprintf(format, a...), s.now
	if r.why != before {
		s.touch()
	}
	if !r.logged[r.why] {
		if r.logged == nil {
			r.logged = map[string]bool{}
		}
		r.logged[r.why] = true
		s.note(LevelWarn, NoticeWaiting, "", "", "%s", r.why)
	}
}
