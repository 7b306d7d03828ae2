package state

// markContested marks those of the groups that have an owner. The next owner of the others runs start anyway.
func (s *State) markContested(names []string) {
	for _, name := range names {
		if g := s.Groups[name]; g != nil && g.Owner != "" {
			g.Contested = true
		}
	}
}
