package coordinator

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

func TestWhenStrayStorageIsADoubleMount(t *testing.T) {
	finds := func(node string) change {
		return reporting(node, func(r *protocol.GroupReport) { r.StrayStorage = []protocol.StrayStorage{{Resource: "disk", Found: 1}} })
	}
	ownerReports := func(s api.ResourceState) change { return reportsResource("n2", "disk", s) }
	running := ownerReports(api.ResourceRunning)
	foundStopped := reporting("n2", func(r *protocol.GroupReport) { r.Resources[len(r.Resources)-1].FoundStopped = true })
	logged := func(f *fixture) {
		f.web.StrayStorage = []api.StrayStorage{{Resource: "disk", Node: "n3", Timestamp: 1}}
	}
	rule := func(f *fixture) string {
		f.decideStrayStorage(f.web)
		switch records := only[*state.StrayStorageRecord](f.proposals()); {
		case len(records) == 0:
			return "nothing"
		case records[0].Owner == "":
			return "harmless"
		}
		return "double"
	}
	verify(t, given(addStorage("disk"), finds("n3")), rule, []example[string]{
		{"the owner has the storage too", "double", given(running)},
		{"the owner has found it at its own boot", "double", given(ownerReports(api.ResourceStopped), finds("n2"))},
		{"the owner has not started it yet", "harmless", given(ownerReports(api.ResourceStopped))},
		{"an unmanaged owner has lost it", "harmless", given(running, foundStopped)},
		{"the owner has not reported", "nothing", nil},
		{"the owner is probing", "nothing", given(ownerReports(api.ResourceUnknown))},
		{"the group is in maintenance", "nothing", given(running, frozen)},
		{"the cluster is", "nothing", given(running, func(f *fixture) { f.state.Maintenance = true })},
		{"the owner is", "nothing", given(running, func(f *fixture) { f.state.Nodes["n2"].Maintenance = true })},
		{"the owner may not know that the maintenance has ended", "nothing", given(running, thawing("n2"))},
		{"the log has the find", "nothing", given(running, logged)},
	})
}
