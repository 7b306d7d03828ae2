package local

import (
	"testing"

	"haven/cluster/protocol"
	"haven/config"
)

// If the holding were recorded only with the start, a daemon that is killed at that moment could leave a running
// resource of which the next daemon knows nothing.
func TestHoldingIsRecordedBeforeThePermitArrives(t *testing.T) {
	f := newFixture(t, sharedDisk)
	f.stopGroup()
	f.Reconcile()
	if len(f.wantedPermits()) != 1 || !f.group.allStopped() {
		t.Fatal("the group does not wait for a permit")
	}
	if takeOne[protocol.KeepHolding](f).Holding.Definition == nil {
		t.Error("the group is recorded as not held")
	}
}

func TestHoldingIsRecordedOnceForEachChange(t *testing.T) {
	f := newFixture(t, webServer)
	record := func() protocol.Holding {
		t.Helper()
		f.recordHolding(f.group)
		f.recordHolding(f.group)
		return takeOne[protocol.KeepHolding](f).Holding
	}
	if !record().NeverRan {
		t.Error("a group that was only found is recorded as run by its owner")
	}
	f.group.ownerHistory = thisDaemonRanAsOwner
	if record().NeverRan {
		t.Error("the run as the owner is not recorded")
	}
	f.group.def.Resources = []config.Resource{webServer, virtualIP}
	if len(record().Definition.Resources) != 2 {
		t.Error("the added address is not recorded")
	}
	f.stopGroup()
	if record().Definition != nil {
		t.Error("the stopped group is recorded as held")
	}
}

func TestHasOnlyLeftovers(t *testing.T) {
	for _, c := range []struct {
		name          string
		history       ownerHistory
		first, second resourcePhase
		want          bool
	}{
		{"a resource runs without its predecessor", neverRanAsOwner, resourceStopped, resourceRunning, true},
		{"a resource cannot be stopped", neverRanAsOwner, resourceRunning, resourceStopFailed, true},
		{"the start can continue", neverRanAsOwner, resourceRunning, resourceStopped, false},
		{"the whole group runs", neverRanAsOwner, resourceRunning, resourceRunning, false},
		{"an earlier daemon may have started the resource", earlierDaemonMayHaveRun, resourceStopped, resourceRunning, false},
	} {
		lg := localGroup{ownerHistory: c.history, resources: []*localResource{{phase: c.first}, {phase: c.second}}}
		if got := lg.hasOnlyLeftovers(); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
