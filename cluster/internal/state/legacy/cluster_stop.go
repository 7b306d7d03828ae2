package legacy

// ClusterStop is an active OrderStopAll.
type ClusterStop struct {
	// Boots has the boot id of each node at the time of the stop. The stop ends when all of them have rebooted, so a
	// cluster that was powered off starts by itself. The reboot of some nodes starts nothing.
	Boots map[string]string `json:"boots"`
}

// want lets a group run: now, or when the stop of the whole cluster ends.
func (s *State) want(g *Group) {
	g.Wanted = s.Stop == nil
	g.Suspended = s.Stop != nil
}

func (s *State) stopCluster(o *appliedOrder) {
	s.Stop = &ClusterStop{Boots: map[string]string{}}
	for _, n := range s.Config.Nodes {
		if node := s.Node(n.Name); node.Joined && !n.Witness {
			s.Stop.Boots[n.Name] = node.Boot
		}
	}
	for _, g := range s.Groups {
		if g.Wanted {
			s.want(g)
		}
	}
	o.notice.Text = "stop the whole cluster"
}

func (s *State) startCluster(o *appliedOrder) {
	s.resumeGroups()
	o.notice.Text = "start the whole cluster"
}

// resumeGroups ends the stop of the whole cluster. A group that an operator has stopped by name stays stopped.
func (s *State) resumeGroups() {
	s.Stop = nil
	for _, g := range s.Groups {
		if g.Suspended {
			s.want(g)
		}
	}
}

// resumeAfterReboots ends the stop of the whole cluster if every node has rebooted since. It returns a text for the
// history, or "".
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
