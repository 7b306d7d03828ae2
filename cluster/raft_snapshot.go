package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Snapshots: of the first state, for a follower, and to keep the stored log short.

// snapshotEvery is the default of Options.SnapshotEvery.
const snapshotEvery = 500

// raftStorage is raft's view of the log. It makes snapshots on demand, so they have the current
// voters. An old snapshot would bring back a removed voter. So the memory keeps no data of its own snapshots.
type raftStorage struct {
	*raft.MemoryStorage
	l *raftLog
}

func (s raftStorage) Snapshot() (*pb.Snapshot, error) {
	l := s.l
	term, err := l.mem.Term(l.applied)
	if err != nil || l.applied == 0 { // a received one is on its way to the disk, or there is none
		return s.MemoryStorage.Snapshot()
	}
	return makeSnapshot(l.applied, term, l.state), nil
}

func makeSnapshot(index, term uint64, s *state) *pb.Snapshot {
	return &pb.Snapshot{
		Data: s.marshal(),
		Metadata: &pb.SnapshotMetadata{
			Index: proto.Uint64(index), Term: proto.Uint64(term),
			ConfState: &pb.ConfState{Voters: slices.Clone(s.Voters), Learners: slices.Clone(s.Learners)},
		},
	}
}

// firstStored returns the store's content at the start of a lineage: a snapshot of a first or
// forked state, at index and term.
func firstStored(id Identity, s *state, index, term uint64) Stored {
	vote := uint64(0)
	if len(s.Voters) == 1 {
		vote = id.RaftID
	}
	return Stored{Identity: id, Snapshot: mustMarshal(makeSnapshot(index, term, s)),
		HardState: mustMarshal(&pb.HardState{Term: proto.Uint64(term), Commit: proto.Uint64(index), Vote: proto.Uint64(vote)})}
}

// readFirst decodes the first state of a lineage from a Form.
func readFirst(data []byte) (*state, error) {
	snap := new(pb.Snapshot)
	if err := proto.Unmarshal(data, snap); err != nil {
		return nil, fmt.Errorf("read the first state: %w", err)
	}
	if snap.GetMetadata().GetIndex() != 1 {
		return nil, errors.New("read the first state: something has been decided since")
	}
	return snapshotState(snap)
}

func snapshotState(snap *pb.Snapshot) (*state, error) {
	s, err := unmarshalState(snap.GetData())
	if err != nil {
		return nil, err
	}
	conf := snap.GetMetadata().GetConfState()
	s.Voters, s.Learners = slices.Clone(conf.GetVoters()), slices.Clone(conf.GetLearners())
	return s, nil
}

// newestSnapshot returns the current state as a marshalled snapshot, or nil.
func (l *raftLog) newestSnapshot() []byte {
	snap, err := raftStorage{l.mem, l}.Snapshot()
	if err != nil {
		return nil
	}
	return mustMarshal(snap)
}

func (l *raftLog) restore(snap *pb.Snapshot) error {
	s, err := snapshotState(snap)
	if err != nil {
		return err
	}
	l.state, l.applied, l.sinceSnapshot = s, snap.GetMetadata().GetIndex(), 0
	return nil
}

// snapshot keeps the stored log short.
func (r *replica) snapshot() {
	l := r.log
	every := r.snapshotEvery()
	if l.ofWitness() {
		return // it gets its snapshots in briefs
	}
	// A snapshot costs as much as a few records for each group, and must not follow every takeover.
	if l.applied-l.snapshotIndex < every && l.sinceSnapshot < max(every, 8*uint64(len(l.state.Groups))) {
		return
	}
	term, err := l.mem.Term(l.applied)
	if err != nil {
		return
	}
	snap := makeSnapshot(l.applied, term, l.state)
	if _, err := l.mem.CreateSnapshot(l.applied, snap.GetMetadata().GetConfState(), nil); err != nil {
		return
	}
	// A follower that is a little behind still gets entries instead of a snapshot.
	keep := l.applied - min(every, l.applied-l.snapshotIndex)/2
	l.snapshotIndex, l.sinceSnapshot = l.applied, 0
	if l.mem.Compact(keep) == nil {
		r.disk.store(Store{Snapshot: mustMarshal(snap), HardState: l.hardState(), Compact: l.applied})
	}
}

func (r *replica) snapshotEvery() uint64 { return cmp.Or(r.opts.SnapshotEvery, snapshotEvery) }

// storeBrief stores the state of a witness as its snapshot, and drops the entries up to compact.
func (r *replica) storeBrief(compact uint64) {
	l := r.log
	at := l.position(l.snapshotIndex)
	st := Store{Snapshot: mustMarshal(makeSnapshot(at.Index, at.Term, l.state)), HardState: l.hardState(), Compact: compact}
	r.disk.after(st, func() { r.observer.contactNow(true) })
}

// restoring reports whether a snapshot is on its way to the disk.
func (l *raftLog) restoring() bool { return l.ready != nil && !raft.IsEmptySnap(l.ready.Snapshot) }
