package database

import (
	"fmt"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/replication"
)

// candidate returns what placement is told about a node.
func (f *fixture) candidate(node string) placement.Candidate {
	out := placement.Group{Candidates: []placement.Candidate{{Node: node}}}
	f.DescribeCandidates(f.group, &out)
	return out.Candidates[0]
}

func TestWhyIneligible(t *testing.T) {
	mayBeRestored := func(f *fixture) { f.record.MayBeRestored = true }
	const uncompared = "c may have newer writes, and its replication position is unknown"
	examples[string]{
		{"a replica with all writes may be promoted", given{electing}, ""},
		{"an answer to an earlier election does not count", given{electing, offline("a"), stale("c"), waitedBeyond(electionTimeout)}, uncompared},
		{"a prediction expects no answer from a node that is offline", given{offline("a"), offline("c")}, uncompared},
		{"a position does not make up for being out of sync", given{electing, inSync("c")}, "it is not in sync"},
		{
			"a restore is not undone", given{electing, inSync("c"), mayBeRestored},
			"a may have been restored during a stop or maintenance, and a failover would undo that",
		},
		{"another database is not promoted", given{electing, identity("b", "y")}, "its database is not a replica of the last primary"},
		{"a wiped server is not promoted", given{electing, identity("b", "y"), empty("b")}, "its database is empty"},
		{"a true copy of an empty database may be promoted", given{electing, empty("b")}, ""},
		{"a new database starts on the first node", given{electing, neverPromoted, position("b", 90)}, "the initial primary is on a, the group's first node"},
	}.check(t, func(f *fixture) string { return f.whyIneligible(f.group, f.ballot(f.group), "b") })

	if f := newFixture(); f.lagsBehindOwner(f.group, "a") {
		t.Error("the owner lags behind itself")
	}
}

func TestRivalsOfTheInitialPrimary(t *testing.T) {
	nodesRemoved := func(f *fixture) { f.group.Spec.Nodes = nil }
	examples[[]string]{
		{"level copies take part", nil, []string{"b", "c"}},
		{"a copy that is behind does not", given{position("b", 90)}, []string{"c"}},
		{"an unknown position is not level with 0", given{standalone("a"), position("a", 0), noPosition("b")}, []string{"c"}},
		{"no copy can be compared with an unknown position", given{noPosition("a")}, nil},
		{"a standalone server is related only to replicas", given{standalone("a"), standalone("b")}, []string{"c"}},
		{"a standalone server may be the source of the first node", given{standalone("b")}, []string{"b", "c"}},
		{"a group may have lost all its nodes", given{nodesRemoved}, nil},
	}.check(t, func(f *fixture) []string { return f.ballot(f.group).InSync }, electing, neverPromoted)
}

// After an upgrade, the cluster state does not know the primary, and the first node may have an outdated replica.
func TestFirstElectionAwaitsAPossiblePrimary(t *testing.T) {
	const uncompared = "b may have newer writes, and its replication position is unknown"
	examples[string]{
		{"all positions are known", nil, ""},
		{"a server is still recovering", given{noPosition("b")}, uncompared},
		{"a node is offline", given{offline("b")}, uncompared},
		{"an asynchronous database waits too", given{noPosition("b"), asynchronous}, uncompared},
		{"the first server has never replicated", given{noPosition("b"), standalone("a")}, ""},
		{"the other server is a replica of the first", given{noPosition("b"), source("b", "a")}, ""},
		{"the other server is empty", given{noPosition("b"), empty("b")}, ""},
		{"the other server has another database", given{noPosition("b"), identity("b", "y")}, ""},
	}.check(t, func(f *fixture) string { return f.whyIneligible(f.group, f.ballot(f.group), "a") }, electing, neverPromoted)
}

func TestWithdrawal(t *testing.T) {
	promotionFailed := func(f *fixture) {
		f.record.Before = &state.Database{Index: f.record.Index, Primary: replication.On("b")}
		f.reports["a"].Unpromoted = true
		f.groupState = api.GroupStopped
	}
	frozen := func(f *fixture) { f.group.Maintenance = true }
	examples[bool]{
		{"a failed promotion is withdrawn after the release", given{released}, true},
		{"an owner may still start its server", nil, false},
		{"maintenance leaves the servers to the operator", given{released, frozen}, false},
	}.check(t, func(f *fixture) bool { return f.Withdrawal(f.group) != nil }, promotionFailed)
}

func TestAwaitedAnswer(t *testing.T) {
	examples[string]{
		{"an asynchronous primary is awaited while it starts", given{asynchronous, role("a", replication.RoleStarting)}, "a"},
		{"the first election awaits every server", given{neverPromoted, stale("b")}, "b"},
		{"a starting replica has answered", given{asynchronous, role("b", replication.RoleStarting)}, ""},
	}.check(t, func(f *fixture) string { return f.AwaitedAnswer(f.group) }, electing)
}

func TestElectionAwaitsAFailedPrimary(t *testing.T) {
	examples[string]{
		{"the replicas can decide among themselves", nil, ""},
		{"a replica has not answered", given{stale("b")}, "a"},
		{"a replica has no position", given{noPosition("b")}, "a"},
		{"a replica cannot take over", given{standby("b")}, "a"},
	}.check(t, func(f *fixture) string { return f.AwaitedAnswer(f.group) }, electing, primaryFailed, stale("a"))
}

func TestElectionIsTimed(t *testing.T) {
	examples[bool]{
		{"a missing answer starts the stopwatch", given{stale("b")}, true},
		{"a complete election needs no stopwatch", nil, false},
	}.check(t, func(f *fixture) bool { return f.AwaitsServers(f.group) }, electing)
}

func TestPromotionRank(t *testing.T) {
	type rank = placement.PromotionRank
	examples[rank]{
		{"servers are ranked by position", nil, rank{Position: 100}},
		{"the target of a move comes first", given{movedTo("a")}, rank{Class: 1}},
		{"an asynchronous move must not lose writes", given{movedTo("a"), asynchronous}, rank{Position: 100}},
		{"a failed primary comes last despite a move", given{movedTo("a"), primaryFailed}, rank{Class: -1, Failed: true}},
		{"a failed asynchronous primary keeps its position", given{primaryFailed, asynchronous}, rank{Position: 100, Failed: true}},
		{"the failure of another server does not count", given{primaryFailed, recordedPrimary("b")}, rank{Position: 100}},
	}.check(t, func(f *fixture) rank { return f.candidate("a").PromotionRank }, electing)
}

func TestOwnerIsPinned(t *testing.T) {
	examples[string]{
		{"one replica in sync can take over", given{connected("b")}, ""},
		{"lost replicas pin the owner before the log knows", given{connected()}, "sql: no replica is in sync"},
		{"a report about an earlier record does not count", given{connected(), stale("a")}, ""},
	}.check(t, func(f *fixture) string { return f.candidate("a").Copy.Sole })
}

func TestAdviceForAnIneligibleReplica(t *testing.T) {
	const (
		reason = "it cannot be promoted on b: it is not in sync"
		force  = " (`haven resource move db b --force`, only if the newer data is permanently lost)"
	)
	withFix := func(f *fixture) { f.reports["b"].Fix = "repair" }
	examples[string]{
		{"the agent's fix is passed on", given{withFix}, reason + " (on b: `repair`)"},
		{"the last primary can bring the replica up to date", given{electing}, reason + "; it will catch up once db is running on a" + force},
		{"a node that is shutting down cannot", given{electing, leaving("a")}, reason + force},
	}.check(t, func(f *fixture) string { return f.candidate("b").Excluded.Text }, inSync("c"))
}

func TestCompleteForcedGrant(t *testing.T) {
	const waits = "no grant"
	examples[string]{
		{"level servers are in sync at once", nil, "wait for [a c], in sync [a c]"},
		{"even a forced target must have detached", given{stale("b"), waitedBeyond(electionTimeout)}, waits},
		{"level positions prove nothing in the first election", given{neverPromoted}, "wait for [], in sync []"},
		{"level positions prove nothing after a divergence", given{mayHaveDiverged}, "wait for [], in sync []"},
		{"strict commits wait only for the replicas in sync", given{strict, offline("a")}, "wait for [c], in sync [c]"},
		{"strict commits wait for any replica if none is in sync", given{strict, alone}, "wait for [a c], in sync []"},
	}.check(t, func(f *fixture) string {
		r := state.GrantRecord{Node: "b", Forced: true}
		if f.AwaitedByPromotion(f.group, "b") != "" {
			return waits
		}
		f.CompleteGrant(f.group, placement.Decision{Node: "b"}, &r)
		return fmt.Sprintf("wait for %v, in sync %v", r.Promotion.WaitFor, r.Promotion.InSync)
	}, electing)
}

func TestWhichPromotionPermitsARewind(t *testing.T) {
	permits := func(r state.GrantRecord) func(*fixture) bool {
		return func(f *fixture) bool {
			f.CompleteGrant(f.group, placement.Decision{Node: r.Node}, &r)
			return r.Promotion.HasAllWrites
		}
	}
	examples[bool]{
		{"synchronous replication", nil, true},
		{"strict replication", given{strict}, true},
		{"asynchronous replication", given{asynchronous}, false},
	}.check(t, permits(state.GrantRecord{Node: "b"}), electing)
	examples[bool]{{"a forced move", nil, false}}.check(t, permits(state.GrantRecord{Node: "b", Forced: true}), electing)
	examples[bool]{{"a restore", given{mayBeRestored}, false}}.check(t, permits(state.GrantRecord{Node: "a"}), electing)
}

func TestGrantSaysWhyTheLastOwnerHasLost(t *testing.T) {
	const want = "starting db on b: the primary has failed on a; promoting at position 100"
	for _, code := range []placement.ReasonCode{placement.ReasonOlder, placement.ReasonPromotionRank} {
		f := newFixture()
		electing(f)
		primaryFailed(f)
		p := placement.Decision{Node: "b", Reasons: []api.Reason{{Node: "a", Code: code}, {Node: "b", Code: placement.ReasonFirst}}}
		r := state.GrantRecord{Node: "b"}
		f.CompleteGrant(f.group, p, &r)
		if r.Reason != want {
			t.Errorf("%s: got %q, want %q", code, r.Reason, want)
		}
	}
}

func TestDescribePromotion(t *testing.T) {
	const promoting = "; promoting at position 100"
	examples[string]{
		{"a synchronous replica lacks only unacknowledged writes", nil, promoting + ", 10 bytes behind a, with all acknowledged writes"},
		{"asynchronous replication promises nothing", given{asynchronous, primaryFailed}, promoting + ", 10 bytes behind a"},
		{"a promotion after a divergence is forced", given{mayHaveDiverged}, promoting + ", 10 bytes behind a, forced"},
		{"another database has no distance", given{identity("b", "y")}, promoting + ", forced"},
		{"an unknown position is not 0", given{noPosition("b")}, "; promotion forced, at an unknown position"},
	}.check(t, func(f *fixture) string { return f.describePromotion(f.group, f.ballot(f.group), "b") }, electing, position("a", 110))
}

func TestDataLossOfMove(t *testing.T) {
	const (
		unreceived = "the writes that b has not received: "
		notInSync  = unreceived + "it is not in sync"
	)
	examples[string]{
		{"a replica in sync loses nothing, even if another has more", given{released, inSync("b"), received("b", 80)}, ""},
		{"another database loses everything", given{identity("b", "y")}, "all data of a, because b has a different database"},
		{"an election tells the distance", given{electing, position("b", 90)}, "the last 10 bytes written by a"},
		{"an unknown position tells no distance", given{electing, noPosition("b")}, notInSync},
		{"an error explains a missing position", given{electing, noPosition("b"), broken("b")}, "the writes that b has not applied: disk full"},
		{"an error is irrelevant if the position is known", given{electing, broken("b")}, notInSync},
		{"no position is missing before the election", given{leaving("b"), broken("b")}, notInSync},
		{"the replica's lag is mentioned", given{lags("b", time.Second)}, unreceived + "it lags by 1s, and it is not in sync"},
		{"another replica's lag is not", given{lags("c", time.Second)}, notInSync},
		{
			"the restored server does not lose its restore",
			given{electing, recordedPrimary("b"), mayBeRestored, noPosition("b"), received("a", 90), waitedBeyond(electionTimeout)},
			unreceived + "its replication position is unknown",
		},
	}.check(t, func(f *fixture) string { return f.DataLossOfMove(f.group, "b") }, inSync("c"), received("c", 90))
}

func TestGroupThatStaysLosesNothing(t *testing.T) {
	f := newFixture()
	mayHaveDiverged(f)
	for _, target := range []string{"", "a"} {
		if loss := f.DataLossOfMove(f.group, target); loss != "" {
			t.Errorf("a move to %q would lose %s", target, loss)
		}
	}
	if refusal := f.CheckForcedPromotion(f.group, "a"); refusal != nil {
		t.Errorf("a forced move to the owner is refused: %+v", refusal)
	}
}

func TestForcedPromotionIsRefused(t *testing.T) {
	stopped := role("b", replication.RoleStopped)
	examples[bool]{
		{"a detached server can be promoted", given{role("b", replication.RoleDetached)}, false},
		{"a running primary is not given up for a stopped server", given{stopped}, true},
		{"an unfinished copy cannot be promoted", given{released, role("b", replication.RoleCopying)}, true},
		{"an unfinished rewind cannot be promoted", given{released, role("b", replication.RoleRewind)}, true},
		{"a missing database cannot be promoted", given{released, stopped, empty("b"), broken("b")}, true},
		{"a broken server with data may be tried in an outage", given{released, stopped, broken("b")}, false},
		{"an empty server that runs may be tried", given{released, empty("b"), broken("b")}, false},
		{"an empty server without an error may yet start", given{released, stopped, empty("b")}, false},
	}.check(t, func(f *fixture) bool { return f.CheckForcedPromotion(f.group, "b") != nil })
}
