package health

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
)

func TestWatchdogTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		deadtime, timeout time.Duration
		waits             bool
		advice            string // the timeout to set; empty if the status is OK
	}{
		"the long timeout":                   {2 * time.Second, 30 * time.Second, false, ""},
		"the short timeout":                  {2 * time.Second, 5 * time.Second, true, ""},
		"a timeout that an operator chose":   {2 * time.Second, 10 * time.Second, true, ""},
		"a raised deadtime":                  {15 * time.Second, 5 * time.Second, false, "30s"},
		"a raised deadtime with a service":   {4 * time.Second, 5 * time.Second, true, "8s"},
		"a new service":                      {2 * time.Second, 30 * time.Second, true, "5s"},
		"a new service with a long deadtime": {15 * time.Second, 30 * time.Second, true, ""},
	} {
		s := pair()
		s.Deadtime = c.deadtime.Milliseconds()
		s.Nodes[0].Watchdog = c.timeout.Milliseconds()
		s.Groups[0].WaitsForWatchdog = c.waits
		problems := Assess(s, nil).Problems
		if c.advice == "" && len(problems) > 0 {
			t.Errorf("%s: %+v", name, problems)
		}
		if c.advice != "" && (len(problems) != 1 || !strings.Contains(problems[0].Fix, "watchdog.timeout="+c.advice+"\n")) {
			t.Errorf("%s: want the advice %s, got %+v", name, c.advice, problems)
		}
	}
}

// No setting could end a warning about the time that a driver adds to its timeout.
func TestWatchdogThatTakesTwiceItsTimeout(t *testing.T) {
	s := pair()
	s.Deadtime = 10_000
	s.Nodes[0].Watchdog = 40_000
	s.Nodes[0].EarliestReset = 20_000
	s.Groups[0].WaitsForWatchdog = true
	if problems := Assess(s, nil).Problems; len(problems) > 0 {
		t.Errorf("%+v", problems)
	}
}

func TestFailedWatchdogTestIsAProblem(t *testing.T) {
	for outcome, cause := range map[api.WatchdogOutcome]string{api.WatchdogLate: "was late", api.WatchdogMissing: "did not reset"} {
		s := pair()
		s.Nodes[1].Watchdog = 5000
		s.Nodes[1].FailedWatchdogTest = &api.WatchdogTest{Index: 9, Outcome: outcome, Limit: 5000, Survived: 9400}
		problems := Assess(s, nil).Problems
		if len(problems) != 1 || problems[0].Code != watchdogFailed || !strings.Contains(problems[0].Cause, cause) {
			t.Errorf("%s: %+v", outcome, problems)
		}
	}
}

func TestExposedStorageNamesTheRemedies(t *testing.T) {
	s := pair()
	g := &s.Groups[0]
	g.Takeover = ""
	g.Stranded = "without n1, it would wait"
	g.ManualFailover = true
	g.ManualTakeover = "n2"
	g.Why = []api.Reason{{Node: "n2", Code: placement.ReasonReady}}
	g.ExposedStorage = "Filesystem"
	verdict := Assess(s, nil)
	if len(verdict.Problems) != 1 {
		t.Fatalf("%+v", verdict.Problems)
	}
	p := verdict.Problems[0]
	if !strings.Contains(p.Cause, "virtual machine") || !strings.Contains(p.Fix, "reservation::") || !strings.Contains(p.Fix, "[fencing]") {
		t.Errorf("%+v", p)
	}
	if texts := Failover(*g, 0); len(texts) != 1 || !strings.Contains(texts[0], "only after you have confirmed that n1 is off") {
		t.Errorf("%q", texts)
	}
}
