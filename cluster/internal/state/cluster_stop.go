package state

import (
	"haven/cluster/api"
)

// A stop of the whole cluster is one log entry that suspends every group. So no group fails over to a node that is
// about to be shut down, dependents stop before their prerequisites while there is still quorum, and an interrupted
// command leaves nothing half done. The daemons keep running: nothing could start them again on the other nodes.

// ClusterStop is an active RequestStopAll.
type ClusterStop struct {
	// Boots has the boot id of each node at the time of the stop. The stop ends when all listed nodes have rebooted, so
	// a cluster that was powered off starts without an operator. A reboot of only some nodes starts nothing.
	Boots map[string]string `json:"boots"`
}

const clusterStopped = "the whole cluster is stopped"

// RejectForClusterStop returns the refusal of a request that conflicts with a stop of the whole cluster, or nil.
func (s *State) RejectForClusterStop(req *api.Request) *api.RequestResult {
	switch req.Verb {
	case api.RequestStart, api.RequestRestart, api.RequestMove, api.RequestStartResource, api.RequestRestartResource:
		if s.Stop != nil {
			return Refuse(api.CodeUnsatisfied, "%s; start it first: haven cluster start --all", clusterStopped)
		}
	case api.RequestStopAll:
		for _, g := range s.OrderedGroups() {
			if g.Owner != "" && s.Frozen(g) {
				return Refuse(api.CodeUnsatisfied, "cannot stop %s: %s; no group was stopped", g.Spec.Name, s.FrozenBy(g))
			}
		}
	}
	return nil
}

// followClusterStop suspends a wanted group if the whole cluster is stopped.
func (s *State) followClusterStop(g *Group) {
	if s.Stop != nil {
		g.advanceTarget(clusterSuspended)
	}
}

func (s *State) stopCluster(req *appliedRequest) {
	s.Stop = &ClusterStop{Boots: map[string]string{}}
	for _, n := range s.Config.Nodes {
		if node := s.Node(n.Name); node.Joined && !n.Witness {
			s.Stop.Boots[n.Name] = node.Boot
		}
	}
	for _, g := range s.Groups {
		g.advanceTarget(clusterSuspended)
	}
	req.notice.Text = "stop the whole cluster"
}

func (s *State) startCluster(req *appliedRequest) {
	s.resumeGroups()
	req.notice.Text = "start the whole cluster"
}

// resumeGroups ends the stop of the whole cluster. A group that an operator has stopped by name stays stopped.
func (s *State) resumeGroups() {
	s.Stop = nil
	for _, g := range s.Groups {
		g.advanceTarget(clusterResumed)
	}
}

// resumeAfterReboots ends the stop of the whole cluster if every node has rebooted since the stop. The result is a text
// for the history, or "".
func (s *State) resumeAfterReboots() string {
	if s.Stop == nil {
		return ""
	}
	for node, boot := range s.Stop.Boots {
		if s.Node(node).Boot == boot {
			return ""
		}
	}
	s.resumeGroups()
	return "; all nodes have rebooted since the cluster was stopped, so its groups are starting"
}
