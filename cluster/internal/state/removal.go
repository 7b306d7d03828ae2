package state

import (
	"slices"

	"haven/config"
)

// A node cannot read of its own removal in the log: it gets no entries by then, or it is off. So
// the other nodes remember it, and answer whatever it sends with a Removal. It then stops its
// groups and ends. Otherwise a last voter would boot, and run them a second time.

// RemovedNode is a node that is no longer part of the cluster, unless it has been added again.
type RemovedNode struct {
	Node  config.Node `json:"node"`
	Index uint64      `json:"index"` // the entry that removed it
}

// removalsKept is how many removed nodes a state remembers.
const removalsKept = 32

func (s *State) rememberRemoval(n config.Node, index uint64) {
	s.Removed = slices.DeleteFunc(slices.Clone(s.Removed), func(old RemovedNode) bool { return old.Node.Name == n.Name })
	s.Removed = append(s.Removed[max(0, len(s.Removed)-removalsKept+1):], RemovedNode{n, index})
}

// LastRemoval returns the newest removal of a node. s may be nil.
func (s *State) LastRemoval(node string) (RemovedNode, bool) {
	if s != nil {
		for _, old := range s.Removed {
			if old.Node.Name == node {
				return old, true
			}
		}
	}
	return RemovedNode{}, false
}
