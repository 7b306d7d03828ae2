package consensus

import (
	"encoding/hex"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// formation creates the first log of a cluster. The first voter makes the first state and
// sends it to the others in a Form. When all have stored that state, the first voter calls an election.
type formation struct {
	member       *Member
	confirmedOff map[string]clock.Instant // when an operator has confirmed that a node is off
	stored       map[string]bool          // voters that have stored the first state
}

// tryCreate creates a cluster if this node is the first founder, and all founders are up,
// have empty stores and have the same configuration. All founders are needed, because one of them may
// still have a log that this node has lost.
func (fm *formation) tryCreate() {
	m := fm.member
	fm.expireConfirmations()
	voters := fm.founders()
	isFirst := len(voters) > 0 && voters[0] == m.Self
	if !isFirst || m.IsWitness(m.Self) || m.healer.abandoned != nil {
		return
	}
	delay := m.Options.StoreDelay
	for _, v := range voters[1:] {
		last, ok := m.discovery.hellos[v]
		if !ok || last.Lineage != "" || m.Now.Longest(last.at) > 2*m.Deadtime() {
			return
		}
		if last.Hello.Digest != m.digestFor(v) {
			return
		}
		delay = max(delay, last.Hello.StoreDelay)
	}
	fm.create(delay)
}

func (fm *formation) isConfirmedOff(node string) bool {
	_, confirmed := fm.confirmedOff[node]
	return confirmed
}

// expireConfirmations drops the confirmations that are older than confirmationTimeout, or whose node has been heard
// since. That node may be running again, with a log that a new cluster would compete with.
func (fm *formation) expireConfirmations() {
	m := fm.member
	for node, at := range fm.confirmedOff {
		if m.Now.Longest(at) >= confirmationTimeout || m.heard[node].Boot > at.Boot {
			delete(fm.confirmedOff, node)
		}
	}
}

// founders returns the voters needed to form a cluster: all but those confirmed to be off, witnesses last.
func (fm *formation) founders() []string {
	cfg := fm.member.Config()
	voters := slices.DeleteFunc(cfg.Voters(), fm.isConfirmedOff)
	slices.SortFunc(voters, func(a, b string) int { return cfg.Rank(a) - cfg.Rank(b) })
	return voters
}

// firstState creates the state of a new lineage with this node's file, or its former configuration.
func (fm *formation) firstState() *state.State {
	m := fm.member
	s := state.New(*m.Config(), m.foundingDigest(), hex.EncodeToString(m.Options.Random(16)))
	s.ClusterVersion = m.supportedBy(m.Self)
	s.Source = m.fileSource
	s.Versions = []api.ConfigVersion{{Number: 1, Digest: s.Digest, Timestamp: m.Now.Wall, Node: m.Self}}
	if m.former != nil {
		s.Source = m.former.Source
		s.Versions = m.former.Versions
	}
	return s
}

// createAlone creates a cluster on one of two nodes whose peer never appeared, under
// boot_alone = "takeover".
func (fm *formation) createAlone(peer string) {
	m := fm.member
	s := fm.firstState()
	s.FormWithout(peer, false)
	s.StoreDelay = time.Duration(m.Options.StoreDelay)
	m.election.forked = true
	m.beginLineage(s, nil)
}

// create stores the first state and sends it to the other founders. delay is the slowest
// founder's StoreDelay.
func (fm *formation) create(delay int64) {
	m := fm.member
	s := fm.firstState()
	for _, n := range s.Config.Nodes {
		if fm.isConfirmedOff(n.Name) {
			s.FormWithout(n.Name, true)
		}
	}
	s.ClusterVersion = m.CommonVersion(fm.founders())
	s.StoreDelay = time.Duration(delay)
	began := m.Now
	m.beginLineage(s, func() {
		// The write can take any time, for example on a full disk. If a node that was confirmed to be off has become
		// coordinator meanwhile, the new cluster would start the groups a second time, and overrule that node's log.
		if coordinator := m.recovery.coordinatorHeardAfter(began); s.FormedWithout(coordinator) {
			m.Note(api.LevelWarn, api.NoticeRejoin, "", "",
				"%s has returned before this node could store a new cluster: joining the existing cluster instead", coordinator)
			m.restartEmpty(coordinator)
			return
		}
		fm.sendForms()
	})
}

// sendForms sends the first state to the other founders.
func (fm *formation) sendForms() {
	m := fm.member
	first := m.Log.newestSnapshot()
	if first == nil || m.Log.OfWitness() {
		return
	}
	for _, v := range fm.founders() {
		if v == m.Self {
			continue
		}
		f := &protocol.Form{Lineage: m.identity.Lineage, Digest: m.digestFor(v), Initial: first}
		if m.IsWitness(v) {
			f.Initial = m.PublicState(true, 0)
		}
		m.Send(v, protocol.Message{Form: f})
	}
}

// resendForms repeats the first state, as long as no decision can exist: every founder is
// heard, and has either an empty store or only a first state. The formation starts over if no
// other founder has this state, and one has a different state or configuration.
func (fm *formation) resendForms() {
	m := fm.member
	if !m.Log.Pristine() || m.Lead != nil || len(m.Log.State.Voters) < 2 {
		return
	}

	shared := false // another founder has this first state
	differs := ""   // a founder with another first state or configuration
	for _, v := range fm.founders() {
		if v == m.Self {
			continue
		}
		last, ok := m.discovery.hellos[v]
		if !ok || m.Now.Longest(last.at) > 2*m.Deadtime() {
			return
		}
		other := last.Lineage != "" && last.Lineage != m.identity.Lineage
		mayHaveDecisions := last.Hello.Index > 1 || other && last.Hello.Index == 0
		if mayHaveDecisions {
			return
		}
		shared = shared || last.Lineage == m.identity.Lineage
		if other || last.Hello.Digest != m.digestFor(v) {
			differs = v
		}
	}

	if differs != "" && !shared {
		m.restartEmpty(differs)
		return
	}
	fm.sendForms()
}

// stillOffered reports whether a late message is a first state that its sender still has, by its
// newest Hello. A first state is long, so on a slow link Hellos always overtake the Form.
func (fm *formation) stillOffered(msg *protocol.Message) bool {
	if msg.Form == nil || msg.Form.Stored {
		return false
	}
	last, recent := fm.member.RecentHello(msg.From)
	sameDaemon := recent && last.RunID == msg.RunID
	return sameDaemon && last.Lineage == msg.Form.Lineage && last.Hello.Index == 1
}

// handleForm stores the first state from a Form, or counts the answer to one.
func (fm *formation) handleForm(msg *protocol.Message) {
	m := fm.member
	f := msg.Form
	if f.Stored {
		m.discovery.forget(msg.From) // the sender's store is no longer empty
		if f.Lineage == m.identity.Lineage && m.Log != nil && m.Lead == nil && m.Log.Pristine() {
			fm.markStored(msg.From)
		}
		return
	}
	if m.identity.Lineage == f.Lineage {
		m.Send(msg.From, protocol.Message{Form: &protocol.Form{Lineage: f.Lineage, Stored: true}})
		return
	}
	if m.identity.Lineage != "" || m.DiskBusy() || m.healer.abandoned != nil {
		return
	}
	if f.Digest != m.digestFor(msg.From) {
		return
	}

	s, index, err := decodeSnapshot(f.Initial)
	if err != nil || index != 1 || s.Lineage != f.Lineage || s.Nodes[m.Self] == nil {
		return
	}
	if !isRaftID(s.Nodes[m.Self].RaftID) {
		return // this node was confirmed to be off when the state was made: it joins later
	}
	from := msg.From
	m.beginLineage(s, func() {
		m.Send(from, protocol.Message{Form: &protocol.Form{Lineage: f.Lineage, Stored: true}})
	})
}

// markStored records that a voter has the first state. Once all have it, the first election
// starts without waiting for deadtime.
func (fm *formation) markStored(node string) {
	m := fm.member
	fm.stored[node] = true
	for _, v := range fm.founders() {
		if v != m.Self && !fm.stored[v] {
			return
		}
	}
	if m.Log.isFollower() {
		m.Log.campaign()
	}
}
