package cluster

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/config"
)

func (c *Core) nodeStatus(n config.Node) api.NodeStatus {
	st := c.consensus.Log.State
	ns := st.Nodes[n.Name]
	out := api.NodeStatus{Name: n.Name, Witness: n.Witness}
	if ns != nil {
		out.Voter, out.Learner = st.IsVoter(ns.RaftID), slices.Contains(st.Learners, ns.RaftID)
		out.Boot, out.Standby, out.Maintenance = ns.Boot, ns.Standby, ns.Maintenance
		out.Fenced, out.Watchdog = ns.FencedBoot != "" && !ns.Joined, ns.Watchdog.Milliseconds()
		out.Fencing, out.Forgotten = c.fencingStatus(n.Name, ns), ns.Forgotten && !ns.Joined
	}
	if n.Name == c.Self {
		out.DiskFault, out.DiskLow, out.Shortage = c.consensus.DiskState().Fault, c.consensus.DiskState().Low, c.local.CurrentShortage()
	}
	p := coordinator.Absent
	if c.consensus.Active() {
		p = c.coordinator.DescribeNode(&out)
		if out.State == api.NodeLeaving {
			return out
		}
	} else if n.Name == c.Self {
		p = coordinator.Present
	} else if c.consensus.View == nil && c.consensus.InContact() {
		p = coordinator.Awaited // no view from the coordinator yet
	}
	crashLooping := out.Starts > 0
	out.State = coordinator.SummarizeNode(ns, p, crashLooping)
	if out.State == api.NodeOffline && !c.quorate() && c.consensus.Hears(n.Name) {
		out.State = api.NodePending // it waits for a majority too
	}
	return out
}

// checkStatuses returns the check results of all nodes on the coordinator, and only the local
// ones elsewhere.
func (c *Core) checkStatuses(cfg *config.Cluster) []api.CheckStatus {
	var all []api.CheckStatus
	for _, check := range cfg.Checks {
		for _, n := range cfg.Nodes {
			if !cfg.RunsCheck(n.Name, check.Name) {
				continue
			}
			st := api.CheckStatus{Name: check.Name, Node: n.Name, State: api.CheckUnknown}
			if check.Type == config.CheckReplica {
				st.Group = check.Subject
			}
			reports := c.local.CheckReports()
			if c.consensus.Active() {
				reports = c.coordinator.CheckReports(n.Name)
			} else if n.Name != c.Self {
				reports = nil
			}
			for _, r := range reports {
				if r.Check == check.Name {
					st.State, st.Reason, st.Since = api.CheckFailed, r.Reason, r.Since
					if r.OK {
						st.State = api.CheckOK
					}
				}
			}
			all = append(all, st)
		}
	}
	return all
}

// fencingStatus returns the unfinished fencing of a node, or nil.
func (c *Core) fencingStatus(node string, ns *state.Node) *api.FencingStatus {
	if ns != nil && ns.Fencing != nil {
		job := ns.Fencing
		out := &api.FencingStatus{State: api.FencingWanted, Why: job.Cause, Executor: job.Executor, Tries: job.Tries, Reason: job.LastError, By: job.By}
		switch {
		case job.Executor != "":
			out.State = api.FencingRunning
		case job.Tries > 0:
			out.State = api.FencingFailed
		}
		return out
	}
	return c.consensus.FenceRaceStatus(node)
}
