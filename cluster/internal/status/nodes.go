package status

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// nodeStatus returns the status of a node, from the log and, if this node leads, from the node's answers.
func (rep *Reporter) nodeStatus(n config.Node) api.NodeStatus {
	st := rep.consensus.Log.State
	ns := st.Nodes[n.Name]
	out := api.NodeStatus{Name: n.Name, Witness: n.Witness, Needed: rep.draft.needed[n.Name]}
	if ns != nil {
		rep.describeLoggedNode(&out, ns)
	}
	if configured, ok := st.Config.Node(n.Name); ok {
		out.AwaitsVote = configured.Votes > 0 && !out.Voter
	}
	if n.Name == rep.step.Self {
		out.DiskFault = rep.consensus.DiskState().Fault
	}

	p := coordinator.Gone
	if rep.consensus.Active() {
		p = rep.coordinator.DescribeNode(&out)
		if out.State == api.NodeLeaving {
			return out
		}
	} else if n.Name == rep.step.Self {
		p = coordinator.Present
	} else if !rep.hasUsableView() && rep.consensus.InContact() {
		p = coordinator.Awaited // no view from the coordinator yet
	}
	if p == coordinator.Awaited && !rep.consensus.Hears(n.Name) && !rep.step.Gossip.Alive(n.Name) {
		p = coordinator.Silent // a new coordinator waits for every node, but nothing suggests that this one is up
	}
	crashLooping := out.Starts > 0
	out.State = summarizeNode(ns, p, crashLooping)
	if out.State == api.NodeOffline && !rep.Quorate() && rep.step.Gossip.Alive(n.Name) {
		out.State = api.NodePending // that node is up, and is waiting for a majority too
	}
	return out
}

// describeLoggedNode adds what the log says about a node.
func (rep *Reporter) describeLoggedNode(out *api.NodeStatus, ns *state.Node) {
	st := rep.consensus.Log.State
	out.Voter = st.IsVoter(ns.RaftID)
	out.Learner = slices.Contains(st.Learners, ns.RaftID)
	out.Boot = ns.Boot
	out.Standby = ns.Standby
	out.Rebooting = ns.Rebooting
	out.Maintenance = ns.Maintenance
	out.DaemonRestarting = ns.Waiver.Restarting
	out.LeaseWaived = ns.Waiver.MayBeInForce()
	out.Fenced = ns.FencedBoot != "" && !ns.Joined && !ns.Unconfirmed
	out.Watchdog = ns.Watchdog.Milliseconds()
	out.WatchdogTest = ns.WatchdogTest.Status()
	out.FailedWatchdogTest = ns.FailedWatchdogTest.Status()
	required := st.Config.Watchdog.Mode == config.WatchdogRequired && !out.Witness
	out.Unarmed = required && ns.Joined && ns.Watchdog == 0
	out.Fencing = rep.fencingStatus(out.Name, ns)
	out.Forgotten = ns.Forgotten && !ns.Joined
}

// checkStatuses returns the check results of all nodes on the coordinator, and only the local
// ones elsewhere.
func (rep *Reporter) checkStatuses(cfg *config.Cluster) []api.CheckStatus {
	if len(cfg.Checks) == 0 {
		return nil
	}
	runs := make([]func(*config.ServiceCheck) bool, len(cfg.Nodes))
	results := make([]map[string]protocol.CheckReport, len(cfg.Nodes))
	for i, n := range cfg.Nodes {
		runs[i] = cfg.CheckFilter(n.Name)
		results[i] = rep.checkResults(n.Name)
	}

	var all []api.CheckStatus
	for j := range cfg.Checks {
		check := &cfg.Checks[j]
		for i, n := range cfg.Nodes {
			if !runs[i](check) {
				continue
			}
			st := api.CheckStatus{Name: check.Name, Node: n.Name, State: api.CheckUnknown, Everywhere: check.Everywhere}
			if check.Type == config.CheckReplica {
				st.Group = check.Subject
			}
			if r, isReported := results[i][check.Name]; isReported {
				st.State = api.CheckFailed
				st.Reason = r.Reason
				st.Output = r.Output
				st.Since = r.Since
				st.Instance = r.Instance
				if r.OK {
					st.State = api.CheckOK
				}
			}
			all = append(all, st)
		}
	}
	return all
}

// checkResults returns what this node knows of a node's checks, by their names.
func (rep *Reporter) checkResults(node string) map[string]protocol.CheckReport {
	reports := rep.local.CheckReports()
	if rep.consensus.Active() {
		reports = rep.coordinator.CheckReports(node)
	} else if node != rep.step.Self {
		reports = nil
	}
	results := make(map[string]protocol.CheckReport, len(reports))
	for _, r := range reports {
		results[r.Check] = r
	}
	return results
}

// fencingStatus returns the unfinished fencing of a node, or nil.
func (rep *Reporter) fencingStatus(node string, ns *state.Node) *api.FencingStatus {
	if ns != nil && ns.Fencing != nil {
		job := ns.Fencing
		out := &api.FencingStatus{
			State: api.FencingWanted, Why: job.Cause, Executor: job.Executor, Tries: job.Tries,
			Reason: job.LastError, Output: job.LastOutput, By: job.By,
		}
		switch {
		case job.Executor != "":
			out.State = api.FencingRunning
		case job.Tries > 0:
			out.State = api.FencingFailed
		}
		return out
	}
	return rep.consensus.FenceRaceStatus(node)
}

// summarizeNode returns the state of a node for the status. n may be nil.
func summarizeNode(n *state.Node, p coordinator.Presence, crashLooping bool) api.NodeState {
	if n == nil {
		n = &state.Node{}
	}
	switch {
	case n.Unconfirmed && p != coordinator.Awaited:
		return api.NodeOffline // what the log says about the node may be outdated
	case n.FencedBoot != "" && !n.Joined:
		return api.NodeFenced
	case crashLooping && (p == coordinator.Present || p == coordinator.Awaited):
		return api.NodeRestarting
	case p == coordinator.Present && n.Maintenance:
		return api.NodeMaintenance
	case p == coordinator.Present && n.Evacuated():
		return api.NodeStandby
	case p == coordinator.Present:
		return api.NodeOnline
	case p == coordinator.Awaited:
		return api.NodePending
	case n.EverJoined && !n.Joined:
		return api.NodeLeft
	}
	return api.NodeOffline
}
