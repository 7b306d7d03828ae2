package database

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

func TestSuspectRestore(t *testing.T) {
	unwanted := func(f *fixture) { f.group.Target = state.TargetStopped }
	stopping := func(f *fixture) { f.groupState = api.GroupStopping }
	lost := func(f *fixture) { f.record.Primary.Lost = true }
	rolledBack := func(f *fixture) { f.reports["a"].RolledBack = true }
	examples[bool]{
		{"a move or a restart leaves no time for a restore", given{released}, false},
		{"a stop on request does", given{released, unwanted}, true},
		{"a primary that is still stopping needs its replicas", given{released, unwanted, stopping}, false},
		{"a primary that is out of contact may be restored too", given{released, unwanted, stopping, offline("a")}, true},
		{"an owner that has not been released is not stopped", given{unwanted, offline("a")}, false},
		{"a machine that was declared lost cannot be restored", given{released, unwanted, lost}, false},
		{"a suspicion is recorded only once", given{rolledBack, mayBeRestored}, false},
		{"maintenance of the node counts even if the group has no owner", given{released, maintenance("a")}, true},
		{"so does maintenance of the group", given{released, func(f *fixture) { f.group.Maintenance = true }}, true},
		{"a primary that has lost history may have been restored", given{rolledBack}, true},
		{"a report about an earlier record does not count", given{rolledBack, stale("a")}, false},
	}.check(t, func(f *fixture) bool { return f.suspectRestore(f.group, state.StorageID{}) != nil })
}

func TestTrustsReplicasAfterARestore(t *testing.T) {
	noIdentity := func(f *fixture) { f.record.Identity = "" }
	examples[bool]{
		{"a new empty database is no restore", given{empty("a"), identity("a", "y")}, true},
		{"an empty database with the old identity may be a backup", given{empty("a")}, false},
		{"a missing identity is never the old identity", given{empty("a"), identity("a", ""), noIdentity}, true},
		{"the restore may continue while the owner is in maintenance", given{maintenance("a")}, false},
		{"the same holds if the group is stopped", given{maintenance("a"), released}, false},
	}.check(t, func(f *fixture) bool { return f.trustsReplicas(f.group) }, mayBeRestored)
}

func TestMissedMaintenance(t *testing.T) {
	left := func(f *fixture) { f.group.LeftInMaintenance = []string{"a"} }
	unaware := func(f *fixture) { f.State.Nodes["a"].ThawIndex = 9 }
	fenced := func(f *fixture) { f.State.Nodes["a"].FencedBoot = "boot" }
	lost := func(f *fixture) {
		f.record.Primary.Lost = true
		f.group.LeftInMaintenance = []string{""}
	}
	examples[bool]{
		{"the node has left, and the maintenance has ended", given{offline("a"), left}, true},
		{"the node is silent at the end of the maintenance", given{offline("a"), unaware}, true},
		{"the node is known to be off in maintenance", given{offline("a"), fenced, maintenance("a")}, true},
		{"a daemon that is stopped in maintenance may leave a working primary", given{offline("a"), left, maintenance("a")}, false},
		{"a node that is fenced outside maintenance has only failed", given{offline("a"), fenced}, false},
		{"a node that answers reports a restore by itself", given{unaware}, false},
		{"a replica that still replicates rules a restore out", given{offline("a"), left, role("c", replication.RoleReplica)}, false},
		{"an election has detached the replicas itself", given{electing, offline("a"), left}, false},
		{"a machine that was declared lost has no data to protect", given{offline("a"), lost}, false},
	}.check(t, func(f *fixture) bool {
		recorded := f.suspectRestore(f.group, state.StorageID{}) != nil
		if recorded == f.trustsReplicas(f.group) {
			t.Error("the replicas must be distrusted before the suspicion is in the log")
		}
		return recorded
	}, role("b", replication.RoleDetached), role("c", replication.RoleDetached))
}

func TestElectionAfterAPossibleRestore(t *testing.T) {
	rolledBack := func(f *fixture) { f.reports["a"].RolledBack = true }
	type outcome struct {
		replicaIsEligible bool
		forceLosesData    bool
		awaited           string
	}
	examples[outcome]{
		{"the primary has its data", given{electing}, outcome{true, false, ""}},
		{"the primary is still starting", given{electing, noPosition("a")}, outcome{true, true, "a"}},
		{"the primary is late", given{electing, noPosition("a"), waitedBeyond(electionTimeout)}, outcome{false, true, ""}},
		{"the primary is offline", given{electing, offline("a")}, outcome{false, true, ""}},
		{"the primary cannot start", given{electing, noPosition("a"), broken("a")}, outcome{false, true, ""}},
		{"the primary has gone back", given{electing, position("a", 90)}, outcome{false, true, ""}},
		{"the primary has written more since", given{electing, position("a", 110)}, outcome{false, true, ""}},
		{"the primary has other writes up to the same position", given{electing, rolledBack}, outcome{false, true, ""}},
		{"the primary has ended in maintenance", given{electing, primaryFailed}, outcome{false, true, ""}},
		{"an election is worth a try", given{released, role("a", replication.RoleStopped), broken("a")}, outcome{true, true, ""}},
	}.check(t, func(f *fixture) outcome {
		return outcome{f.WhyIneligible(f.group, "b") == "", f.DataLossOfMove(f.group, "b") != "", f.AwaitedAnswer(f.group)}
	}, mayBeRestored)
}

func TestReplicaStaysUnverified(t *testing.T) {
	unverified := func(f *fixture) { f.record.Unverified = []string{"b"} }
	examples[bool]{
		{"following the primary verifies a replica", nil, false},
		{"a comparison under an earlier record does not count", given{stale("b")}, true},
		{"a comparison may predate the restore", given{mayBeRestored}, true},
	}.check(t, func(f *fixture) bool { return slices.Contains(f.stillUnverified(f.group), "b") }, unverified)
}

func TestForceHint(t *testing.T) {
	rolledBack := func(f *fixture) { f.reports["b"].RolledBack = true }
	const force = " (`haven resource move db b --force`"
	examples[string]{
		{"a replica may be forced although the last primary has more", given{received("a", 90)}, force + ", only if the newer data is permanently lost)"},
		{"a better replica is named instead", given{received("c", 90)}, " (b is 10 bytes behind c)"},
		{"the primary may have been restored on purpose", given{rolledBack, recordedPrimary("b"), received("c", 90)}, force + " accepts the restored data)"},
		{"a restored replica is only behind", given{rolledBack, received("c", 90)}, " (b is 10 bytes behind c)"},
		{"the last primary is not always restored", given{recordedPrimary("b"), received("c", 90)}, " (b is 10 bytes behind c)"},
		{"an unrelated database is not suggested", given{identity("b", "y")}, ""},
		{"the primary's database may have been replaced on purpose", given{identity("b", "y"), recordedPrimary("b")}, force + " accepts the new database)"},
	}.check(t, func(f *fixture) string { return f.forceHint(f.group, "b") }, released, alone, received("b", 80))
}

func TestManualPromotion(t *testing.T) {
	const primary, unknown = replication.RolePrimary, replication.RoleUnknown
	joined := func(f *fixture) { f.State.Nodes["a"].Joined = true }
	left := func(f *fixture) { f.State.Nodes["a"].Joined = false }
	managed := func(f *fixture) { f.State.Nodes["b"].Maintenance = false }
	examples[bool]{
		{"the replica accepts writes, and the primary does not", given{role("a", replication.RoleDetached)}, true},
		{"outside maintenance, the replica is demoted instead", given{role("a", replication.RoleDetached), managed}, false},
		{"two primaries are no switchover", nil, false},
		{"a primary that has not reported may still serve", given{role("a", unknown)}, false},
		{"a primary whose node has left serves nobody", given{role("a", unknown), left}, true},
		{"a primary in maintenance is the operator's business", given{role("a", unknown), maintenance("a")}, true},
	}.check(t, func(f *fixture) bool { return f.ManualPromotion(f.group) != nil }, joined, maintenance("b"), role("b", primary))
}

func TestOnlyADoubtedPrimaryIsAwaited(t *testing.T) {
	examples[string]{
		{"the replicas decide among themselves", nil, ""},
		{"only the primary can rule out a restore", given{mayBeRestored}, "a"},
	}.check(t, func(f *fixture) string { return f.AwaitedAnswer(f.group) }, electing, noPosition("a"))
}

func TestLevelReplicas(t *testing.T) {
	owned := func(f *fixture) { f.group.Owner = "a" }
	examples[[]string]{
		{"a replica at the primary's position undoes no restore", given{position("c", 90)}, []string{"b"}},
		{"unknown positions are not level", given{noPosition("a"), broken("a"), noPosition("b")}, nil},
		{"the primary of a group with an owner may still change", given{owned}, nil},
	}.check(t, func(f *fixture) []string { return f.levelReplicas(f.group, f.ballot(f.group)) }, electing, mayBeRestored)
}

func TestForceHintOfANewDatabase(t *testing.T) {
	const force = " (`haven resource move db b --force`"
	examples[string]{
		{"an empty server may begin without one that has not answered", given{empty("b")}, force + " begins with the empty database)"},
		{"an empty server is not suggested beside known data", given{empty("b"), position("a", 100)}, ""},
		{"a server with data is not called empty", nil, force + ", only if the newer data is permanently lost)"},
	}.check(t, func(f *fixture) string { return f.forceHint(f.group, "b") }, released, neverPromoted)
}
