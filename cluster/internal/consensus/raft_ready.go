package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/protocol"
)

// What happens to raft's output: it is stored, sent and applied, in that order.

// ProcessReady processes raft's output until there is none, or a write must finish first.
func (m *Member) ProcessReady() {
	l := m.Log
	m.skipFailedStore()
	for l != nil && l.ready == nil && l.raw.HasReady() {
		rd := l.raw.Ready()
		l.appendToMemory(&rd)
		hasData := len(rd.Entries) > 0 || !raft.IsEmptySnap(rd.Snapshot)
		needsWrite := hasData || rd.MustSync && l.Applied > 0
		if !needsWrite {
			m.finishReady(&rd) // at most the commit index moved, which a crash may safely lose
			continue
		}

		st := m.storeFor(&rd)
		if l.IsLeader() {
			// A leader may replicate while it writes: it counts itself only after Saved
			// (Ongaro, "Consensus", 10.2.1).
			m.sendAll(&rd)
		}
		l.ready = &rd
		l.seq = m.disk.store(st)
		m.skipFailedStore()
	}
}

// appendToMemory adds a Ready to the storage that raft reads.
func (l *Log) appendToMemory(rd *raft.Ready) {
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
}

// storeFor prepares the write that makes a Ready durable. The first snapshot of a lineage also replaces the identity.
func (m *Member) storeFor(rd *raft.Ready) protocol.Store {
	l := m.Log
	st := protocol.Store{HardState: l.takeHardState(), Entries: entriesToStore(rd)}
	if !raft.IsEmptySnap(rd.Snapshot) {
		st.Snapshot = MustMarshal(rd.Snapshot)
		st.Reset = true // stored entries after the snapshot may contradict it
		if l.Applied == 0 {
			id := m.identity
			st.Identity = &id
			st.Aside = m.healer.abandoned != nil
		}
	}
	return st
}

// entriesToStore returns the new entries of a Ready in the format of the store.
func entriesToStore(rd *raft.Ready) (entries []protocol.Entry) {
	for _, e := range rd.Entries {
		entries = append(entries, protocol.Entry{Index: e.GetIndex(), Data: MustMarshal(e)})
	}
	return entries
}

// electAlone makes a sole voter raft's leader, in memory only, and returns the first entry of its term. The caller
// must store that entry and the hard state before it uses the log. Messages to learners are dropped; raft repeats them.
func (l *Log) electAlone() (entries []protocol.Entry) {
	l.campaign()
	for len(entries) == 0 && l.raw.HasReady() {
		rd := l.raw.Ready()
		l.appendToMemory(&rd)
		entries = entriesToStore(&rd)
		l.raw.Advance(rd)
	}
	return entries
}

// finishReady sends the messages of a stored Ready, and applies its committed entries.
func (m *Member) finishReady(rd *raft.Ready) {
	l := m.Log
	if !raft.IsEmptySnap(rd.Snapshot) {
		old := l.State
		if err := l.restore(rd.Snapshot); err != nil {
			m.Fatal("cannot read the coordinator's snapshot: " + err.Error())
			return
		}
		if old != nil && !l.OfWitness() { // members that were restored may have replaced entries, and compacted their log since
			m.healer.keepRequests(l.State.LostRequests(old.Requests()))
		}
		l.snapshotIndex = l.Applied
		m.healer.abandoned = nil // the snapshot has replaced the abandoned log in the store
		m.Invalidate()
		m.appliedIndexMoved()
	}
	m.sendAll(rd)
	for _, e := range rd.CommittedEntries {
		m.applyEntry(e)
	}
	l.raw.Advance(*rd)
	m.compactLog()
}

// ResendEntries sends the voters the entries that they are missing, or a snapshot. raft does that itself, but not
// while the leader's own write is pending. Only voters with a working disk get the entries: the
// others acknowledge nothing, and would get the same entries with every heartbeat.
func (m *Member) ResendEntries(stores func(node string) bool) {
	l := m.Log
	first, _ := l.mem.FirstIndex() // never fails
	for _, id := range l.State.Voters {
		if id == l.ID || !stores(l.State.NodeByID(id)) {
			continue
		}
		if l.Match(id) < first-1 { // the entries that the voter is missing may have been compacted
			snap := MakeSnapshot(l.Applied, l.appliedPosition().Term, l.State)
			m.sendRaft(&pb.Message{Type: pb.MsgSnap.Enum(), From: new(l.ID), To: new(id), Term: new(l.Term()), Snapshot: snap})
			continue
		}
		m.sendEntries(id, l.Match(id))
	}
}

// sendEntries sends a follower the entries after index, if there are any. It bypasses raft's flow control.
func (m *Member) sendEntries(id, index uint64) {
	l := m.Log
	first, _ := l.mem.FirstIndex() // never fails
	after := l.position(max(index, first-1))
	if after.Index >= l.Last() {
		return
	}
	if entries, err := l.mem.Entries(after.Index+1, l.Last()+1, maxAppend); err == nil {
		m.sendRaft(&pb.Message{Type: pb.MsgApp.Enum(), From: new(l.ID), To: new(id), Term: new(l.Term()),
			Index: new(after.Index), LogTerm: new(after.Term), Entries: entries, Commit: new(l.Applied)})
	}
}

// AnnounceCommit tells the voters this leader's commit index. raft does that itself, but not while the leader's own
// write is pending.
func (m *Member) AnnounceCommit() {
	l := m.Log
	if !l.IsLeader() {
		return // raft may already be in another leader's term
	}
	commit := l.position(l.Committed())
	for _, id := range l.State.Voters {
		m.sendRaft(&pb.Message{Type: pb.MsgApp.Enum(), From: new(l.ID), To: new(id), Term: new(l.Term()),
			Index: new(commit.Index), LogTerm: new(commit.Term), Commit: new(commit.Index)})
	}
}

// repeatVoteRequests sends this candidate's requests again, which raft never does. A voter that has already
// stored its vote repeats it without a write.
func (m *Member) repeatVoteRequests() {
	l := m.Log
	end := l.end()
	for _, id := range l.State.Voters {
		m.sendRaft(&pb.Message{Type: pb.MsgVote.Enum(), From: new(l.ID), To: new(id), Term: new(l.Term()),
			Index: new(end.Index), LogTerm: new(end.Term)})
	}
}

// sendAll sends the messages of a Ready, once.
func (m *Member) sendAll(rd *raft.Ready) {
	for _, msg := range rd.Messages {
		m.sendRaft(msg)
	}
	rd.Messages = nil
}

// sendRaft sends one of raft's messages. A message is dropped if it is forbidden or useless, because this
// coordinator hears no majority or has resigned, or because a disk has failed.
func (m *Member) sendRaft(msg *pb.Message) {
	to := m.Log.State.NodeByID(msg.GetTo())
	if to == "" {
		to = m.Log.routes[msg.GetTo()]
	}
	noMajority := m.Lead != nil && m.Lead.NoMajority
	if to == "" || to == m.Self || noMajority {
		if msg.GetType() == pb.MsgSnap {
			m.Log.raw.ReportSnapshot(msg.GetTo(), raft.SnapshotFailure) // raft would wait for the outcome for ever
		}
		return
	}
	if m.Lead != nil && m.Lead.Resigned && msg.GetType() == pb.MsgHeartbeat {
		return // no heartbeats after the Leave
	}
	if n := len(msg.GetEntries()); n > 0 && m.Lead != nil && msg.GetEntries()[n-1].GetIndex() <= m.Lead.unstored[to] {
		return // raft would repeat these entries with every heartbeat until that disk works again
	}
	if m.DiskBehind() && needsDisk(msg) {
		if msg.GetType() == pb.MsgAppResp {
			m.Log.withheldAck = msg
		}
		return
	}

	if m.IsWitness(to) && !m.Log.OfWitness() {
		msg = m.sealRaft(msg)
	}
	m.Send(to, protocol.Message{Raft: MustMarshal(msg)})
	if msg.GetType() == pb.MsgSnap {
		// Assume that the snapshot arrives; the next append shows whether it did.
		m.Log.raw.ReportSnapshot(msg.GetTo(), raft.SnapshotFinish)
	}
}

// sendWithheldAck sends a withheld acknowledgement once the disk has caught up. The leader may
// be unable to ask again, if its own disk has failed.
func (m *Member) sendWithheldAck() {
	l := m.Log
	if l == nil || l.withheldAck == nil || m.DiskBehind() {
		return
	}
	if l.withheldAck.GetTerm() == l.Term() {
		m.sendRaft(l.withheldAck)
	}
	l.withheldAck = nil
}

// needsDisk reports whether a message acknowledges entries, grants a vote or requests one.
// All of these need a working disk.
func needsDisk(msg *pb.Message) bool {
	switch msg.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return !msg.GetReject()
	}
	return msg.GetType() == pb.MsgVote || msg.GetType() == pb.MsgPreVote
}
