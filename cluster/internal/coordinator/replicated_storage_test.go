package coordinator

import (
	"math"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
)

func askForRanks(f *fixture) { f.placer.askForRanks(f.web) }

// sampledEarlier gives all nodes the best rank, from a sample that this coordinator has not asked for.
func sampledEarlier(f *fixture) {
	for node := range f.peers {
		reporting(node, func(r *protocol.GroupReport) { r.Sampled = 1 })(f)
	}
}

// samples lets a node answer the newest request for ranks.
func samples(node string) change {
	return func(f *fixture) {
		reporting(node, func(r *protocol.GroupReport) { r.Sampled = f.placer.sample })(f)
	}
}

func TestRankIsKnown(t *testing.T) {
	missesTimeout := func(f *fixture) {
		askForRanks(f)
		surelyAfter(sampleTimeout)(f)
		f.placer.noteLateSamples(f.web, toN3)
	}
	foreignSample := reporting("n3", func(r *protocol.GroupReport) { r.Sampled = math.MaxInt64 })
	rule := func(f *fixture) bool { return f.placer.rankedCopy(f.web, "n3").Rank != placement.RankUnknown }
	verify(t, nil, rule, []example[bool]{
		{"a group without replicated storage needs no sample", true, nil},
		{"a copy that was never sampled has no rank", false, given(withStorage)},
		{"a new group has missed no request", true, given(withStorage, sampledEarlier, func(f *fixture) { f.web.Index = 0 })},
		{"the old rank holds until the timeout", true, given(withStorage, sampledEarlier, askForRanks)},
		{
			"a request ends with the grant", true,
			given(withStorage, sampledEarlier, askForRanks, surelyAfter(sampleTimeout), func(f *fixture) { f.web.Index++ }),
		},
		{"a late sample causes no failback", false, given(withStorage, missesTimeout, samples("n3"))},
		{"a late sample counts for a group without an owner", true, given(withStorage, missesTimeout, samples("n3"), released)},
		{"a sample that never arrives stays overdue", false, given(withStorage, sampledEarlier, missesTimeout, surelyAfter(lateSampleDelay))},
		{"a sample for another coordinator is no answer", false, given(withStorage, foreignSample, missesTimeout)},
	})
}

func TestWaitForRanks(t *testing.T) {
	lags := func(node string) change {
		return reporting(node, func(r *protocol.GroupReport) { r.CopyState.Rank = 1 })
	}
	chosen := placement.Decision{Node: "n1", Reasons: []api.Reason{
		{Code: placement.ReasonReady}, // a reason without a node names no candidate
		{Node: "n1", Code: placement.ReasonReady},
		{Node: "n3", Code: placement.ReasonReady},
	}}
	common := given(withStorage, released, sampledEarlier, askForRanks)
	rule := func(f *fixture) bool { return f.placer.awaitedRank(f.web, chosen) != "" }
	verify(t, common, rule, []example[bool]{
		{"the grant waits for the sample of the chosen node", true, given(samples("n3"))},
		{"a node that has lost with the best rank is not awaited", false, given(samples("n1"))},
		{"a node whose rank may have improved is awaited", true, given(samples("n1"), lags("n3"))},
		{"all nodes are awaited if the chosen node lags", true, given(samples("n1"), lags("n1"))},
	})
}

func TestNewestCopy(t *testing.T) {
	writesAlone := reporting("n2", func(r *protocol.GroupReport) {
		r.Copies = []protocol.CopyReport{{Storage: "drbd", Sole: true, After: 1}}
	})
	dropped := func(f *fixture) {
		f.web.Spec.Resources = nil
		f.web.Granted = nil
	}
	rule := proposalsOf(func(f *fixture) { f.decideNewestCopy("web", f.web) })
	verify(t, given(withStorage, writesAlone), rule, []example[string]{
		{"an owner that writes alone is recorded, even if its report cites a cleared record", "NewestCopy", nil},
		{"the report of a silent node is outdated", "", given(silent("n2"))},
		{"storage that the log does not know is ignored", "", given(func(f *fixture) { f.state.Storage = nil })},
		{"storage that no group uses is ignored", "", given(dropped)},
		{"the holder can change directly", "NewestCopy", given(newestOn("n3"))},
		{"a presumed holder is not replaced", "", given(newestOn("n3"), func(f *fixture) { f.state.Storage[0].Newest.Presumed = true })},
		{
			"a split brain is not forgotten", "",
			given(newestOn("n3"), func(f *fixture) { f.state.Storage[0].Newest.Diverged = &api.DivergedCopy{} }),
		},
	})
}

func TestACopyThatServesAnOwnerWithoutADisk(t *testing.T) {
	serves := reporting("n3", func(r *protocol.GroupReport) {
		r.Copies = []protocol.CopyReport{{Storage: "drbd", ServesPeer: true, After: 1}}
	})
	ownerConfirms := reporting("n2", func(r *protocol.GroupReport) { r.CopyState.ThroughPeer = true })
	rule := proposalsOf(func(f *fixture) { f.decideNewestCopy("web", f.web) })
	verify(t, given(withStorage, serves), rule, []example[string]{
		{"a copy that was in sync is recorded at once, because the owner may die before it reports", "NewestCopy", nil},
		{"an outdated copy is not believed", "", given(newestOn("n2"))},
		{"a copy that has caught up replaces the holder", "NewestCopy", given(newestOn("n2"), ownerConfirms)},
	})
}

func TestSlowReplica(t *testing.T) {
	measures := func(node string, latency time.Duration, disconnect string) change {
		return reporting(node, func(r *protocol.GroupReport) {
			r.CopyState = protocol.CopyState{Latency: latency, Disconnect: disconnect}
		})
	}
	rule := func(f *fixture) string {
		if slow := f.slowReplica(f.web); slow != nil {
			return slow.Node
		}
		return ""
	}
	const command = "disconnect"
	common := given(withStorage, measures("n2", time.Millisecond, ""), measures("n3", 300*time.Millisecond, command))
	verify(t, common, rule, []example[string]{
		{"a disk that holds up writes is named", "n3", nil},
		{"a slow disk that is mostly idle is not named", "", given(measures("n3", 300*time.Millisecond, ""))},
		{"a hard disk beside a solid-state disk is not named", "", given(measures("n3", 20*time.Millisecond, command))},
		{"two disks under equal load are not named", "", given(measures("n2", 200*time.Millisecond, command))},
		{"a disk without a comparison is not named", "", given(measures("n2", 0, ""))},
		{"the report of a silent node does not count", "", given(silent("n3"))},
	})
}
