package database

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

func writable(node string) change { return role(node, replication.RolePrimary) }

func TestRunningPrimary(t *testing.T) {
	examples[string]{
		{"read-only servers have no primary", nil, ""},
		{"a server with a replica stays the primary", given{writable("b")}, "b"},
		{"a detached copy counts as a replica", given{writable("b"), offline("c")}, "b"},
		{"another database is no replica", given{writable("b"), identity("b", "y")}, ""},
		{"two missing identities prove no relation", given{writable("b"), identity("b", ""), identity("c", "")}, ""},
		{"of two servers with replicas, neither is chosen", given{writable("a"), writable("b")}, ""},
		{"an empty server gives way", given{writable("a"), empty("a"), writable("b"), identity("b", "y")}, "b"},
		{"an empty server waits for a node that is late", given{writable("a"), empty("a"), empty("b"), offline("c")}, ""},
		{"of empty servers, the first is adopted", given{writable("a"), empty("a"), empty("b"), empty("c")}, "a"},
		{"the recorded primary is adopted again", given{recordedPrimary("a"), writable("a")}, "a"},
		{"no other server replaces the recorded primary", given{recordedPrimary("a"), writable("b")}, ""},
		{"a second writable server may have newer writes", given{recordedPrimary("a"), writable("a"), writable("b")}, ""},
	}.check(t, func(f *fixture) string { return f.runningPrimary(f.group) }, released, neverPromoted)
}

func withStorage(f *fixture) {
	f.group.Spec.Resources = append(f.group.Spec.Resources, config.Resource{Name: "disk", Exclusive: true})
}

func TestAwaitsRoles(t *testing.T) {
	running := protocol.GroupReport{State: api.GroupRunning}
	examples[bool]{
		{"a server without a role may be the primary", nil, true},
		{"the wait is limited", given{waitedBeyond(electionTimeout)}, false},
		{"a node that is offline is not awaited", given{offline("b")}, false},
		{"even a server on running storage may be empty", given{withStorage}, true},
		{"a recorded primary needs no roles", given{recordedPrimary("a")}, false},
	}.check(t, func(f *fixture) bool { return f.AwaitsRoles(f.group, running) }, released, neverPromoted, role("b", replication.RoleUnknown))
}

func TestRunsUpToPrimary(t *testing.T) {
	type resources = []api.ResourceStatus
	primary := api.ResourceStatus{Name: "sql", State: api.ResourceRunning}
	stopped := api.ResourceStatus{Name: "app", State: api.ResourceStopped}
	failed := api.ResourceStatus{Name: "app", State: api.ResourceFailed}
	for _, c := range []struct {
		name      string
		resources resources
		after     []string
		want      bool
	}{
		{name: "a later resource can be started", resources: resources{primary, stopped}, want: true},
		{name: "an earlier resource must be running", resources: resources{stopped, primary}},
		{name: "a failed resource needs more than a start", resources: resources{primary, failed}},
		{name: "the report must include the database"},
		{name: "nothing may start before a prerequisite", resources: resources{primary, stopped}, after: []string{"nfs"}},
	} {
		g := newFixture().group
		g.Spec.After = c.after
		if got := runsUpToPrimary(g, protocol.GroupReport{Resources: c.resources}); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestInitialPrimaryIfTheFirstNodeIsAReplica(t *testing.T) {
	mutual := source("b", "a")
	examples[string]{
		{"the source has the data", nil, "b"},
		{"a replica that is ahead has been promoted", given{position("a", 110)}, "a"},
		{"a source without a position may have more", given{noPosition("b")}, "b"},
		{"so may that of a replica without an identity", given{noPosition("b"), identity("a", "")}, "b"},
		{"of two level mutual replicas, the first counts", given{mutual}, "a"},
		{"of two mutual replicas, the one that is ahead counts", given{mutual, position("b", 110)}, "b"},
		{"an unknown position is not level with 0", given{mutual, noPosition("a"), position("b", 0)}, "b"},
	}.check(t, func(f *fixture) string { return f.ballot(f.group).Primary.Node }, electing, neverPromoted, source("a", "b"))
}

func TestRunsForAdoptionOnStorage(t *testing.T) {
	running := protocol.GroupReport{State: api.GroupRunning}
	examples[bool]{
		{"the storage shows where the data is", nil, true},
		{"an empty server gives way", given{empty("b")}, false},
		{"an empty server is adopted if all are empty", given{empty("a"), empty("b"), empty("c")}, true},
		{"a node outside the group is not taken for empty", given{func(f *fixture) { f.group.Spec.Nodes = []string{"a", "c"} }}, true},
	}.check(t, func(f *fixture) bool { return f.RunsForAdoption(f.group, "b", running) }, released, neverPromoted, withStorage)
}

func TestPartlyRunningGroupAwaitsRoles(t *testing.T) {
	partly := protocol.GroupReport{State: api.GroupStarting, Resources: []api.ResourceStatus{{Name: "sql", State: api.ResourceRunning}}}
	examples[bool]{
		{"a server without a role may be a second primary", given{role("b", replication.RoleUnknown)}, true},
		{"all roles are known", nil, false},
	}.check(t, func(f *fixture) bool { return f.AwaitsRoles(f.group, partly) }, released)
}
