package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// What happens to raft's output: it is stored, sent and applied, in that order.

// ProcessReady processes raft's output until there is none, or a write must finish first.
func (r *Member) ProcessReady() {
	l := r.Log
	r.skipFailedStore()
	for l != nil && l.Ready == nil && l.raw.HasReady() {
		rd := l.raw.Ready()
		if !raft.IsEmptySnap(rd.Snapshot) {
			if err := l.mem.ApplySnapshot(rd.Snapshot); err != nil {
				panic("cluster: raft gave a snapshot older than its own: " + err.Error())
			}
		}
		if !raft.IsEmptyHardState(rd.HardState) {
			_ = l.mem.SetHardState(rd.HardState) // never fails
		}
		if err := l.mem.Append(rd.Entries); err != nil {
			panic("cluster: raft gave entries that do not follow: " + err.Error())
		}
		if (!rd.MustSync || l.Applied == 0) && len(rd.Entries) == 0 && raft.IsEmptySnap(rd.Snapshot) {
			r.finishReady(&rd) // at most the commit index moved: it may be forgotten in a crash
			continue
		}
		st := protocol.Store{HardState: l.HardState()}
		for _, e := range rd.Entries {
			st.Entries = append(st.Entries, protocol.Entry{Index: e.GetIndex(), Data: MustMarshal(e)})
		}
		if !raft.IsEmptySnap(rd.Snapshot) {
			st.Snapshot = MustMarshal(rd.Snapshot)
			st.Reset = true // stored entries after the snapshot may contradict it
			if l.Applied == 0 {
				id := r.ID
				st.Identity = &id
				st.Aside = r.Heal.abandoned != nil
			}
		}
		if l.IsLeader() {
			// A leader may replicate while it writes: it counts itself only after Saved
			// (Ongaro, "Consensus", 10.2.1).
			r.sendAll(&rd)
		}
		l.Ready = &rd
		l.seq = r.Disk.store(st)
		r.skipFailedStore()
	}
}

// finishReady sends the messages of a stored Ready, and applies its committed entries.
func (r *Member) finishReady(rd *raft.Ready) {
	l := r.Log
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := l.restore(rd.Snapshot); err != nil {
			r.Fatal("the coordinator's snapshot cannot be read: " + err.Error())
			return
		}
		l.snapshotIndex = l.Applied
		r.Heal.replaced()
		r.Invalidate()
		r.appliedIndexMoved()
	}
	r.sendAll(rd)
	for _, e := range rd.CommittedEntries {
		r.applyEntry(e)
	}
	l.raw.Advance(*rd)
	r.snapshot()
}

// ResendEntries sends the voters the entries that they lack. raft does that itself, but not
// while the leader's own write is pending. Only voters that can store them get them: the
// others acknowledge nothing, and would get the same entries with every beat.
func (r *Member) ResendEntries(stores func(node string) bool) {
	l := r.Log
	first, _ := l.mem.FirstIndex() // never fails
	for _, id := range l.State.Voters {
		after := l.position(max(l.Match(id), first-1))
		if id == l.ID || after.Index >= l.Last() || !stores(l.State.NodeByID(id)) {
			continue
		}
		if entries, err := l.mem.Entries(after.Index+1, l.Last()+1, maxAppend); err == nil {
			r.sendRaft(&pb.Message{Type: pb.MsgApp.Enum(), From: new(l.ID), To: new(id), Term: new(l.Term()),
				Index: new(after.Index), LogTerm: new(after.Term), Entries: entries, Commit: new(l.Applied)})
		}
	}
}

// sendAll sends the messages of a Ready, once.
func (r *Member) sendAll(rd *raft.Ready) {
	for _, m := range rd.Messages {
		r.sendRaft(m)
	}
	rd.Messages = nil
}

// sendRaft sends one of raft's messages. It drops those that a deaf coordinator, a Bye or a
// failed disk forbids or makes useless.
func (r *Member) sendRaft(m *pb.Message) {
	to := r.Log.State.NodeByID(m.GetTo())
	if to == "" {
		to = r.Log.routes[m.GetTo()]
	}
	if to == "" || to == r.Self || r.Lead != nil && r.Lead.Deaf {
		if m.GetType() == pb.MsgSnap {
			r.Log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFailure) // raft would wait for it for ever
		}
		return
	}
	if r.Lead != nil && r.Lead.SaidBye && m.GetType() == pb.MsgHeartbeat {
		return // no heartbeats after the Bye
	}
	if n := len(m.GetEntries()); n > 0 && r.Lead != nil && m.GetEntries()[n-1].GetIndex() <= r.Lead.Unstored[to] {
		return // raft would repeat these entries with every beat until that disk works again
	}
	if r.DiskBehind() && needsDisk(m) {
		if m.GetType() == pb.MsgAppResp {
			r.Log.withheldAck = m
		}
		return
	}
	if r.IsWitness(to) && !r.Log.OfWitness() {
		m = r.sealRaft(m)
	}
	r.Send(to, protocol.Message{Raft: MustMarshal(m)})
	if m.GetType() == pb.MsgSnap {
		// Assume that it arrives; the next append shows whether it did.
		r.Log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
}

// acknowledge sends a withheld acknowledgement once the disk has caught up. The leader may
// be unable to ask again, if its own disk has failed.
func (r *Member) acknowledge() {
	if l := r.Log; l != nil && l.withheldAck != nil && !r.DiskBehind() {
		if l.withheldAck.GetTerm() == l.Term() {
			r.sendRaft(l.withheldAck)
		}
		l.withheldAck = nil
	}
}

// needsDisk reports whether a message acknowledges entries, grants a vote or requests one.
// All of these need a working disk.
func needsDisk(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return !m.GetReject()
	}
	return m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
}

func (r *Member) applyEntry(e *pb.Entry) {
	l := r.Log
	l.Applied = e.GetIndex()
	l.sinceSnapshot++
	switch e.GetType() {
	case pb.EntryConfChange:
		cc := new(pb.ConfChange)
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			panic("cluster: committed change of voters cannot be read: " + err.Error())
		}
		conf := l.raw.ApplyConfChange(cc)
		changeVoters(l.State, e.GetIndex(), cc, conf)
		r.Observer.VotersChanged()
		// Store the commit index. A sole voter that restarted believing in two voters would
		// wait for ever for its peer.
		r.storeCommitAndConfirm()
	case pb.EntryNormal:
		if len(e.GetData()) > 0 && !l.OfWitness() {
			entry, err := state.UnmarshalEntry(e.GetIndex(), e.GetData())
			if err != nil {
				r.Fatal(err.Error())
				return
			}
			if len(entry.Records) > 1 {
				l.sinceSnapshot += uint64(len(entry.Records)) // a batch takes as long to replay as that many entries
			}
			for _, n := range l.State.Apply(l.Applied, entry, r.Observer.RecordApplied) {
				r.Emit(protocol.Note{n})
			}
			r.entryApplied(entry)
		}
	}
	r.appliedIndexMoved()
}
