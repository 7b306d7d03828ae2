package main

import (
	"slices"
	"testing"
	"time"
)

// outage returns the answers of a service that n1 serves, that is then down for a time, and that n2 serves afterwards.
func outage(length time.Duration) answers {
	return slices.Concat(answers{"n1"}, make(answers, length/tick), answers{"n2"})
}

func TestJudge(t *testing.T) {
	const start = 4 * time.Second
	const failover = deadtime + takeoverMargin + start
	down := func(cluster, single time.Duration) evidence {
		return evidence{outcomes: []outcome{{start: start, cluster: outage(cluster), single: outage(single)}}}
	}
	restarted := evidence{outcomes: []outcome{{isRestarted: true}}}
	wandering := evidence{outcomes: []outcome{{cluster: answers{"n1", "", "n2", "n2", "n1", "n2"}}}}

	for name, c := range map[string]struct {
		step     step
		evidence evidence
		isBreach bool
	}{
		"work within the tolerance":      {step{}, down(tolerance, 0), false},
		"work that costs a failover":     {step{}, down(failover, 0), true},
		"as bad as the single server":    {step{}, down(time.Minute, time.Minute), false},
		"one failover for a fault":       {step{faults: 1}, down(time.Second+failover, time.Second), false},
		"two failovers for a fault":      {step{faults: 1}, down(2*failover, 0), true},
		"two failovers for two faults":   {step{faults: 2}, down(2*failover, 0), false},
		"a needless restart":             {step{faults: 1}, restarted, true},
		"a restart for a failed check":   {step{mayRestart: true}, restarted, false},
		"as many moves as allowed":       {step{maxMoves: 3}, wandering, false},
		"too many moves":                 {step{maxMoves: 2}, wandering, true},
		"a job that only Haven ends":     {step{}, evidence{endedInCluster: 1}, true},
		"a job that ends on both sides":  {step{}, evidence{endedInCluster: 1, endedOnSingle: 1}, false},
		"a long overlap on the network":  {step{limitsOverlap: true}, evidence{overlap: maxOverlap + tick}, true},
		"a long overlap without a cable": {step{}, evidence{overlap: time.Minute}, false},
	} {
		if err := c.step.judge(c.evidence); (err != nil) != c.isBreach {
			t.Errorf("%s: the verdict is %v", name, err)
		}
	}
}

func TestFindLeaks(t *testing.T) {
	before := map[string]counts{"n1": {"files": 20}}
	if err := findLeaks(before, map[string]counts{"n1": {"files": 20 + slack}}); err != nil {
		t.Error(err)
	}
	if findLeaks(before, map[string]counts{"n1": {"files": 21 + slack}}) == nil {
		t.Error("a count that has grown by more than the slack passes")
	}
}

func TestSetUpIsAScenario(t *testing.T) {
	for _, isPair := range []bool{false, true} {
		if _, err := parseSetUp(isPair); err != nil {
			t.Error(err)
		}
	}
}
