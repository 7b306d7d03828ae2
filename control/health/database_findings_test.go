package health_test

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/control/health"
	"haven/problem"
)

func withFinding(effect problem.Code) func(*trio) { return withNamedFinding(effect, "") }

func withNamedFinding(effect problem.Code, headline string) func(*trio) {
	return func(x *trio) {
		report := replication.Report{Findings: []problem.Problem{{Code: effect, Headline: headline, Cause: "line 3 has an error", Fix: "correct line 3"}}}
		x.n2.Findings = replication.Findings(x.g.Name, []string{"n2"}, "n2", func(string) replication.Report { return report })["n2"]
		if effect != replication.Advisory {
			x.g.Database.Exposure = api.ExposureUnsafe
		}
	}
}

func TestFindings(t *testing.T) {
	for effect, risk := range map[problem.Code]string{
		replication.Advisory:       "a failover loses no acknowledged write",
		replication.Degrades:       "AT RISK; a problem on n2 can affect the database after a failover",
		replication.BreaksFailover: "AT RISK; a failover may not work because of a problem on n2",
		replication.LosesWrites:    "AT RISK; a failover can lose acknowledged writes because of a problem on n2",
	} {
		x := newTrio(withFinding(effect))
		v := health.Assess(x.Status, nil)
		if v.Level != problem.Warn || len(v.Problems) != 1 || v.Problems[0].Fix != "on n2: correct line 3" || !strings.HasSuffix(v.Summary, "has an error") {
			t.Errorf("%s: %+v", effect, v)
		}
		d := health.Databases(x.Status)[0]
		if d.Risk() != risk || d.Servers[1].CanTakeOver == (effect == replication.BreaksFailover) || !d.Servers[2].CanTakeOver {
			t.Errorf("%s: %s: %+v", effect, d.Risk(), d.Servers)
		}
	}
}

func TestAFindingThatBlocksTheElectionIsFixedWithoutForce(t *testing.T) {
	x := newTrio(withFinding(replication.BreaksFailover), func(x *trio) {
		x.g.State = api.GroupWaiting
		x.g.Owner = ""
		x.g.Database.Exposure = ""
		x.Nodes[0].State = api.NodeLeft
		x.n2.Error = "its replication position is not known yet"
		x.against("n2", placement.ReasonOlder)
	})
	if p := health.Assess(x.Status, nil).Problems[0]; p.Fix != "on n2: correct line 3" {
		t.Errorf("%+v", p)
	}
}

func TestAnUnhealthyReplicaCannotTakeOver(t *testing.T) {
	x := newTrio(func(x *trio) {
		x.n2.Error = "it cannot be promoted: its disk is full"
		x.n2.Version = "MySQL 8.4.2"
	})
	if s := health.Databases(x.Status)[0].Servers[1]; s.CanTakeOver {
		t.Errorf("%+v", s)
	}
	if fix := health.Assess(x.Status, nil).Problems[0].Fix; !strings.HasSuffix(fix, "read the log of MySQL 8.4.2 on n2") {
		t.Error(fix)
	}
}

func TestTheHeadlineNamesTheFinding(t *testing.T) {
	x := newTrio(withNamedFinding(replication.Degrades, "port differs"))
	if p := health.Assess(x.Status, nil).Problems[0]; !strings.HasSuffix(p.Headline, ": port differs on n2") {
		t.Errorf("%+v", p)
	}
	if risk := health.Databases(x.Status)[0].Risk(); risk != "AT RISK; port differs on n2" {
		t.Error(risk)
	}
}

func TestAFailedStartIsOneProblem(t *testing.T) {
	x := newTrio(withFinding(replication.BreaksFailover), func(x *trio) {
		x.n2.Role = replication.RoleStopped
		x.n2.Error = "PostgreSQL failed to start: line 3 has an error"
	})
	if all := health.Assess(x.Status, nil).Problems; len(all) != 1 || all[0].Fix != "on n2: correct line 3" {
		t.Errorf("%+v", all)
	}
}

func TestACopyIncludesPrepare(t *testing.T) {
	x := newTrio(withFinding(replication.BreaksFailover), func(x *trio) {
		x.n2.Findings[0].Fix = replication.PrepareCommand(x.g.Name)
		x.n2.Error = "the server holds a different database"
		x.n2.Fix = replication.CopyCommand(x.g.Name)
		x.n2.NeedsCopy = true
	})
	if all := health.Assess(x.Status, nil).Problems; len(all) != 1 || all[0].Fix != "on n2: "+x.n2.Fix {
		t.Errorf("%+v", all)
	}
	if why := health.Databases(x.Status)[0].Servers[1].WhyNot; why != "it needs a new copy" {
		t.Error(why)
	}
}

func TestTheFixThatLosesNothingComesFirst(t *testing.T) {
	for code, want := range map[placement.ReasonCode]string{
		placement.ReasonBanned:      "haven resource clear db n3",
		placement.ReasonStandby:     "haven node online n3",
		placement.ReasonMaintenance: "haven node ready n3",
		placement.ReasonFailed:      "haven resource cleanup db",
	} {
		for _, inSync := range []bool{true, false} {
			x := newTrio(func(x *trio) {
				x.g.State = api.GroupWaiting
				x.g.Owner = ""
				x.g.Database.Exposure = ""
				x.Nodes[0].State = api.NodeLeft
				x.drop(x.n2)
				x.n3.InSync = inSync
				x.n2.PositionUnit, x.n3.PositionUnit = replication.Bytes, replication.Bytes
				x.against("n3", code)
			})
			first, rest, _ := strings.Cut(health.Assess(x.Status, nil).Problems[0].Fix, "\n")
			if helps := first == want; helps != inSync || !strings.HasSuffix(rest, "--force") {
				t.Errorf("%s, in sync %t: the fix begins with %q, and goes on with %q", code, inSync, first, rest)
			}
		}
	}
}

// Nothing that is done on a replica helps while the primary does not listen for it.
func TestUnpreparedPrimaryIsFixedFirst(t *testing.T) {
	for _, code := range []problem.Code{replication.BreaksFailover, replication.LosesWrites} {
		x := newTrio(withoutReplicas)
		x.n1.Findings = []problem.Problem{{Code: code, Headline: "it is not prepared", Fix: "haven database prepare db"}}
		x.n3.Role, x.n3.Error = replication.RoleDetached, "connection refused"
		x.n3.Findings = []problem.Problem{{Code: replication.BreaksFailover, Headline: "it is deaf", Fix: "haven database restart"}}

		const want = "on n1: haven database prepare db; on n3: haven database restart"
		found := health.Assess(x.Status, nil).Problems
		if !slices.ContainsFunc(found, func(p problem.Problem) bool { return oneLine(p.Fix) == want }) {
			t.Errorf("%s: no problem has the fix %q: %v", code, want, found)
		}
	}
}

func TestTheFirstPrimaryIsBroughtOutOfStandby(t *testing.T) {
	x := newTrio(func(x *trio) {
		x.g.State = api.GroupWaiting
		x.g.Owner = ""
		x.g.Database.Exposure = ""
		x.g.Database.Primary = ""
		x.against("n1", placement.ReasonStandby)
		x.drop(x.n2)
		x.drop(x.n3)
	})
	if fix := health.Assess(x.Status, nil).Problems[0].Fix; !strings.HasPrefix(fix, "haven node online n1") {
		t.Error(fix)
	}
}

func TestTheNeedForACopyDoesNotDependOnWording(t *testing.T) {
	for fix, want := range map[string]bool{"fetch the data again": true, "do not run haven database copy db": false} {
		x := newTrio(func(x *trio) { x.n2.Error, x.n2.Fix, x.n2.NeedsCopy = "it has diverged", fix, want })
		if why := health.Databases(x.Status)[0].Servers[1].WhyNot; (why == "it needs a new copy") != want {
			t.Errorf("with the fix %q, the obstacle is %q", fix, why)
		}
	}
}
