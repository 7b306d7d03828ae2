package main

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/nfs"
	"haven/config"
	"haven/test/bench/published"
	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

func TestAStallCountsFromTheLastSuccess(t *testing.T) {
	p := progress{ends: []time.Time{at(0), at(20), at(21), at(28), at(29)}}
	if stall, end := p.stall(at(22)); stall != 7*time.Second || !end.Equal(at(28)) {
		t.Errorf("got %v until %v", stall, end)
	}
}

func TestALateAnswerIsNoProgress(t *testing.T) {
	var p progress
	p.record(at(1))
	if p.checkSince(at(2)) == nil {
		t.Error("an operation from before the fault counts")
	}
	p.record(at(3))
	if err := p.checkSince(at(2)); err != nil {
		t.Error(err)
	}
}

func TestStagesAddUpToTheStall(t *testing.T) {
	// The node's clock is 1000 s ahead.
	const journal = `1090.000000 n2 havend[1]: operation ended action=stop group=nfs resource=r0 outcome=stopped reason= took=1s
1102.500000 n2 havend[1]: fencing ended target=n1 why=it is silent off=true reason= took=500ms
1104.000000 n2 havend[1]: operation ended action=start group=nfs resource=r0 outcome=running reason= took=1.25s
1104.500000 n2 havend[1]: operation ended action=monitor group=nfs resource=r0 outcome=running reason= took=9ms
1110.000000000`
	operations, err := parseOperations(journal, at(110))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(breakDown(operations, at(100), 5*time.Second, time.Second))
	want := "[detection: 2.00 s; fencing: 0.50 s; start r0: 1.25 s; between these steps: 0.25 s; the client's reconnect: 1.00 s;]"
	if got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestRowsCanBeChosen(t *testing.T) {
	for pattern, want := range map[string]string{
		"Haven":             "[move/idle move/idle move/locked-file power-cut/idle power-cut/idle power-cut/locked-file] [] []",
		".*/power-cut/idle": "[power-cut/idle power-cut/idle] [power-cut/idle power-cut/idle] [power-cut/idle]",
	} {
		only, err := campaign.Matching(pattern)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(haven.plan(only, 2, 1), havenWithWatchdog.plan(only, 2, 1), pacemaker.plan(only, 2, 1)); got != want {
			t.Errorf("%s: got %s", pattern, got)
		}
	}
}

func TestTimersAreSeparateFromWork(t *testing.T) {
	const journal = `1050.000000 n2 corosync[1]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 1
1108.000000 n2 corosync[1]:   [TOTEM ] A new membership (2.d) was formed. Members left: 1
1160.000000000`
	operations, err := parseOperations(journal, at(160))
	if err != nil {
		t.Fatal(err)
	}
	m := measurement{write: 50 * time.Second, open: 55 * time.Second}
	m.stages = breakDown(operations, at(100), m.write, 2*time.Second)
	want := stallSummary{Runs: 1, Detection: 8 * time.Second, Work: 40 * time.Second, Reconnect: 2 * time.Second, Write: m.write, Grace: 5 * time.Second}
	if got := summarizeStalls([]measurement{m}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAnIdleProcessorDoesNoWork(t *testing.T) {
	got, err := parseRestart("1350000 1000000")
	if err != nil || got != (restart{working: 350 * time.Millisecond, waiting: time.Second}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestBenchmarkSetUpsParse(t *testing.T) {
	setUps := []string{singleServersSetUp()}
	for _, n := range loneNodes {
		setUps = append(setUps, n.setUp())
	}
	for _, c := range incidentClusters(options{lease: defaultLease, deadtime: "10s"}) {
		setUps = append(setUps, c.scenario)
	}
	for _, text := range setUps {
		if _, err := scenario.Parse("the set-up", text); err != nil {
			t.Error(err)
		}
	}
}

func TestTheBenchmarkHasTheDefaultLease(t *testing.T) {
	params := new(nfs.Agent).Metadata(config.Resource{}).Params
	isSame := func(p agents.Param) bool {
		return p.Name == "lease_time" && p.Default == fmt.Sprintf("%.0fs", defaultLease.Seconds())
	}
	if !slices.ContainsFunc(params, isSame) {
		t.Errorf("the agent's default lease time is not %v: change defaultLease, and measure again", defaultLease)
	}
}

func TestDocsShowTheResults(t *testing.T) {
	t.Chdir("../../..")
	all, err := published.Read[report](resultsFile)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(published.Page)
	if err != nil {
		t.Fatal(err)
	}
	want, err := all.tables().Insert(string(page))
	if err != nil || string(page) != want {
		t.Errorf("the tables of %s differ from %s (%v)", published.Page, resultsFile, err)
	}
}
