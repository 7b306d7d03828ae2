package consensus

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config/key"
)

// A stolen witness has many sealed entries. It must not be able to make a log of them that no coordinator had.
func TestHandoverCannotBeRearranged(t *testing.T) {
	m := &Member{Context: &step.Context{Options: protocol.Options{Sealer: key.NewRing(key.Keys{key.New()})}}}
	sealed := func(lineage string, afterTerm, term, index uint64) []byte {
		m.identity.Lineage = lineage
		msg := &pb.Message{Type: pb.MsgApp.Enum(), LogTerm: &afterTerm, Entries: []*pb.Entry{{Term: &term, Index: &index, Data: []byte("order")}}}
		return m.sealRaft(msg).GetEntries()[0].GetData()
	}
	foreign := sealed("other", 2, 2, 6)
	five, lostSix, six, seven := sealed("own", 2, 2, 5), sealed("own", 2, 2, 6), sealed("own", 2, 3, 6), sealed("own", 3, 3, 7)
	for _, c := range []struct {
		name    string
		entries [][]byte
		ok      bool
	}{
		{"as they were", [][]byte{five, six, seven}, true},
		{"one left out", [][]byte{five, seven}, false},
		{"an old one again", [][]byte{five, six, five}, false},
		{"one that a later coordinator has replaced", [][]byte{five, lostSix, seven}, false},
		{"one of another lineage", [][]byte{five, foreign}, false},
	} {
		if _, _, err := m.openHandover(&protocol.Handover{After: api.Position{Term: 2, Index: 4}, Entries: c.entries}); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if _, _, err := m.openHandover(&protocol.Handover{Snapshot: five}); err == nil {
		t.Error("an entry passes for a snapshot")
	}
}
