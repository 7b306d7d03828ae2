package database

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
)

func TestMostAdvancedReplica(t *testing.T) {
	examples[string]{
		{"the server that has received most comes first", given{released}, "c"},
		{"an empty database does not count", given{released, empty("c")}, "b"},
		{"another database does not count", given{released, identity("c", "y")}, "b"},
		{"positions do not count while the primary runs", nil, "a"},
		{"positions do not count without a common primary", given{released, neverPromoted}, "a"},
	}.check(t, func(f *fixture) string { return f.MostAdvancedFirst(f.group)[0] }, received("b", 80), received("c", 90))
}

func TestChosenReplicaIsRefused(t *testing.T) {
	refuses := func(req api.Request) func(*fixture) bool {
		return func(f *fixture) bool { return f.CheckChosenReplica(f.group, &req, "b") != nil }
	}
	examples[bool]{
		{"a replica with an unknown position may lose less", nil, true},
		{"an empty database cannot lose less", given{empty("c")}, false},
		{"an unfinished copy cannot lose less", given{role("c", replication.RoleCopying)}, false},
		{"a replica in sync loses nothing", given{inSync("b")}, false},
	}.check(t, refuses(api.Request{Force: true}), released, alone)
	examples[bool]{
		{"only a forced move can lose data", nil, false},
	}.check(t, refuses(api.Request{}), released, alone)
}
