package protocol

import "haven/cluster/api"

// View is the coordinator's status, for another node.
type View struct {
	api.Status
	// Base is the Version of a view that the node has confirmed. Groups has only the groups that have changed since that
	// view, and At has their positions among Total groups. If Base is 0, Groups is complete.
	Base  uint64 `json:"base,omitempty"`
	At    []int  `json:"at,omitempty"`
	Total int    `json:"total,omitempty"`
}

// MergeGroups applies an incremental view to the groups of last. ok is false if the two do not fit.
func (v *View) MergeGroups(last *api.Status) (groups []api.GroupStatus, ok bool) {
	if last == nil || len(v.At) != len(v.Groups) {
		return nil, false
	}
	if v.Total < 0 || v.Total > len(last.Groups)+len(v.Groups) {
		return nil, false
	}
	if len(v.At) == 0 && v.Total == len(last.Groups) {
		return last.Groups, true
	}

	groups = make([]api.GroupStatus, v.Total)
	copy(groups, last.Groups)
	for i, at := range v.At {
		if at < 0 || at >= len(groups) {
			return nil, false
		}
		groups[at] = v.Groups[i]
	}
	return groups, true
}
