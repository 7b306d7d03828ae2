package state

import (
	"testing"

	"haven/cluster/api"
)

// reportedDefects returns the texts of the defects since the previous call.
func reportedDefects(f *fixture) (texts []string) {
	f.ReportDefects(func(err error) { texts = append(texts, err.Error()) })
	return texts
}

func TestUnexpectedEventsOfAGroup(t *testing.T) {
	vacated := func(f *fixture) { f.commit(&VacatedRecord{Group: "web", Prev: f.web.Index}) }
	removed := func(f *fixture) { f.web.advanceTarget(definitionRemoved) }
	verify(t, running(2), reportedDefects, []rule[[]string]{
		{"a grant is expected", asGiven, nil},
		{"the stop of a removed group is ignored", steps(removed, requested(api.Request{Verb: api.RequestStop, Group: "web"})), nil},
		{"the start of a removed group is ignored", steps(removed, requested(api.Request{Verb: api.RequestStart, Group: "web"})), nil},
		{"the record of an unexpected event is applied, and reported", vacated, []string{
			`group web: state.OwnershipPhase("owned") neither handles nor ignores state.ownershipEvent(4)`,
		}},
		{"each event is reported once", steps(vacated, func(f *fixture) { reportedDefects(f) }), nil},
	})
}
