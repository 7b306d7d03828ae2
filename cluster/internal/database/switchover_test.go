package database

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
)

func prepared(s replication.Switchover) change {
	return func(f *fixture) { f.reports["a"].Switchover = s }
}

func TestSuccessor(t *testing.T) {
	stopped := func(f *fixture) { f.group.Target = state.TargetStopped }
	interrupted := func(f *fixture) { f.group.Interrupted = "nfs" }
	blocked := func(f *fixture) { f.group.Blocks = make([]api.BlockingFailure, 1) }
	replaced := func(f *fixture) {
		f.group.Line = state.LineOutdated
		f.group.Granted = []config.Resource{{Name: "sql", Agent: "mysql", Replication: config.Synchronous}}
	}
	examples[string]{
		{"a planned move is prepared", nil, "b"},
		{"an operator's stop does not wait", given{stopped}, ""},
		{"the stop of a prerequisite does not wait", given{interrupted}, ""},
		{"a blocked group does not wait", given{blocked}, ""},
		{"an owner that runs another database cannot prepare", given{replaced}, ""},
		{"an owner that is not the primary cannot prepare", given{recordedPrimary("c")}, ""},
	}.check(t, func(f *fixture) string { return f.Successor(f.group, placement.Decision{Node: "b"}, false) })

	f := newFixture()
	if f.Successor(f.group, placement.Decision{Node: "b"}, true) != "" {
		t.Error("the recovery from a failure waits for a switchover")
	}
	if f.Successor(f.group, placement.Decision{Node: "b", YieldsTo: "web"}, false) != "" {
		t.Error("another group waits for a switchover")
	}
}

func TestSilentSuccessorIsAwaitedBeyond(t *testing.T) {
	nowhere := placement.Decision{Reasons: []api.Reason{{Node: "b", Code: placement.ReasonSilent}}}
	examples[string]{
		{"the primary keeps serving", nil, "b"},
		{"an owner that is shutting down cannot wait", given{leaving("a")}, ""},
	}.check(t, func(f *fixture) string { return f.Successor(f.group, nowhere, false) }, successor("b"), offline("b"))
}

func TestReadyFor(t *testing.T) {
	examples[bool]{
		{"the primary is ready", given{prepared(replication.Switchover{Successor: "b", Step: replication.SwitchoverReady})}, true},
		{"an earlier successor does not count", given{prepared(replication.Switchover{Successor: "c", Step: replication.SwitchoverReady})}, false},
	}.check(t, func(f *fixture) bool { return f.ReadyFor(f.group, "b") })
}

func TestSwitchoverOverdue(t *testing.T) {
	overdue := prepared(replication.Switchover{Successor: "b", Overdue: true})
	examples[bool]{
		{"a switchover is not overdue at first", given{successor("b")}, false},
		{"the primary reports the delay", given{successor("b"), overdue}, true},
		{"a canceled switchover is not overdue", given{overdue}, false},
	}.check(t, func(f *fixture) bool { return f.SwitchoverOverdue(f.group) })
}

func TestIsMoveStalled(t *testing.T) {
	stalled := func(node string) change { return prepared(replication.Switchover{Successor: node, Stalled: true}) }
	timed := func(f *fixture) { f.group.TimedMove = new(state.TimedMove) }
	examples[bool]{
		{"the target applies nothing", given{stalled("b")}, true},
		{"a target that makes progress may take its time", given{prepared(replication.Switchover{Successor: "b"})}, false},
		{"an earlier successor does not count", given{stalled("c")}, false},
		{"a timed move has its own limit", given{stalled("b"), timed}, false},
	}.check(t, func(f *fixture) bool { return f.IsMoveStalled(f.group) }, movedTo("b"), successor("b"))
}

func TestSlowReplicaRanksLower(t *testing.T) {
	examples[bool]{
		{"a replica that lags is slow to promote", given{lags("b", time.Second)}, true},
		{"the successor may lag a little", given{successor("b"), lags("b", time.Second)}, false},
		{"the successor must not lag much", given{successor("b"), lags("b", successorLagLimit)}, true},
		{"an election prefers the successor", given{electing, successor("c")}, true},
		{"an election without a successor prefers no server", given{electing}, false},
		{"the last primary has nothing to apply", given{electing, successor("c"), recordedPrimary("b")}, false},
	}.check(t, func(f *fixture) bool { return f.candidate("b").Copy.Rank > 0 })
}

func TestDescribeSwitchover(t *testing.T) {
	const wait = "; a keeps serving until the replica on b has caught up"
	examples[string]{
		{"the wait is predicted", nil, wait},
		{"a lag is mentioned", given{lags("b", time.Second)}, wait + " (it is 1s behind)"},
	}.check(t, func(f *fixture) string { return f.DescribeSwitchover(f.group, "b") })
}
