package cluster

import (
	"maps"
	"slices"

	"haven/config"
)

func (c *Core) nodeStatus(n config.Node) NodeStatus {
	st := c.replica.log.state
	ns := st.Nodes[n.Name]
	out := NodeStatus{Name: n.Name, Witness: n.Witness}
	if ns != nil {
		out.Voter, out.Learner = st.isVoter(ns.RaftID), slices.Contains(st.Learners, ns.RaftID)
		out.Boot, out.Standby, out.Maintenance, out.FormerNames = ns.Boot, ns.Standby, ns.Maintenance, ns.FormerNames
		out.Fenced, out.Watchdog = ns.FencedBoot != "" && !ns.In, ns.Watchdog.Milliseconds()
		out.Fencing, out.Forgotten = c.fencingStatus(n.Name, ns), ns.Forgotten && !ns.In
	}
	if n.Name == c.node {
		out.DiskFault, out.DiskLow, out.Shortage = c.replica.disk.Fault, c.replica.disk.Low, c.local.shortage
	}
	p := absent
	if c.replica.active() {
		p = c.lead.presenceOf(n.Name)
		if c.lead.describePeer(&out, ns, p); out.State == NodeLeaving {
			return out
		}
	} else if n.Name == c.node {
		p = present
	} else if c.replica.view == nil && c.replica.inContact() {
		p = awaited // no view from the coordinator yet
	}
	crashLooping := c.replica.active() && c.lead.peers[n.Name] != nil && c.lead.peers[n.Name].crashLooping
	if crashLooping {
		out.Starts = len(c.lead.peers[n.Name].starts)
	}
	if out.State = summarizeNode(ns, p, crashLooping); out.State == NodeOffline && !c.quorate() && c.replica.hears(n.Name) {
		out.State = NodePending // it waits for a majority too
	}
	return out
}

// describePeer adds what the coordinator knows from a node's answers. ns may be nil.
func (c *coordinator) describePeer(out *NodeStatus, ns *nodeState, p presence) {
	q, in := c.peers[out.Name], ns != nil && ns.In
	if q == nil {
		return
	}
	out.Late, out.NoPing, out.ClockAhead, out.Leftovers = q.late, q.NoPing, q.clockAhead, q.leftovers(c.log.state)
	if p == present {
		out.Key = q.Key
		out.File, out.NoAddress, out.SealedWith = q.File, q.NoAddress, q.kept.Key
	}
	if out.Name != c.node && p != silent {
		out.DiskFault, out.DiskLow, out.Shortage = q.Disk.Fault, q.Disk.Low, q.Shortage
	}
	if p == silent && in {
		out.SilentSince = c.silentSince(out.Name).Wall
	}
	if q.Leaving && in {
		out.State = NodeLeaving
	}
}

// leftovers returns NodeStatus.Leftovers.
func (p *peer) leftovers(s *state) (names []string) {
	for group, report := range p.report {
		if report.State != GroupBlocked || s.Groups[group] != nil {
			continue
		}
		for _, r := range report.Resources {
			if r.State == ResourceStopFailed {
				names = append(names, group+"/"+r.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// summarizeNode returns the state of a node for the status. n may be nil.
func summarizeNode(n *nodeState, p presence, crashLooping bool) NodeState {
	switch {
	case n != nil && n.FencedBoot != "" && !n.In:
		return NodeFenced
	case crashLooping && (p == present || p == awaited):
		return NodeRestarting
	case p == present && n != nil && n.Maintenance:
		return NodeMaintenance
	case p == present && n != nil && n.Standby:
		return NodeStandby
	case p == present:
		return NodeOnline
	case p == awaited:
		return NodePending
	case n != nil && n.EverJoined && !n.In:
		return NodeLeft
	}
	return NodeOffline
}

// checkStatuses returns the check results of all nodes on the coordinator, and only the local
// ones elsewhere.
func (c *Core) checkStatuses(cfg *config.Cluster) []CheckStatus {
	var all []CheckStatus
	for _, check := range cfg.Checks {
		for _, n := range cfg.Nodes {
			if !cfg.RunsCheck(n.Name, check.Name) {
				continue
			}
			st := CheckStatus{Name: check.Name, Node: n.Name, State: CheckUnknown}
			if check.Type == config.CheckReplica {
				st.Group = check.Subject
			}
			reports := c.local.reportedChecks
			if c.replica.active() {
				reports = nil
				if p := c.lead.peers[n.Name]; p != nil && !c.lead.isSilent(n.Name) {
					reports = slices.Collect(maps.Values(p.checks))
				}
			} else if n.Name != c.node {
				reports = nil
			}
			for _, r := range reports {
				if r.Check == check.Name {
					st.State, st.Reason, st.Since = CheckFailed, r.Reason, r.Since
					if r.OK {
						st.State = CheckOK
					}
				}
			}
			all = append(all, st)
		}
	}
	return all
}

// fencingStatus returns the unfinished fencing of a node, or nil.
func (c *Core) fencingStatus(node string, ns *nodeState) *FencingStatus {
	if ns != nil && ns.Fencing != nil {
		job := ns.Fencing
		out := &FencingStatus{State: FencingWanted, Why: job.Why, Executor: job.Executor, Tries: job.Tries, Reason: job.Reason, By: job.By}
		switch {
		case job.Executor != "":
			out.State = FencingRunning
		case job.Tries > 0:
			out.State = FencingFailed
		}
		return out
	}
	// A fence race has no log entry.
	fr := &c.replica.race
	if fr.since.IsZero() || node == c.node || c.replica.log.soleVoter() {
		return nil
	}
	out := &FencingStatus{
		State: FencingDelayed, Why: "it is silent, and must be off before the other node goes on alone",
		Executor: c.node, Tries: fr.tries, Reason: fr.reason,
	}
	switch {
	case fr.op != 0:
		out.State = FencingRunning
	case fr.tries > 0:
		out.State = FencingFailed
	}
	return out
}
