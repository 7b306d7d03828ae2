package consensus

import (
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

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
		entries, _ := l.mem.Entries(h.After.Index+1, l.Last()+1, ^uint64(0)) // it has all after its snapshot
		for _, e := range entries {
			h.Entries = append(h.Entries, e.GetData())
		}
	}
	m.Send(msg.From, protocol.Message{Handover: h})
}

// openHandover returns a Handover as one append of raft, with the snapshot in it if there is one, and where it ends.
func (m *Member) openHandover(h *protocol.Handover) (msg *pb.Message, end api.Position, err error) {
	open := func(sealed []byte, place string, into proto.Message) {
		plain, failed := m.unseal(sealed, place)
		err = errors.Join(failed, proto.Unmarshal(plain, into))
	}
	msg = &pb.Message{Type: pb.MsgApp.Enum()}
	end = h.After
	if h.Snapshot != nil {
		msg.Snapshot = new(pb.Snapshot)
		open(h.Snapshot, "snapshot", msg.Snapshot)
		end = api.Position{msg.Snapshot.GetMetadata().GetTerm(), msg.Snapshot.GetMetadata().GetIndex()}
	}
	msg.LogTerm = new(end.Term)
	msg.Index = new(end.Index)
	for i := 0; i < len(h.Entries) && err == nil; i++ {
		one := new(pb.Message)
		open(h.Entries[i], entryPlace(end.Index+1, end.Term), one)
		for _, e := range one.GetEntries() {
			msg.Entries, msg.Commit, end = append(msg.Entries, e), new(max(msg.GetCommit(), one.GetCommit())), api.Position{e.GetTerm(), e.GetIndex()}
		}
	}
	return msg, end, err
}

// handleHandover takes a witness's log if that is newer by raft's rule for votes. It then has every
// entry that this node has helped to commit.
func (m *Member) handleHandover(msg *protocol.Message) {
	l := m.Log
	m.ProcessReady()
	if !l.HasState() || l.OfWitness() || l.IsLeader() || l.ready != nil || m.DiskBusy() {
		return // the witness repeats it
	}
	log, end, err := m.openHandover(msg.Handover)
	if err != nil {
		m.waitReason.set(m.Context, "the witness %s offers a log that no node has sealed with the present key: it is ignored", msg.From)
		return
	}
	if log.Snapshot == nil && len(log.Entries) == 0 || !l.end().Before(end) {
		return
	}
	if err := l.adopt(log, end); err != nil {
		m.Fatal(err.Error())
		return
	}
	m.ProcessReady()
	if l.end() == end {
		m.election.handoverTaken()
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
		err = l.step(incoming{Message: &pb.Message{Type: pb.MsgSnap.Enum(), From: msg.From, To: msg.To, Term: msg.Term, Snapshot: msg.Snapshot}})
	}
	l.skipCommitted(in)
	return errors.Join(err, l.step(in))
}

// conflictsWith reports whether this log has another entry in the place of e.
func (l *Log) conflictsWith(e *pb.Entry) bool {
	term, err := l.mem.Term(e.GetIndex())
	return err == nil && term != e.GetTerm()
}
