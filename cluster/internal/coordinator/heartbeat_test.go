package coordinator

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestHeartbeatsHaveDistinctTimes(t *testing.T) {
	heartbeats := func(f *fixture) int {
		f.Heartbeat()
		return len(only[protocol.Send](f.Effects))
	}
	verify(t, nil, heartbeats, []example[int]{
		{"a heartbeat that is due goes to both peers", 2, nil},
		{"no heartbeat is sent before it is due", 0, given(func(f *fixture) { f.lease.next = f.Now.Add(time.Second) })},
		{"a heartbeat waits if another was sent at the same instant", 0, given(func(f *fixture) { f.lease.repeated = f.Now })},
	})
}

func TestHeartbeatStoresCommitIndex(t *testing.T) {
	writes := func(f *fixture) int {
		f.Heartbeat()
		return len(only[protocol.Store](f.Effects))
	}
	verify(t, given(after(time.Second)), writes, []example[int]{
		{"an active coordinator stores the commit index", 1, nil},
		{"the first decisions of a term do not queue behind that write", 0, given(inactive)},
	})
}

func TestNeedsRaftHeartbeat(t *testing.T) {
	rule := func(f *fixture) bool { return f.lease.needsRaftHeartbeat("n3") }
	verify(t, nil, rule, []example[bool]{
		{"a node that is up to date needs none", false, nil},
		{"a node whose acknowledgment raft is missing needs one", true, given(hasRaftID("n3", 9))},
	})
}

func TestNewCoordinatorWaitsForAnswers(t *testing.T) {
	rule := func(f *fixture) bool { return f.lease.hearsNoMajority() }
	verify(t, given(unheard("n2"), unheard("n3")), rule, []example[bool]{
		{"the voters get time for their first answers", false, nil},
		{"the majority is missed after that time", true, given(surelyAfter(deadtime))},
	})
}

func TestOwnLease(t *testing.T) {
	isRenewed := func(f *fixture) bool {
		f.lease.echoLocally()
		return f.own.echoed
	}
	verify(t, nil, isRenewed, []example[bool]{
		{"the answers of a majority renew the lease", true, given(silent("n3"))},
		{"expired promises renew nothing", false, given(silent("n2", "n3"))},
		{"a voter that has not answered has promised nothing", false, given(unheard("n2"), unheard("n3"), justBooted)},
	})
}

func TestLastExtension(t *testing.T) {
	rule := func(f *fixture) bool { return f.lease.lastExtension() == f.Now }
	verify(t, nil, rule, []example[bool]{
		{"no lease is extended while a majority answers", false, given(unknown("n3"))},
		{"voters that have not answered may be extending a lease now", true, given(unknown("n2"), unknown("n3"))},
	})
}

func TestEchoAsksToStay(t *testing.T) {
	asksToStay := func(f *fixture) bool {
		f.lease.echo("n3", f.peers["n3"], &protocol.Answer{})
		return only[protocol.Send](f.Effects)[0].Message.Echo.Stay
	}
	verify(t, nil, asksToStay, []example[bool]{
		{"a leaving node whose vote is needed stays", true, given(released, leaving("n2"), leaving("n3"))},
		{"a leaving node whose vote is not needed may go", false, given(leaving("n3"))},
		{"a node that is not leaving is not asked", false, given(released, leaving("n1"), leaving("n2"))},
	})
}

func TestConfirmStart(t *testing.T) {
	isConfirmed := func(f *fixture) bool {
		_, ok := f.lease.confirm(protocol.Permission{Start: "web"})
		return ok
	}
	verify(t, nil, isConfirmed, []example[bool]{
		{"the owner may start its group", true, nil},
		{"a deleted group must not start", false, given(func(f *fixture) { delete(f.state.Groups, "web") })},
		{"a group in maintenance must not start", false, given(frozen)},
		{"a group that may run twice does not wait for another node", true, given(reportsResource("n3", "ip", api.ResourceRunning))},
		{"any other group has to pass the gate", false, given(requires(config.RequiresQuorum))},
	})
}
