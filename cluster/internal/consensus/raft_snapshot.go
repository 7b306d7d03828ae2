package consensus

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// Snapshots: of the first state, for a follower, and to keep the stored log short.

// snapshotEvery is the default of Options.SnapshotEvery.
const snapshotEvery = 500

// raftStorage is raft's view of the log. It makes snapshots on demand, so they have the current
// voters. An old snapshot would bring back a removed voter. So the memory keeps no data of its own snapshots.
type raftStorage struct {
	*raft.MemoryStorage
	l *Log
}

func (s raftStorage) Snapshot() (*pb.Snapshot, error) {
	l := s.l
	term, err := l.mem.Term(l.Applied)
	if err != nil || l.Applied == 0 { // a received snapshot is on its way to the disk, or there is none
		return s.MemoryStorage.Snapshot()
	}
	return MakeSnapshot(l.Applied, term, l.State), nil
}

// MakeSnapshot returns a raft snapshot of s, which is the state after the entry with that index and term.
func MakeSnapshot(index, term uint64, s *state.State) *pb.Snapshot {
	return &pb.Snapshot{
		Data: s.Marshal(),
		Metadata: &pb.SnapshotMetadata{
			Index: new(index), Term: new(term),
			ConfState: &pb.ConfState{Voters: slices.Clone(s.Voters), Learners: slices.Clone(s.Learners)},
		},
	}
}

// firstStored returns the store's content at the start of a lineage: a snapshot of a first or
// forked state, at index and term.
func firstStored(id protocol.Identity, s *state.State, index, term uint64) protocol.Stored {
	vote := uint64(0)
	if len(s.Voters) == 1 {
		vote = id.RaftID
	}
	return protocol.Stored{
		Identity:  id,
		Snapshot:  MustMarshal(MakeSnapshot(index, term, s)),
		HardState: MustMarshal(&pb.HardState{Term: new(term), Commit: new(index), Vote: new(vote)}),
	}
}

// decodeSnapshot returns the state in a marshalled snapshot, and the index of its last entry.
func decodeSnapshot(data []byte) (*state.State, uint64, error) {
	snap := new(pb.Snapshot)
	if err := proto.Unmarshal(data, snap); err != nil {
		return nil, 0, err
	}
	s, err := state.Unmarshal(snap.GetData())
	return s, snap.GetMetadata().GetIndex(), err
}

// newestSnapshot returns the current state as a marshalled snapshot, or nil.
func (l *Log) newestSnapshot() []byte {
	snap, err := raftStorage{l.mem, l}.Snapshot()
	if err != nil {
		return nil
	}
	return MustMarshal(snap)
}

// restore replaces the state with that of a snapshot.
func (l *Log) restore(snap *pb.Snapshot) error {
	s, err := state.Unmarshal(snap.GetData())
	if err != nil {
		return err
	}
	l.State = s
	l.Applied = snap.GetMetadata().GetIndex()
	l.sinceSnapshot = 0
	return nil
}

// compactLog keeps the stored log short.
func (m *Member) compactLog() {
	l := m.Log
	every := m.SnapshotEvery()
	if l.OfWitness() {
		return // a witness gets its snapshots with the public state
	}
	// A snapshot costs as much as a few records for each group, and must not follow every takeover.
	if l.Applied-l.snapshotIndex < every && l.sinceSnapshot < max(every, 8*uint64(len(l.State.Groups))) {
		return
	}

	term, err := l.mem.Term(l.Applied)
	if err != nil {
		return
	}
	snap := MakeSnapshot(l.Applied, term, l.State)
	if _, err := l.mem.CreateSnapshot(l.Applied, snap.GetMetadata().GetConfState(), nil); err != nil {
		return
	}

	// A follower that is a little behind still gets entries instead of a snapshot.
	keep := l.Applied - min(every, l.Applied-l.snapshotIndex)/2
	l.snapshotIndex = l.Applied
	l.sinceSnapshot = 0
	if err := l.mem.Compact(keep); err == nil {
		m.disk.store(protocol.Store{Snapshot: MustMarshal(snap), HardState: l.takeHardState(), Compact: l.Applied})
	}
}

// SnapshotEvery returns the number of entries after which the log is compacted.
func (m *Member) SnapshotEvery() uint64 { return cmp.Or(m.Options.SnapshotEvery, snapshotEvery) }

// restoring reports whether a snapshot is on its way to the disk.
func (l *Log) restoring() bool { return l.ready != nil && !raft.IsEmptySnap(l.ready.Snapshot) }
