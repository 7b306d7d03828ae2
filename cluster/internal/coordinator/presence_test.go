package coordinator

import (
	"slices"
	"testing"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
)

func TestOwnPresence(t *testing.T) {
	rule := func(f *fixture) Presence { return f.presenceOf("n1") }
	verify(t, nil, rule, []example[Presence]{
		{"the coordinator is present without answering itself", Present, given(unheard("n1"))},
		{"a leaving coordinator takes no group", Gone, given(leaving("n1"))},
		{"a coordinator that a prediction cuts off is silent", Silent, given(assumedLost("n2", "n1"))},
	})
}

func TestPresenceAfterFencing(t *testing.T) {
	recovered := func(f *fixture) { f.state.Nodes["n3"].Joined = true }
	rule := func(f *fixture) Presence { return f.presenceOf("n3") }
	verify(t, given(fenced("n3")), rule, []example[Presence]{
		{"no group waits for the fenced boot", Gone, nil},
		{"the next boot is about to join", Awaited, given(rebooted("n3"))},
		{"after a recovery the node may be up again", Awaited, given(recovered, unknown("n3"))},
	})
}

func TestSilence(t *testing.T) {
	rule := func(f *fixture) bool { return f.isSilent("n3") }
	verify(t, nil, rule, []example[bool]{
		{"a former coordinator that is up gets one deadtime", true, given(ledBefore("n3"), silent("n3"), saysHello("n3", lineage))},
		{"a former coordinator that has not joined gets more time", false, given(ledBefore("n3"), silent("n3"), saysHello("n3", lineage), hasLeft("n3"))},
		{"another node that seeks a coordinator gets more time", false, given(silent("n3"), saysHello("n3", lineage))},
		{"a former coordinator that has left the lineage gets more time", false, given(ledBefore("n3"), silent("n3"), saysHello("n3", ""))},
	})
}

func TestDeadlineOfSilence(t *testing.T) {
	setsDeadline := func(node string) func(*fixture) bool {
		return func(f *fixture) bool { return f.NextDeadline(func() { f.isSilent(node) }) != step.Never }
	}
	verify(t, nil, setsDeadline("n3"), []example[bool]{{"UpdatePresence watches a member", false, nil}})
	verify(t, nil, setsDeadline("removed"), []example[bool]{{"a decision about another node needs its own deadline", true, nil}})
}

func TestStartOfSilence(t *testing.T) {
	rule := func(f *fixture) bool { return f.silentSince("n3") == f.since }
	verify(t, nil, rule, []example[bool]{
		{"the silence of a peer that was never heard counts from the election", true, given(withVotes(1, 0, 0), ledBefore("n3"), unheard("n3"))},
	})
}

func TestIsOut(t *testing.T) {
	neverJoined := func(f *fixture) { *f.state.Nodes["n3"] = state.Node{} }
	unconfigured := func(f *fixture) { f.state.Config.Nodes = f.state.Config.Nodes[:2] }
	assumedFenced := func(f *fixture) { f.lostOff = true }
	rule := func(f *fixture) bool { return f.isOut("n3") }
	verify(t, given(withVotes(1, 1, 0), silent("n3")), rule, []example[bool]{
		{"a silent node without a vote that has never joined runs nothing", true, given(neverJoined)},
		{"a node that has received the log may have continued alone", false, given(neverJoined, hasRaftID("n3", 9))},
		{"a node that is no longer configured may have had a vote", false, given(neverJoined, unconfigured)},
		{"a predicted fencing puts the lost node out", true, given(assumedLost("n3"), assumedFenced)},
		{"a predicted loss alone does not put the node out", false, given(assumedLost("n3"))},
		{"a predicted fencing puts no other node out", false, given(assumedLost("n2"), assumedFenced)},
	})
}

func TestSilenceIsLogged(t *testing.T) {
	notices := func(f *fixture) int {
		f.UpdatePresence()
		return len(only[protocol.Note](f.Effects))
	}
	verify(t, given(silent("n3")), notices, []example[int]{
		{"warntime and deadtime are logged", 2, nil},
		{"a node that has never answered is silent, but not late", 1, given(unheard("n3"))},
		{"a node that has shut down is not missed", 0, given(hasLeft("n3"))},
		{"a coordinator that may not know of a shutdown yet logs nothing", 0, given(inactive)},
	})
}

func TestCoordinatorWakesForSilence(t *testing.T) {
	rule := func(f *fixture) bool { return f.NextDeadline(f.UpdatePresence) < 2*deadtime }
	verify(t, nil, rule, []example[bool]{
		{"nodes that never answer are noticed without another event", true, given(unheard("n2"), unheard("n3"))},
	})
}

func TestStandingInvalidates(t *testing.T) {
	verify(t, given((*fixture).UpdatePresence), invalidates((*fixture).UpdatePresence), []example[bool]{
		{"an unchanged standing keeps the conclusions", false, nil},
		{"a change of presence concerns all groups", true, given(restarted("n3"))},
		{"an imminent reset concerns all groups", true, given(func(f *fixture) { f.state.Nodes["n3"].Fencing = &state.FenceJob{} })},
	})
}

func TestKnowsConfig(t *testing.T) {
	rule := func(f *fixture) bool { return f.knowsConfig("n1") && f.knowsConfig("n3") }
	verify(t, nil, rule, []example[bool]{
		{"the coordinator knows the configuration without answering itself", true, given(unheard("n1"))},
		{"another node must have answered", false, given(unknown("n3"))},
	})
}

func TestMarkOut(t *testing.T) {
	isMarked := func(f *fixture) bool {
		f.markOut("n3")
		return f.peers["n3"] != nil && f.peers["n3"].out
	}
	verify(t, nil, isMarked, []example[bool]{
		{"a fenced boot is marked", true, given(fenced("n3"))},
		{"a failed fencing marks no joined node", false, nil},
		{"a node that has not answered needs no mark", false, given(fenced("n3"), unknown("n3"))},
		{"a node that has been removed needs no mark", false, given(func(f *fixture) { delete(f.state.Nodes, "n3") })},
	})
}

func TestIsLeaving(t *testing.T) {
	rule := func(f *fixture) bool { return slices.ContainsFunc(f.consensus.NodeNames(), f.IsLeaving) }
	verify(t, nil, rule, []example[bool]{
		{"the coordinator knows of its own shutdown at once", true, given(leaving("n1"))},
		{"a node that falls silent during its shutdown has failed", false, given(leaving("n3"), silent("n3"))},
	})
}

func TestDuplicateNodes(t *testing.T) {
	seenBy := func(node string) change { return func(f *fixture) { f.peers[node].DuplicateNodes = []string{"n2"} } }
	rule := func(f *fixture) int { return len(f.duplicateNodes()) }
	verify(t, nil, rule, []example[int]{
		{"a duplicate that another node sees counts", 1, given(seenBy("n3"))},
		{"the report of a silent node is outdated", 0, given(seenBy("n3"), silent("n3"))},
		{"the coordinator's own earlier report is outdated", 0, given(seenBy("n1"))},
	})
}

// cloned lets two machines send under the name n2, for longer than a reboot could explain.
func cloned(f *fixture) {
	for range 10 {
		after(time.Second)(f)
		f.consensus.Receive(f.messageFrom("n2"))
		clone := f.messageFrom("n2")
		clone.Boot = "second boot"
		f.consensus.Receive(clone)
	}
	f.consensus.Advance()
}

func TestIsReplaced(t *testing.T) {
	rule := func(f *fixture) bool { return f.isReplaced("n2") }
	verify(t, nil, rule, []example[bool]{
		{"a boot on other hardware is another machine", true, given(replaced("n2"))},
		{"a clone is another machine, even with the same hardware", true, given(cloned, rebooted("n2"))},
		{"the admitted boot stays the original", false, given(cloned)},
		{"a machine that has shut down leaves nothing in doubt", false, given(replaced("n2"), hasLeft("n2"))},
		{"a node that has not answered is not replaced", false, given(unknown("n2"))},
		{"a node that the log does not know is not replaced", false, given(func(f *fixture) { delete(f.state.Nodes, "n2") })},
	})
}

func TestReplacedBlocks(t *testing.T) {
	rule := func(f *fixture) int { return len(f.replacedBlocks("n2", f.state.Nodes["n2"])) }
	verify(t, given(replaced("n2")), rule, []example[int]{
		{"a group that the old machine may still run is blocked", 1, given(requires(config.RequiresQuorum))},
		{"a group on another node is not blocked", 0, given(requires(config.RequiresQuorum), func(f *fixture) { f.web.Owner = "n1" })},
		{"a group that may run twice is not blocked", 0, nil},
	})
}
