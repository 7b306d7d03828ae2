package database

import (
	"testing"

	"haven/cluster/replication"
)

func TestCommitsWait(t *testing.T) {
	waitFor := func(nodes ...string) func(*fixture) {
		return func(f *fixture) { f.record.WaitFor = nodes }
	}
	hang := func(f *fixture) { f.reports["a"].CommitsHang = true }
	stopped := func(f *fixture) { f.reports["a"].Role = replication.RoleStopped }
	examples[bool]{
		{"a connected replica confirms the commits", given{strict, connected("b")}, false},
		{"strict commits wait without a replica", given{strict, connected()}, true},
		{"a replica that the primary does not wait for confirms nothing", given{strict, connected("c")}, true},
		{"a database with one node needs no replica", given{strict, connected(), waitFor()}, false},
		{"a synchronous primary is about to continue alone", given{connected()}, false},
		{"commits can hang although a replica is connected", given{connected("b"), hang}, true},
		{"only a primary has commits", given{strict, connected(), stopped}, false},
	}.check(t, func(f *fixture) bool { return CommitsWait(f.State, f.group, f.reports["a"].Report) }, waitFor("b"))
}
