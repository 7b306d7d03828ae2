package consensus

import (
	"bytes"
	"errors"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// OfWitness reports whether the entries of this log are sealed. l may be nil.
func (l *Log) OfWitness() bool { return l != nil && l.State.Witness != nil }

// KnownIndex returns the newest entry whose effect this node knows.
func (l *Log) KnownIndex() uint64 {
	if l.OfWitness() {
		return min(l.Applied, l.State.Witness.StateIndex)
	}
	return l.Applied
}

// WitnessProgress returns what a witness has stored, for its answer to the coordinator. It is zero on a node.
func (l *Log) WitnessProgress() protocol.WitnessProgress {
	if !l.OfWitness() {
		return protocol.WitnessProgress{}
	}
	return protocol.WitnessProgress{StateIndex: l.State.Witness.StateIndex, Snapshot: l.snapshotIndex, Key: l.State.Witness.Key}
}

// handlePublicState replaces the state of this witness with the one that the coordinator has sent.
func (m *Member) handlePublicState(msg *protocol.Message, late bool) {
	l := m.Log
	if !l.OfWitness() || l.restoring() || msg.From != m.Follow.From {
		return
	}
	old := l.State
	s, err := DecodePublicState(msg.PublicState)
	if err != nil { // the witness continues, because its vote still helps
		m.setWaitReason("this witness cannot read the cluster state sent by %s: install the same version of Haven as on the nodes",
			msg.From)
		return
	}
	if late && s.Witness.StateIndex < old.Witness.StateIndex {
		return
	}

	w := s.Witness
	compact := uint64(0)
	if w.Snapshot != nil && l.snapshotIndex <= w.StateIndex && w.StateIndex <= l.Applied {
		l.snapshotIndex = w.StateIndex
		compact = w.StateIndex
		_ = l.mem.Compact(compact) // fails if only the key is new
	} else {
		w.Snapshot = old.Witness.Snapshot
		w.Key = old.Witness.Key
	}

	// The message has only the notices that the witness has not confirmed yet.
	notices := s.History
	s.History = old.History
	for _, n := range notices {
		if n.Index > old.Witness.StateIndex {
			s.AppendHistory(n)
			m.Emit(protocol.Note{Note: n})
		}
	}
	l.State = s

	// The history alone is not worth a write, which may be long.
	if compact > 0 || !bytes.Equal(old.Public(math.MaxUint64).Marshal(), s.Public(math.MaxUint64).Marshal()) {
		m.storePublicState(compact)
	}
	if s.Nodes[m.Self].HasJoined(m.Options.Boot, m.Options.RunID) {
		m.healer.finishRejoin()
	}
	m.Invalidate()
	m.appliedIndexMoved()
}

// PublicState returns the encoded public part of the state for a witness, with the history after an entry.
// If whole is set, a sealed copy of the whole state is included.
func (m *Member) PublicState(whole bool, after uint64) []byte {
	return MustMarshal(m.witnessSnapshot(whole, after))
}

// storePublicState stores the state of a witness as its snapshot, and drops the entries up to compact.
func (m *Member) storePublicState(compact uint64) {
	l := m.Log
	at := l.position(l.snapshotIndex)
	st := protocol.Store{
		Snapshot:  MustMarshal(MakeSnapshot(at.Index, at.Term, l.State)),
		HardState: l.takeHardState(),
		Compact:   compact,
	}
	m.disk.storeThen(st, func() { m.observer.ContactNow(true) })
}

// witnessSnapshot returns the public part of the state, with the history after an entry. If whole is set,
// a sealed copy of the whole state is included.
func (m *Member) witnessSnapshot(whole bool, after uint64) *pb.Snapshot {
	l := m.Log
	at := l.appliedPosition()
	p := l.State.Public(after)
	p.Witness = &state.WitnessState{StateIndex: at.Index, Introduction: m.roster.sealedIntroduction()}
	if whole {
		p.Witness.Snapshot = m.seal(l.newestSnapshot(), "snapshot")
		p.Witness.Key = protocol.KeyMark(m.Options.Sealer)
	}
	return MakeSnapshot(at.Index, at.Term, p)
}

// DecodePublicState decodes the result of Member.PublicState.
func DecodePublicState(b []byte) (*state.State, error) {
	s, _, err := decodeSnapshot(b)
	if err != nil {
		return nil, err
	}
	if s.Witness == nil {
		return nil, errors.New("the state is not in the format for witnesses")
	}
	return s, nil
}
