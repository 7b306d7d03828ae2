package state

import (
	"slices"
	"strconv"
	"testing"

	"haven/cluster/api"
)

// recoveredBy lets n1 continue with the given survivors, which all have the given boot id.
func recoveredBy(boot string, survivors ...string) step {
	return func(f *fixture) {
		f.last++
		f.Recover(Recovery{
			Node:         "n1",
			Index:        f.last,
			Survives:     func(node string) bool { return slices.Contains(survivors, node) },
			Boot:         func(string) string { return boot },
			ConfirmedOff: func(string) bool { return false },
		})
	}
}

func TestFormedWithout(t *testing.T) {
	leftOut := func(off bool) step {
		return func(f *fixture) { f.FormWithout("n2", off) }
	}
	verify(t, formed(2), func(f *fixture) bool { return f.FormedWithout("n2") }, []rule[bool]{
		{"a node that was confirmed to be off counts", leftOut(true), true},
		{"a node that was only silent does not count", leftOut(false), false},
	})
}

func TestAncestorsAreBounded(t *testing.T) {
	s := New(*clusterOf(), "digest", "origin")
	for i := range 2 * maxAncestors {
		s.Fork(strconv.Itoa(i), "n1", 1)
	}
	if len(s.Ancestors) != maxAncestors || s.Origin() != "origin" || !slices.Contains(s.Ancestors, s.Parent) {
		t.Errorf("got the ancestors %v, want %d including the origin and the parent", s.Ancestors, maxAncestors)
	}
}

func TestNodesAfterRecovery(t *testing.T) {
	verify(t, idle(3), func(f *fixture) bool { return f.Nodes["n2"].MayBeRunning(firstBoot) }, []rule[bool]{
		{"the lost majority may have admitted a node that had left", steps(shutDown("n2"), recoveredBy(firstBoot, "n1")), true},
	})

	given := steps(idle(3), committed(&JoinRecord{Node: "n1", Boot: firstBoot, RunID: "run"}))
	verify(t, given, func(f *fixture) bool { return f.Nodes["n1"].HasJoined(firstBoot, "run") }, []rule[bool]{
		{"the recovering node need not join again", recoveredBy(firstBoot, "n1"), true},
	})
}

func TestOwnerAfterRecovery(t *testing.T) {
	maintenance := groupRequest(api.RequestMaintenance)
	verify(t, running(3, serviceAddress), func(f *fixture) string { return f.web.Owner }, []rule[string]{
		{"a group that has stopped with the lease needs a new grant", recoveredBy(firstBoot, "n1"), ""},
		{"a group in maintenance has kept running", steps(maintenance, recoveredBy(firstBoot, "n1")), "n1"},
		{"no group has kept running through a reboot", steps(maintenance, recoveredBy(secondBoot, "n1")), ""},
	})
}

func TestCopiesAfterRecovery(t *testing.T) {
	verify(t, steps(running(5, volume("r0")), withNodes("n1", "n2"), writtenAloneBy("n1")), upToDate, []rule[string]{
		{"the record stays if all copies survive", recoveredBy(firstBoot, "n1", "n2"), "n1"},
		{"a lost node may have overtaken the surviving holder", recoveredBy(firstBoot, "n1"), ""},
	})
}
