package consensus

import (
	"encoding/json"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/state"
)

// Changes of the voters, as raft's ConfChange.

// RoleChange is the new role of a raft id.
type RoleChange = pb.ConfChangeType

// The roles that ProposeChange can give.
const (
	ToVoter   = pb.ConfChangeAddNode
	ToLearner = pb.ConfChangeAddLearnerNode
	ToRemoved = pb.ConfChangeRemoveNode
)

// ProposeChange offers a change of one voter. Raft refuses a second change while
// the first is not applied.
func (m *Member) ProposeChange(to RoleChange, id uint64, node string) bool {
	ctx, err := json.Marshal(ChangeContext{Node: node})
	if err != nil {
		panic("cluster: a change is always marshallable: " + err.Error())
	}
	change := &pb.ConfChange{Type: to.Enum(), NodeId: new(id), Context: ctx}
	return m.Log.raw.ProposeConfChange(change) == nil
}

// ChangeContext is the context of a raft ConfChange.
type ChangeContext struct {
	Node string `json:"n"`
}

// changeVoters applies a change of voters to s. The change need not be committed.
func changeVoters(s *state.State, index uint64, cc *pb.ConfChange) {
	var ctx ChangeContext
	_ = json.Unmarshal(cc.GetContext(), &ctx) // raft applies the change even if it names no node
	s.ApplyVoterChange(index, state.VoterChange{
		ID:      cc.GetNodeId(),
		Node:    ctx.Node,
		Voter:   cc.GetType() == ToVoter,
		Learner: cc.GetType() == ToLearner,
	})
}
