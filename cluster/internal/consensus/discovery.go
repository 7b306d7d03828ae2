package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// discovery exchanges Hellos with the nodes that have no coordinator in common with this one.
type discovery struct {
	replica  *Member
	Hellos   map[string]LastHello // by node
	lastSent clock.Instant        // when this node last sent Hellos to all others
}

// LastHello is the newest Hello of a node that has another lineage or no coordinator.
type LastHello struct {
	Hello   protocol.Hello
	Lineage string
	Boot    string
	Start   string
	at      clock.Instant
}

// RecentHello returns a node's newest Hello, and whether it came within deadtime.
func (r *Member) RecentHello(node string) (LastHello, bool) {
	last, ok := r.Discovery.Hellos[node]
	return last, ok && r.Now.Longest(last.at) <= r.Deadtime()
}

// Forget drops the Hello of a node that has joined this lineage since.
func (d *discovery) Forget(node string) { delete(d.Hellos, node) }

// SendHellos sends Hellos to all nodes while this one has no coordinator, in order to form a cluster,
// join one, or heal a fork.
func (d *discovery) SendHellos() {
	r := d.replica
	lonely := r.Log == nil || r.Lead == nil && !r.beatLately()
	if !lonely {
		return
	}
	if r.Log == nil && r.ID.Lineage != "" {
		return // the lineage's origin is known only once its first state is stored
	}
	if !d.lastSent.IsZero() && !r.SurelyElapsed(d.lastSent, r.BeatInterval()/2) {
		return
	}
	d.lastSent = r.Now
	if r.ID.Lineage == "" && len(r.Config().Voters()) == 1 && !r.DiskBusy() && !r.Leaving {
		r.Formation.TryCreate() // a single voter waits for no Hello
	}
	for _, n := range r.OtherNodes() {
		d.sendHello(n)
	}
	for _, n := range r.Roster.IntroducedNodes() {
		d.sendHello(n.Name)
	}
}

// sendHello describes this node's lineage to another node. Once that node's lineage is known,
// it adds the figures that meet needs.
func (d *discovery) sendHello(node string) {
	r := d.replica
	h := &protocol.Hello{Digest: r.digestFor(node), PeerLost: r.deserted(), Empty: r.ID.Lineage == "", Lead: r.Active(), StoreDelay: r.Options.StoreDelay,
		Rank: r.Config().Rank(r.Self), Led: r.Heal.abandoned != nil && r.Heal.abandoned.led}
	if r.Log != nil {
		h.Index, h.Term, h.Recovered = r.Log.Last(), r.Log.end().Term, r.Log.State.Recovered
		h.Voters = len(r.Log.State.Voters)
		h.Alone = r.Log.SoleVoter()
		h.JoinedThisBoot = r.inSinceBoot() && !r.ID.RivalSeen
		h.Origin = r.Log.State.Origin()
		h.Forks = r.Log.State.Forks
	} else if r.Former != nil {
		h.Origin = r.Former.Origin()
	}
	if f, ok := d.Hellos[node]; ok && f.Lineage != r.ID.Lineage && f.Lineage != "" && r.Log != nil {
		h.Descendant = slices.Contains(r.Log.State.Ancestors, f.Lineage)
		if r.Active() {
			h.Meet = f.Lineage
			h.MeetStart = f.Start
		}
		if r.Active() && !r.IsWitness(node) { // it leads no lineage, and could name any number of them
			h.LedFor = r.Lead.ledAtMeeting(f.Lineage, r.Now)
		}
	}
	h.Superseded = r.Log.superseded(d.Hellos[node].Lineage)
	r.Send(node, protocol.Message{Hello: h})
}

// AnswerOutsider answers any other message from another lineage with a Hello, so that both
// sides learn of each other.
func (d *discovery) AnswerOutsider(m *protocol.Message) {
	r := d.replica
	if m.Lineage == r.ID.Lineage {
		return
	}
	f := d.Hellos[m.From]
	if f.Lineage != m.Lineage {
		f = LastHello{Lineage: m.Lineage, Boot: m.Boot, Start: m.Start}
		d.Hellos[m.From] = f
	}
	if f.at.IsZero() || r.Now.Longest(f.at) >= r.Keepalive()/8 {
		f.at = r.Now
		d.Hellos[m.From] = f
		d.sendHello(m.From)
	}
}

// HelloFrom handles a Hello, depending on which of the two nodes has a lineage.
//
//nolint:gocyclo // a list of cases in their order
func (d *discovery) HelloFrom(m *protocol.Message) {
	r := d.replica
	h := m.Hello
	if m.Lineage == r.ID.Lineage && m.Lineage != "" {
		r.HeardInLineage[m.From] = r.Now
	}
	old, known := d.Hellos[m.From]
	d.Hellos[m.From] = LastHello{Hello: *h, Lineage: m.Lineage, Boot: m.Boot, Start: m.Start, at: r.Now}
	r.Recovery.noteHello(m.From, d.Hellos[m.From])
	if r.DiskBusy() || r.Leaving || r.Recovery.settles(m) {
		return
	}
	r.Roster.introduce(m.From)
	switch {
	case r.ID.Lineage == "" && m.Lineage == "":
		if h.Digest != r.digestFor(m.From) {
			r.WaitReason.explain(r.Context, "the configuration of %s differs from the one here, and a cluster is formed only with the same one: "+
				"compare the files, and run `haven configure reload` on both", m.From)
			return
		}
		r.Formation.TryCreate()
	case r.ID.Lineage == "":
		if !known || old.Lineage != m.Lineage {
			d.sendHello(m.From)
		}
	case m.Lineage == "":
		r.Formation.resendForms()
		r.Stale = true // the coordinator runs assignRaftID
	case r.Log != nil && h.Superseded == r.ID.Lineage:
		r.Heal.abandon(m.From)
	case m.Lineage != r.ID.Lineage:
		r.Heal.meet(m)
	case r.Log != nil && r.Log.SoleVoter() && h.Voters > 1 && r.Log.end().Before(m.Applied):
		r.Heal.raftIDRevoked(m.From) // this store predates the peer's return as a voter
	case r.Log != nil && !r.beatLately():
		r.handOverLog(m, h.End())
		r.standIn(m)
	}
}

// WelcomeFrom makes this node a follower of the lineage that took it in.
func (d *discovery) WelcomeFrom(m *protocol.Message) {
	r := d.replica
	w := m.Welcome
	if r.ID.Lineage != "" || r.DiskBusy() || w.Boot != r.Options.Boot || w.Start != r.Options.Start || m.Lineage == "" {
		return
	}
	r.ID = protocol.Identity{Format: protocol.StoreFormat, Node: r.Self, Lineage: m.Lineage, Parent: m.Parent, RaftID: w.RaftID}
	// The store keeps its old log until the first snapshot arrives (ProcessReady).
	r.openLog(&protocol.Stored{Identity: r.ID})
}

// waitReason is the reason why this node has no cluster.
type waitReason struct {
	Why    string          // the newest reason
	At     clock.Instant   // when it last applied
	logged map[string]bool // reasons that were logged
}

// explain sets the reason that the status shows. Each reason is logged only once, because
// two may alternate.
func (r *waitReason) explain(s *step.Context, format string, a ...any) {
	before := r.Why
	r.Why = fmt.Sprintf(format, a...)
	r.At = s.Now
	if r.Why != before {
		s.Invalidate()
	}
	if !r.logged[r.Why] {
		if r.logged == nil {
			r.logged = map[string]bool{}
		}
		r.logged[r.Why] = true
		s.Note(api.LevelWarn, api.NoticeWaiting, "", "", "%s", r.Why)
	}
}
