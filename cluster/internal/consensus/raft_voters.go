package consensus

import (
	"encoding/json"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/internal/state"
)

// Changes of the voters, as raft's ConfChange.

// RoleChange is the new role of a raft id.
type RoleChange = pb.ConfChangeType

const (
	ToVoter   = pb.ConfChangeAddNode
	ToLearner = pb.ConfChangeAddLearnerNode
	ToRemoved = pb.ConfChangeRemoveNode
)

// ProposeChange offers a change of one voter. raft refuses a second one while
// the first is not applied.
func (r *Member) ProposeChange(to RoleChange, id uint64, node, why string) bool {
	ctx, err := json.Marshal(ChangeContext{Node: node, Why: why, Timestamp: r.Now.Wall})
	if err != nil {
		panic("cluster: a change is always marshallable: " + err.Error())
	}
	return r.Log.raw.ProposeConfChange(&pb.ConfChange{Type: to.Enum(), NodeId: proto.Uint64(id), Context: ctx}) == nil
}

// ChangeContext is the context of a raft ConfChange.
type ChangeContext struct {
	Node      string `json:"n"`
	Why       string `json:"y"`
	Timestamp int64  `json:"w"`
}

// changeVoters applies a change of voters, whose result is conf. It also tracks PairIndex and AbsentPeer.
func changeVoters(s *state.State, index uint64, cc *pb.ConfChange, conf *pb.ConfState) {
	if len(s.Voters) > 2 && len(conf.GetVoters()) == 2 {
		s.PairIndex = index
	}
	switch {
	case len(conf.GetVoters()) > 1:
		s.AbsentPeer = ""
	case len(s.Voters) == 2:
		s.AbsentPeer = s.NodeByID(cc.GetNodeId())
	}
	s.Voters, s.Learners = slices.Clone(conf.GetVoters()), slices.Clone(conf.GetLearners())
	s.QuorumCache = nil
	id := cc.GetNodeId()
	s.NextID = max(s.NextID, id+1)
	var ch ChangeContext
	if json.Unmarshal(cc.GetContext(), &ch) != nil || ch.Node == "" {
		return
	}
	n := s.EnsureNode(ch.Node)
	if cc.GetType() == pb.ConfChangeRemoveNode {
		if n.RaftID == id {
			n.RaftID, n.Forgotten = 0, false
		}
		return
	}
	n.RaftID = id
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
