package consensus

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// seal seals a text for one place in this lineage.
func (m *Member) seal(plain []byte, place string) []byte {
	sealed, err := m.Options.Sealer.Seal(plain, []byte(m.identity.Lineage+" "+place))
	if err != nil {
		m.Fatal("this node cannot seal the log for a witness: " + err.Error())
	}
	return sealed
}

// unseal undoes seal.
func (m *Member) unseal(sealed []byte, place string) ([]byte, error) {
	return m.Options.Sealer.Open(sealed, []byte(m.identity.Lineage+" "+place))
}

// entryPlace is the place of an entry that follows one of the given term. In raft, index and term
// identify an entry and all before it. So only a log that a coordinator once had can be put together.
func entryPlace(index, afterTerm uint64) string {
	return fmt.Sprintf("entry %d after term %d", index, afterTerm)
}

// sealRaft returns a message of raft as a witness gets it. To a witness all entries look alike.
func (m *Member) sealRaft(msg *pb.Message) *pb.Message {
	if msg.GetType() != pb.MsgApp && msg.GetType() != pb.MsgSnap {
		return msg
	}
	msg = proto.CloneOf(msg)
	if msg.GetType() == pb.MsgSnap {
		msg.Snapshot = m.witnessSnapshot(true, 0)
	}
	after := msg.GetLogTerm()
	for i, e := range msg.GetEntries() {
		// The commit index goes with it, as in raft: no node may have two changes of voters without knowing that the first is committed.
		one := &pb.Message{Entries: []*pb.Entry{e}, Commit: new(min(msg.GetCommit(), e.GetIndex()))}
		msg.Entries[i] = &pb.Entry{Term: e.Term, Index: e.Index, Data: m.seal(MustMarshal(one), entryPlace(e.GetIndex(), after))}
		after = e.GetTerm()
	}
	return msg
}

// witnessSnapshot returns the public part of the state, with the history after an entry. If whole is set,
// all of the state goes with it, sealed.
func (m *Member) witnessSnapshot(whole bool, after uint64) *pb.Snapshot {
	l := m.Log
	at := l.appliedPosition()
	p := l.State.Public(after)
	p.Witness = &state.WitnessState{StateIndex: at.Index, Introduction: m.roster.sealedIntroduction()}
	if whole {
		p.Witness.Snapshot, p.Witness.Key = m.seal(l.newestSnapshot(), "snapshot"), protocol.KeyMark(m.Options.Sealer)
	}
	return MakeSnapshot(at.Index, at.Term, p)
}

// DecodePublicState returns the state in a marshalled witnessSnapshot.
func DecodePublicState(b []byte) (*state.State, error) {
	snap := new(pb.Snapshot)
	if err := proto.Unmarshal(b, snap); err != nil {
		return nil, err
	}
	s, err := snapshotState(snap)
	if err == nil && s.Witness == nil {
		return nil, errors.New("it is not meant for a witness")
	}
	return s, err
}

// maxTermJump is how far a witness may raise a node's term at once. A term that overflows would end all elections.
const maxTermJump = 1 << 20

// maxResponse is more than the bytes of any response. Decoded, a long message could take fifty times its size.
const maxResponse = 256

// isResponse reports whether a message of raft is a follower's or a voter's response.
func (m *Member) isResponse(raw []byte) bool {
	msg := new(pb.Message)
	if m.Log == nil || len(raw) > maxResponse || proto.Unmarshal(raw, msg) != nil || msg.GetTerm() > m.Log.Term()+maxTermJump {
		return false
	}
	switch msg.GetType() {
	case pb.MsgAppResp:
		return msg.GetReject() || msg.GetIndex() <= m.Log.Last()
	case pb.MsgHeartbeatResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return len(msg.GetContext()) == 0
	}
	return false
}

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
