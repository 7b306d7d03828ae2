package state

// markContested marks the named groups that have an owner. The next owner of any other runs the start hook anyway.
func (s *State) markContested(names []string) {
	for _, name := range names {
		if g := s.Groups[name]; g != nil && g.Owner != "" {
			g.Contested = true
		}
	}
}
