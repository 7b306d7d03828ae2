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
	s.LogUnwritable = c.logUnwritable()
	s.FailureTolerance = c.admission.failureTolerance()
	s.DuplicateNodes = c.duplicateNodes()
	s.Timing = c.timingChange()
	s.Lag = c.lagStatus()
}

// DescribeNode adds what the answers of the node out.Name have said, and returns its presence.
// It sets out.State only for a node that is leaving, and out.Starts only for one in a crash loop.
func (c *Coordinator) DescribeNode(out *api.NodeStatus) Presence {
	current := c.presenceOf(out.Name)
	p := c.peers[out.Name]
	if p == nil {
		return current
	}

	out.Late = p.lateCount
	out.NoPing = p.NoPing
	out.ClockAhead = p.clockAhead
	out.Leftovers = p.leftovers(c.log.State)
	if current == Present {
		out.Key = p.Key
		out.File = p.File
		out.NoAddress = p.NoAddress
		out.SealedWith = p.witness.Key
	}
	if out.Name != c.Self && current != Silent {
		out.DiskFault = p.Disk.Fault
		out.DiskLow = p.Disk.Low
		out.Shortage = p.Shortage
	}

	joined := c.log.State.Node(out.Name).Joined
	if current == Silent && joined {
		out.SilentSince = c.silentSince(out.Name).Wall
	}
	if p.Leaving && joined {
		out.State = api.NodeLeaving
	} else if p.crashLooping {
		out.Starts = len(p.starts)
	}
	return current
}

// CheckReports returns a node's newest check results in no particular order, or nil if it is silent.
func (c *Coordinator) CheckReports(node string) []protocol.CheckReport {
	p := c.peers[node]
	if p == nil || c.isSilent(node) {
		return nil
	}
	return slices.Collect(maps.Values(p.checks))
}

// CollectReports adds to byNode the reports on a group from all nodes that are not silent.
func (c *Coordinator) CollectReports(group string, byNode map[string]protocol.GroupReport) {
	for node, p := range c.peers {
		if r, ok := p.report[group]; ok && !c.isSilent(node) {
			byNode[node] = r
		}
	}
}

// OutlivesDaemon reports whether the owner of a group has said that stopping its daemon would not affect
// the group: its addresses are permanent, or it is stopped.
func (c *Coordinator) OutlivesDaemon(g *state.Group) bool {
	p := c.peers[g.Owner]
	if p == nil {
		return false
	}
	r := p.report[g.Spec.Name]
	return r.Permanent || r.State == api.GroupStopped
}

// leftovers returns NodeStatus.Leftovers.
func (p *peer) leftovers(s *state.State) (names []string) {
	for group, report := range p.report {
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
