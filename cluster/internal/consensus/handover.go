package consensus

import (
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A witness may have entries that no surviving node has. It cannot lead, and raft would not let it vote for a node
// with an older log. So it hands its sealed log over to that node, which can then be elected.

// handOverLog sends a witness's log to a node whose log ends earlier. msg is a message of that node.
func (m *Member) handOverLog(msg *protocol.Message, end api.Position) {
	l := m.Log
	if !l.OfWitness() || l.ready != nil || m.IsWitness(msg.From) || !end.Before(l.end()) {
		return
	}
	h := &protocol.Handover{After: l.position(min(max(msg.Applied.Index, l.snapshotIndex), l.Last()))}
	if msg.Applied.Index < l.snapshotIndex {
		h.Snapshot = l.State.Witness.Snapshot
	}
	if h.After.Index < l.Last() {
		entries, _ := l.mem.Entries(h.After.Index+1, l.Last()+1, math.MaxUint64) // the log has all entries after its snapshot
		for _, e := range entries {
			h.Entries = append(h.Entries, e.GetData())
		}
	}
	m.Send(msg.From, protocol.Message{Handover: h})
}

// openHandover returns a Handover as one append of raft, including the snapshot if there is one, and the position at
// which the witness's log ends.
func (m *Member) openHandover(h *protocol.Handover) (msg *pb.Message, end api.Position, err error) {
	msg = &pb.Message{Type: pb.MsgApp.Enum()}
	end = h.After
	if h.Snapshot != nil {
		msg.Snapshot = new(pb.Snapshot)
		if err := m.unsealProto(h.Snapshot, "snapshot", msg.Snapshot); err != nil {
			return nil, end, err
		}
		meta := msg.Snapshot.GetMetadata()
		end = api.Position{Term: meta.GetTerm(), Index: meta.GetIndex()}
	}
	msg.LogTerm = new(end.Term)
	msg.Index = new(end.Index)

	for _, sealed := range h.Entries {
		one := new(pb.Message)
		if err := m.unsealProto(sealed, entryPlace(end.Index+1, end.Term), one); err != nil {
			return nil, end, err
		}
		for _, e := range one.GetEntries() {
			msg.Entries = append(msg.Entries, e)
			msg.Commit = new(max(msg.GetCommit(), one.GetCommit()))
			end = api.Position{Term: e.GetTerm(), Index: e.GetIndex()}
		}
	}
	return msg, end, nil
}

// handleHandover takes a witness's log if that log is newer by raft's rule for votes. A newer log has every
// entry that this node has helped to commit.
func (m *Member) handleHandover(msg *protocol.Message) {
	l := m.Log
	m.ProcessReady()
	if !l.HasState() || l.OfWitness() || l.IsLeader() {
		return
	}
	if m.writePending() {
		return // the witness repeats the Handover
	}

	log, end, err := m.openHandover(msg.Handover)
	if err != nil {
		m.setWaitReason("ignoring the cluster state offered by witness %s: no node has authenticated it with the current key", msg.From)
		return
	}
	empty := log.Snapshot == nil && len(log.Entries) == 0
	if empty || !l.end().Before(end) {
		return
	}
	if err := l.adopt(log, end); err != nil {
		m.Fatal(err.Error())
		return
	}
	m.ProcessReady()
	if l.end() == end {
		m.election.lastCampaign = clock.Instant{} // the witness will now vote for this node, so ask at once
	}
}

// adopt gives raft the result of openHandover, as if from a leader that is gone again at once.
func (l *Log) adopt(msg *pb.Message, end api.Position) (err error) {
	term := max(l.Term(), end.Term)
	if term > end.Term && slices.ContainsFunc(msg.Entries, l.conflictsWith) {
		term++ // the coordinator of this term may count on the entries that are replaced
	}
	msg.From = new(uint64(unusedID))
	msg.To = new(l.ID)
	msg.Term = &term
	in := incoming{Message: msg}
	if l.contradicts(in) {
		return nil
	}

	defer l.forgetLeader()
	if msg.Snapshot != nil {
		snap := &pb.Message{Type: pb.MsgSnap.Enum(), From: msg.From, To: msg.To, Term: msg.Term, Snapshot: msg.Snapshot}
		err = l.step(incoming{Message: snap})
	}
	l.skipCommitted(in)
	return errors.Join(err, l.step(in))
}

// conflictsWith reports whether this log has another entry in the place of e.
func (l *Log) conflictsWith(e *pb.Entry) bool {
	term, err := l.mem.Term(e.GetIndex())
	return err == nil && term != e.GetTerm()
}
