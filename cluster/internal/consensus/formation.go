package consensus

import (
	"encoding/hex"
	"slices"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// formation creates the first log of a cluster. The first voter makes the first state and
// sends it to the others in a Form. When all have stored it, it calls an election.
type formation struct {
	replica      *Member
	confirmedOff map[string]bool // nodes that an operator has confirmed to be off
	stored       map[string]bool // voters that have stored the first state
}

// TryCreate creates a cluster if this node is the first founder, and all founders are up,
// have empty stores and have the same configuration. It needs all of them, because one may
// still have a log that this node has lost.
func (fm *formation) TryCreate() {
	r := fm.replica
	voters := fm.Founders()
	if len(voters) == 0 || voters[0] != r.Self || r.IsWitness(r.Self) || r.Heal.abandoned != nil {
		return
	}
	delay := r.Options.StoreDelay
	for _, v := range voters[1:] {
		f, ok := r.Discovery.Hellos[v]
		if !ok || f.Lineage != "" || r.Now.Longest(f.at) > 2*r.Deadtime() {
			return
		}
		if f.Hello.Digest != r.digestFor(v) {
			return
		}
		delay = max(delay, f.Hello.StoreDelay)
	}
	fm.create(delay)
}

// ConfirmOff lets the cluster be formed without a node that an operator has confirmed to be off.
func (fm *formation) ConfirmOff(node string) { fm.confirmedOff[node] = true }

// Founders returns the voters needed to form a cluster: all but those confirmed to be off, witnesses last.
func (fm *formation) Founders() []string {
	cfg := fm.replica.Config()
	voters := slices.DeleteFunc(cfg.Voters(), func(n string) bool { return fm.confirmedOff[n] })
	slices.SortFunc(voters, func(a, b string) int { return cfg.Rank(a) - cfg.Rank(b) })
	return voters
}

// firstState returns the state of a new lineage with this node's file, or its former configuration.
func (fm *formation) firstState() *state.State {
	r := fm.replica
	s := state.New(*r.Config(), r.foundingDigest(), hex.EncodeToString(r.Options.Random(16)))
	s.Source = r.Source
	if r.Former != nil {
		s.Source = r.Former.Source
	}
	return s
}

// createAlone creates a cluster on one of two nodes whose peer never appeared, under
// boot_alone = "takeover".
func (fm *formation) createAlone() {
	r := fm.replica
	s := fm.firstState()
	me := s.Nodes[r.Self].RaftID
	s.FormAlone(r.Self)
	s.StoreDelay = time.Duration(r.Options.StoreDelay)
	r.Elect.wentAlone()
	r.beginLineage(s, me, 1, 1, nil)
}

// create stores the first state and sends it to the other founders. delay is the slowest
// founder's StoreDelay.
func (fm *formation) create(delay int64) {
	r := fm.replica
	s := fm.firstState()
	s.FormWithout(fm.confirmedOff)
	s.StoreDelay = time.Duration(delay)
	r.beginLineage(s, s.Nodes[r.Self].RaftID, 1, 1, fm.sendForms)
}

// sendForms sends the first state to the other founders.
func (fm *formation) sendForms() {
	r := fm.replica
	first := r.Log.newestSnapshot()
	if first == nil || r.Log.OfWitness() {
		return
	}
	for _, v := range fm.Founders() {
		if v == r.Self {
			continue
		}
		f := &protocol.Form{Lineage: r.ID.Lineage, Digest: r.digestFor(v), Initial: first}
		if r.IsWitness(v) {
			f.Initial = MustMarshal(r.WitnessSnapshot(true, 0))
		}
		r.Send(v, protocol.Message{Form: f})
	}
}

// resendForms repeats the first state, as long as no decision can exist: every founder is
// heard, and has either an empty store or only a first state. The formation starts over if no
// other founder has this state, and one has a different state or configuration.
func (fm *formation) resendForms() {
	r := fm.replica
	if !r.Log.Pristine() || r.Lead != nil || len(r.Log.State.Voters) < 2 {
		return
	}
	shared, differs := false, ""
	for _, v := range fm.Founders() {
		if v == r.Self {
			continue
		}
		f, ok := r.Discovery.Hellos[v]
		other := f.Lineage != "" && f.Lineage != r.ID.Lineage
		if !ok || r.Now.Longest(f.at) > 2*r.Deadtime() || f.Hello.Index > 1 || other && f.Hello.Index == 0 {
			return
		}
		shared = shared || f.Lineage == r.ID.Lineage
		if other || f.Hello.Digest != r.digestFor(v) {
			differs = v
		}
	}
	if differs != "" && !shared {
		r.restartEmpty(differs)
		return
	}
	fm.sendForms()
}

// stillOffered reports whether a late message is a first state that its sender still has, by its
// newest Hello. A first state is long, so on a slow link Hellos always overtake it.
func (fm *formation) stillOffered(m *protocol.Message) bool {
	f, recent := fm.replica.RecentHello(m.From)
	return m.Form != nil && !m.Form.Stored && recent && f.Start == m.Start && f.Lineage == m.Form.Lineage && f.Hello.Index == 1
}

// FormFrom stores the first state from a Form, or counts the answer to one.
func (fm *formation) FormFrom(m *protocol.Message) {
	r := fm.replica
	f := m.Form
	if f.Stored {
		r.Discovery.Forget(m.From) // its store is no longer empty
		if f.Lineage == r.ID.Lineage && r.Log != nil && r.Lead == nil && r.Log.Pristine() {
			fm.storedBy(m.From)
		}
		return
	}
	if r.ID.Lineage == f.Lineage {
		r.Send(m.From, protocol.Message{Form: &protocol.Form{Lineage: f.Lineage, Stored: true}})
		return
	}
	if r.ID.Lineage != "" || r.DiskBusy() || r.Heal.abandoned != nil || f.Digest != r.digestFor(m.From) {
		return
	}
	s, err := readFirst(f.Initial)
	if err != nil || s.Lineage != f.Lineage || s.Nodes[r.Self] == nil {
		return
	}
	if s.Nodes[r.Self].RaftID == 0 {
		return // this node was confirmed to be off when the state was made: it joins later
	}
	from := m.From
	r.beginLineage(s, s.Nodes[r.Self].RaftID, 1, 1, func() {
		r.Send(from, protocol.Message{Form: &protocol.Form{Lineage: f.Lineage, Stored: true}})
	})
}

// storedBy records that a voter has the first state. Once all have it, the first election
// starts without waiting for deadtime.
func (fm *formation) storedBy(node string) {
	r := fm.replica
	fm.stored[node] = true
	for _, v := range fm.Founders() {
		if v != r.Self && !fm.stored[v] {
			return
		}
	}
	if r.Log.isFollower() {
		r.Log.campaign()
	}
}
