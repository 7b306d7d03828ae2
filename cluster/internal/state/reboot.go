package state

import "haven/cluster/api"

// RejectReboot returns why it is not a node's turn to reboot, or nil. The turn lasts until the node has joined with
// its next boot. It is asked again when the request is applied: two requests may be proposed before either is committed.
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
