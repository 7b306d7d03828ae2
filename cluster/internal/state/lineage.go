package state

import (
	"cmp"
	"slices"

	"haven/cluster/api"
)

// Origin returns the first ancestor of this lineage, which all forks of a cluster have in common.
func (s *State) Origin() string {
	if len(s.Ancestors) > 0 {
		return s.Ancestors[0]
	}
	return s.Lineage
}

// maxAncestors is how many ancestors a state remembers.
const maxAncestors = 20

// ForkTimestamp returns when this lineage was forked, in Unix milliseconds, or 0.
func (s *State) ForkTimestamp() int64 {
	for _, n := range slices.Backward(s.History) {
		if n.Kind == api.NoticeForked {
			return n.Timestamp
		}
	}
	return 0
}

// supersedeLineage records that a lineage was abandoned, so a store with that lineage is outdated.
func (s *State) supersedeLineage(lineage string) {
	if lineage == s.Lineage {
		return // the node has been admitted again by the lineage that it had abandoned
	}
	if lineage != "" && !slices.Contains(s.Superseded, lineage) {
		recent := lastN(s.Superseded, maxSuperseded-1)
		s.Superseded = append(slices.Clip(recent), lineage)
	}
}

// CompareRecovery compares the last recovery of another lineage with the last recovery of s. The result is positive if
// the other lineage has recovered later, negative if s has, and 0 for a lineage of another cluster. s may be nil.
func (s *State) CompareRecovery(origin string, recovered int64) int {
	if s == nil || origin == "" || origin != s.Origin() {
		return 0
	}
	return cmp.Compare(recovered, s.Recovered)
}
