package state

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// A node cannot learn of its own removal from the log, because a removed node gets no more entries, and may be off. So
// the other nodes remember the removal, and answer every message from that node with a protocol.Removal. The removed
// node then stops all groups and exits. Otherwise a node that was the last voter could boot, and run the groups a
// second time.

// RemovedNode records the removal of a node from the cluster. The node may have been added again since.
type RemovedNode struct {
	Node  config.Node `json:"node"`
	Index uint64      `json:"index"` // the entry that removed the node
}

// retire begins the removal of a node, which a RemoveNodeRecord completes. Until then, the node keeps the fence devices
// that the active configuration gives it.
func (s *State) retire(n config.Node) {
	ns := s.ensureNode(n.Name)
	ns.Retired = &n
	ns.Devices = s.Config.Devices(n.Name)
}

// RemoveNodeRecord deletes a node that is no longer configured, and has lost its vote.
type RemoveNodeRecord struct {
	Node   string `json:"n,omitempty"`
	Reason string `json:"y,omitempty"`
}

func (r *RemoveNodeRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.Retired == nil || ns.RaftID != 0 {
		return api.Notice{}, false
	}
	s.recordRemoval(*ns.Retired, at.index)
	delete(s.Nodes, r.Node)
	s.markCopiesLost(at.index, r.Node)
	s.forgetLeaveInMaintenance(r.Node)
	s.endRestart(at.index, r.Node)
	// The node has stopped everything and can no longer be asked. So no group, not even a removed group, may wait for a
	// report from the node.
	gone := func(n string) bool { return n == r.Node }
	for _, g := range s.Groups {
		g.MayRunOnNodes = slices.DeleteFunc(g.MayRunOnNodes, gone)
		g.Adoption.forget(r.Node)
		g.Spec.Nodes = slices.DeleteFunc(slices.Clone(g.Spec.Nodes), gone)
	}
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeRemove, Node: r.Node, Text: r.Reason}, true
}

// maxRemovals is how many removed nodes a state remembers.
const maxRemovals = 32

func (s *State) recordRemoval(n config.Node, index uint64) {
	s.Removed = slices.DeleteFunc(slices.Clone(s.Removed), func(old RemovedNode) bool { return old.Node.Name == n.Name })
	s.Removed = append(lastN(s.Removed, maxRemovals-1), RemovedNode{Node: n, Index: index})
}

// LastRemoval returns the newest removal of a node. s may be nil.
func (s *State) LastRemoval(node string) (RemovedNode, bool) {
	if s == nil {
		return RemovedNode{}, false
	}
	for _, old := range s.Removed {
		if old.Node.Name == node {
			return old, true
		}
	}
	return RemovedNode{}, false
}
