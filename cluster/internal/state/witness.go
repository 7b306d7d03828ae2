package state

// OtherVoter returns the other of two voters.
func (s *State) OtherVoter(node string) string {
	if first := s.NodeByID(s.Voters[0]); first != node {
		return first
	}
	return s.NodeByID(s.Voters[1])
}
