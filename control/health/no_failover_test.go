package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/problem"
)

// strandedBy leaves web without a failover, for these reasons against n2, n3 and so on.
func strandedBy(codes ...placement.ReasonCode) func(*api.Status) {
	return func(s *api.Status) {
		g := &s.Groups[0]
		g.Stranded = "without n1, web would be DOWN"
		g.Why = []api.Reason{{Node: "n1", Code: placement.ReasonOwner}}
		for i, code := range codes {
			g.Why = append(g.Why, api.Reason{Node: []string{"n2", "n3"}[i], Code: code})
		}
	}
}

func standbyOfN2(s *api.Status) { s.Nodes[1].Standby = true }

func keysOf(problems []problem.Problem) string {
	var keys []string
	for _, p := range problems {
		keys = append(keys, p.Key().String())
	}
	return strings.Join(keys, ", ")
}

func TestLackOfFailoverIsOneProblem(t *testing.T) {
	ban := func(s *api.Status) { s.Groups[0].Bans = []api.Ban{{Node: "n2"}} }
	script := func(s *api.Status) {
		s.Overrides = map[string]api.OverrideOrigin{api.OverrideKey(api.RequestStandby, "", "n2"): {Automatic: true}}
	}
	lostWitness := func(s *api.Status) {
		s.Nodes = append(s.Nodes, api.NodeStatus{Name: "w1", Witness: true, State: api.NodeLeft})
	}
	fragile := func(s *api.Status) { s.FailureTolerance = 0 }
	for _, c := range []struct {
		name   string
		status api.Status
		want   string
	}{
		{"one node", pair(strandedBy()), ""},
		{"a standby that leaves another node", pair(standbyOfN2), ""},
		{"standby", pair(strandedBy(placement.ReasonStandby), standbyOfN2), "failover-suspended n2 standby"},
		{"a script's standby", pair(strandedBy(placement.ReasonStandby), standbyOfN2, script), "standby-by-script n2"},
		{"ban", pair(strandedBy(placement.ReasonBanned), ban), "failover-suspended web n2 ban"},
		{"reboot", pair(strandedBy(placement.ReasonStandby), func(s *api.Status) { s.Nodes[1].Rebooting = true }), "failover-suspended n2 reboot"},
		{"cluster", pair(strandedBy(placement.ReasonReady), func(s *api.Status) { s.Maintenance = true }), "failover-suspended maintenance"},
		{"owner", pair(strandedBy(placement.ReasonReady), func(s *api.Status) { s.Nodes[0].Maintenance = true }), "failover-suspended n1 maintenance"},
		{"unmanaged", pair(strandedBy(placement.ReasonReady), func(s *api.Status) { s.Groups[0].Unmanaged = true }), "failover-suspended web unmanage"},
		{"apart", pair(strandedBy(placement.ReasonApart)), "group-no-failover web placement"},
		{"a strict check", pair(strandedBy(placement.ReasonStrict)), ""},
		{"a strict check hides no other node", pair(strandedBy(placement.ReasonStrict, placement.ReasonApart)), "group-no-failover web placement"},
		{"no watchdog", pair(strandedBy(placement.ReasonNoWatchdog)), "group-no-failover web watchdog"},
		{"old data", pair(strandedBy(placement.ReasonOlder)), "group-no-failover web"},
		{"a local database", pair(strandedBy(placement.ReasonLocalData)), "database-on-local-disk web"},
		{"an absent node", pair(strandedBy(placement.ReasonNotIn), nodeIs(1, api.NodeLeft)), "node-shut-down n2"},
		{"a lost vote", pair(strandedBy(placement.ReasonReady), lostWitness, fragile), "node-shut-down w1"},
		{"a spare vote is no cause", pair(strandedBy(placement.ReasonApart), lostWitness), "node-shut-down w1, group-no-failover web placement"},
		{"nor is a spare node", pair(strandedBy(placement.ReasonStandby, placement.ReasonReady), standbyOfN2), "group-no-failover web placement"},
	} {
		v := Assess(c.status, nil)
		if got := keysOf(v.Problems); got != c.want || (v.Level == problem.OK) != (c.want == "") {
			t.Errorf("%s: %v with %q, want %q", c.name, v.Level, got, c.want)
		}
		if got := v.About(c.status, []string{"web"}).Level; got != v.Level {
			t.Errorf("%s: the level of the group is %v, and that of the cluster %v", c.name, got, v.Level)
		}
	}
}

func TestPlannedWorkIsAlertedAfterFourHours(t *testing.T) {
	s := pair(strandedBy(placement.ReasonStandby), standbyOfN2)
	var tracker Tracker
	for _, step := range []struct {
		after  time.Duration
		alerts int
	}{{0, 0}, {4*time.Hour - time.Minute, 0}, {4 * time.Hour, 1}} {
		if got := tracker.Observe(&s, Assess(s, nil), dawn.Add(step.after)).Incidents; len(got) != step.alerts {
			t.Errorf("after %v: %+v", step.after, got)
		}
	}
}

func TestAcknowledgedStandbyOutlastsARestartOfTheGroup(t *testing.T) {
	s := pair(strandedBy(placement.ReasonStandby), standbyOfN2)
	p := Assess(s, nil).Problems[0]
	s.Acknowledgements = []api.Acknowledgement{{Key: p.Key(), Level: p.Level, GivenOn: "n1"}}
	if v := Assess(s, nil); v.Level != problem.OK || !slices.Equal(Failover(s.Groups[0], 0), []string{s.Groups[0].Stranded}) {
		t.Errorf("%+v", v)
	}

	webIs("starting", "n1")(&s)
	var tracker Tracker
	for _, after := range []time.Duration{0, time.Minute} {
		if got := tracker.Observe(&s, Assess(s, nil), dawn.Add(after)).Expired; len(got) > 0 {
			t.Errorf("after %v, the acknowledgement of %v ends", after, got)
		}
	}
}
