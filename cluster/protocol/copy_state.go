package protocol

import "haven/cluster/placement"

// CopyState is the state of one node's copy of a resource's data, as the storage reports it.
type CopyState = placement.CopyState

// MergeCopyState merges a resource's CopyState into the group's. The worst one counts.
func (rep *GroupReport) MergeCopyState(name string, s CopyState) {
	rep.CopyState.Rank = max(rep.CopyState.Rank, s.Rank)
	if rep.CopyState.Unfit == "" && s.Unfit != "" {
		rep.CopyState.Unfit = name + ": " + s.Unfit
	}
	if rep.CopyState.Sole == "" && s.Sole != "" {
		rep.CopyState.Sole = name + ": " + s.Sole
	}
}
