package legacy

import (
	"haven/cluster/api"
)

// Revision names a grant of a group, and the configuration in force, by their entries.
type Revision struct {
	Grant  uint64 `json:"g,omitempty"`
	Config uint64 `json:"c,omitempty"`
}

// SelfFencingRecord says whether the owner has found that the running Group fences itself.
type SelfFencingRecord struct {
	Group string   `json:"g,omitempty"`
	Found Revision `json:"r,omitzero"` // zero: it does not
}

func (r *SelfFencingRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	g.SelfFencing = r.Found
	return api.Notice{}, true
}

// VacatedRecord says that the Displaced node of Group no longer has its addresses.
type VacatedRecord struct {
	Group string `json:"g,omitempty"`
	Prev  uint64 `json:"p,omitempty"` // the Index of the group
}

func (r *VacatedRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev {
		return api.Notice{}, false
	}
	g.AddressesHeld = false
	return api.Notice{}, true
}
