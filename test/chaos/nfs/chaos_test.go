package main

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"haven/agents"
	"haven/problem"
	"haven/test/lab/scenario"
)

func TestSetUpsParse(t *testing.T) {
	var setUps []string
	for _, m := range managers {
		setUps = append(setUps, m.setUp(time.Minute))
	}
	for _, s := range storages {
		setUps = append(setUps, chaosSetUp(s, time.Minute))
	}
	for _, text := range setUps {
		if _, err := scenario.Parse("the set-up", text); err != nil {
			t.Error(err)
		}
	}
}

func TestTheDefaultFaultsCoverEveryKind(t *testing.T) {
	for name, s := range storages {
		deck, err := newDeck(s, regexp.MustCompile(""))
		if err != nil {
			t.Fatal(err)
		}
		dealt := map[string]bool{}
		for step := 1; step <= defaultFaults; step++ {
			dealt[deck.At(1, step).name] = true
		}
		if want := len(commonFaults) + len(s.faults); len(dealt) != want {
			t.Errorf("%d faults on %s have %d of the %d kinds", defaultFaults, name, len(dealt), want)
		}
	}
}

func TestAdviceIsConfirmedButNotForced(t *testing.T) {
	diskless := problem.Problem{
		Headline: "n2 is Diskless and cannot take over",
		Fix:      "after fixing or replacing its disk, run: haven drbd resync r0 n2",
	}
	got := advice("n1", []problem.Problem{
		{
			Headline: "nfs/drbddisk on n1 is degraded",
			Cause:    "r0: " + agents.Describe(diskless),
			Fix:      "for details, on both nodes: haven drbd status",
		},
		{Fix: "haven resource move nfs n2 --force"},
	})
	if want := "[{n1 haven drbd resync r0 n2 --overwrite n2:/dev/vg0/r0}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
