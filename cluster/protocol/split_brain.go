package protocol

import (
	"slices"

	"haven/cluster/api"
)

// Unstoppable reports whether a stop of the group has failed on the node, or the program for
// it is missing.
func (r *GroupReport) Unstoppable() bool {
	unchecked := func(res api.ResourceStatus) bool { return res.Unchecked }
	return r.State == api.GroupBlocked || slices.ContainsFunc(r.Resources, unchecked)
}
