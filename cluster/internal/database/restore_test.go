package database

import (
	"slices"
	"testing"

	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

func TestSuspectRestore(t *testing.T) {
	rolledBack := func(f *fixture) { f.reports["a"].RolledBack = true }
	examples[bool]{
		{"an ordinary stop is no restore", given{released}, false},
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

func TestRestoreOfAStoppedGroup(t *testing.T) {
	stopped := func(f *fixture) { f.reports["a"].StoppedOnRequest = true }
	rolledBack := func(f *fixture) { f.reports["a"].RolledBack = true }
	type outcome struct {
		trustsReplicas bool
		awaited        string
	}
	examples[outcome]{
		{"the primary has its data", given{electing, stopped}, outcome{true, ""}},
		{"the primary is still starting", given{electing, stopped, noPosition("a")}, outcome{false, "a"}},
		{"the primary was restored", given{electing, stopped, noPosition("a"), broken("a"), rolledBack}, outcome{false, ""}},
		{"the primary cannot start", given{electing, stopped, noPosition("a"), broken("a")}, outcome{true, ""}},
		{"the primary was not stopped on request", given{electing, noPosition("a")}, outcome{true, ""}},
		{"no position is due before the election", given{released, stopped}, outcome{true, ""}},
	}.check(t, func(f *fixture) outcome { return outcome{f.trustsReplicas(f.group), f.AwaitedAnswer(f.group)} })
}

func TestRollbackOfAStoppedPrimaryIsRecorded(t *testing.T) {
	rolledBack := func(f *fixture) { f.reports["a"].RolledBack = true }
	crashed := func(f *fixture) { f.reports["a"].StoppedOnRequest = false }
	stopped := func(f *fixture) { f.reports["a"].StoppedOnRequest = true }
	examples[bool]{
		{"the primary was restored while the group was stopped", given{rolledBack}, true},
		{"the primary is only still starting", nil, false},
		{"the primary was not stopped on request", given{rolledBack, crashed, mayBeRestored}, false},
		{"a wiped primary is no restore", given{rolledBack, empty("a"), identity("a", "y")}, false},
		{"no replica is in sync any more", given{rolledBack, alone}, false},
	}.check(t, func(f *fixture) bool { return f.recordRollback(f.group, state.StorageID{}) != nil }, electing, stopped, noPosition("a"))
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
