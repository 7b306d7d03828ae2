package consensus

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/protocol"
)

// A coordinator whose disk has failed needs a new entry to learn whether the other voters can still write.
func TestEmptyEntryDespiteAFullDisk(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.becomeLeader()
	before := n.Log.Last()
	n.DiskChanged(protocol.DiskState{Fault: "full"})
	n.ProposeEmpty()
	n.expect("has appended an entry", n.Log.Last() == before+1, true)
}

// raft stops sending entries to a follower that acknowledges none, so the leader sends the decisions itself.
func TestFollowerWithAFullDiskGetsDecisions(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.becomeLeader()
	n.receiveRaft("n2", n.Lead.Term, &pb.Message{Type: pb.MsgAppResp.Enum(), Index: new(n.Log.Last())})
	before := n.sentCount
	n.NoteFollowerDisk("n3", protocol.DiskState{Fault: "full"}, testIndex)
	n.expect("sends the missing entry", n.sentCount > before, true)
}
