package state

import (
	"testing"

	"haven/cluster/api"
)

func TestLateChangeOfForcedMove(t *testing.T) {
	cancellation := proposed(func(f *fixture) Record {
		return &ForcedMoveRecord{Group: "web", Prev: f.web.ForcedMove.Index, Cancellation: "n2 is offline"}
	})
	verify(t, steps(running(3, serviceAddress), forcedTo("n2"), cancellation), isApplied, []rule[bool]{
		{"the current move is canceled", asGiven, true},
		{"a newer forced move stays", forcedTo("n3"), false},
		{"a cleared move is not canceled again", groupRequest(api.RequestClear), false},
		{"a deleted group has no move", deleted, false},
	})
}

func TestForcedMoveIgnoresChecks(t *testing.T) {
	reducedTo := func(checks ...string) step {
		return func(f *fixture) {
			f.commit(&ForcedMoveRecord{Group: "web", Prev: f.web.ForcedMove.Index, IgnoredChecks: checks})
		}
	}
	given := steps(running(3, serviceAddress), forcedTo("n2", "ping", "http"))
	verify(t, given, func(f *fixture) bool { return f.web.IgnoresCheck("n2", "ping") }, []rule[bool]{
		{"a check stays ignored when another one passes", reducedTo("ping"), true},
		{"a check counts again once it has passed", reducedTo("http"), false},
		{"a check is ignored only on the target", forcedTo("n3", "ping"), false},
	})
}
