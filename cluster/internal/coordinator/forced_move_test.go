package coordinator

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

func forcedMoveTo(node string) *api.Request {
	return &api.Request{ID: "move", Verb: api.RequestMove, Group: "web", Node: node, Force: true}
}

func TestDataLossOfMove(t *testing.T) {
	lossyTargets := func(f *fixture) string {
		losesNothing := func(node string) bool { return f.dataLossOfMove(f.web, node) == "" }
		return fmt.Sprintf("%q", slices.DeleteFunc([]string{"", "n1", "n2", "n3"}, losesNothing))
	}
	verify(t, given(withStorage), lossyTargets, []example[string]{
		{"only a move to a named, outdated node other than the owner loses data", `["n3"]`, given(newestOn("n1"))},
	})
}

func TestForcedMoveDoesNotWait(t *testing.T) {
	withOther := withConfig(func(cfg *config.Cluster) {
		cfg.Groups = append(cfg.Groups, config.Group{Name: "other", Nodes: []string{"n3"}})
	})
	withOrder := withConfig(func(cfg *config.Cluster) { cfg.Groups[0].After = []string{"other"} })
	withConflict := withConfig(func(cfg *config.Cluster) { cfg.Groups[0].Apart = []config.Apart{{Group: "other"}} })
	rule := func(f *fixture) bool { return f.checkForcedMove(f.web, forcedMoveTo("n3")) == nil }
	verify(t, given(withStorage, withOther), rule, []example[bool]{
		{"a stopped group may be forced to an outdated copy", true, given(released, newestOn("n2"))},
		{"its prerequisites must be running", false, given(withOrder, released, newestOn("n2"))},
		{"a conflicting group must have stopped on the target", false, given(withConflict, released, newestOn("n2"))},
	})
}

func TestPlainMoveAcceptsNoLoss(t *testing.T) {
	acceptedLoss := func(f *fixture) string {
		req := &api.Request{Verb: api.RequestMove, Group: "web", Node: "n3"}
		f.checkForcedMove(f.web, req)
		return req.Loses
	}
	verify(t, nil, acceptedLoss, []example[string]{
		{"a move to an outdated copy gives up no writes without force", "", given(withStorage, released, newestOn("n2"))},
	})
}

func TestMayStillWrite(t *testing.T) {
	rule := func(f *fixture) bool { return f.mayStillWrite(f.web, "n2") }
	verify(t, nil, rule, []example[bool]{
		{"a silent owner may write until its lease expires", true, given(silent("n2"))},
		{"a silent standby does not write", false, given(silent("n2"), func(f *fixture) { f.web.Owner = "n1" })},
		{"an owner that has reported a stop may be about to start", true, given(reports("n2", api.GroupStopped))},
		{"the last report of a silent node proves nothing", true, given(requires(config.RequiresFencing), released, silent("n2"))},
	})
}

func TestHowToProveStop(t *testing.T) {
	hasDevice := func(f *fixture) { f.state.Config.Fencing = []config.FenceDevice{{Targets: []string{"n2"}}} }
	firstAdvice := func(f *fixture) string {
		return regexp.MustCompile("node fence|watchdog|confirm-fenced").FindString(f.howToProveStop(f.web, "n2"))
	}
	verify(t, nil, firstAdvice, []example[string]{
		{"a node with a fence device can be fenced", "node fence", given(requires(config.RequiresFencing), hasDevice)},
		{"a watchdog is enough for a group that requires quorum", "watchdog", given(requires(config.RequiresQuorum), hasWatchdog("n2"))},
		{
			"a watchdog is not enough for a group that requires fencing", "confirm-fenced",
			given(requires(config.RequiresFencing), hasWatchdog("n2")),
		},
		{"without a watchdog the operator must confirm", "confirm-fenced", given(requires(config.RequiresQuorum))},
	})
}

func TestProposeForcedMove(t *testing.T) {
	propose := func(f *fixture) { f.proposeForcedMove(*forcedMoveTo("n3")) }
	verify(t, given(released), proposalsOf(propose), []example[string]{
		{"the request comes with its grant", "Request Grant", nil},
		{"a repeated request is proposed once", "Request Grant", given(propose)},
		{"a coordinator that is giving up its vote proposes nothing", "", given(demoted)},
		{"a group that is being regrouped is not granted", "", given(regrouped)},
		{"every node must have confirmed the stop", "", given(reportsNothing("n2"))},
	})
}

func TestChecksNotPassing(t *testing.T) {
	common := given(func(f *fixture) { f.web.Spec.Needs = []config.Need{{Check: "uplink"}} })
	rule := func(f *fixture) int { return len(f.checksNotPassing(f.web, "n3")) }
	verify(t, common, rule, []example[int]{
		{"no check passes on a node that has not answered", 1, given(unknown("n3"))},
		{
			"a check for other nodes does not count", 0,
			given(func(f *fixture) {
				f.state.Config.Checks = []config.ServiceCheck{{Name: "uplink", Nodes: []string{"n1"}}}
			}),
		},
	})
}

func TestEndOfForcedMove(t *testing.T) {
	withRival := withConfig(func(cfg *config.Cluster) {
		rival := config.Group{Name: "rival", Nodes: []string{"n2", "n3"}, Apart: []config.Apart{{Group: "web"}}}
		cfg.Groups = slices.Insert(cfg.Groups, 0, rival)
	})
	forced := func(f *fixture) {
		f.web.Moved = "n3"
		f.web.ForcedMove = &state.ForcedMove{Index: 1}
	}
	rule := proposalsOf(func(f *fixture) { f.decideForcedMove(f.web) })
	verify(t, given(forced), rule, []example[string]{
		{"a move that can be carried out stays forced", "", nil},
		{"a move that overrides no check becomes ordinary on arrival", "ForcedMove", given(func(f *fixture) { f.web.Owner = "n3" })},
		{"a maintenance cancels the move", "ForcedMove", given(frozen)},
		{"a silent target cancels the move", "ForcedMove", given(silent("n3"))},
		{"a target that has yet to answer a new coordinator is awaited", "", given(unheard("n3"))},
		{"the placement of a conflicting group is awaited", "", given(withRival, forced, released, unheard("n2"))},
	})
}

// unfitCopy lets n3 report a copy that cannot be promoted. A stale copy only lacks writes.
func unfitCopy(stale bool) change {
	return reporting("n3", func(r *protocol.GroupReport) {
		r.CopyState.Unfit = "the copy is unfit"
		r.CopyState.Stale = stale
	})
}

func forcedToN3(f *fixture) {
	f.web.Moved = "n3"
	f.web.ForcedMove = &state.ForcedMove{Index: f.web.Index}
}

func grantedToN3(f *fixture) { f.web.Owner = "n3" }

func TestStaleCopyLosesData(t *testing.T) {
	verify(t, given(withStorage), func(f *fixture) bool { return f.dataLossOfMove(f.web, "n3") != "" }, []example[bool]{
		{"a stale copy lacks writes, even if the log does not say so", true, given(unfitCopy(true))},
		{"another fault of the copy is no loss to accept", false, given(unfitCopy(false))},
	})
}

func TestStaleCopyNeedsForce(t *testing.T) {
	rule := func(f *fixture) bool { return f.placer.rankedCopy(f.web, "n3").Unfit == "" }
	verify(t, given(withStorage, unfitCopy(true)), rule, []example[bool]{
		{"a stale copy is unfit", false, given(released)},
		{"a forced move makes it fit", true, given(released, forcedToN3)},
		{"it remains so after the grant", true, given(forcedToN3, grantedToN3)},
		{"it is unfit while another node owns the group", false, given(forcedToN3)},
		{"force overrides no other fault", false, given(released, forcedToN3, unfitCopy(false))},
	})
}

func TestStaleCopyKeepsTheMoveForced(t *testing.T) {
	grantedLater := func(f *fixture) { f.web.Index++ }
	rule := proposalsOf(func(f *fixture) { f.decideForcedMove(f.web) })
	verify(t, given(withStorage, forcedToN3, grantedToN3), rule, []example[string]{
		{"the consent lasts while the copy is stale", "", given(unfitCopy(true))},
		{"it ends when the copy is current", "ForcedMove", nil},
		{"a later grant has no consent to keep", "ForcedMove", given(unfitCopy(true), grantedLater)},
	})
}
