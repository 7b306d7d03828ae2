package consensus

import (
	"slices"

	"haven/cluster/protocol"
	"haven/internal/clock"
)

// discovery exchanges Hellos with the nodes that have no coordinator in common with this one.
type discovery struct {
	member   *Member
	hellos   map[string]LastHello // by node
	lastSent clock.Instant        // when this node last sent Hellos to all others
}

// LastHello is the newest Hello of a node that has another lineage or no coordinator.
type LastHello struct {
	Hello   protocol.Hello
	Lineage string
	Boot    string
	RunID   string
	at      clock.Instant
}

// ReceivedBefore reports whether the Hello arrived before t.
func (h LastHello) ReceivedBefore(t clock.Instant) bool { return t.After(h.at) }

// RecentHello returns a node's newest Hello, and whether it came within deadtime.
func (m *Member) RecentHello(node string) (LastHello, bool) {
	last, ok := m.discovery.hellos[node]
	return last, ok && m.Now.Longest(last.at) <= m.Deadtime()
}

// forget drops the Hello of a node that has joined this lineage since.
func (d *discovery) forget(node string) { delete(d.hellos, node) }

// sendHellos sends Hellos to all nodes while this one has no coordinator, in order to form a cluster,
// join one, or heal a fork.
func (d *discovery) sendHellos() {
	m := d.member
	leaderless := m.Log == nil || m.Lead == nil && !m.hasRecentHeartbeat()
	if !leaderless {
		return
	}
	if m.Log == nil && m.identity.Lineage != "" {
		return // the lineage's origin is known only once its first state is stored
	}
	if !d.lastSent.IsZero() && !m.SurelyElapsed(d.lastSent, m.HeartbeatInterval()/2) {
		return
	}

	d.lastSent = m.Now
	if m.identity.Lineage == "" && len(m.Config().Voters()) == 1 && !m.DiskBusy() && !m.Leaving {
		m.formation.tryCreate() // a single voter waits for no Hello
	}
	for _, n := range m.OtherNodes() {
		d.sendHello(n)
	}
	for _, n := range m.roster.introducedNodes() {
		d.sendHello(n.Name)
	}
}

// sendHello describes this node's lineage to another node. Once that node's lineage is known,
// the Hello includes the values that healer.meet compares.
func (d *discovery) sendHello(node string) {
	m := d.member
	h := &protocol.Hello{
		Digest:     m.digestFor(node),
		Empty:      m.identity.Lineage == "",
		Lead:       m.Active(),
		StoreDelay: m.Options.StoreDelay,
		Sent:       m.Now,
		Extends:    m.extension.grant(node),
		Rank:       m.Config().Rank(m.Self),
		Led:        m.healer.abandoned != nil && m.healer.abandoned.led,
	}
	if m.Log != nil {
		h.Index = m.Log.Last()
		h.Term = m.Log.end().Term
		h.Recovered = m.Log.State.Recovered
		h.Voters = len(m.Log.State.Voters)
		h.Alone = m.Log.SoleVoter()
		h.Origin = m.Log.State.Origin()
		h.Forks = m.Log.State.Forks
		h.FormedWithout = m.Log.State.FormedWithout(node)
	} else if m.former != nil {
		h.Origin = m.former.Origin()
	}

	if last, ok := d.hellos[node]; ok && last.Lineage != m.identity.Lineage && last.Lineage != "" && m.Log != nil {
		h.Descendant = slices.Contains(m.Log.State.Ancestors, last.Lineage)
		if m.Active() {
			h.Meet = last.Lineage
			h.MeetRunID = last.RunID
		}
		if m.Active() && !m.IsWitness(node) { // a witness leads no lineage, and could name any number of them
			h.LedFor = m.Lead.ledAtMeeting(last.Lineage, m.Now)
			m.Lead.met[last.Lineage] = h.LedFor // both sides must keep comparing the same value
		}
	}
	h.Superseded = m.Log.superseded(d.hellos[node].Lineage)
	m.Send(node, protocol.Message{Hello: h})
}

// answerOtherLineage answers any other message from another lineage with a Hello, so that both
// sides learn of each other.
func (d *discovery) answerOtherLineage(msg *protocol.Message) {
	m := d.member
	if msg.Lineage == m.identity.Lineage {
		return
	}
	last := d.hellos[msg.From]
	if last.Lineage != msg.Lineage {
		last = LastHello{Lineage: msg.Lineage, Boot: msg.Boot, RunID: msg.RunID}
		d.hellos[msg.From] = last
	}
	if last.at.IsZero() || m.Now.Longest(last.at) >= m.Keepalive()/8 {
		last.at = m.Now
		d.hellos[msg.From] = last
		d.sendHello(msg.From)
	}
}

// handleHello records a Hello, and acts on it depending on which of the two nodes has a lineage.
func (d *discovery) handleHello(msg *protocol.Message) {
	m := d.member
	h := msg.Hello
	if msg.Lineage == m.identity.Lineage && msg.Lineage != "" {
		m.recordHeardInLineage(msg.From)
	}
	old, known := d.hellos[msg.From]
	d.hellos[msg.From] = LastHello{Hello: *h, Lineage: msg.Lineage, Boot: msg.Boot, RunID: msg.RunID, at: m.Now}
	m.extension.handleHello(msg)
	m.recovery.hellos[msg.From] = d.hellos[msg.From]
	if m.DiskBusy() || m.Leaving {
		return
	}
	resolved := m.recovery.resolveMeeting(msg)
	if resolved {
		return
	}

	m.roster.introduce(msg.From)
	switch {
	case m.identity.Lineage == "" && msg.Lineage == "":
		if h.Digest != m.digestFor(msg.From) {
			m.setWaitReason("cannot form a cluster: the configuration of %s differs from this node's; compare the files, "+
				"then run `haven configure apply` on both nodes", msg.From)
			return
		}
		m.formation.tryCreate()
	case m.identity.Lineage == "":
		if !known || old.Lineage != msg.Lineage {
			d.sendHello(msg.From)
		}
	case msg.Lineage == "":
		m.formation.resendForms()
		m.Stale = true // the coordinator assigns the sender a raft id
	default:
		d.compareLogs(msg)
	}
}

// compareLogs acts on a Hello if both nodes have a lineage.
func (d *discovery) compareLogs(msg *protocol.Message) {
	m := d.member
	h := msg.Hello
	switch {
	case m.Log != nil && h.Superseded == m.identity.Lineage:
		m.healer.abandon(msg.From)
	case msg.Lineage != m.identity.Lineage:
		m.healer.meet(msg)
	case m.Log != nil && m.Log.SoleVoter() && h.Voters > 1 && m.Log.end().Before(msg.Applied):
		m.healer.raftIDRevoked(msg.From) // this store predates the peer's return as a voter
	case m.Log != nil && !m.hasRecentHeartbeat():
		m.handOverLog(msg, h.End())
	}
}

// handleWelcome makes this node a follower of the lineage that has admitted it.
func (d *discovery) handleWelcome(msg *protocol.Message) {
	m := d.member
	w := msg.Welcome
	if m.identity.Lineage != "" || m.DiskBusy() {
		return
	}
	if w.Boot != m.Options.Boot || w.RunID != m.Options.RunID || msg.Lineage == "" || !isRaftID(w.RaftID) {
		return
	}
	m.setIdentity(msg.Lineage, w.RaftID)
	// The store keeps its old log until the first snapshot arrives (ProcessReady).
	l, err := openRaftLog(&protocol.Stored{Identity: m.identity})
	if err != nil {
		m.Fatal(err.Error())
		return
	}
	m.useLog(l)
}
