package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
	"haven/control/goal"
	"haven/control/health"
	"haven/problem"
)

// trio is a healthy database on three nodes, with shortcuts to its parts.
type trio struct {
	api.Status
	g          *api.GroupStatus
	n1, n2, n3 *api.DatabaseServer
}

func newTrio(changes ...func(*trio)) *trio {
	d := &api.DatabaseStatus{Engine: "PostgreSQL 15", Replication: config.Synchronous, Primary: "n1", Exposure: api.ExposureNone,
		Servers: []api.DatabaseServer{{Node: "n1", Role: replication.RolePrimary},
			{Node: "n2", Role: replication.RoleReplica, InSync: true, Connected: true},
			{Node: "n3", Role: replication.RoleReplica, InSync: true, Connected: true}}}
	x := &trio{n1: &d.Servers[0], n2: &d.Servers[1], n3: &d.Servers[2], Node: "n1", Coordinator: "n1", Quorum: true, Index: 60,
		Nodes:  []api.NodeStatus{{Name: "n1", State: "online"}, {Name: "n2", State: "online"}, {Name: "n3", State: "online"}},
		Groups: []api.GroupStatus{{Name: "db", State: api.GroupRunning, Owner: "n1", Moved: "n1", Grant: 55, Wanted: true, Database: d}}}
	x.g = &x.Groups[0]
	for _, change := range changes {
		change(x)
	}
	return x
}

func (x *trio) against(node string, code placement.ReasonCode) {
	x.g.Why = append(x.g.Why, api.Reason{Node: node, Code: code, Text: node + " is " + string(code)})
}

func (x *trio) drop(s *api.DatabaseServer) {
	s.InSync, s.Connected = false, false
	x.against(s.Node, placement.ReasonOlder)
}

func withoutReplicas(x *trio) {
	x.drop(x.n2)
	x.drop(x.n3)
	x.Nodes[1].State, x.g.Database.Exposure, x.g.Stranded, x.g.Pinned = api.NodeLeft, api.ExposureAlone, "stranded", "pinned"
}

func divergedN3(x *trio) { x.n3.Error, x.n3.Fix = "it has diverged", "haven database copy db" }

func replacedN1(x *trio) {
	x.n1.Role, x.n1.OtherDatabase = replication.RoleDetached, true
	x.against("n1", placement.ReasonOlder)
}

func withoutPrimary(x *trio) {
	x.g.State, x.g.Owner, x.g.Database.Exposure = api.GroupWaiting, "", ""
	x.n2.Position, x.n2.PositionUnit = 10, replication.Transactions
	x.n3.Position, x.n3.PositionUnit = 10, replication.Transactions
	x.drop(x.n2)
	x.drop(x.n3)
}

func TestDatabase(t *testing.T) {
	const log = "haven doctor; read the log of the server on "
	const force = "; last resort, only if you accept losing the newest writes: haven resource move db "
	const down = "CRIT db is DOWN: n2 is older; n3 is older; n1 is older | "
	const upgraded = "if the new database on n1 is the right one, as after an upgrade: haven resource move db n1 --force"
	for name, c := range map[string]struct {
		status *trio
		want   string // the problems of the group
		wait   string // how the wait for a move to n1 stands
	}{
		"whole":      {newTrio(), "", "done"},
		"kept aside": {newTrio(func(x *trio) { x.n2.DivergedBackups = []string{"/var/lib/old"} }), "", "done"},
		"in standby": {newTrio(func(x *trio) { x.n3.InSync = false; x.against("n3", placement.ReasonStandby) }), "", "done"},
		"node away":  {newTrio(func(x *trio) { x.drop(x.n3); x.Nodes[2].State = api.NodeLeft }), "", "done"},
		"within max_lag": {newTrio(func(x *trio) {
			x.n2.Lag, x.g.Database.Replication, x.g.Database.Exposure = 20_000, config.Asynchronous, api.ExposureLag
		}), "", "done"},
		"after a move": {newTrio(func(x *trio) { x.n2.Connected, x.n2.Role = false, replication.RoleStopped }),
			"WARN the replica on n2 is stopped | if this persists, on n2: " + log + "n2", "pending"},
		"restarting": {newTrio(func(x *trio) { x.n2.Role = replication.RoleStarting }),
			"WARN the replica on n2 is starting | if this persists, on n2: " + log + "n2", "pending"},
		"not in sync": {newTrio(func(x *trio) { x.n2.InSync = false }), "WARN the replica on n2 is not in sync yet | ", "pending"},
		"lags": {newTrio(func(x *trio) { x.n2.Lag = 12_000 }),
			"WARN the replica on n2 is 12s behind | if it does not catch up, look for high load, locks or a slow disk on n2", "done"},
		"copied": {newTrio(func(x *trio) { x.drop(x.n2); x.n2.Role, x.n2.Progress = replication.RoleCopying, "40%" }),
			"WARN the replica on n2 is being copied from the primary: 40% | ", "done"},
		"in maintenance": {newTrio(func(x *trio) { x.drop(x.n2); x.Nodes[1].Maintenance = true }),
			"WARN the replica on n2 is not connected to the primary: Haven does not intervene, because node n2 is in maintenance | " +
				"haven node ready n2", "done"},
		"restarted in maintenance": {newTrio(func(x *trio) { x.n1.Role, x.g.Maintenance, x.g.Database.Exposure = replication.RoleDetached, true, "" }),
			"CRIT the primary on n1 is not accepting writes: the server is read-only after a restart; " +
				"Haven does not intervene, because the group is in maintenance | haven resource maintenance db off", "pending"},
		"promoted by hand": {newTrio(func(x *trio) { x.drop(x.n2); x.n2.Role, x.Nodes[1].Maintenance = replication.RolePrimary, true }),
			"CRIT the server on n2 was promoted manually: " +
				"Haven does not intervene, because node n2 is in maintenance | haven node ready n2", "done"},
		"alone": {newTrio(withoutReplicas, divergedN3),
			"WARN the primary on n1 has no replica in sync and cannot fail over: " +
				"the replica on n3 is unhealthy: it has diverged | on n3: haven database copy db", "done"},
		"waiting": {newTrio(withoutReplicas, divergedN3, func(x *trio) { x.g.Database.Exposure = api.ExposureWaiting }),
			"CRIT commits on n1 are waiting for a replica: the replica on n3 is unhealthy: it has diverged | on n3: haven database copy db", "failed"},
		"unfit settings": {newTrio(func(x *trio) { x.n1.Error, x.n1.Fix = "wal_log_hints is off", "haven database prepare db" }),
			"WARN the primary on n1 is unhealthy: wal_log_hints is off | on n1: haven database prepare db", "done"},
		"unfit to be followed": {newTrio(withoutReplicas, func(x *trio) {
			x.n1.Error, x.n1.Fix, x.n3.Error = "it listens on loopback", "haven database prepare db", "it cannot follow n1"
		}), "WARN the primary on n1 has no replica in sync and cannot fail over: the primary on n1 is unhealthy: it listens on loopback | " +
			"on n1: haven database prepare db\nWARN the replica on n3 is unhealthy: it cannot follow n1 | if this persists, on n3: " + log + "n3", "done"},
		"newest data away": {newTrio(withoutPrimary, divergedN3, func(x *trio) { x.Nodes[0].State = api.NodeLeft }),
			"CRIT db is DOWN: n2 is older; n3 is older | bring n1 back online" + force + "n2 --force", "failed"},
		"no position": {newTrio(withoutPrimary, func(x *trio) { x.against("n1", placement.ReasonOlder) }),
			"CRIT db is DOWN: n2 is older; n3 is older; n1 is older | on n1: " + log + "n1" + force + "n2 --force", "failed"},
		"one position is known": {newTrio(withoutPrimary, func(x *trio) {
			x.against("n1", placement.ReasonOlder)
			x.n2.InSync, x.n3.InSync, x.n3.Error = true, true, "it has not caught up"
		}), "CRIT db is DOWN: n2 is older; n3 is older; n1 is older | on n1: " + log + "n1" + force + "n2 --force", "failed"},
		"majority lost": {newTrio(withoutPrimary, func(x *trio) {
			x.g.Why, x.n1.Role, x.Nodes[1].State, x.Nodes[2].State = nil, replication.RoleDetached, api.NodeLeft, api.NodeLeft
			x.against("n1", placement.ReasonOlder)
		}), "CRIT db is DOWN: n1 is older | bring n2 and n3 back online" + force + "n1 --force", "failed"},
		"major upgrade": {newTrio(withoutPrimary, replacedN1, func(x *trio) { x.n2.Empty, x.n3.OtherDatabase = true, true }),
			down + upgraded, "failed"},
		"the replicas have the previous database": {newTrio(withoutPrimary, replacedN1, func(x *trio) { x.n2.Empty = true }),
			down + upgraded + "; or, to return to the previous database: haven resource move db n3 --force", "failed"},
		"the primary is wiped": {newTrio(withoutPrimary, replacedN1, func(x *trio) { x.n1.Empty, x.n2.OtherDatabase = true, true }),
			down + "restore the data on n1" + force + "n3 --force", "failed"},
		"only empty replicas are left": {newTrio(withoutPrimary, func(x *trio) { x.n2.Empty, x.n3.Empty, x.Nodes[0].State = true, true, api.NodeLeft }),
			"CRIT db is DOWN: n2 is older; n3 is older | bring n1 back online", "failed"},
		"the primary's machine is replaced": {newTrio(withoutPrimary, func(x *trio) {
			x.n1.Empty, x.n2.Empty, x.g.Database.Primary = true, true, "the old n1"
		}),
			"CRIT db is DOWN: n2 is older; n3 is older | if you still have the disks of the old n1, save the newest writes from them" +
				force + "n3 --force", "failed"},
		"the primary's machine is restored, and a replica is away": {newTrio(withoutPrimary, func(x *trio) {
			x.n1.Empty, x.g.Database.Primary, x.Nodes[1].State = true, "n1 before its restore", api.NodeLeft
		}),
			"CRIT db is DOWN: n2 is older; n3 is older | bring the node with the newest data back online" + force + "n3 --force", "failed"},
		"the election has not judged a replica yet": {newTrio(withoutPrimary, func(x *trio) {
			x.g.Why, x.g.Database.Primary, x.n3.InSync = nil, "n1 before its restore", true
			x.against("n1", placement.ReasonOlder)
		}), "CRIT db is DOWN: n1 is older | wait for the election, which may still choose n3", "failed"},
		"never started": {newTrio(withoutPrimary, func(x *trio) { x.g.Database.Primary = ""; x.against("n1", placement.ReasonOlder) }),
			"CRIT db is DOWN: n2 is older; n3 is older; n1 is older | on n1: " + log + "n1", "failed"},
		"newest data unusable": {newTrio(withoutPrimary, divergedN3, func(x *trio) { x.n1.Fix = "haven database prepare db" }),
			"CRIT db is DOWN: n2 is older; n3 is older | on n1: haven database prepare db", "failed"},
	} {
		var got []string
		for _, p := range health.Assess(c.status.Status, nil).Problems {
			if p.Group == "db" {
				got = append(got, fmt.Sprintf("%v %s | %s", p.Level, strings.TrimPrefix(p.OneLine(), "db: "), oneLine(p.Fix)))
			}
		}
		if got := strings.Join(got, "\n"); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
		v := goal.New(api.Request{Verb: api.RequestMove, Group: "db", Node: "n1"}, api.RequestResult{Index: 50}).Evaluate(c.status.Status)
		if (c.wait == "pending") == v.Final || (c.wait == "failed") == (v.Code == api.CodeOK) {
			t.Errorf("%s: the wait is not %s: %+v", name, c.wait, v)
		}
	}
}

func TestTheLastResortNamesTheMostAdvancedReplica(t *testing.T) {
	const toN3 = "haven resource move db n3 --force; n2 is 5 transactions behind n3"
	const mayHaveMore = "; the position of n3 is unknown, so it may have newer data than n2"
	const orElseN2 = " running, so that Haven can compare the replicas; if that is impossible, last resort, " +
		"only if you accept losing the newest writes: haven resource move db n2 --force" + mayHaveMore
	unknown := func(x *trio) { x.n3.Position, x.n3.PositionUnit = 0, "" }
	for name, c := range map[string]struct {
		change func(*trio)
		want   string
	}{
		"ahead":  {func(*trio) {}, "writes: " + toN3},
		"banned": {func(x *trio) { x.g.Why[1].Code = placement.ReasonBanned }, "haven resource clear db n3, then " + toN3},
		"all banned": {func(x *trio) {
			x.g.Why[0].Code, x.g.Why[1].Code = placement.ReasonBanned, placement.ReasonBanned
		}, "haven resource clear db n3, then " + toN3},
		"in standby": {func(x *trio) { x.g.Why[1].Code = placement.ReasonStandby }, "haven node online n3, then " + toN3},
		"failed":     {func(x *trio) { x.g.Failures = []api.Failure{{Node: "n3", Fatal: true}} }, "the failed start on n3, then " + toN3},
		"foreign":    {func(x *trio) { x.n3.OtherDatabase = true }, "move db n2 --force"},
		"not known yet": {unknown, "as soon as it knows the position of n3; if that takes more than a minute, compare the replicas yourself, " +
			"and force a move to the one with the newest data" + mayHaveMore},
		"stuck in its start": {func(x *trio) { unknown(x); x.n3.Role = replication.RoleStarting }, "server on n3" + orElseN2},
		"both stopped": {func(x *trio) {
			unknown(x)
			x.n2.Position, x.n2.PositionUnit = 0, ""
			x.n2.Role, x.n3.Role = replication.RoleStopped, replication.RoleStopped
		}, "server on n2 and n3" + orElseN2},
		"stopped": {func(x *trio) { unknown(x); x.n3.Role = replication.RoleStopped },
			"n2 --force; the position of n3 is unknown, so it may have newer data than n2"},
	} {
		x := newTrio(withoutPrimary, func(x *trio) { x.Nodes[0].State, x.n3.Position = api.NodeLeft, 15 }, c.change)
		if fix := oneLine(health.Assess(x.Status, nil).Problems[0].Fix); !strings.HasSuffix(fix, c.want) {
			t.Errorf("%s: the fix is %q, want it to end with %q", name, fix, c.want)
		}
	}
}

// A replica that lags is one problem, although the check of its readers fails too.
func TestLagIsToldOnce(t *testing.T) {
	for _, lag := range []int64{3000, 30_000} {
		x := newTrio(func(x *trio) { x.n2.Lag = lag })
		x.Checks = []api.CheckStatus{{Name: "db-replica", Node: "n2", State: api.CheckFailed, Group: "db"}}
		x.Groups = append(x.Groups, api.GroupStatus{Name: "readers", State: api.GroupRunning, Owner: "n3", Wanted: true,
			Needs: []config.Need{{Check: "db-replica"}}, Why: []api.Reason{{Node: "n2", Code: placement.ReasonNeeds}}})
		if v := health.Assess(x.Status, nil); len(v.Problems) != 1 {
			t.Errorf("%d ms: %+v", lag, v.Problems)
		}
	}
}

func TestOKSaysWhatCanBeLost(t *testing.T) {
	v := health.Assess(newTrio(func(x *trio) { x.g.Database.Exposure = api.ExposureLag }).Status, nil)
	if v.Level != problem.OK || !strings.HasSuffix(v.Summary, "; a failover of db can lose recent writes") {
		t.Errorf("got %+v", v)
	}
}

func TestABusyPrimaryIsNotToBeMoved(t *testing.T) {
	x := newTrio(func(x *trio) {
		x.g.Resources = []api.ResourceStatus{{Name: x.g.Database.Resource, Node: "n1", State: api.ResourceRunning,
			Reason: "no free connection", FaultsFollow: true}}
	})
	if v := health.Assess(x.Status, nil); v.Level != problem.Warn || strings.Contains(fmt.Sprint(v), "resource move") {
		t.Errorf("got %+v", v)
	}
}

func TestDatabaseEvents(t *testing.T) {
	aside := func(x *trio) { x.n3.DivergedBackups = []string{"/var/lib/old"} }
	moved := func(x *trio) { x.g.Owner, x.g.Database.Primary = "n2", "n2" }
	var events health.Outages
	for _, c := range []struct {
		second int64
		status *trio
		want   string
	}{
		{0, newTrio(), ""},
		{1, newTrio(moved, withoutReplicas), "promoted n2"},
		{40, newTrio(moved, withoutPrimary), ""},
		{60, newTrio(moved, aside), "kept-aside n3"},
		{70, newTrio(moved), ""},
		{80, newTrio(moved, aside), ""},
		{90, newTrio(moved, func(x *trio) {
			x.n1.DivergedBackups = []string{"/before-the-boot", "/new"}
			x.n1.BackupTimes = map[string]int64{"/before-the-boot": -1000, "/new": 85_000}
		}), "kept-aside n1"},
	} {
		var got []string
		for _, n := range events.Observe(&c.status.Status, time.Unix(c.second, 0), time.Minute) {
			if n.Kind != api.NoticeUp && n.Kind != api.NoticeDown {
				got = append(got, string(n.Kind), n.Node)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("at %d s: got %q, want %q", c.second, got, c.want)
		}
	}
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", "; ") }
