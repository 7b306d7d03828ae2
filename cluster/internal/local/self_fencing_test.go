package local

import (
	"testing"

	"haven/cluster/internal/state"
	"haven/config"
)

// The coordinator skips the fencing of an owner because of this finding, so the finding must never be outdated.
func TestHowLongAFindingOfSelfFencingHolds(t *testing.T) {
	checkRules(t, sharedDisk, []rule[bool]{
		{"the finding holds while nothing changes", asIs, true},
		{"the group has come to require fencing", (*fixture).requireFencing, false},
		{"the group has another owner", (*fixture).grantToPeer, false},
		{"the group has a new grant", func(f *fixture) { f.logged.Index++ }, false},
		{"the configuration has changed", (*fixture).applyConfiguration, false},
		{"a resource has failed", func(f *fixture) { f.setResources(resourceFailed) }, false},
		{"a successor would start other resources", func(f *fixture) { f.logged.Spec.Resources = []config.Resource{sharedDisk, volume} }, false},
		{"the inspected resource was replaced", func(f *fixture) { f.group.resources[0] = &localResource{def: sharedDisk, phase: resourceRunning} }, false},
	}, func(f *fixture, change func()) bool {
		f.requireQuorum()
		f.updateSelfFencing(f.group)
		f.group.selfFencing.finding.Holds = true
		change()
		f.updateSelfFencing(f.group)
		return f.reportOf(f.group).SelfFencing.Holds
	})
}

func TestWhenThePreviousOwnerMayHoldTheStorage(t *testing.T) {
	displace := func(f *fixture) {
		f.logged.UnfencedOwner = "n2"
		f.logged.MayRunOnNodes = []string{"n2"}
		f.updatePredecessor(f.group)
	}
	reboot := func(f *fixture) { f.logged.MayRunOnNodes = nil }
	outlastWatchdog := func(f *fixture) { f.pass(f.state.StopTime()) }
	checkRules(t, volume, []rule[bool]{
		{"an owner that has stopped or was fenced holds nothing", asIs, false},
		{"an unfenced owner may hold the storage", displace, true},
		{"the unfenced owner has rebooted", both(displace, reboot), false},
		{"the watchdog has reset the unfenced owner", both(displace, outlastWatchdog), false},
		{"the time until the reset counts from the release of the addresses", func(f *fixture) {
			f.logged.Ownership = state.Displacing
			displace(f)
			outlastWatchdog(f)
			f.logged.Ownership = state.Owned
		}, true},
	}, func(f *fixture, change func()) bool {
		change()
		f.updatePredecessor(f.group)
		return f.group.predecessor.mayHoldStorage(f.logged, f.Now)
	})
}
