package cluster

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A witness keeps the log without being able to read or write it (docs/internals/log.md). The nodes' own
// logs are plain. They seal whatever they send to a witness, and open what it hands back.

// Sealer encrypts and authenticates with a key that only nodes have. A text opens only with the context
// that it was sealed with. Seal is deterministic, so another result means another key.
type Sealer interface {
	Seal(plain, context []byte) ([]byte, error)
	Open(sealed, context []byte) ([]byte, error)
}

// seal seals a text for one place in this lineage.
func (r *replica) seal(plain []byte, place string) []byte {
	sealed, err := r.opts.Sealer.Seal(plain, []byte(r.id.Lineage+" "+place))
	if err != nil {
		r.fatal("this node cannot seal the log for a witness: " + err.Error())
	}
	return sealed
}

// unseal undoes seal.
func (r *replica) unseal(sealed []byte, place string) ([]byte, error) {
	return r.opts.Sealer.Open(sealed, []byte(r.id.Lineage+" "+place))
}

// KeyMark names the key that a Sealer uses now; see NodeStatus.SealedWith. It is empty if the Sealer cannot seal.
func KeyMark(s Sealer) string {
	mark, _ := s.Seal(nil, []byte("key"))
	return hex.EncodeToString(mark[:min(len(mark), 6)])
}

// entryPlace is the place of an entry that follows one of the given term. In raft, index and term
// identify an entry and all before it. So only a log that a coordinator once had can be put together.
func entryPlace(index, afterTerm uint64) string {
	return fmt.Sprintf("entry %d after term %d", index, afterTerm)
}

// sealRaft returns a message of raft as a witness gets it. To a witness all entries look alike.
func (r *replica) sealRaft(m *pb.Message) *pb.Message {
	if m.GetType() != pb.MsgApp && m.GetType() != pb.MsgSnap {
		return m
	}
	m = proto.CloneOf(m)
	if m.GetType() == pb.MsgSnap {
		m.Snapshot = r.witnessSnapshot(true, 0)
	}
	after := m.GetLogTerm()
	for i, e := range m.GetEntries() {
		// The commit index goes with it, as in raft: no node may have two changes of voters without knowing that the first is committed.
		one := &pb.Message{Entries: []*pb.Entry{e}, Commit: new(min(m.GetCommit(), e.GetIndex()))}
		m.Entries[i] = &pb.Entry{Term: e.Term, Index: e.Index, Data: r.seal(mustMarshal(one), entryPlace(e.GetIndex(), after))}
		after = e.GetTerm()
	}
	return m
}

// witnessSnapshot returns the public part of the state, with the history after an entry. If whole is set,
// all of the state goes with it, sealed.
func (r *replica) witnessSnapshot(whole bool, after uint64) *pb.Snapshot {
	l := r.log
	at, p := l.appliedPosition(), l.state.public(after)
	p.Witness = &witnessState{Briefed: at.Index, Introduction: r.roster.sealedIntroduction()}
	if whole {
		p.Witness.Snapshot, p.Witness.Key = r.seal(l.newestSnapshot(), "snapshot"), KeyMark(r.opts.Sealer)
	}
	return makeSnapshot(at.Index, at.Term, p)
}

// readBrief returns the state in a marshalled witnessSnapshot.
func readBrief(b []byte) (*state, error) {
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
func (r *replica) isResponse(raw []byte) bool {
	m := new(pb.Message)
	if r.log == nil || len(raw) > maxResponse || proto.Unmarshal(raw, m) != nil || m.GetTerm() > r.log.term()+maxTermJump {
		return false
	}
	switch m.GetType() {
	case pb.MsgAppResp:
		return m.GetReject() || m.GetIndex() <= r.log.last()
	case pb.MsgHeartbeatResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return len(m.GetContext()) == 0
	}
	return false
}

// Handover is a witness's log, for a node that has less. A witness is never elected, so this is how its
// entries reach the next coordinator.
type Handover struct {
	Snapshot []byte     `json:"s,omitempty"` // sealed; only if the node lacks entries that the witness no longer has
	After    Position   `json:"a"`           // the entry before the first
	Entries  sealedList `json:"e,omitempty"`
}

// sealedList has sealed texts. In JSON it is one string of words in base64, so that it passes DecodeWitnessPacket.
type sealedList [][]byte

// minSealedWord is less than the length of any of these words. It bounds the memory that a list takes.
const minSealedWord = 16

// MarshalText implements encoding.TextMarshaler.
func (l sealedList) MarshalText() (text []byte, _ error) {
	for _, sealed := range l {
		text = append(base64.StdEncoding.AppendEncode(text, sealed), ' ')
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *sealedList) UnmarshalText(text []byte) error {
	for word := range bytes.FieldsSeq(text) {
		sealed, err := base64.StdEncoding.AppendDecode(nil, word)
		if err != nil || len(word) < minSealedWord {
			return errors.New("an entry is not sealed")
		}
		*l = append(*l, sealed)
	}
	return nil
}

// handOverLog sends a witness's log to a node whose log ends earlier. m is a message of that node.
func (r *replica) handOverLog(m *Message, end Position) {
	l := r.log
	if !l.ofWitness() || l.ready != nil || r.isWitness(m.From) || !end.before(l.end()) {
		return
	}
	h := &Handover{After: l.position(min(max(m.Applied.Index, l.snapshotIndex), l.last()))}
	if m.Applied.Index < l.snapshotIndex {
		h.Snapshot = l.state.Witness.Snapshot
	}
	if h.After.Index < l.last() {
		entries, _ := l.mem.Entries(h.After.Index+1, l.last()+1, ^uint64(0)) // it has all after its snapshot
		for _, e := range entries {
			h.Entries = append(h.Entries, e.GetData())
		}
	}
	r.send(m.From, Message{Handover: h})
}

// openHandover returns a Handover as one append of raft, with the snapshot in it if there is one, and where it ends.
func (r *replica) openHandover(h *Handover) (m *pb.Message, end Position, err error) {
	open := func(sealed []byte, place string, into proto.Message) {
		plain, failed := r.unseal(sealed, place)
		err = errors.Join(failed, proto.Unmarshal(plain, into))
	}
	m, end = &pb.Message{Type: pb.MsgApp.Enum()}, h.After
	if h.Snapshot != nil {
		m.Snapshot = new(pb.Snapshot)
		open(h.Snapshot, "snapshot", m.Snapshot)
		end = Position{m.Snapshot.GetMetadata().GetTerm(), m.Snapshot.GetMetadata().GetIndex()}
	}
	m.LogTerm, m.Index = new(end.Term), new(end.Index)
	for i := 0; i < len(h.Entries) && err == nil; i++ {
		one := new(pb.Message)
		open(h.Entries[i], entryPlace(end.Index+1, end.Term), one)
		for _, e := range one.GetEntries() {
			m.Entries, m.Commit, end = append(m.Entries, e), new(max(m.GetCommit(), one.GetCommit())), Position{e.GetTerm(), e.GetIndex()}
		}
	}
	return m, end, err
}

// takeHandover takes a witness's log if that is newer by raft's rule for votes. It then has every
// entry that this node has helped to commit.
func (r *replica) takeHandover(m *Message) {
	l := r.log
	r.processReady()
	if !l.hasState() || l.ofWitness() || l.isLeader() || l.ready != nil || r.disk.busy() {
		return // the witness repeats it
	}
	log, end, err := r.openHandover(m.Handover)
	if err != nil {
		r.waitReason.explain(r.step, "the witness %s offers a log that no node has sealed with the present key: it is ignored", m.From)
		return
	}
	if log.Snapshot == nil && len(log.Entries) == 0 || !l.end().before(end) {
		return
	}
	if err := l.adopt(log, end); err != nil {
		r.fatal(err.Error())
		return
	}
	if r.processReady(); l.end() == end {
		r.elect.tookLog()
	}
}

// adopt gives raft the result of openHandover, as if from a leader that is gone again at once.
func (l *raftLog) adopt(m *pb.Message, end Position) (err error) {
	term := max(l.term(), end.Term)
	if term > end.Term && slices.ContainsFunc(m.Entries, l.conflictsWith) {
		term++ // the coordinator of this term may count on the entries that are replaced
	}
	m.From, m.To, m.Term = new(uint64(nobody)), new(l.id), &term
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
func (l *raftLog) conflictsWith(e *pb.Entry) bool {
	term, err := l.mem.Term(e.GetIndex())
	return err == nil && term != e.GetTerm()
}
