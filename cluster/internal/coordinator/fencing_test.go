package coordinator

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

func hasFenceDevice(agent string) change {
	return func(f *fixture) {
		f.state.Config.Fencing = append(f.state.Config.Fencing, config.FenceDevice{Agent: agent, Targets: []string{"n1", "n2", "n3"}})
	}
}

// beingFenced lets n3 try to fence a node for its silence.
func beingFenced(node string) change {
	return func(f *fixture) {
		f.state.Nodes[node].Fencing = &state.FenceJob{Index: f.log.Applied, Boot: firstBoot, Executor: "n3", RunID: firstRun}
	}
}

func clusterInMaintenance(f *fixture) { f.state.Maintenance = true }

// In the following functions, the target is n2.

func (f *fixture) fenceJob() *state.FenceJob { return f.state.Nodes["n2"].Fencing }

func decideFencing(f *fixture)       { f.fencer.decideFencing("n2") }
func targetMarked(f *fixture)        { f.fencer.markForFencing("n2", "web") }
func targetInMaintenance(f *fixture) { f.state.Nodes["n2"].Maintenance = true }
func targetRemoved(f *fixture)       { delete(f.state.Nodes, "n2") }
func evenIfOnline(f *fixture)        { f.fenceJob().EvenIfOnline = true }
func betweenAttempts(f *fixture)     { f.fenceJob().Executor = "" }
func executorLags(f *fixture)        { f.peers["n3"].logLag.late = true }
func executorRestarted(f *fixture)   { f.state.Nodes["n3"].RunID = "2" }

func fencingRequested(f *fixture) {
	evenIfOnline(f)
	f.fenceJob().By = "root"
}

func watchdogFences(f *fixture) {
	hasFenceDevice(config.FenceWatchdog)(f)
	hasWatchdog("n2")(f)
}

func TestExpiryOfFencedNode(t *testing.T) {
	rule := proposalsOf(func(f *fixture) {
		f.web.FencedNode = "n3"
		f.fencer.expireFencedNode("web", f.web)
		surelyAfter(fencedNodeExpiry)(f)
		f.fencer.expireFencedNode("web", f.web)
	})
	stalls := reporting("n2", func(r *protocol.GroupReport) { r.Disk.Phase = protocol.DiskStalled })
	verify(t, nil, rule, []example[string]{
		{"the cause is assumed to be gone after an hour", "ExpireFailures", nil},
		{"the cause remains while the group is blocked", "", given(failedToStop("n2"))},
		{"the cause remains while the disk is stuck", "", given(stalls)},
	})
}

func TestSilentBlockers(t *testing.T) {
	rule := marksForFencing(func(f *fixture) { f.fencer.fenceSilentBlockers("web", f.web) })
	verify(t, given(failedToStop("n2")), rule, []example[bool]{
		{"a silent node that blocks a group is marked", true, given(silent("n2"))},
		{"a node that answers is not marked", false, nil},
		{"a node that runs only the groups of another manager is not marked", false, given(foundOn("n2"), silent("n2"))},
	})
}

func TestFenceable(t *testing.T) {
	rule := func(f *fixture) bool { return f.fencer.fenceable("n2") }
	verify(t, given(hasFenceDevice("ipmi")), rule, []example[bool]{
		{"a member with a device can be fenced", true, nil},
		{"a removed node is not fenced", false, given(targetRemoved)},
		{"a node that has shut down is not fenced", false, given(hasLeft("n2"))},
		{"a node in maintenance is not fenced", false, given(targetInMaintenance)},
		{"a cluster in maintenance fences no node", false, given(clusterInMaintenance)},
	})
}

func TestFirstFenceAttempt(t *testing.T) {
	verify(t, given(hasFenceDevice("ipmi"), targetMarked), proposalsOf(decideFencing), []example[string]{
		{"a silent node that holds up a group is fenced", "Fence", given(silent("n2"))},
		{"a node that answers is not fenced", "", nil},
		{"a node that the log lacks is not fenced", "", given(silent("n2"), targetRemoved)},
		{"a node in maintenance is not fenced", "", given(silent("n2"), targetInMaintenance)},
		{"a proposal about another node does not delay the fencing", "Fence", given(silent("n2"), pending(aboutNode("n3")))},
		{"a node that lags behind the log is no executor", "", given(silent("n2"), beingFenced("n1"), executorLags)},
		{"a node of which nothing is known is no executor", "", given(silent("n2"), beingFenced("n1"), unknown("n3"))},
		{"a target is no executor", "", given(silent("n2"), beingFenced("n1"), beingFenced("n3"))},
	})
}

func TestFencingInAPair(t *testing.T) {
	racing := func(f *fixture) {
		f.state.Config.TwoNode = config.TwoNodeFence
		for range 3 {
			after(time.Minute)(f)
			f.consensus.SeekQuorum()
			for _, store := range only[protocol.Store](f.Effects) {
				f.consensus.StoreSaved(store.Seq)
			}
			f.Effects = nil
		}
	}
	verify(t, given(withVotes(1, 1), hasFenceDevice("ipmi"), targetMarked, silent("n2")), proposalsOf(decideFencing), []example[string]{
		{"the coordinator fences a silent peer", "Fence", nil},
		{"a peer that the fence race is fencing is not fenced twice", "", given(racing)},
	})
}

func fencingSucceeded(f *fixture) {
	f.peers["n3"].Fencings = []protocol.FenceReport{{Index: f.fenceJob().Index, Off: true}}
}

func TestRunningFenceAttempt(t *testing.T) {
	verify(t, given(hasFenceDevice("ipmi"), beingFenced("n2")), proposalsOf(decideFencing), []example[string]{
		{"the result is awaited", "", given(silent("n2"))},
		{"an answer of the target cancels the attempt", "CancelFence", nil},
		{"a result counts even if the target has just answered", "FenceResult", given(fencingSucceeded)},
		{"a silent executor is replaced", "Fence", given(silent("n2", "n3"))},
		{"an executor that lags behind the log is replaced", "Fence", given(silent("n2"), executorLags)},
		{"a restarted executor is replaced", "Fence", given(silent("n2"), executorRestarted)},
		{"an executor that has left is replaced", "Fence", given(silent("n2"), hasLeft("n3"))},
		{"a removed executor is replaced", "Fence", given(silent("n2"), func(f *fixture) { f.fenceJob().Executor = "n4" })},
		{"a lost attempt that may have silenced its target is repeated", "Fence", given(evenIfOnline, silent("n2"), executorRestarted)},
		{"a lost attempt on a node that answers is reconsidered", "CancelFence", given(evenIfOnline, executorRestarted)},
		{"a target that has shut down needs no further attempt", "CancelFence", given(silent("n2"), hasLeft("n2"), executorRestarted)},
		{"a lost executor is replaced in maintenance, where only the permission is withheld", "Fence",
			given(silent("n2"), executorRestarted, targetInMaintenance)},
	})
}

func TestFencingForAHungDisk(t *testing.T) {
	causedByWeb := func(f *fixture) { f.fenceJob().Group = "web" }
	diskAnswers := reporting("n2", func(r *protocol.GroupReport) { r.Disk.Phase = protocol.DiskAnswers })
	common := given(hasFenceDevice("ipmi"), beingFenced("n2"), evenIfOnline, causedByWeb)
	verify(t, common, proposalsOf(decideFencing), []example[string]{
		{"the attempt continues until the disk is known to answer", "", nil},
		{"a disk that answers cancels the attempt", "CancelFence", given(diskAnswers)},
		{"a failed stop remains a reason", "", given(diskAnswers, failedToStop("n2"))},
		{"a result counts even if the disk has just answered", "FenceResult", given(diskAnswers, fencingSucceeded)},
	})
}

func TestOutdatedFenceRequest(t *testing.T) {
	untried := func(f *fixture) { f.fenceJob().Tries = 0 }
	exhausted := func(f *fixture) { f.fenceJob().Tries = maxRequestedAttempts }
	rule := func(f *fixture) bool { return f.fencer.isRequestOutdated("n2", f.fenceJob()) }
	verify(t, given(hasFenceDevice("ipmi"), beingFenced("n2"), fencingRequested, betweenAttempts, exhausted), rule, []example[bool]{
		{"a request ends after the last attempt", true, nil},
		{"a request lasts until then", false, given(untried)},
		{"maintenance ends a request at once", true, given(untried, targetInMaintenance)},
		{"fencing for a failure has no limit", false, given(func(f *fixture) { f.fenceJob().By = "" })},
		{"an attempt without a result keeps the request", false, given(func(f *fixture) { f.fenceJob().Executor = "n3" })},
		{"fencing of a silent node has no limit", false, given(silent("n2"))},
		{"a reset cannot be canceled", false, given(watchdogFences)},
		{"a watchdog that is not armed causes no reset", true, given(hasFenceDevice(config.FenceWatchdog))},
	})
}

func TestGroupCausingFencing(t *testing.T) {
	rule := func(f *fixture) string { return f.fencer.groupCausingFencing("n2", f.fenceJob()) }
	verify(t, given(beingFenced("n2"), failedToStop("n2")), rule, []example[string]{
		{"a failed stop is attributed to its group", "web", given(evenIfOnline)},
		{"silence is attributed to no group", "", nil},
		{"a request is attributed to no group", "", given(fencingRequested)},
	})
}

func TestKeepsQuorumWithout(t *testing.T) {
	shrinking := func(f *fixture) { f.state.Config.Nodes = f.state.Config.Nodes[:2] }
	rule := func(f *fixture) bool { return f.KeepsQuorumWithout("n2") }
	verify(t, given(silent("n3")), rule, []example[bool]{
		{"the second of three voters is needed", false, nil},
		{"a removed node can be spared", true, given(targetRemoved)},
		{"a learner can be spared", true, given(learner("n2"))},
		{"two configured nodes are no pair while a third votes", false, given(shrinking)},
		{"two voters are no pair while a third is configured", false, given(learner("n3"))},
	})
	verify(t, given(withVotes(1, 1)), rule, []example[bool]{
		{"either node of a pair can be spared", true, nil},
		{"the last node of a pair is needed", false, given(leaving("n1"))},
	})
}

func TestFencingStillNeeded(t *testing.T) {
	strict := requires(config.RequiresFencing)
	elsewhere := func(f *fixture) {
		f.web.Spec.Nodes = []string{"n1"}
		f.web.MayRunOnNodes = nil
		reportsNothing("n2")(f)
	}
	rule := func(f *fixture) bool { return f.fencer.stillNeeded("n2", f.fenceJob()) }
	verify(t, given(beingFenced("n2"), silent("n2")), rule, []example[bool]{
		{"a group that requires nothing is no reason", false, nil},
		{"a group that waits for the fencing is a reason", true, given(targetMarked)},
		{"a group that requires fencing is a reason", true, given(strict)},
		{"a group that should be stopped is no reason", false, given(strict, unwanted)},
		{"a group that the node cannot run is no reason", false, given(strict, elsewhere)},
		{"a failed stop remains a reason", true, given(evenIfOnline, failedToStop("n2"))},
		{"silence is no reason for fencing that an answer would not cancel", false, given(evenIfOnline, targetMarked)},
		{"a reset cannot be canceled", true, given(evenIfOnline, watchdogFences)},
	})
}

func TestConfirmFencing(t *testing.T) {
	rule := func(f *fixture) bool {
		_, permitted := f.fencer.confirmFencing("n2")
		return permitted
	}
	verify(t, given(beingFenced("n2")), rule, []example[bool]{
		{"a silent target may be fenced", true, given(silent("n2"))},
		{"a target that answers again is spared", false, nil},
		{"a removed node is spared", false, given(silent("n2"), targetRemoved)},
		{"a pending entry may cancel the fencing", false, given(silent("n2"), pending(aboutNode("n2")))},
		{"a node in maintenance is spared", false, given(silent("n2"), targetInMaintenance)},
		{"a cluster in maintenance fences no node", false, given(silent("n2"), clusterInMaintenance)},
	})
}

func TestResetByWatchdog(t *testing.T) {
	unmarked := func(f *fixture) { f.fencer.unmark() }
	notSilent := func(f *fixture) { f.peers["n2"].silentSince = f.Now }
	rule := func(f *fixture) bool { return f.fencer.resetByWatchdog("n2", f.state.Nodes["n2"]) }
	verify(t, given(watchdogFences, targetMarked, silent("n2"), after(time.Hour)), rule, []example[bool]{
		{"a long silence proves the reset", true, nil},
		{"a node that holds up nothing is not declared off", false, given(unmarked)},
		{"the reset completes a fencing that has begun", true, given(unmarked, beingFenced("n2"))},
		{"a node that is not silent is not declared off", false, given(beingFenced("n2"), notSilent)},
		{"a node in maintenance keeps feeding its watchdog", false, given(targetInMaintenance)},
		{"a cluster in maintenance keeps feeding its watchdogs", false, given(clusterInMaintenance)},
	})
}

func TestSurelyReset(t *testing.T) {
	rule := func(f *fixture) bool { return f.surelyReset("n2") }
	verify(t, given(hasWatchdog("n2"), silent("n2"), after(time.Hour)), rule, []example[bool]{
		{"an armed watchdog has fired", true, nil},
		{"nothing is known about the watchdog of a removed node", false, given(targetRemoved)},
	})
}

func TestResetsForStop(t *testing.T) {
	var failure api.FailureReport
	stopFails := func(f *fixture) {
		failure = api.FailureReport{Block: true}
		f.peers["n2"].Watchdog = time.Minute
	}
	ownedBy := func(node string) change { return func(f *fixture) { f.web.Owner = node } }
	common := given(withResource(config.Resource{Name: "fs", Agent: "Filesystem", Exclusive: true}), released, stopFails)
	rule := func(f *fixture) bool { return f.resetsForStop(f.web, "n2", f.peers["n2"], &failure) }
	verify(t, common, rule, []example[bool]{
		{"a node that cannot release storage is reset", true, nil},
		{"a failure that blocks nothing causes no reset", false, given(func(*fixture) { failure.Block = false })},
		{"a resource that never ran causes no reset", false, given(func(*fixture) { failure.NeverRan = true })},
		{"the owner is not reset", false, given(ownedBy("n2"))},
		{"a group in maintenance causes no reset", false, given(frozen)},
		{"a group that should be stopped causes no reset", false, given(unwanted)},
		{"a node in maintenance is not reset", false, given(targetInMaintenance)},
		{"a halted group causes no reset", false, given(func(f *fixture) { f.web.Halted = "failed" })},
		{"a group that requires fencing is left to the fence device", false, given(requires(config.RequiresFencing))},
		{"no limit spares a node that is recorded as fenced", true, given(unwanted, fenced("n2"))},
		{"no limit spares a node whose group has failed over", true, given(unwanted, ownedBy("n1"))},
		{"a group in maintenance causes no reset even after a failover", false, given(frozen, ownedBy("n1"))},
		{"a node that never had the group is not reset", false, given(ownedBy("n1"), func(f *fixture) { f.web.MayRunOnNodes = []string{"n1"} })},
	})
}

func TestResetsForStrayStorage(t *testing.T) {
	neverOwned := func(f *fixture) {
		f.web.MayRunOnNodes = nil
		f.peers["n2"].Watchdog = time.Minute
	}
	failure := api.FailureReport{Block: true, NeverRan: true, Stray: true}
	rule := func(f *fixture) bool { return f.resetsForStop(f.web, "n2", f.peers["n2"], &failure) }
	verify(t, given(addStorage("disk"), released, neverOwned), rule, []example[bool]{
		{"a node that cannot stop stray storage is reset without ever having had the group", true, nil},
		{"the limits apply although the node is recorded as fenced", false, given(unwanted, fenced("n2"))},
		{"only one node is reset for one cause", false, given(func(f *fixture) { f.web.FencedNode = "n3" })},
	})
}
