package page

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/control"
)

const (
	maxGroupEvents = 8
	maxDetails     = 100 // groups, even if the reader asks for all
)

// details is what a reader sees after opening a group.
type details struct {
	Checks []check
	Events []event // newest first
}

// check is the result of a health check on one node.
type check struct {
	api.CheckStatus
	Words string
	Tone  tone
}

// fillDetails gives the first rows their checks and history.
func (v *view) fillDetails(records []control.Record) {
	rows := v.Rows.Shown[:min(len(v.Rows.Shown), maxDetails)]
	byGroup := map[string][]control.Record{}
	for _, r := range rows {
		byGroup[r.Name] = nil
	}
	for _, r := range records {
		for name := range r.Groups() {
			if list, shown := byGroup[name]; shown {
				byGroup[name] = append(list, r)
			}
		}
	}
	checks := v.AllChecks()
	for i, r := range rows {
		rows[i].Details = &details{checksOf(r.GroupStatus, checks), eventsOf(byGroup[r.Name], maxGroupEvents)}
	}
}

// checksOf returns the checks that a group needs, and those of its resources and its database.
func checksOf(g *api.GroupStatus, all []api.CheckStatus) []check {
	var checks []check
	for _, c := range all {
		needed := false
		for _, need := range g.Needs {
			needed = needed || need.Check == c.Name
		}
		if needed || c.Group == g.Name || strings.HasPrefix(c.Name, g.Name+"/") {
			checks = append(checks, describeCheck(c))
		}
	}
	slices.SortStableFunc(checks, func(a, b check) int { return strings.Compare(a.Name, b.Name) })
	return checks
}

func describeCheck(c api.CheckStatus) check {
	switch c.State {
	case api.CheckOK:
		return check{c, "passing", good}
	case api.CheckFailed:
		return check{c, "FAILING", bad}
	}
	return check{c, string(c.State), neutral}
}
