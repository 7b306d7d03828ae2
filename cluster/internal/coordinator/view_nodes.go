package coordinator

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// DescribeCluster fills in the cluster-wide fields of the status that only the coordinator knows.
func (c *Coordinator) DescribeCluster(s *api.Status) {
	s.Coordinator = c.Self
	s.Quorum = true
	s.LogUnwritable = c.LogUnwritable()
	s.FailureTolerance = c.Admission.FailureTolerance()
	s.DuplicateNodes = c.TwinsSeen()
	s.Timing = c.TimingChange()
	s.Lag = c.Lag()
}

// DescribeNode adds what the answers of the node out.Name have said, and returns its presence.
// It sets out.State only for a node that is leaving, and out.Starts only for one in a crash loop.
func (c *Coordinator) DescribeNode(out *api.NodeStatus) Presence {
	current := c.PresenceOf(out.Name)
	p := c.Peers[out.Name]
	if p == nil {
		return current
	}

	out.Late = p.late
	out.NoPing = p.NoPing
	out.ClockAhead = p.clockAhead
	out.Leftovers = p.leftovers(c.Log.State)
	if current == Present {
		out.Key = p.Key
		out.File = p.File
		out.NoAddress = p.NoAddress
		out.SealedWith = p.kept.Key
	}
	if out.Name != c.Self && current != silent {
		out.DiskFault = p.Disk.Fault
		out.DiskLow = p.Disk.Low
		out.Shortage = p.Shortage
	}

	joined := c.Log.State.Node(out.Name).Joined
	if current == silent && joined {
		out.SilentSince = c.silentSince(out.Name).Wall
	}
	if p.Leaving && joined {
		out.State = api.NodeLeaving
	} else if p.CrashLooping {
		out.Starts = len(p.Starts)
	}
	return current
}

// CheckReports returns a node's newest check results in no particular order, or nil if it is silent.
func (c *Coordinator) CheckReports(node string) []protocol.CheckReport {
	p := c.Peers[node]
	if p == nil || c.IsSilent(node) {
		return nil
	}
	return slices.Collect(maps.Values(p.Checks))
}

// CollectReports adds to byNode the reports on a group from all nodes that are not silent.
func (c *Coordinator) CollectReports(group string, byNode map[string]protocol.GroupReport) {
	for node, p := range c.Peers {
		if r, ok := p.Report[group]; ok && !c.IsSilent(node) {
			byNode[node] = r
		}
	}
}

// OutlivesDaemon reports whether the owner of a group has said that stopping its daemon would not affect
// the group: its addresses are permanent, or it is stopped.
func (c *Coordinator) OutlivesDaemon(g *state.Group) bool {
	p := c.Peers[g.Owner]
	if p == nil {
		return false
	}
	r := p.Report[g.Spec.Name]
	return r.Permanent || r.State == api.GroupStopped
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
