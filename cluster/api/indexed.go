package api

// IndexedStatus is a Status whose FindGroup takes constant time. Use it in a loop over all groups, where the search of
// Status would add up to quadratic time. The groups must not change meanwhile.
type IndexedStatus struct {
	*Status
	positions map[string]int
}

// Indexed returns s with an index of its groups.
func (s *Status) Indexed() IndexedStatus {
	positions := make(map[string]int, len(s.Groups))
	for i := range s.Groups {
		positions[s.Groups[i].Name] = i
	}
	return IndexedStatus{Status: s, positions: positions}
}

// FindGroup returns the group with that name, or a zero GroupStatus and false.
func (s IndexedStatus) FindGroup(name string) (GroupStatus, bool) {
	i, found := s.positions[name]
	if !found {
		return GroupStatus{}, false
	}
	return s.Groups[i], true
}
