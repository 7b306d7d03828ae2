package local

import "haven/cluster/internal/state"

func FenceIndex(ns *state.Node) uint64 {
	if ns.Fencing == nil {
		return 0
	}
	return ns.Fencing.Index
}
