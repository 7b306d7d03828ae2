package state

import "haven/cluster/api"

// RejectReboot returns why a node may not reboot now, or nil. Nodes take turns, and a turn lasts until the node has
// joined with a new boot. The check is repeated when the request is applied, because two requests may be proposed
// before either is committed.
func (s *State) RejectReboot(node string) *api.RequestResult {
	for _, n := range s.Config.Nodes {
		if n.Name != node && s.Node(n.Name).Rebooting {
			return Refuse(api.CodeAgain, "%s", api.RebootingText(n.Name))
		}
	}
	return nil
}

func (s *State) beginReboot(req *appliedRequest) {
	if res := s.RejectReboot(req.Node); res != nil {
		s.refuse(req, res)
		return
	}
	s.ensureNode(req.Node).Rebooting = true
	req.notice.Text = req.Node + ": reboot"
}

func (s *State) cancelReboot(req *appliedRequest) {
	n := s.ensureNode(req.Node)
	if n.Rebooting {
		req.notice.Text = req.Node + ": reboot canceled"
	}
	n.Rebooting = false
}
