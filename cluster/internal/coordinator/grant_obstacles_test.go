package coordinator

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

func TestEveryObstacleHasAReason(t *testing.T) {
	f := &fixture{t: t}
	f.start(defaultConfig())
	withDatabase(f)
	for kind := range obstacleKinds {
		if r := f.explainObstacle(f.web, obstacle{kind: kind, node: "n3", group: "web"}); r.Code == "" || r.Text == "" || r.Excludes() {
			t.Errorf("the obstacle of kind %d has the reason %+v, want a reason to wait", kind, r)
		}
	}
}

// toN3 is a placement that has chosen n3 over n1.
var toN3 = placement.Decision{Node: "n3", Reasons: []api.Reason{
	{Node: "n3", Code: placement.ReasonFirst},
	{Node: "n1", Code: placement.ReasonReady},
}}

func missesRelease(node string) change {
	return reporting(node, func(r *protocol.GroupReport) { r.Index-- })
}

var runsHook = reporting("n2", func(r *protocol.GroupReport) { r.AwaitHooks = true })

func electing(f *fixture) { f.state.DatabaseOf(f.web).Electing = true }

// answersElection lets the server on a node report a position in the election.
func answersElection(node string) change {
	return reporting(node, func(r *protocol.GroupReport) {
		r.Database = &protocol.DatabaseReport{Index: 1, Role: replication.RoleDetached, Position: replication.Position{Known: true}}
	})
}

func outOfSync(f *fixture) { f.state.DatabaseOf(f.web).InSync = nil }

func TestExplainGrant(t *testing.T) {
	const (
		behind      = "n3 has not yet confirmed the newest decision about the group"
		unconfirmed = "n1 has not confirmed that it stopped the group"
	)
	slowDisk := func(f *fixture) { f.peers["n3"].Disk.Latency = time.Minute }
	oldConfig := func(f *fixture) { f.peers["n3"].appliedInMemory = 0 }
	bootedAlone := func(f *fixture) { f.state.Nodes["n2"].Unconfirmed = true }
	rule := func(f *fixture) string {
		var texts []string
		for _, r := range f.explainGrant(nil, f.web, toN3) {
			texts = append(texts, strings.Split(r.Text, ": a commit")[0])
		}
		return strings.Join(texts, " | ")
	}
	verify(t, nil, rule, []example[string]{
		{"a grant without an obstacle waits for the log", "the decision to start it has yet to be written to the cluster state", given(released)},
		{"the target has not probed", "n3 has not yet found out whether the group is running there", given(released, reportsNothing("n3"))},
		{"the target is stopping", "n3 is still stopping the group, and can start it only afterwards", given(released, reports("n3", api.GroupStopping))},
		{"the target runs the group", "n3 has to stop the group before it can start it again", given(released, reports("n3", api.GroupRunning))},
		{"the target's report is old", behind, given(released, missesRelease("n3"))},
		{"a slow disk is named", behind + "; its disk is slow", given(released, missesRelease("n3"), slowDisk)},
		{"the target lacks the configuration", "n3 has not yet received the present configuration", given(released, oldConfig)},
		{
			"the sole voter has booted alone", "n1 has booted without contact to n2, which may have taken over in the meantime",
			given(released, requires(config.RequiresQuorum), bootedAlone),
		},
		{
			"all obstacles to the start are shown", behind + " | " + unconfirmed + " | n2 has stopped the group, and is still running its hooks",
			given(released, missesRelease("n3"), missesRelease("n1"), runsHook),
		},
		{
			"a rank is awaited", "waiting for n1 to report how current its copy of the data is",
			given(withStorage, released, askForRanks, samples("n3")),
		},
		{"no rank is awaited before the stops", unconfirmed, given(withStorage, released, missesRelease("n1"))},
		{"an election is due", "the decision to elect a primary has yet to be written to the cluster state", given(withDatabase, released)},
		{
			"a position is awaited", "waiting for the replication position of the server on n3",
			given(withDatabase, released, electing, answersElection("n2")),
		},
		{"a group in maintenance does not wait for the log", "", given(released, frozen)},
		{"neither does a blocked group", "", given(released, failedToStop("n2"))},
		{"nor one that is being regrouped", "", given(released, regrouped)},
	})
}

func TestObstaclesFromOtherGroups(t *testing.T) {
	// Neither of the two groups has been reported on.
	related := withConfig(func(cfg *config.Cluster) {
		cfg.Groups[0].After = []string{"base"}
		cfg.Groups = append(cfg.Groups,
			config.Group{Name: "base", Nodes: []string{"n1"}},
			config.Group{Name: "rival", Nodes: []string{"n3"}, Apart: []config.Apart{{Group: "web"}}})
	})
	rule := func(f *fixture) string {
		var awaited []string
		for o := range f.obstaclesToStart(f.web, "n3") {
			awaited = append(awaited, cmp.Or(o.group, o.node))
		}
		return strings.Join(awaited, " ")
	}
	verify(t, given(related, released), rule, []example[string]{
		{"a conflict and a hook do not hide a prerequisite", "rival n2 base", given(runsHook)},
		{"an adoption needs no prerequisite", "rival", given(foundOn("n3"))},
	})
}

func TestIneligibleTarget(t *testing.T) {
	common := given(withDatabase, released, electing, answersElection("n2"), answersElection("n3"))
	rule := func(f *fixture) obstacleKind { return f.obstacleToGrant(f.web, toN3).kind }
	verify(t, common, rule, []example[obstacleKind]{
		{"a replica in sync is promoted", noObstacle, nil},
		{"any other is not, even if placement has chosen it", targetIneligible, given(outOfSync)},
	})
}

func TestLateSampleIsNoted(t *testing.T) {
	noted := func(f *fixture) { f.placer.noteLateSamples(f.web, toN3) }
	moved := func(f *fixture) { f.web.Moved = "n3" }
	common := given(withDatabase, withStorage, released, askForRanks, samples("n3"))
	timedOut := surelyAfter(sampleTimeout)
	rule := func(f *fixture) string {
		f.tryGrant(f.web, toN3)
		return strings.Join(f.placer.samplings["web"].late, " ")
	}
	verify(t, common, rule, []example[string]{
		{"when the election begins", "n1", given(timedOut)},
		{"while it waits for a position", "n1", given(timedOut, electing)},
		{"when it has failed", "n1", given(timedOut, electing, answersElection("n2"), answersElection("n3"), outOfSync)},
		{"but not while the group may run", "", given(timedOut, missesRelease("n2"))},
		{"a node that was not waited for is not late", "", given(reporting("n1", func(r *protocol.GroupReport) { r.Sampled = 1 }))},
		{"a move, which compares no ranks, keeps what was noted", "n1", given(timedOut, noted, samples("n1"), moved)},
	})
}

func TestInheritedLogWithholdsAGrant(t *testing.T) {
	inherited := func(f *fixture) { f.state.ClusterVersion = api.PreviousVersion - 1 }
	awaitsUpgrade := func(f *fixture) bool { return f.obstacleToGrant(f.web, toN3).kind == upgradeAwaited }
	verify(t, given(released), awaitsUpgrade, []example[bool]{
		{"the other nodes may run the old version", true, given(inherited)},
		{"a log of the previous release is no obstacle", false, given(func(f *fixture) { f.state.ClusterVersion = api.PreviousVersion })},
	})
}
