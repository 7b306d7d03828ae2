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
func (r *Member) seal(plain []byte, place string) []byte {
	sealed, err := r.Options.Sealer.Seal(plain, []byte(r.ID.Lineage+" "+place))
	if err != nil {
		r.Fatal("this node cannot seal the log for a witness: " + err.Error())
	}
	return sealed
}

// unseal undoes seal.
func (r *Member) unseal(sealed []byte, place string) ([]byte, error) {
	return r.Options.Sealer.Open(sealed, []byte(r.ID.Lineage+" "+place))
}

// entryPlace is the place of an entry that follows one of the given term. In raft, index and term
// identify an entry and all before it. So only a log that a coordinator once had can be put together.
func entryPlace(index, afterTerm uint64) string {
	return fmt.Sprintf("entry %d after term %d", index, afterTerm)
}

// sealRaft returns a message of raft as a witness gets it. To a witness all entries look alike.
func (r *Member) sealRaft(m *pb.Message) *pb.Message {
	if m.GetType() != pb.MsgApp && m.GetType() != pb.MsgSnap {
		return m
	}
	m = proto.CloneOf(m)
	if m.GetType() == pb.MsgSnap {
		m.Snapshot = r.WitnessSnapshot(true, 0)
	}
	after := m.GetLogTerm()
	for i, e := range m.GetEntries() {
		// The commit index goes with it, as in raft: no node may have two changes of voters without knowing that the first is committed.
		one := &pb.Message{Entries: []*pb.Entry{e}, Commit: new(min(m.GetCommit(), e.GetIndex()))}
		m.Entries[i] = &pb.Entry{Term: e.Term, Index: e.Index, Data: r.seal(MustMarshal(one), entryPlace(e.GetIndex(), after))}
		after = e.GetTerm()
	}
	return m
}

// WitnessSnapshot returns the public part of the state, with the history after an entry. If whole is set,
// all of the state goes with it, sealed.
func (r *Member) WitnessSnapshot(whole bool, after uint64) *pb.Snapshot {
	l := r.Log
	at := l.AppliedPosition()
	p := l.State.Public(after)
	p.Witness = &state.WitnessState{StateIndex: at.Index, Introduction: r.Roster.sealedIntroduction()}
	if whole {
		p.Witness.Snapshot, p.Witness.Key = r.seal(l.newestSnapshot(), "snapshot"), protocol.KeyMark(r.Options.Sealer)
	}
	return MakeSnapshot(at.Index, at.Term, p)
}

// ReadBrief returns the state in a marshalled WitnessSnapshot.
func ReadBrief(b []byte) (*state.State, error) {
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
func (r *Member) isResponse(raw []byte) bool {
	m := new(pb.Message)
	if r.Log == nil || len(raw) > maxResponse || proto.Unmarshal(raw, m) != nil || m.GetTerm() > r.Log.Term()+maxTermJump {
		return false
	}
	switch m.GetType() {
	case pb.MsgAppResp:
		return m.GetReject() || m.GetIndex() <= r.Log.Last()
	case pb.MsgHeartbeatResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return len(m.GetContext()) == 0
	}
	return false
}

// handOverLog sends a witness's log to a node whose log ends earlier. m is a message of that node.
func (r *Member) handOverLog(m *protocol.Message, end api.Position) {
	l := r.Log
	if !l.OfWitness() || l.Ready != nil || r.IsWitness(m.From) || !end.Before(l.end()) {
		return
	}
	h := &protocol.Handover{After: l.position(min(max(m.Applied.Index, l.snapshotIndex), l.Last()))}
	if m.Applied.Index < l.snapshotIndex {
		h.Snapshot = l.State.Witness.Snapshot
	}
	if h.After.Index < l.Last() {
		entries, _ := l.mem.Entries(h.After.Index+1, l.Last()+1, ^uint64(0)) // it has all after its snapshot
		for _, e := range entries {
			h.Entries = append(h.Entries, e.GetData())
		}
	}
	r.Send(m.From, protocol.Message{Handover: h})
}

// openHandover returns a Handover as one append of raft, with the snapshot in it if there is one, and where it ends.
func (r *Member) openHandover(h *protocol.Handover) (m *pb.Message, end api.Position, err error) {
	open := func(sealed []byte, place string, into proto.Message) {
		plain, failed := r.unseal(sealed, place)
		err = errors.Join(failed, proto.Unmarshal(plain, into))
	}
	m = &pb.Message{Type: pb.MsgApp.Enum()}
	end = h.After
	if h.Snapshot != nil {
		m.Snapshot = new(pb.Snapshot)
		open(h.Snapshot, "snapshot", m.Snapshot)
		end = api.Position{m.Snapshot.GetMetadata().GetTerm(), m.Snapshot.GetMetadata().GetIndex()}
	}
	m.LogTerm = new(end.Term)
	m.Index = new(end.Index)
	for i := 0; i < len(h.Entries) && err == nil; i++ {
		one := new(pb.Message)
		open(h.Entries[i], entryPlace(end.Index+1, end.Term), one)
		for _, e := range one.GetEntries() {
			m.Entries, m.Commit, end = append(m.Entries, e), new(max(m.GetCommit(), one.GetCommit())), api.Position{e.GetTerm(), e.GetIndex()}
		}
	}
	return m, end, err
}

// TakeHandover takes a witness's log if that is newer by raft's rule for votes. It then has every
// entry that this node has helped to commit.
func (r *Member) TakeHandover(m *protocol.Message) {
	l := r.Log
	r.ProcessReady()
	if !l.HasState() || l.OfWitness() || l.IsLeader() || l.Ready != nil || r.DiskBusy() {
		return // the witness repeats it
	}
	log, end, err := r.openHandover(m.Handover)
	if err != nil {
		r.WaitReason.explain(r.Context, "the witness %s offers a log that no node has sealed with the present key: it is ignored", m.From)
		return
	}
	if log.Snapshot == nil && len(log.Entries) == 0 || !l.end().Before(end) {
		return
	}
	if err := l.adopt(log, end); err != nil {
		r.Fatal(err.Error())
		return
	}
	r.ProcessReady()
	if l.end() == end {
		r.Elect.tookLog()
	}
}

// adopt gives raft the result of openHandover, as if from a leader that is gone again at once.
func (l *Log) adopt(m *pb.Message, end api.Position) (err error) {
	term := max(l.Term(), end.Term)
	if term > end.Term && slices.ContainsFunc(m.Entries, l.conflictsWith) {
		term++ // the coordinator of this term may count on the entries that are replaced
	}
	m.From = new(uint64(nobody))
	m.To = new(l.ID)
	m.Term = &term
	in := incoming{Message: m}
	if l.contradicts(in) {
		return nil
	}
	defer l.forgetLeader()
	if m.Snapshot != nil {
		err = l.step(incoming{Message: &pb.Message{Type: pb.MsgSnap.Enum(), From: m.From, To: m.To, Term: m.Term, Snapshot: m.Snapshot}})
	}
	l.skipCommitted(in)
	return errors.Join(err, l.step(in))
}

// conflictsWith reports whether this log has another entry in the place of e.
func (l *Log) conflictsWith(e *pb.Entry) bool {
	term, err := l.mem.Term(e.GetIndex())
	return err == nil && term != e.GetTerm()
}
