package legacy

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// RemovedNode is a node that is no longer part of the cluster, unless it has been added again.
type RemovedNode struct {
	Node  config.Node `json:"node"`
	Index uint64      `json:"index"` // the entry that removed it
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
	for _, d := range s.Databases() {
		d.markLost(at.index, r.Node)
	}
	// The node has stopped everything and can no longer be asked, so no group may wait
	// for it, not even a removed one.
	gone := func(n string) bool { return n == r.Node }
	for _, g := range s.Groups {
		g.Ran = slices.DeleteFunc(g.Ran, gone)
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
