package coordinator

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

func TestServerMayAnswer(t *testing.T) {
	rule := func(f *fixture) bool { return databaseNodes{f.Coordinator}.MayAnswer("n3") }
	verify(t, nil, rule, []example[bool]{
		{"a node that has yet to answer a new coordinator is awaited", true, given(unheard("n3"))},
		{"a silent node is not awaited", false, given(silent("n3"))},
	})
}

func TestDatabaseReport(t *testing.T) {
	rule := func(f *fixture) replication.Role { return f.databaseReport(f.web, "n2").Role }
	verify(t, given(withDatabase), rule, []example[replication.Role]{
		{"the report of a leaving node counts", replication.RolePrimary, given(leaving("n2"))},
		{"the report of a silent node is outdated", replication.RoleUnknown, given(silent("n2"))},
	})
}

func TestPrimaryLosesLastReplica(t *testing.T) {
	decide := func(f *fixture) { f.decideDatabase("web", f.web) }
	betweenHeartbeats := func(f *fixture) { f.Now = f.Now.Add(time.Millisecond) }
	common := given(withDatabase, betweenHeartbeats, decide)
	verify(t, common, proposalsOf(decide), []example[string]{
		{"a primary that answers a new heartbeat continues alone", "Synchronous", given(after(time.Millisecond))},
		{"a primary that receives nothing is not recorded as alone", "", given(muted("n2"), after(time.Millisecond))},
	})
}

func TestStalledMove(t *testing.T) {
	decide := func(f *fixture) { f.decideStalledMove(f.web) }
	stalls := func(f *fixture) {
		f.web.Moved = "n3"
		f.state.DatabaseOf(f.web).Successor = "n3"
		f.peers.report("n2", "web").Database.Switchover = replication.Switchover{Successor: "n3", Stalled: true}
	}
	common := given(withDatabase, stalls, decide, after(time.Hour))
	verify(t, common, proposalsOf(decide), []example[string]{
		{"a move that stays stalled is canceled", "Switchover", nil},
		{"progress restarts the time limit", "", given(reportsPrimary("n2"), decide, stalls)},
	})
}

func TestOtherPrimaries(t *testing.T) {
	isNew := func(f *fixture) { *f.state.DatabaseOf(f.web) = state.Database{} }
	rule := func(f *fixture) string { return strings.Join(f.otherPrimaries(f.web, []string{"n2", "n3"}), " ") }
	verify(t, given(withDatabase), rule, []example[string]{
		{"a primary that the log does not know may have diverged", "n3", given(reportsResource("n3", "db", api.ResourceRunning))},
		{"the recorded primary has not diverged", "", given(reportsResource("n2", "db", api.ResourceRunning))},
		{"the servers of a new database have not diverged", "", given(isNew, reportsResource("n3", "db", api.ResourceRunning))},
		{"a stopped server is no primary", "", given(reportsResource("n3", "db", api.ResourceStopped))},
		{"another running resource is no primary", "", given(reportsResource("n3", "ip", api.ResourceRunning))},
	})
}
