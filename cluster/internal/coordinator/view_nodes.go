package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// DescribePeer adds what the coordinator knows from a node's answers. ns may be nil.
func (c *Coordinator) DescribePeer(out *api.NodeStatus, ns *state.Node, p presence) {
	q, in := c.Peers[out.Name], ns != nil && ns.In
	if q == nil {
		return
	}
	out.Late, out.NoPing, out.ClockAhead, out.Leftovers = q.late, q.NoPing, q.clockAhead, q.leftovers(c.Log.State)
	if p == Present {
		out.Key = q.Key
		out.File, out.NoAddress, out.SealedWith = q.File, q.NoAddress, q.kept.Key
	}
	if out.Name != c.Self && p != silent {
		out.DiskFault, out.DiskLow, out.Shortage = q.Disk.Fault, q.Disk.Low, q.Shortage
	}
	if p == silent && in {
		out.SilentSince = c.silentSince(out.Name).Wall
	}
	if q.Leaving && in {
		out.State = api.NodeLeaving
	}
}

// leftovers returns NodeStatus.Leftovers.
func (p *peer) leftovers(s *state.State) (names []string) {
	for group, report := range p.Report {
		if report.State != api.GroupBlocked || s.Groups[group] != nil {
			continue
		}
		for _, r := range report.Resources {
			if r.State == api.ResourceStopFailed {
				names = append(names, group+"/"+r.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// SummarizeNode returns the state of a node for the status. n may be nil.
func SummarizeNode(n *state.Node, p presence, crashLooping bool) api.NodeState {
	switch {
	case n != nil && n.FencedBoot != "" && !n.In:
		return api.NodeFenced
	case crashLooping && (p == Present || p == Awaited):
		return api.NodeRestarting
	case p == Present && n != nil && n.Maintenance:
		return api.NodeMaintenance
	case p == Present && n != nil && n.Standby:
		return api.NodeStandby
	case p == Present:
		return api.NodeOnline
	case p == Awaited:
		return api.NodePending
	case n != nil && n.EverJoined && !n.In:
		return api.NodeLeft
	}
	return api.NodeOffline
}
