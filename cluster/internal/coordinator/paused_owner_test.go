package coordinator

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// sharesDisk gives web storage that does not fence itself, and leaves its protection to the watchdog of n2.
func sharesDisk(f *fixture) {
	addStorage("disk")(f)
	requires(config.RequiresQuorum)(f)
	hasWatchdog("n2")(f)
}

func pausable(f *fixture) { f.state.Nodes["n2"].Pausable = true }

func TestPausableOwnerMustBeOff(t *testing.T) {
	rule := func(f *fixture) bool { return f.mustBeOff(f.web, "n2") }
	verify(t, given(sharesDisk), rule, []example[bool]{
		{"a watchdog is enough for a group that requires quorum", false, nil},
		{"a watchdog that can be paused is not", true, given(pausable)},
		{"no watchdog is enough for a group that requires fencing", true, given(requires(config.RequiresFencing))},
	})
}

func TestPausableOwnerIsFenced(t *testing.T) {
	rule := marksForFencing(func(f *fixture) { f.ensureStoppedOnOthers(f.web, "n1", config.RequiresQuorum) })
	verify(t, given(sharesDisk, silent("n2")), rule, []example[bool]{
		{"the grant waits for a watchdog without fencing", false, nil},
		{"an owner that may be paused is fenced", true, given(pausable)},
	})
}

func TestPausableOwnerOutlivesItsWatchdog(t *testing.T) {
	common := given(sharesDisk, watchdogFences, targetMarked, silent("n2"))
	examples := []example[bool]{
		{"a long silence proves the stop", true, given(after(time.Hour))},
		{"a short silence does not", false, nil},
		{"no silence does if the owner may be paused", false, given(pausable, after(time.Hour))},
	}
	verify(t, common, func(f *fixture) bool { return f.surelyExpired("n2", f.web) }, examples)
	verify(t, common, func(f *fixture) bool { return f.fencer.resetByWatchdog("n2", f.state.Nodes["n2"]) }, examples)
}

func TestPausableOwnerIsNotAwaited(t *testing.T) {
	examples := []example[bool]{
		{"the watchdog is awaited", true, nil},
		{"a watchdog that can be paused is not", false, given(pausable)},
	}
	advisesWaiting := func(f *fixture) bool { return strings.Contains(f.howToProveStop(f.web, "n2"), "watchdog") }
	verify(t, given(sharesDisk), advisesWaiting, examples)
	verify(t, given(sharesDisk), func(f *fixture) bool { return f.selfFencing().waitsForWatchdog() }, examples)
}

func TestPausableOwnerInTheStatus(t *testing.T) {
	rule := func(f *fixture) string {
		status := api.GroupStatus{Name: "web"}
		f.selfFencing().explain(&status)
		return status.ExposedStorage
	}
	strict := requires(config.RequiresFencing)
	verify(t, given(sharesDisk, pausable), rule, []example[string]{
		{"the storage of a group that requires quorum is named", "disk", nil},
		{"a power switch protects the storage", "", given(strict, hasFenceDevice("ipmi"))},
		{"a watchdog as the fence device does not", "disk", given(strict, watchdogFences)},
	})
}

func TestVoterUnderWatchdogTest(t *testing.T) {
	underTest := func(f *fixture) {
		f.state.Nodes["n3"].WatchdogTest = state.WatchdogTest{Boot: firstBoot, Outcome: api.WatchdogTesting}
	}
	verify(t, nil, func(f *fixture) bool { return f.isHealthyVoter("n3") }, []example[bool]{
		{"a majority can count on a voter that answers", true, nil},
		{"it cannot count on one that is about to be reset", false, given(underTest)},
	})
}
