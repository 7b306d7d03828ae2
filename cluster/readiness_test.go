package cluster_test

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/control/health"
	"haven/problem"
	"haven/test/core/simulation"
)

// play gives a simulated cluster commands that are separated by semicolons.
func play(t *testing.T, w *simulation.World, story string) {
	t.Helper()
	do(t, w, strings.Split(story, "; ")...)
}

// withService returns a cluster of n1, n2 and n3 at rest, in which web runs on n2.
func withService(t *testing.T) *simulation.World {
	t.Helper()
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; group web "n2 10.0.0.100 app" start=10s; boot all; run 10s`)
	return w
}

// web returns the status of the only group, as n3 sees it.
func web(w *simulation.World) api.GroupStatus { return w.Status("n3").Groups[0] }

func TestOutageOutlastsRetries(t *testing.T) {
	w := withService(t)
	play(t, w, "fail n1 web/app hang-start; fail n2 web/app hang-start; fail n3 web/app hang-start; die n2 web/app; run 1s")
	retried := false
	for second := range 120 {
		if second == 60 {
			play(t, w, "order n3 cleanup web; kill n1; run 5s; restart n1") // another coordinator takes over
		}
		play(t, w, "run 1s")
		g := web(w)
		if g.Outage == nil || g.Outage.Resource != "app" || g.Outage.Reason == "" {
			t.Fatalf("after %d s web is %s, with the outage %+v", second, g.State, g.Outage)
		}
		retried = retried || second > 30 && g.State == api.GroupStarting
	}
	if !retried {
		t.Error("web was not retried")
	}
	play(t, w, "repair n1; repair n2; repair n3; run 2m")
	if g := web(w); g.State != api.GroupRunning || g.Outage != nil {
		t.Errorf("after the repair web is %s, with the outage %+v", g.State, g.Outage)
	}
}

func TestOnlyFaultsAreOutages(t *testing.T) {
	for story, want := range map[string]string{
		"order n3 move web n1":                                            "",
		"die n2 web/app; run 5s; order n3 move web n1":                    "", // it has recovered from that failure
		"order n3 stop web; run 2s; crash n2; run 5s; order n3 start web": "",
		"leave n2": "",
		"fail n2 web/app hang-start; order n3 restart web":                                       "",
		"kill n1; run 5s; restart n1; run 5s; kill n2; restart n2; run 5s; order n3 move web n1": "",
		"crash n2": "n2",
	} {
		w := withService(t)
		play(t, w, "fail n1 web/app hang-start; "+story+"; run 8s")
		g := web(w)
		got := ""
		if g.Outage != nil {
			got = g.Outage.Node
		}
		if g.State != api.GroupStarting || got != want {
			t.Errorf("%s: web is %s, with the outage %+v", story, g.State, g.Outage)
		}
	}
}

func TestRestartAfterAnInterruptionIsAnOutage(t *testing.T) {
	for _, story := range []string{
		"crash n1; crash n3; run 20s; boot n1; boot n3",
		"kill n1; kill n3; run 20s; restart n3",
		"cut n1; cut n2; cut n3; run 20s; heal",
		"crash n1; crash n2; run 20s; boot n2",
		"crash n2; crash n3; run 20s; boot n2; boot n3",
		"crash n1; crash n2; crash n3; run 20s; boot all",
		"crash n2; boot n2",
	} {
		w := simulation.NewWorld(simulation.Options{})
		play(t, w, `cluster nodes=n1,n2,n3 profile=normal; group web "n2 10.0.0.100 app" start=60s; boot all; run 10s`)
		play(t, w, "fail n1 web/app hang-start; fail n2 web/app hang-start; fail n3 web/app hang-start; "+story+"; run 40s")
		if g := web(w); g.State != api.GroupStarting || g.Outage == nil || g.Outage.Node != "n2" {
			t.Errorf("%s: web is %s, with the outage %+v", story, g.State, g.Outage)
		}
	}
}

func TestPlannedChangesAreNoOutageAtAnyTime(t *testing.T) {
	for _, story := range []string{
		"order n3 move web n1",
		"order n3 restart web",
		"order n3 standby n2",
		"leave n2",
		"leave n1; order n3 move web n3",
		`group web "n2 10.0.0.100 app cron"; apply n3`,
		`group web "n2 10.0.0.100"; apply n3`,
		`group web "n2 10.0.0.101 app"; apply n3`,
		`group web "n2 10.0.0.100 10.0.0.101 app"; apply n3`,
		`group web "n2 10.0.0.100 other"; apply n3`,
		`group web "n2 10.0.0.100 app" requires=quorum; apply n3`,
	} {
		w := withService(t)
		play(t, w, "delay 5ms; "+story)
		for range 1500 {
			play(t, w, "run 2ms")
			inTransition := web(w).State == api.GroupStarting || web(w).State == api.GroupStopping
			if g := web(w); inTransition && g.Outage != nil {
				t.Errorf("%s: web is %s, with the outage %+v", story, g.State, g.Outage)
				break
			}
		}
	}
}

func TestDependentSharesTheOutage(t *testing.T) {
	for story, want := range map[string]bool{"crash n1": true, "die n1 db/sql": true, "order n3 move db n3": false} {
		w := simulation.NewWorld(simulation.Options{})
		play(t, w, `cluster nodes=n1,n2,n3 profile=normal; group web "n2 10.0.0.100 app" start=60s after=db; group db "n1 sql"`)
		play(t, w, "boot all; run 10s; fail n2 web/app hang-start; "+story+"; run 20s")
		if g := web(w); g.Name != "web" || g.State != api.GroupStarting || (g.Outage != nil) != want {
			t.Errorf("%s: %s is %s, with the outage %+v", story, g.Name, g.State, g.Outage)
		}
	}
}

// The history measures outages by the status, so one moment with the view from before a partition would shorten them.
func TestNoStaleViewAfterAPartition(t *testing.T) {
	for _, cut := range []string{"cut n2", "cut n2; cut n3"} {
		w := withService(t)
		play(t, w, "fail n1 web/app hang-start; fail n2 web/app hang-start; "+cut+"; run 20s")
		play(t, w, "mtu 800 delay=3s; heal") // a view takes longer than a heartbeat
		for range 1000 {
			play(t, w, "run 10ms")
			if g := w.Status("n2").Groups[0]; g.State == api.GroupRunning && g.Owner == "n2" {
				t.Fatalf("%s: n2 shows that it still runs web", cut)
			}
		}
		if w.Status("n2").Version == 0 {
			t.Errorf("%s: n2 has no new view", cut)
		}
	}
}

// A follower applies an entry before it has the view with its effect. A command that waits must be able to tell.
func TestStatusSaysWhenItsViewLags(t *testing.T) {
	w := withService(t)
	before := w.Status("n3").Index
	play(t, w, "mtu 800 delay=200ms; order n1 stop web") // a view takes longer than an entry
	lagged := false
	for range 500 {
		play(t, w, "run 1ms")
		s := w.Status("n3")
		lagged = lagged || s.ViewLag > 0
		if s.Index-s.ViewLag > before && s.Groups[0].Wanted {
			t.Fatalf("the view of entry %d does not show the stop", s.Index-s.ViewLag)
		}
	}
	play(t, w, "run 10s")
	if s := w.Status("n3"); !lagged || s.ViewLag != 0 {
		t.Errorf("lagged: %v; the lag at rest is %d", lagged, s.ViewLag)
	}
}

// The file with which a daemon has started may be long out of date, so it must not count while a fork is stored.
func TestConfigurationOutlastsAFork(t *testing.T) {
	w := withService(t)
	play(t, w, `group mail "n2 10.0.0.101"; apply n1; run 5s; crash n1; crash n3; run 10s; slowdisk n2 200ms`)
	play(t, w, "order n2 confirm n1; order n2 confirm n3")
	for range 500 {
		play(t, w, "run 10ms")
		if s := w.Status("n2"); len(s.Groups) != 2 {
			t.Fatalf("n2 shows %d groups", len(s.Groups))
		}
	}
	if !w.Status("n2").Quorum {
		t.Error("n2 has not forced quorum")
	}
}

// readiness sums up what the status says about the failover of web.
func readiness(w *simulation.World) string {
	g := web(w)
	words := []string{g.Takeover, g.Stranded}
	for _, r := range g.Risks {
		words = append(words, string(r.Code), r.Node)
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

func expectReadiness(t *testing.T, w *simulation.World, story, want string) {
	t.Helper()
	play(t, w, story)
	if got := readiness(w); got != want {
		t.Errorf("after %s: got %q, want %q", story, got, want)
	}

	// An operator acknowledges a problem by its key, so each risk must be exactly one.
	s := w.Status("n3")
	verdict := health.Assess(*s, nil)
	for _, r := range web(w).Risks {
		others := slices.DeleteFunc(slices.Clone(verdict.Problems), func(p problem.Problem) bool { return p.Key() == r.Key() })
		if len(others) != len(verdict.Problems)-1 || health.Ready(web(w)) || verdict.About(*s, []string{web(w).Name}).Level == problem.OK {
			t.Errorf("after %s: the risk %v, and the verdict %+v", story, r.Key(), verdict)
		}
	}
}

func TestStatusNamesTheTakeover(t *testing.T) {
	w := withService(t)
	expectReadiness(t, w, "run 1s", "n1")
	expectReadiness(t, w, "order n3 standby n1; run 1s", "n3")
	expectReadiness(t, w, "crash n1; run 10s", "without n2, web would be DOWN until n2 is back: without it there is no quorum")
}

func TestSlowDiskIsARisk(t *testing.T) {
	for node, want := range map[string]string{
		"n1": "n1 disk-slow n1", // the coordinator
		"n2": "n1",              // the survivors do not need the owner's disk
		"n3": "n1 disk-slow n3",
	} {
		w := withService(t)
		expectReadiness(t, w, "slowdisk "+node+" 300ms; run 20s", "n1")
		expectReadiness(t, w, "slowdisk "+node+" 1s; run 20s", want)
		s := w.Status("n3")
		for _, n := range s.Nodes {
			if (n.DiskSlow != "") != (n.Name == node) || s.FailureTolerance != 0 {
				t.Errorf("%s is slow: %d can be lost, and %s has %q", node, s.FailureTolerance, n.Name, n.DiskSlow)
			}
		}
		expectReadiness(t, w, "slowdisk "+node+" 0s; run 10s", "n1")
	}
}

func TestSlowWitnessIsARisk(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n3 witness=w1 profile=normal; group web "n1 10.0.0.100"; boot all; run 10s`)
	expectReadiness(t, w, "slowdisk w1 1s; run 20s", "n3 disk-slow w1")
}

var dangerous = problem.Declare("dangerous", problem.Kind{Meaning: "For tests.", EndangersFailover: true})

func TestEvidenceOnlyWarns(t *testing.T) {
	w := withService(t)
	observed := func(node string, code problem.Code, group string) protocol.Event {
		found := problem.Problem{Code: code, Group: group, Level: problem.Warn}
		return protocol.Observed{Problems: protocol.LimitProblems(node, []problem.Problem{found})}
	}
	for _, c := range []struct {
		node string
		ev   protocol.Event
		want string
	}{
		{"n2", observed("n2", dangerous, ""), "n1"}, // the owner
		{"n1", observed("n1", api.ProblemDiskLow, ""), "n1"},
		{"n1", observed("n1", dangerous, "mail"), "n1"},
		{"n1", observed("n1", dangerous, "web"), "n1 dangerous n1"},
		{"n1", observed("n1", dangerous, ""), "n1 dangerous n1"},
		{"n1", protocol.Inspected{Group: "web", Digest: w.Status("n1").Digest, Overdue: true}, "n1 inspection-hangs n1 dangerous n1"},
	} {
		w.Deliver(c.node, c.ev)
		expectReadiness(t, w, "run 1s", c.want)
	}
	play(t, w, "crash n2; run 10s")
	if g := web(w); g.State != api.GroupRunning || g.Owner != "n1" {
		t.Errorf("web is %s on %q, and should have failed over to n1", g.State, g.Owner)
	}
}

func TestDifferentFilesAreNoRiskAfterAStart(t *testing.T) {
	w := withService(t)
	differ := problem.Problem{Code: api.ProblemFilesDiffer, Group: "web", Level: problem.Warn}
	w.Deliver("n1", protocol.Observed{Problems: protocol.LimitProblems("n1", []problem.Problem{differ})})
	for kind, want := range map[api.EvidenceKind]string{
		"": "n1 files-differ n1", api.EvidencePartial: "n1 files-differ n1", api.EvidenceRehearsed: "n1", api.EvidenceRan: "n1",
	} {
		w.Deliver("n1", protocol.Attested{Group: "web", Evidence: api.Evidence{Kind: kind}})
		expectReadiness(t, w, "run 1s", want)
	}
}

func TestFailingFenceDeviceIsARisk(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; fence pdu targets=n1,n2,n3 monitor=5s; `+
		`group web "n2 10.0.0.100" requires=fencing; boot all; run 10s`)
	expectReadiness(t, w, "device pdu fails n1; run 20s", "n1")
	expectReadiness(t, w, "device pdu fails n1 n3; run 20s", "n1 fence-device-failing n1 fence-device-failing n3")
}

// A device that does not know one node can still fence the others.
func TestFenceDeviceFailsForOneTarget(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; fence pdu targets=n1,n2,n3 monitor=1h; `+
		`group web "n2 10.0.0.100" requires=fencing; boot all; run 10s`)
	w.Deliver("n1", protocol.FenceHealth{Device: "pdu", Target: "n3", Reason: "no such outlet"})
	w.Deliver("n3", protocol.FenceHealth{Device: "pdu", Target: "n1", Reason: "no such outlet"})
	expectReadiness(t, w, "run 2s", "n1")
	if d := w.Status("n3").Devices[0]; d.State != api.CheckFailed || !slices.Equal(d.FailedTargets, []string{"n1"}) {
		t.Errorf("n3 shows %+v", d)
	}
	w.Deliver("n1", protocol.FenceHealth{Device: "pdu", Target: "n2", Reason: "no such outlet"})
	w.Deliver("n3", protocol.FenceHealth{Device: "pdu", Target: "n2", Reason: "no such outlet"})
	expectReadiness(t, w, "run 2s", "n1 fence-device-failing n1 fence-device-failing n3")
}

// A setting that the agent ignores is a problem with a fix, but no risk for a failover.
func TestWrongFenceSettingIsNoRisk(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; fence pdu targets=n2 monitor=1h; `+
		`group web "n2 10.0.0.100" requires=fencing; boot all; run 10s`)
	w.Deliver("n3", protocol.FenceHealth{Device: "pdu", Target: "n2", OK: true, Reason: "it ignores x", Fix: "remove x"})
	expectReadiness(t, w, "run 2s", "n1")
	saysFix := func(p problem.Problem) bool {
		return p.Code == "fence-device-setting" && p.Fix == "in [fencing.pdu], remove x"
	}
	if problems := health.Assess(*w.Status("n3"), nil).Problems; !slices.ContainsFunc(problems, saysFix) {
		t.Errorf("got %v", problems)
	}
}

func TestFailedStandbyIsARisk(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n3 witness=w1 profile=normal; group web "n1 10.0.0.100 httpd"; boot all; run 10s`)
	expectReadiness(t, w, "fail n3 web/httpd start; order n1 move web n3; run 10s", "n3 resource-failed n3")
}

// withFailedStart returns a cluster in which web runs on n1, and its start on n3 has failed long ago.
func withFailedStart(t *testing.T) *simulation.World {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n3 witness=w1 profile=normal; group web "n1 10.0.0.100 httpd" failure_timeout=20s; boot all; run 10s`)
	expectReadiness(t, w, "fail n3 web/httpd start; order n1 move web n3; run 60s", "n3 start-failed n3")
	return w
}

func TestFailedStartIsNotForgotten(t *testing.T) {
	for story, want := range map[string]string{
		"repair n3; run 10m":                                                      "n3 start-failed n3",
		"crash all; run 5s; boot all; run 60s":                                    "n3 start-failed n3",
		`ungroup web; group www "n1 10.0.0.100 httpd"; apply n1; run 20s`:         "n3 start-failed n3",
		"order n1 cleanup web; run 5s":                                            "n3",
		`group web "n1 10.0.0.100"; apply n1; run 10s`:                            "n3",
		"repair n3; order n1 move web n3; run 10s; order n1 move web n1; run 10s": "n3",
	} {
		expectReadiness(t, withFailedStart(t), story, want)
	}
}

func TestFailingCheckIsARisk(t *testing.T) {
	for _, c := range []struct{ nodes, need, want string }{
		{"nodes=n1,n3 witness=w1", "proxy", "n3 check-failing n3"},
		{"nodes=n1,n3 witness=w1", "proxy:5", "n3 check-failing n3"},
		{"nodes=n1,n3,n4", "proxy", "n4"},
	} {
		w := simulation.NewWorld(simulation.Options{})
		play(t, w, "cluster "+c.nodes+`; check proxy; group web "n1 10.0.0.100" needs=`+c.need+"; boot all; run 10s")
		w.Deliver("n3", protocol.Checked{Check: "proxy", Reason: "refused"})
		expectReadiness(t, w, "run 1s", c.want)
	}
}

func TestManualFailoverWarns(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n3 witness=w1 profile=normal; group web "n1 httpd" requires=quorum; boot all; run 10s`)
	if verdict := health.Assess(*w.Status("n3"), nil); verdict.Level != problem.Warn {
		t.Errorf("a service that requires quorum has no watchdog, and the verdict is %+v", verdict)
	}
}

// The advice for an outage would lose writes while the primary is running.
func TestReadinessOfADatabaseDoesNotAdviseForce(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2 witness=n3; group db "n1 primary::postgresql 10.0.0.100"; boot all; run 10s; database n2 db cut; run 20s`)
	if got := w.Status("n1").Groups[0].Stranded; got != "without n1, db would be DOWN: n2 is not in sync" {
		t.Error(got)
	}
}

// problemsOf returns the codes that one node's status shows for another.
func problemsOf(w *simulation.World, viewer, node string) (codes []problem.Code) {
	n, _ := w.Status(viewer).FindNode(node)
	for _, p := range n.Problems {
		codes = append(codes, p.Code)
	}
	return codes
}

func TestObservedProblemsReachEveryNode(t *testing.T) {
	nodes := []string{"n1", "n2", "w1"}
	for _, node := range nodes {
		w := simulation.NewWorld(simulation.Options{})
		play(t, w, `cluster nodes=n1,n2 witness=w1; group web "n1 10.0.0.100"; boot all; run 10s`)
		low := protocol.LimitProblems(node, []problem.Problem{{Code: api.ProblemDiskLow, Level: problem.Warn}})
		for _, list := range [][]problem.Problem{low, nil, low} {
			w.Deliver(node, protocol.Observed{Problems: list})
			play(t, w, "run 5s")
			for _, viewer := range nodes {
				if got := problemsOf(w, viewer, node); len(got) != len(list) {
					t.Errorf("%s reports %d problems, and %s shows %v", node, len(list), viewer, got)
				}
			}
		}
		for _, other := range nodes {
			if other != node {
				play(t, w, "crash "+other+"; run 10s")
				if got := problemsOf(w, node, node); len(got) != 1 {
					t.Errorf("without %s, %s shows %v of itself", other, node, got)
				}
			}
		}
	}
}

func TestEvidenceOfTheTargetReachesEveryNode(t *testing.T) {
	w := withService(t)
	failed := api.Evidence{Kind: api.EvidenceFailed, Timestamp: 1}
	w.Deliver("n3", protocol.Attested{Group: "web", Evidence: api.Evidence{Kind: api.EvidenceRehearsed, Timestamp: 2}})
	for _, evidence := range []api.Evidence{failed, {}, failed} {
		w.Deliver("n1", protocol.Attested{Group: "web", Evidence: evidence})
		play(t, w, "run 2s")
		if g := web(w); g.Takeover != "n1" || g.Evidence != evidence {
			t.Errorf("n1 has %+v, and the status shows %+v for %s", evidence, g.Evidence, g.Takeover)
		}
	}
	play(t, w, "crash n2; run 30s")
	if owner := web(w).Owner; owner != "n1" {
		t.Errorf("evidence has sent web to %q", owner)
	}
}

// A command announces the reset by this reason, whichever request has made the storage stop.
func TestStatusShowsAnImminentReset(t *testing.T) {
	for _, request := range []string{"move nfs n2", "standby n1", "ban nfs n1"} {
		w := simulation.NewWorld(simulation.Options{})
		play(t, w, `cluster nodes=n1,n2 witness=w1 watchdog=required,30s; group nfs "n1 Filesystem" requires=quorum stop=4s`)
		play(t, w, "boot all; run 10s; fail n1 nfs/Filesystem stop; order n2 "+request+"; run 5s")
		why := w.Status("n2").Groups[0].Why
		resets := slices.DeleteFunc(slices.Clone(why), func(r api.Reason) bool { return r.Code != placement.ReasonResetting })
		if len(resets) != 1 {
			t.Errorf("after %s: %+v", request, why)
		}
	}
}
