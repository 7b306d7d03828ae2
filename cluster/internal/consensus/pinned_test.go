package consensus

import (
	"encoding/json"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config/key"
	"haven/test/repository/pinned"
)

// A node opens the log that a witness has kept for a node of an earlier version.
func TestPinnedSeals(t *testing.T) {
	ring := key.NewRing(key.Keys{key.FromSecret([key.Size]byte{1})})
	m := &Member{Context: &step.Context{Options: protocol.Options{Sealer: ring}}, identity: protocol.Identity{Lineage: "lineage"}}
	sealed := m.sealRaft(&pb.Message{Type: pb.MsgApp.Enum(), LogTerm: new(uint64(2)), Commit: new(uint64(8)),
		Entries: []*pb.Entry{{Term: new(uint64(3)), Index: new(uint64(8)), Data: []byte("entry")}}})
	snapshot := &pb.Snapshot{Data: []byte("state"), Metadata: &pb.SnapshotMetadata{Term: new(uint64(2)), Index: new(uint64(7))}}
	today, _ := json.Marshal(protocol.Handover{Snapshot: m.seal(MustMarshal(snapshot), "snapshot"),
		Entries: protocol.SealedList{sealed.GetEntries()[0].GetData()}})
	for _, line := range pinned.Samples(t, "handover.txt", []string{string(today)}) {
		var h protocol.Handover
		if err := json.Unmarshal([]byte(line), &h); err != nil {
			t.Fatalf("%v; %s", err, pinned.Advice)
		}
		msg, end, err := m.openHandover(&h)
		if err != nil || end != (api.Position{Term: 3, Index: 8}) || msg.GetCommit() != 8 ||
			string(msg.GetSnapshot().GetData()) != "state" || string(msg.GetEntries()[0].GetData()) != "entry" {
			t.Errorf("%s gives %v, which ends at %v: %v; %s", line, msg, end, err, pinned.Advice)
		}
	}
	pinned.Lines(t, "key-mark.txt", []string{protocol.KeyMark(ring)})
}
