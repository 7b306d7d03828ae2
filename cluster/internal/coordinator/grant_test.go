package coordinator

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
)

func (f *fixture) grantTo(node string) *state.GrantRecord {
	p := placement.Decision{Node: node}
	if f.obstacleToGrant(f.web, p).kind != noObstacle {
		return nil
	}
	return f.newGrant(f.web, p, false)
}

func TestTargetOfGrant(t *testing.T) {
	managed := reporting("n3", func(r *protocol.GroupReport) { r.Foreign = false })
	rule := func(f *fixture) bool { return f.grantTo("n3") != nil }
	verify(t, given(released), rule, []example[bool]{
		{"a node that has reported a stop gets the grant", true, nil},
		{"the target must have reported on the group", false, given(reportsNothing("n3"))},
		{"the target must know the configuration", false, given(func(f *fixture) { f.peers["n3"].appliedInMemory = 0 })},
		{"a group that was found running is adopted", true, given(foundOn("n3"))},
		{"a group that the node no longer leaves unmanaged is not adopted", false, given(foundOn("n3"), managed)},
		{"the log must know where the group was found", false, given(foundOn("n3"), func(f *fixture) { f.web.Adoption.Found = nil })},
		{"a group that does not run completely is not adopted", false, given(foundOn("n3"), reports("n3", api.GroupStarting))},
	})
}

func TestHandover(t *testing.T) {
	wasRunning := func(f *fixture) { f.released.Set("web", f.Now) }
	rule := func(f *fixture) bool { return f.grantTo("n3").HandedOver }
	verify(t, nil, rule, []example[bool]{
		{"a grant right after a confirmed stop is a handover", true, given(wasRunning, released)},
		{"a stop that is inferred from silence is no handover", false, given(wasRunning, released, silent("n2"))},
		{"a failover is no handover, even soon after a move", false, given(wasRunning, fenced("n2"), markedOut("n2"))},
		{"a group that this coordinator has not released is not handed over", false, given(released, justBooted)},
	})
}

func TestUncontestedGrant(t *testing.T) {
	rule := func(f *fixture) bool { return f.isUncontested(f.web, "n3", config.RequiresNothing) }
	verify(t, given(released), rule, []example[bool]{
		{"a stop that is inferred from silence is contested", false, given(silent("n2"))},
		{"the target does not count", true, given(reportsNothing("n3"))},
	})
}

func TestAwaitedStopKeepsGroupOnAgenda(t *testing.T) {
	rule := func(f *fixture) bool {
		f.ensureStoppedOnOthers(f.web, "n3", config.RequiresFencing)
		return f.agenda.acting
	}
	verify(t, nil, rule, []example[bool]{
		{"each round must renew the mark for the fencing of a silent node", true, given(silent("n2"))},
		{"the next report of a node that answers invalidates the group anyway", false, nil},
	})
}

func TestRequiredProof(t *testing.T) {
	rule := func(f *fixture) config.Requires { return f.requiredProof(f.web) }
	verify(t, given(withVotes(1, 1, 0)), rule, []example[config.Requires]{
		{"the setting of the group applies", config.RequiresNothing, nil},
		{
			"a pair that fences does so for every group", config.RequiresFencing,
			given(func(f *fixture) { f.state.Config.TwoNode = config.TwoNodeFence }),
		},
	})
}

func TestFailoverReason(t *testing.T) {
	const silence = "no heartbeat from n2 for 3s"
	recovered := func(f *fixture) { f.state.Nodes["n2"].Joined = true }
	rule := func(f *fixture) string { return f.failoverReason("n2") }
	verify(t, nil, rule, []example[string]{
		{"a shutdown is named", "n2 has shut down", given(hasLeft("n2"), silent("n2"))},
		{"a fencing is named rather than the silence", "n2 has been fenced", given(fenced("n2"), silent("n2"))},
		{"a fencing from before a recovery is not named", silence, given(fenced("n2"), recovered, silent("n2"))},
		{
			"a voter that has never joined is only silent", silence,
			given(func(f *fixture) { *f.state.Nodes["n2"] = state.Node{RaftID: 2} }, silent("n2")),
		},
	})
}

func TestPossibleHosts(t *testing.T) {
	common := given(func(f *fixture) { f.web.Spec.Nodes = []string{"n1"} })
	rule := func(f *fixture) string { return strings.Join(f.possibleHosts("web", f.web), " ") }
	verify(t, common, rule, []example[string]{
		{"an owner that is no longer among the group's nodes counts without a report", "n1 n2", given(unknown("n2"), unknown("n3"))},
		{"any node that reports on the group counts", "n1 n2 n3", nil},
	})
}

func TestKnownStopped(t *testing.T) {
	type result struct{ stopped, confirmed bool }
	extended := func(f *fixture) { f.peers["n3"].extendedBy = f.Now }
	onFormerOwner := func(f *fixture) result {
		stopped, confirmed := f.knownStopped("web", f.web, "n2", config.RequiresNothing)
		return result{stopped, confirmed}
	}
	verify(t, given(released), onFormerOwner, []example[result]{
		{"a reported stop is confirmed", result{stopped: true, confirmed: true}, nil},
		{"nothing is known of a node that has not answered", result{}, given(unknown("n2"))},
		{"an answer without a report confirms nothing", result{}, given(reportsNothing("n2"))},
		{"a shutdown in maintenance is enough for a group that requires nothing", result{stopped: true, confirmed: true}, given(leftInMaintenance("n2"))},
		{"silence is enough for a group that requires nothing", result{stopped: true}, given(silent("n2"))},
		{
			"the silence of a node in maintenance proves nothing", result{},
			given(silent("n2"), func(f *fixture) { f.state.Nodes["n2"].Maintenance = true }),
		},
		{"a lease that may have been extended is awaited", result{}, given(unheard("n2"), silent("n2"), extended)},
		{"the lost coordinator has had no extension", result{stopped: true}, given(ledBefore("n2"), unheard("n2"), silent("n2"), extended)},
		{"a former coordinator that has answered since may have had an extension", result{}, given(ledBefore("n2"), silent("n2"), extended)},
		{"a prediction expects no extension for the lost node", result{stopped: true}, given(extended, assumedLost("n2"))},
	})
}

func TestPredictionFencesCutOffNodes(t *testing.T) {
	common := given(withVotes(1, 1, 1, 1, 1), requires(config.RequiresFencing))
	rule := marksForFencing(func(f *fixture) { f.ensureStoppedOnOthers(f.web, "n2", f.requiredProof(f.web)) })
	verify(t, common, rule, []example[bool]{
		{"nodes that stay in contact confirm their stops", false, given(assumedLost("n2"))},
		{"a node that loses its only relay must be fenced", true, given(assumedLost("n2", "n3"))},
		{"the present coordinator is no exception", true, given(assumedLost("n2", "n1"))},
	})
}

func TestLaggingStandbyCountsAsStopped(t *testing.T) {
	missesRelease := func(f *fixture) {
		f.web.Spec.Requires = config.RequiresNothing
		f.web.Index++
		f.peers["n3"].logLag.late = true
	}
	runsGroup := func(f *fixture) {
		r := f.peers["n3"].report["web"]
		r.State = api.GroupRunning
		f.peers["n3"].report["web"] = r
	}
	isInferred := func(f *fixture) bool {
		stopped, confirmed := f.knownStopped("web", f.web, "n3", f.web.Spec.Requires)
		return stopped && !confirmed
	}
	verify(t, given(released, missesRelease), isInferred, []example[bool]{
		{"an earlier report is enough for a group that requires nothing", true, nil},
		{"a group that requires proof waits", false, given(func(f *fixture) { f.web.Spec.Requires = config.RequiresQuorum })},
		{"a node that keeps up is awaited", false, given(func(f *fixture) { f.peers["n3"].logLag.late = false })},
		{"a current report remains a confirmation", false, given(func(f *fixture) { f.web.Index-- })},
		{"a node that is still probing is awaited", false, given(func(f *fixture) { f.peers["n3"].Probed = false })},
		{"a node that runs the group is awaited", false, given(runsGroup)},
		{"a former owner is awaited", false, given(func(f *fixture) { f.web.MayRunOnNodes = []string{"n3"} })},
		{"a node in maintenance is awaited", false, given(func(f *fixture) { f.state.Nodes["n3"].Maintenance = true })},
	})
}

func TestGrantTrustsThePowerSwitch(t *testing.T) {
	common := given(requires(config.RequiresFencing), released, leftInMaintenance("n2"))
	verify(t, common, func(f *fixture) bool { return f.grantTo("n3") != nil }, []example[bool]{
		{"a node that has left in maintenance holds up the grant", false, nil},
		{"it does not once it is found off", true, given(reportedOff("n2"))},
	})
}

func TestGrantThroughPeer(t *testing.T) {
	diskless := reporting("n3", func(r *protocol.GroupReport) { r.CopyState.ThroughPeer = true })
	common := given(withStorage, released)
	examples := []example[bool]{
		{"a node without a disk serves the data of its peer", true, given(diskless)},
		{"a node with a disk does not", false, nil},
		{"the peer must have the newest data", false, given(diskless, newestOn("n3"))},
	}
	verify(t, common, func(f *fixture) bool { return f.placer.mayUsePeer(f.web, "n3") }, examples)
	adoption := example[bool]{"an adoption promotes nothing", false, given(diskless, foundOn("n3"))}
	verify(t, common, func(f *fixture) bool { return f.grantTo("n3").ThroughPeer }, append(examples, adoption))
}
