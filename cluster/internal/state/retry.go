package state

import (
	"slices"

	"haven/cluster/placement"
)

// displacingRetries is how many retries may displace a later group that must be apart. A permanently
// broken group must not stop a healthy one every minute.
const displacingRetries = 3

// NextRetry returns the node with the oldest failure among those that placement excludes for failures, and
// that no group apart from this one has. It returns "" unless only failures keep the group down.
func (g *Group) NextRetry(p placement.Decision, tries int) string {
	if p.Node != "" || p.Wait != "" || len(g.Blocks) > 0 {
		return ""
	}
	node := g.oldestFailure(p, func(node string) bool { return !slices.Contains(p.Taken, node) })
	if node == "" && tries < displacingRetries {
		node = g.oldestFailure(p, func(node string) bool { return slices.Contains(p.Outranked, node) })
	}
	return node
}

func (g *Group) oldestFailure(p placement.Decision, among func(node string) bool) (node string) {
	var last int64
	for _, r := range p.Reasons {
		f := g.FailedOn(r.Node)
		if r.Code != placement.ReasonFailed || f == nil || !among(r.Node) {
			continue
		}
		if node == "" || f.Timestamp < last {
			node = r.Node
			last = f.Timestamp
		}
	}
	return node
}
