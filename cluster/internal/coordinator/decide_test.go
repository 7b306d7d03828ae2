package coordinator

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
)

func TestWhenCoordinatorDecides(t *testing.T) {
	verify(t, given(learner("n3")), proposalsOf((*fixture).Decide), []example[string]{
		{"an active coordinator decides", "ToVoter", nil},
		{"nothing is proposed after a resignation", "", given(func(f *fixture) { f.lead.Resigned = true })},
		{"nothing is proposed while no majority can write", "", given(func(f *fixture) { f.peers["n2"].Disk.Fault = "full" })},
	})
}

func decideGroup(f *fixture) { f.decideGroup("web", f.web) }

func TestDecideGroup(t *testing.T) {
	removed := func(f *fixture) { f.web.Target = state.TargetRemoved }
	verify(t, nil, proposalsOf(decideGroup), []example[string]{
		{"an unwanted group is released", "Release", given(unwanted)},
		{"a group in maintenance is not released", "", given(unwanted, frozen)},
		{"a removed group is deleted after its stop", "DeleteGroup", given(released, removed)},
		{"a removed group stays while a failed stop blocks it", "Stopped", given(released, removed, failedToStop("n3"))},
		{"a grant makes the record of the stop unnecessary", "Grant", given(released)},
	})
}

func TestFencingForGroup(t *testing.T) {
	verify(t, given(requires(config.RequiresFencing)), marksForFencing(decideGroup), []example[bool]{
		{"a silent owner is fenced", true, given(silent("n2"))},
		{"no node is fenced while another decision is pending", false, given(silent("n2"), pending(aboutGroup("web")))},
		{"a silent node with a failed stop is fenced", true, given(released, failedToStop("n2"), silent("n2"))},
		{"a node that has shut down is not fenced", false, given(released, hasLeft("n3"), silent("n3"))},
		{"a node that is still stopping the group is not fenced", false, given(released, reports("n3", api.GroupStopping))},
		{"no node is fenced while an adoption waits for probes", false, given(foundOn("n1"), reportsNothing("n2"), silent("n3"))},
	})
}

func waivedLease(node string) change {
	return func(f *fixture) { f.state.Nodes[node].Waiver.Ended = 1 }
}

func TestFencingAfterAWaivedLease(t *testing.T) {
	rule := func(f *fixture) bool { return f.needsFencing(f.web, "n2", f.web.Spec.Requires) }
	verify(t, given(silent("n2"), waivedLease("n2")), rule, []example[bool]{
		{"the end of the lease proves nothing for a group that requires quorum", true, given(requires(config.RequiresQuorum))},
		{"a group that requires nothing needs no proof", false, given(requires(config.RequiresNothing))},
	})
}

func TestOnlyAPrimaryWithAWaivedLeaseHoldsUpItsGroup(t *testing.T) {
	asynchronous := func(f *fixture) {
		for i := range f.web.Spec.Resources {
			f.web.Spec.Resources[i].Replication = config.Asynchronous
		}
	}
	for node, isProof := range map[string]bool{"n2": false, "n3": true} {
		rule := func(f *fixture) bool { return f.silenceProvesStop(f.web, node, config.RequiresNothing) }
		verify(t, given(withDatabase, asynchronous, silent(node), waivedLease(node)), rule, []example[bool]{
			{"the silence of " + node, isProof, nil},
		})
	}
}

func TestStartHookRerun(t *testing.T) {
	common := given(func(f *fixture) { f.web.RanTwice = true })
	verify(t, common, proposalsOf(decideGroup), []example[string]{
		{"the hook runs again on an owner that keeps the group", "Regained", nil},
		{"the hook waits while another node has failed to stop", "", given(failedToStop("n3"))},
	})
}

func TestUndecidedPlacementChangesNothing(t *testing.T) {
	rule := proposalsOf(func(f *fixture) { f.decideOwned("web", f.web, placement.Decision{Wait: "n3"}) })
	verify(t, nil, rule, []example[string]{
		{"the start hook waits until the group is known to stay", "", given(func(f *fixture) { f.web.RanTwice = true })},
	})
}

func TestRelease(t *testing.T) {
	otherPrimary := func(f *fixture) { f.state.DatabaseOf(f.web).Primary = replication.On("n3") }
	rule := func(f *fixture) bool { return f.whyReleased("web", f.web, placement.Decision{Node: "n2"}) != "" }
	verify(t, nil, rule, []example[bool]{
		{"a group stays on the chosen node", false, nil},
		{"a halted group is released even from a silent owner", true, given(silent("n2"), func(f *fixture) { f.web.Halted = "ip has failed" })},
		{"a group of which a new configuration keeps nothing is released", true, given(regrouped)},
		{"an owner that is not the recorded primary must stop", true, given(withDatabase, otherPrimary)},
		{
			"a change of the resource list is completed first", false,
			given(withDatabase, otherPrimary, func(f *fixture) { f.web.Line = state.LineOutdated }),
		},
	})
}

func TestInheritedLogIsUpgradedFirst(t *testing.T) {
	inherited := func(f *fixture) { f.state.ClusterVersion = api.PreviousVersion - 1 }
	verify(t, given(inherited, released), proposalsOf(func(f *fixture) { f.Decide() }), []example[string]{
		{"nothing is decided while a node may run the old version", "", nil},
	})
}
