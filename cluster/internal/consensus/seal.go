package consensus

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// seal encrypts and authenticates data for a witness to keep. The result can be unsealed only for the same place in
// this lineage.
func (m *Member) seal(plain []byte, place string) []byte {
	sealed, err := m.Options.Sealer.Seal(plain, []byte(m.identity.Lineage+" "+place))
	if err != nil {
		m.Fatal("cannot authenticate the cluster state for a witness: " + err.Error())
	}
	return sealed
}

// unseal undoes seal.
func (m *Member) unseal(sealed []byte, place string) ([]byte, error) {
	return m.Options.Sealer.Open(sealed, []byte(m.identity.Lineage+" "+place))
}

// unsealProto opens and decodes a sealed message of raft.
func (m *Member) unsealProto(sealed []byte, place string, into proto.Message) error {
	plain, err := m.unseal(sealed, place)
	if err != nil {
		return err
	}
	return proto.Unmarshal(plain, into)
}

// entryPlace returns the place of an entry that follows one of the given term. In raft, index and term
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
		// The commit index is sealed with the entry, as in raft: no node may have two changes of voters without knowing
		// that the first is committed.
		one := &pb.Message{Entries: []*pb.Entry{e}, Commit: new(min(msg.GetCommit(), e.GetIndex()))}
		sealed := m.seal(MustMarshal(one), entryPlace(e.GetIndex(), after))
		msg.Entries[i] = &pb.Entry{Term: e.Term, Index: e.Index, Data: sealed}
		after = e.GetTerm()
	}
	return msg
}
