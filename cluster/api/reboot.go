package api

import "fmt"

// RebootObstacle returns why the node that has made the status should not be shut down now, or "".
func (s *Status) RebootObstacle() string {
	for _, g := range s.Groups {
		if !s.Quorum && g.Owner == s.Node && g.State == GroupRunning {
			return fmt.Sprintf("without %s, %s would be DOWN: there is no quorum to start it elsewhere", s.Node, g.Name)
		}
	}
	for _, n := range s.Nodes {
		if n.Rebooting && n.Name != s.Node {
			return RebootingText(n.Name)
		}
	}
	self, _ := s.FindNode(s.Node)
	return self.Needed
}

// RebootingText explains that other nodes must not reboot because the given node is rebooting.
func RebootingText(node string) string { return node + " is rebooting, and has not rejoined yet" }
