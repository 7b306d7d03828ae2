package coordinator

import "haven/cluster/internal/state"

// decideThaw records that a node has applied the entry of AwaitedIndex. It reports whether such a
// record is due.
func (ad *admission) decideThaw(node string, ns *state.Node, p *peer) bool {
	c := ad.coordinator
	index := ns.AwaitedIndex()
	if index == 0 || p.applied < index && node != c.Self {
		return false
	}
	if c.stillReportsForeign(node, p) {
		return false
	}
	c.proposeOnce(&state.ThawedRecord{Node: node, Prev: index})
	return true
}
