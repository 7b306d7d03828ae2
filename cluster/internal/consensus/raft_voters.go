package consensus

import (
	"encoding/json"
	"slices"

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

// ProposeChange offers a change of one voter. raft refuses a second one while
// the first is not applied.
func (m *Member) ProposeChange(to RoleChange, id uint64, node, reason string) bool {
	ctx, err := json.Marshal(ChangeContext{Node: node, Reason: reason, Timestamp: m.Now.Wall})
	if err != nil {
		panic("cluster: a change is always marshallable: " + err.Error())
	}
	change := &pb.ConfChange{Type: to.Enum(), NodeId: new(id), Context: ctx}
	return m.Log.raw.ProposeConfChange(change) == nil
}

// ChangeContext is the context of a raft ConfChange.
type ChangeContext struct {
	Node      string `json:"n"`
	Reason    string `json:"y"`
	Timestamp int64  `json:"w"`
}

// changeVoters applies a change of voters, whose result is conf.
func changeVoters(s *state.State, index uint64, cc *pb.ConfChange, conf *pb.ConfState) {
	change := state.VoterChange{
		ID:       cc.GetNodeId(),
		Removed:  cc.GetType() == pb.ConfChangeRemoveNode,
		Voters:   conf.GetVoters(),
		Learners: conf.GetLearners(),
	}
	var ch ChangeContext
	if err := json.Unmarshal(cc.GetContext(), &ch); err == nil {
		change.Node = ch.Node
	}
	s.ApplyVoterChange(index, change)
}

// confStateAfter returns the voters and learners that raft will have after a change.
func confStateAfter(s *state.State, cc *pb.ConfChange) *pb.ConfState {
	without := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return id == cc.GetNodeId() })
	}
	conf := &pb.ConfState{Voters: without(s.Voters), Learners: without(s.Learners)}
	switch cc.GetType() {
	case pb.ConfChangeAddNode:
		conf.Voters = append(conf.Voters, cc.GetNodeId())
	case pb.ConfChangeAddLearnerNode:
		conf.Learners = append(conf.Learners, cc.GetNodeId())
	}
	return conf
}
