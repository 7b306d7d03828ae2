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

func TestIsGrantedByForce(t *testing.T) {
	forcedWithGrant := func(f *fixture) {
		move := &RequestRecord{Request: api.Request{ID: "move", Verb: api.RequestMove, Group: "web", Node: "n2", Force: true}}
		grant := f.current(GrantRecord{Node: "n2", Forced: true})
		f.last++
		f.Apply(f.last, Entry{Records: []Record{move, grant}}, func(Record, bool) {})
	}
	verify(t, idle(2, volume("r0")), func(f *fixture) bool { return f.web.IsGrantedByForce() }, []rule[bool]{
		{"a grant in the entry of the forced move gives up data", forcedWithGrant, true},
		{"the consent ends with that grant", steps(forcedWithGrant, released), false},
		{"a later grant gives up no data", steps(forcedTo("n2", "ping"), grantedTo("n2")), false},
		{"an ordinary grant gives up no data", grantedTo("n2"), false},
	})
}
