package control

import (
	"testing"

	"haven/cluster/api"
)

func TestReachedGoalIsEvaluatedAgain(t *testing.T) {
	requests := []api.Request{{Verb: api.RequestConfig, Group: "web"}, {Verb: api.RequestConfig, Group: "mail"}}
	run := newWaitRun(requests, make([]api.RequestResult, len(requests)), nil, func(string) {})
	defer run.stopTimers()
	for _, web := range []api.GroupState{api.GroupRunning, api.GroupStopping} {
		run.observe(Report{Quorum: true, Groups: []api.GroupStatus{
			{Name: "web", Wanted: true, Owner: "n1", State: web},
			{Name: "mail", Wanted: true, Owner: "n1", State: api.GroupStarting},
		}})
	}
	if r := run.results()[0]; r.Code != api.CodeTimeout || r.Text != "web is stopping on n1" {
		t.Errorf("the result does not describe the last status: %+v", r)
	}
}
