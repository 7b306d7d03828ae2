package state

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
)

func fenceRequested(node string) step {
	return requested(api.Request{Verb: api.RequestFence, Node: node})
}

// attemptBy begins the next attempt to fence n1.
func attemptBy(executor string) step {
	return func(f *fixture) {
		f.commit(&FenceRecord{Node: "n1", Boot: firstBoot, Prev: f.Nodes["n1"].FenceIndex(), Executor: executor})
	}
}

// resetForGroup records that the watchdog has reset n1 because of the group.
func resetForGroup(f *fixture) {
	f.commit(&FenceResultRecord{Node: "n1", Boot: f.Node("n1").Boot, Off: true, Group: "web", EvenIfOnline: true})
}

// nodeDeleted has the effect of a RemoveNodeRecord on the list of nodes.
func nodeDeleted(node string) step {
	return func(f *fixture) { delete(f.Nodes, node) }
}

func TestLateFencing(t *testing.T) {
	given := steps(idle(3, serviceAddress), proposedAs(&FenceRecord{Node: "n1", Boot: firstBoot, Executor: "n2"}))
	verify(t, given, isApplied, []rule[bool]{
		{"a current attempt begins", asGiven, true},
		{"a node that has rebooted is not fenced", rebooted("n1"), false},
		{"a node that has shut down is not fenced", shutDown("n1"), false},
		{"a removed node is not fenced", nodeDeleted("n1"), false},
		{"a node that is to be fenced fences no other node", fenceRequested("n2"), false},
		{"an attempt does not replace one that came first", attemptBy("n3"), false},
	})
}

func TestLostExecutorCountsAsFailedAttempt(t *testing.T) {
	given := steps(idle(3, serviceAddress), fenceRequested("n1"), attemptBy("n2"))
	verify(t, given, func(f *fixture) int { return f.Node("n1").Fencing.Tries }, []rule[int]{
		{"the request itself is no attempt", asGiven, 0},
		{"an attempt without a result has failed", attemptBy("n3"), 1},
	})
}

func TestLateFenceResult(t *testing.T) {
	success := proposed(func(f *fixture) Record {
		return &FenceResultRecord{Node: "n1", Boot: firstBoot, Prev: f.Nodes["n1"].FenceIndex(), Off: true}
	})
	verify(t, idle(3, serviceAddress), isApplied, []rule[bool]{
		{"the result of the current attempt counts", steps(attemptBy("n2"), success), true},
		{"the result of an earlier attempt does not count", steps(attemptBy("n2"), success, attemptBy("n3")), false},
		{"a reset by the watchdog counts although an attempt has begun", steps(success, attemptBy("n2")), true},
		{"a reset proves nothing about the next boot", steps(success, rebooted("n1")), false},
	})
}

func TestLateCancellationOfFencing(t *testing.T) {
	cancellation := proposed(func(f *fixture) Record { return &CancelFenceRecord{Node: "n1", Prev: f.Nodes["n1"].FenceIndex()} })
	verify(t, steps(idle(3, serviceAddress), attemptBy("n2"), cancellation), isApplied, []rule[bool]{
		{"the current attempt is canceled", asGiven, true},
		{"a newer request stays", fenceRequested("n1"), false},
		{"a removed node has no fencing to cancel", func(f *fixture) { delete(f.Nodes, "n1") }, false},
		{"finished fencing cannot be canceled", confirmedOff("n1"), false},
	})
}

func TestFencedBefore(t *testing.T) {
	given := steps(running(3, serviceAddress), resetForGroup)
	verify(t, given, func(f *fixture) int { return f.web.FencedBefore(f.Node("n1").Boot) }, []rule[int]{
		{"the reset of the present boot does not count", asGiven, 0},
		{"the reset of an earlier boot counts", rebooted("n1"), 1},
		{"a cleanup restarts the count", steps(rebooted("n1"), groupRequest(api.RequestCleanup)), 0},
	})
}

func TestOnlyCleanStopAllowsFurtherFencing(t *testing.T) {
	failedOver := steps(grantedTo("n1"), resetForGroup, grantedTo("n2"))
	verify(t, idle(3, serviceAddress), func(f *fixture) string { return f.web.FencedNode }, []rule[string]{
		{"a clean stop on another node shows that the fault is not common", steps(failedOver, released, grantedTo("n3")), ""},
		{"a failover from a silent node is no clean stop", steps(failedOver, grantedAs(GrantRecord{Node: "n3"})), "n1"},
		{"a grant without a previous owner follows no stop", steps(resetForGroup, grantedTo("n2")), "n1"},
	})
}

func TestMustFence(t *testing.T) {
	mustFence := func(f *fixture) bool {
		group, _ := f.MustFence("n1")
		return group != ""
	}
	verify(t, steps(running(3, serviceAddress), blocked(api.BlockingFailure{Node: "n1", Fence: true})), mustFence, []rule[bool]{
		{"a failed stop gets the node fenced", asGiven, true},
		{"no node is fenced for a group in maintenance", groupRequest(api.RequestMaintenance), false},
		{"no node is fenced while the cluster is in maintenance", func(f *fixture) { f.Maintenance = true }, false},
		{"it does not matter that the group never ran on another node", blocked(api.BlockingFailure{Node: "n2", NeverRan: true}), true},
	})
}

func TestLastConfirmationCountsAsRecovery(t *testing.T) {
	verify(t, asGiven, func(f *fixture) bool { return f.Recovered > 0 }, []rule[bool]{
		{"the lineage has recovered once all others are off", steps(idle(3), bootedAlone("n1"), confirmedOff("n2"), confirmedOff("n3")), true},
		{"an unconfirmed node may have the better lineage", steps(idle(3), bootedAlone("n1"), confirmedOff("n2")), false},
		{"a pair does not recover", steps(idle(2), bootedAlone("n1"), confirmedOff("n2")), false},
	})
}

func TestBlocksAfterReboot(t *testing.T) {
	failedStop := blocked(api.BlockingFailure{Node: "n1", Boot: firstBoot})
	awaitsFencing := blocked(api.BlockingFailure{Node: "n1", Boot: firstBoot, Fence: true})
	verify(t, running(3, serviceAddress), func(f *fixture) int { return len(f.web.Blocks) }, []rule[int]{
		{"a reboot ends a block that calls for fencing", steps(awaitsFencing, rebooted("n1")), 0},
		{"a reboot during fencing ends any block", steps(failedStop, fenceRequested("n1"), rebooted("n1")), 0},
		{"another block outlasts the join", steps(failedStop, rebooted("n1")), 1},
	})
}

func TestWhatRunsAfterJoin(t *testing.T) {
	found := committed(&FoundRunningRecord{Group: "web", Node: "n1"})
	verify(t, formed(2, serviceAddress), func(f *fixture) bool { return f.web.Adoption.FoundOn("n1") }, []rule[bool]{
		{"resources that were found before the first join still run", steps(found, joined("n1")), true},
		{"a reboot stops the resources that were found", steps(joined("n1"), found, rebooted("n1")), false},
	})

	newMachine := func(f *fixture) { f.Nodes["n1"] = new(Node) }
	verify(t, steps(running(2, serviceAddress), released), func(f *fixture) bool { return f.web.MayRunOn("n1") }, []rule[bool]{
		{"a new machine does not run the groups of its predecessor", steps(newMachine, rebooted("n1")), false},
	})
}

func TestFenceRequest(t *testing.T) {
	isAccepted := func(f *fixture) bool {
		fenceRequested("n1")(f)
		return f.Node("n1").Fencing != nil
	}
	verify(t, steps(formed(2), joined("n2")), isAccepted, []rule[bool]{
		{"a member can be fenced", joined("n1"), true},
		{"a node that has never joined can be fenced", asGiven, true},
		{"a node that has shut down cannot fence", steps(joined("n1"), shutDown("n2")), false},
		{"two nodes never wait to fence each other", steps(joined("n1"), fenceRequested("n2")), false},
	})
}

func TestRecordsAboutRemovedNode(t *testing.T) {
	request := func(verb api.Verb) step {
		return proposedAs(&RequestRecord{Request: api.Request{Verb: verb, Node: "n3"}})
	}
	verify(t, steps(idle(3), nodeDeleted("n3")), isApplied, []rule[bool]{
		{"the node is not fenced", request(api.RequestFence), false},
		{"the node is not confirmed to be off", request(api.RequestConfirm), false},
		{"the node is not forgotten", request(api.RequestForget), false},
		{"the node is not marked as offline", proposedAs(&OfflineRecord{Node: "n3", Offline: true}), false},
	})
}

func TestForgetNode(t *testing.T) {
	given := steps(idle(3), requested(api.Request{Verb: api.RequestForget, Node: "n3"}))
	verify(t, given, func(f *fixture) bool { return f.Node("n3").Forgotten }, []rule[bool]{
		{"the node is marked, so that it loses its vote", asGiven, true},
		{"the mark ends if the node returns", rebooted("n3"), false},
	})
}

func TestFirstNodeInFenceRace(t *testing.T) {
	timed := edited(func(c *config.Cluster) { c.Deadtime = time.Second })
	retiming := func(f *fixture) {
		f.Pending = &PendingConfig{Config: f.Config}
		f.Pending.Config.Deadtime *= 2
	}
	delay := func(f *fixture) time.Duration { return f.RaceDelay("n1", firstBoot, "n2", 0) }
	verify(t, steps(idle(2, serviceAddress), timed, grantedTo("n2")), delay, []rule[time.Duration]{
		{"the node yields to a peer with more groups", asGiven, 2 * time.Second},
		{"the node does not wait while the peer may have another timing", retiming, 0},
	})
}

func TestFencingForFailedStop(t *testing.T) {
	isFenced := func(node string) func(*fixture) bool {
		return func(f *fixture) bool { return f.WhyNotFenced(f.web, node) == "" }
	}
	strayOn := func(node string) step { return blocked(api.BlockingFailure{Node: node, Stray: true}) }
	neverRanOn := func(node string) step { return blocked(api.BlockingFailure{Node: node, NeverRan: true}) }
	fenced := func(node string) step { return func(f *fixture) { f.recordFencedNode("web", node) } }

	verify(t, running(3, volume("r0")), isFenced("n1"), []rule[bool]{
		{"the owner is fenced", asGiven, true},
		{"an owner that has not started the group is spared", neverRanOn("n1"), false},
		{"it does not matter that another node has never started the group", neverRanOn("n2"), true},
		{"a node that may run an unmanaged group is spared", func(f *fixture) { f.web.Unmanaged = true }, false},
		{"no second node is fenced", fenced("n2"), false},
		{"the same node is fenced again", fenced("n1"), true},
	})

	verify(t, running(3, volume("r0")), isFenced("n2"), []rule[bool]{
		{"a node that never had the group is spared", blocked(api.BlockingFailure{Node: "n2"}), false},
		{"a node with stray storage is fenced", strayOn("n2"), true},
		{"stray storage on another node is no reason", strayOn("n3"), false},
		{"a fencing for stray storage continues in the same boot", steps(strayOn("n2"), fenced("n2")), true},
		{"stray storage gets a node fenced only once", steps(fenced("n2"), rebooted("n2"), strayOn("n2")), false},
	})

	namesFencedNode := func(f *fixture) bool {
		return strings.HasPrefix(f.WhyStrayNotFenced(f.web, "n2"), "n3 was already fenced")
	}
	verify(t, running(3, volume("r0")), namesFencedNode, []rule[bool]{
		{"the reason names the node that was fenced", steps(fenced("n3"), rebooted("n2")), true},
	})
}
