package health

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// Every move passes through these waits. They say why the group is down, but must not make that a worse problem.
func TestOrdinaryWaitOfAGrantIsOnlyACause(t *testing.T) {
	waits := []api.Reason{
		{Node: "n2", Code: placement.ReasonWaitingTarget, Text: "n2 is not ready"},
		{Node: "n2", Code: placement.ReasonAwaited, Text: "waiting for the copy on n2"},
		{Code: placement.ReasonWaitingLog, Text: "the decision has yet to be written"},
	}
	for _, wait := range waits {
		t.Run(string(wait.Code), func(t *testing.T) {
			s := pair(webIs("waiting", ""))
			s.Groups[0].Why = []api.Reason{{Node: "n1", Code: placement.ReasonReady}, {Node: "n2", Code: placement.ReasonMoved}}
			want := Assess(s, nil).Problems
			if len(want) != 1 || want[0].Code != groupChanging {
				t.Fatalf("without the wait, the problems are %+v, want only a planned change", want)
			}
			want[0].Cause = wait.Text

			s.Groups[0].Why = append(s.Groups[0].Why, wait)
			if diff := cmp.Diff(want, Assess(s, nil).Problems); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}
