package legacy

import (
	"haven/cluster/api"
)

// RejectReboot returns why it is not a node's turn to reboot, or nil. The turn lasts until the node has joined with
// its next boot. It is asked again when the order is applied: two orders may be proposed before either is committed.
func RejectReboot(s *State, node string) *api.RequestResult {
	for _, n := range s.Config.Nodes {
		if n.Name != node && s.Node(n.Name).Rebooting {
			return Refuse(api.CodeAgain, "%s", api.RebootingText(n.Name))
		}
	}
	return nil
}

func beginReboot(s *State, o *appliedOrder) {
	if res := RejectReboot(s, o.Node); res != nil {
		s.refuse(o, res)
		return
	}
	s.ensureNode(o.Node).Rebooting = true
	o.notice.Text = o.Node + ": reboot"
}

func cancelReboot(s *State, o *appliedOrder) {
	n := s.ensureNode(o.Node)
	if n.Rebooting {
		o.notice.Text = o.Node + ": reboot canceled"
	}
	n.Rebooting = false
}
