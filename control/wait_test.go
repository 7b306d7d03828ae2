package control

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
)

func TestWaitLastsWhileAStartShowsProgress(t *testing.T) {
	starting := func(progress string) Report {
		resource := api.ResourceStatus{Name: "data", Node: "n1", State: api.ResourceStarting, Since: 1, Progress: progress}
		group := api.GroupStatus{Name: "nfs", Owner: "n1", Wanted: true, State: api.GroupStarting, Resources: []api.ResourceStatus{resource}}
		return Report{Index: 1, Coordinator: "n1", Groups: []api.GroupStatus{group}}
	}
	synctest.Test(t, func(t *testing.T) {
		updates := make(chan update, 1)
		time.AfterFunc(2*MaxWait+time.Minute, func() { updates <- update{report: starting("")} })
		w := Waiter{updates: updates, before: starting("checking")}

		var shown string
		began := time.Now()
		requests := []api.Request{{Verb: api.RequestStart, Group: "nfs"}}
		results, err := w.Wait(t.Context(), requests, []api.RequestResult{{}}, func(line string) { shown += line })
		if err != nil || time.Since(began) != 3*MaxWait || !strings.Contains(shown, "checking") {
			t.Errorf("got %+v, %v after %v, and the lines %q", results, err, time.Since(began), shown)
		}
	})
}
