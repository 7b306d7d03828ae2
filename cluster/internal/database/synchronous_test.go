package database

import (
	"fmt"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

// justPromoted means that the grant is the newest entry, and that the group and both replicas are starting.
func justPromoted(f *fixture) {
	f.group.Index = f.record.Index
	f.groupState = api.GroupStarting
	f.reports["a"].Replicas = nil
	f.reports["b"].Role = replication.RoleStarting
	f.reports["c"].Role = replication.RoleStarting
}

func TestNextSynchronous(t *testing.T) {
	ended := func(f *fixture) { f.reports["a"].PrimaryEnded = true }
	provisional := func(f *fixture) { f.record.Provisional = true }
	running := func(f *fixture) { f.groupState = api.GroupRunning }
	removed := func(f *fixture) { f.group.Target = state.TargetRemoved }
	noDatabase := func(f *fixture) { f.group.Spec.Resources = nil }
	catchingUp := func(f *fixture) { f.record.InSync = nil }
	withoutC := func(f *fixture) { f.group.Spec.Nodes = []string{"a", "b"} }
	const noRecord, continuesAlone = "no record", "wait for [], in sync []"
	examples[string]{
		{"a healthy database needs no record", nil, noRecord},
		{"a removed group needs no record", given{removed}, noRecord},
		{"a group without a database needs no record", given{noDatabase}, noRecord},
		{"a primary without replicas continues alone", given{connected()}, continuesAlone},
		{"a primary that has ended must not prevent the failover", given{connected(), ended}, noRecord},
		{"a stopped server must not prevent the failover", given{connected(), role("a", replication.RoleStopped)}, noRecord},
		{"only the recorded primary is believed", given{connected(), recordedPrimary("b")}, noRecord},
		{"a writable primary confirms its promotion", given{provisional}, "wait for [b c], in sync [b c]"},
		{"a writable primary ends a restore", given{alone, connected(), mayBeRestored}, continuesAlone},
		{"a missing identity is no new identity", given{identity("a", "")}, noRecord},
		{"a new identity is recorded even if the set stays", given{catchingUp, identity("a", "y")}, "wait for [b c], in sync []"},
		{"commits wait for no server outside the group", given{alone, withoutC}, "wait for [b], in sync []"},
		{"an unverified replica does not disturb the replicas in sync", given{inSync("b"), stale("c")}, noRecord},
		{"starting replicas stay in sync while the group starts", given{justPromoted}, noRecord},
		{"a running group does not wait for starting replicas", given{justPromoted, running}, continuesAlone},
		{"the wait for starting replicas is limited", given{justPromoted, waitedBeyond(replicaStartTimeout)}, continuesAlone},
		{"an unfinished promotion is not confirmed", given{justPromoted, waitedBeyond(replicaStartTimeout), role("a", replication.RoleDetached)}, noRecord},
		{"a strict primary never continues alone", given{justPromoted, running, strict}, noRecord},
	}.check(t, func(f *fixture) string {
		r, _ := f.NextSynchronous(f.group)
		if r == nil {
			return noRecord
		}
		return fmt.Sprintf("wait for %v, in sync %v", r.Set.WaitFor, r.Set.InSync)
	})
}

func TestLossOfTheLastReplica(t *testing.T) {
	examples[bool]{
		{"the loss of all replicas needs a check of the owner", given{connected()}, true},
		{"the loss of one of two replicas is recorded at once", given{connected("b")}, false},
		{"a primary that is alone has no replica to lose", given{alone, connected(), mayBeRestored}, false},
	}.check(t, func(f *fixture) bool {
		_, losesLastReplica := f.NextSynchronous(f.group)
		return losesLastReplica
	})
}

func TestAwaitsReplicas(t *testing.T) {
	laterRecord := func(f *fixture) { f.record.Index++ }
	examples[bool]{
		{"a new primary waits for starting replicas", nil, true},
		{"a connected replica ends the wait", given{connected("b")}, false},
		{"all replicas must be starting", given{role("b", replication.RoleStopped)}, false},
		{"only a promotion begins the wait", given{laterRecord}, false},
		{"a released primary waits for nothing", given{released}, false},
	}.check(t, func(f *fixture) bool { return f.awaitsReplicas(f.group) }, justPromoted)
}

func TestInSyncNow(t *testing.T) {
	examples[bool]{
		{"the log and the primary agree", nil, true},
		{"the log must list the replica", given{inSync("c")}, false},
		{"the replica must be connected", given{connected("c")}, false},
		{"the replica must keep up", given{primarySees(replication.Replica{Node: "b"})}, false},
	}.check(t, func(f *fixture) bool { return f.inSyncNow(f.group, "b") })
}

func TestDescribeSet(t *testing.T) {
	for _, c := range []struct {
		name      string
		old, next replication.Set
		want      string
	}{
		{"a new replica is announced", setOf("b"), setOf("b", "c"), "db is in sync on a, b and c"},
		{"a primary that stays alone is no news", setOf(), setOf(), ""},
		{"an intermediate set is no news", setOf("b", "c"), replication.Set{WaitFor: []string{"b"}, InSync: []string{"b", "c"}}, ""},
	} {
		if got := describeSet("db", "a", c.old, c.next); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
