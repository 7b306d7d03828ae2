package cluster

import (
	"encoding/json"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Changes of the voters, as raft's ConfChange.

// roleChange is the new role of a raft id.
type roleChange = pb.ConfChangeType

const (
	toVoter   = pb.ConfChangeAddNode
	toLearner = pb.ConfChangeAddLearnerNode
	toRemoved = pb.ConfChangeRemoveNode
)

// proposeChange offers a change of one voter. raft refuses a second one while
// the first is not applied.
func (r *replica) proposeChange(to roleChange, id uint64, node, why string) bool {
	ctx, err := json.Marshal(changeContext{Node: node, Why: why, Timestamp: r.now.Wall})
	if err != nil {
		panic("cluster: a change is always marshallable: " + err.Error())
	}
	return r.log.raw.ProposeConfChange(&pb.ConfChange{Type: to.Enum(), NodeId: proto.Uint64(id), Context: ctx}) == nil
}

// changeContext is the context of a raft ConfChange.
type changeContext struct {
	Node      string `json:"n"`
	Why       string `json:"y"`
	Timestamp int64  `json:"w"`
}

// changeVoters applies a change of voters, whose result is conf. It also tracks PairIndex and AbsentPeer.
func changeVoters(s *state, index uint64, cc *pb.ConfChange, conf *pb.ConfState) {
	if len(s.Voters) > 2 && len(conf.GetVoters()) == 2 {
		s.PairIndex = index
	}
	switch {
	case len(conf.GetVoters()) > 1:
		s.AbsentPeer = ""
	case len(s.Voters) == 2:
		s.AbsentPeer = s.nodeByID(cc.GetNodeId())
	}
	s.Voters, s.Learners = slices.Clone(conf.GetVoters()), slices.Clone(conf.GetLearners())
	s.quorumCache = nil
	id := cc.GetNodeId()
	s.NextID = max(s.NextID, id+1)
	var ch changeContext
	if json.Unmarshal(cc.GetContext(), &ch) != nil || ch.Node == "" {
		return
	}
	n := s.node(ch.Node)
	if cc.GetType() == pb.ConfChangeRemoveNode {
		if n.RaftID == id {
			n.RaftID, n.Forgotten = 0, false
		}
		return
	}
	n.RaftID = id
}

// confStateAfter returns the voters and learners that raft will have after a change.
func confStateAfter(s *state, cc *pb.ConfChange) *pb.ConfState {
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
