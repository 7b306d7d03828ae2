package consensus

import (
	"bytes"

	"haven/cluster/protocol"
)

// OfWitness reports whether the entries of this log are sealed. l may be nil.
func (l *Log) OfWitness() bool { return l != nil && l.State.Witness != nil }

// Known is the newest entry whose effect this node knows.
func (l *Log) Known() uint64 {
	if l.OfWitness() {
		return min(l.Applied, l.State.Witness.StateIndex)
	}
	return l.Applied
}

// Kept returns Answer.Kept.
func (l *Log) Kept() protocol.WitnessProgress {
	if !l.OfWitness() {
		return protocol.WitnessProgress{}
	}
	return protocol.WitnessProgress{StateIndex: l.State.Witness.StateIndex, Snapshot: l.snapshotIndex, Key: l.State.Witness.Key}
}

// Briefed takes a brief from the coordinator as the state of this witness.
func (r *Member) Briefed(m *protocol.Message, late bool) {
	l := r.Log
	if !l.OfWitness() || l.restoring() || m.From != r.Follow.From {
		return
	}
	old := l.State
	s, err := ReadBrief(m.PublicState)
	if err != nil { // its vote still helps, so it goes on
		r.WaitReason.explain(r.Context, "this witness cannot read the state that %s sends: install the nodes' version of Haven here", m.From)
		return
	}
	if late && s.Witness.StateIndex < old.Witness.StateIndex {
		return
	}
	w := s.Witness
	news := s.History
	compact := uint64(0)
	if w.Snapshot != nil && l.snapshotIndex <= w.StateIndex && w.StateIndex <= l.Applied {
		l.snapshotIndex = w.StateIndex
		compact = w.StateIndex
		_ = l.mem.Compact(compact) // fails if only the key is new
	} else {
		w.Snapshot = old.Witness.Snapshot
		w.Key = old.Witness.Key
	}
	s.History = old.History
	for _, n := range news {
		if n.Index > old.Witness.StateIndex {
			s.AppendHistory(n)
			r.Emit(protocol.Note{n})
		}
	}
	l.State = s
	// The history alone is not worth a write, which may be long.
	if compact > 0 || !bytes.Equal(old.Public(^uint64(0)).Marshal(), s.Public(^uint64(0)).Marshal()) {
		r.storeBrief(compact)
	}
	if s.Nodes[r.Self].HasJoined(r.Options.Boot, r.Options.Start) {
		r.Heal.Joined()
	}
	r.Invalidate()
	r.appliedIndexMoved()
}

// PublicState returns the encoded public part of the state for a witness, with the history after an entry.
// If whole is set, all of the state goes with it, sealed.
func (r *Member) PublicState(whole bool, after uint64) []byte {
	return MustMarshal(r.WitnessSnapshot(whole, after))
}
