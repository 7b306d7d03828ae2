package api

import "slices"

// A node gets a new name in three entries, and no group moves:
//
//  1. A configuration with the new name is pending. From then on all nodes take both names for the node.
//  2. When all have stored that, it comes into force, and the state names the node anew. The node's daemon
//     starts again under that name, and keeps what runs.
//  3. When all know that, the other name is dropped.
//
// So at any time any two nodes understand each other, whichever entry each of them has applied.

// Rename gives a node another name.
type Rename struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// Of returns the name of a node after the rename.
func (rn Rename) Of(node string) string {
	if node == rn.Old {
		return rn.New
	}
	return node
}

func (rn Rename) OfAll(nodes []string) []string {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i] = rn.Of(nodes[i])
	}
	return nodes
}
