package legacy

import (
	"slices"
)

// Origin returns the first ancestor of this lineage. All its forks share it.
func (s *State) Origin() string {
	if len(s.Ancestors) > 0 {
		return s.Ancestors[0]
	}
	return s.Lineage
}

// supersedeLineage records that a lineage was abandoned, so a store that still has it is outdated.
func (s *State) supersedeLineage(lineage string) {
	if lineage != "" && !slices.Contains(s.Superseded, lineage) {
		recent := lastN(s.Superseded, maxSuperseded-1)
		s.Superseded = append(slices.Clip(recent), lineage)
	}
}
