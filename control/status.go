package control

import (
	"slices"

	"haven/cluster/api"
	"haven/control/health"
)

// Report is the cluster's state as one node sees it, with that node's links and verdict.
type Report struct {
	api.Status
	Links  []health.Link  `json:"links"`
	Health health.Verdict `json:"health"`
	Public bool           `json:"public,omitempty"` // every api.Output is hidden, for a read-only user
}

// About restricts the report to some groups; see health.Verdict.About.
func (r Report) About(groups []string) Report {
	r.Health = r.Health.About(r.Status, groups)
	r.Groups = slices.DeleteFunc(slices.Clone(r.Groups), func(g api.GroupStatus) bool {
		return !slices.Contains(groups, g.Name)
	})
	return r
}
