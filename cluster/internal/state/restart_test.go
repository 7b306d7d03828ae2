package state

import (
	"testing"

	"haven/cluster/api"
)

func TestWhatEndsARestart(t *testing.T) {
	given := steps(running(3, serviceAddress), requested(api.Request{Verb: api.RequestRenew, Node: "n1", Waived: []string{"n2"}}))
	isWaived := func(f *fixture) [2]bool {
		return [2]bool{f.Node("n1").Waiver.IsInForce(), f.Node("n2").Waiver.IsInForce()}
	}
	lasts, ends := [2]bool{true, true}, [2]bool{}
	verify(t, given, isWaived, []rule[[2]bool]{
		{"it does not end by itself", asGiven, lasts},
		{"a late join of the daemon that has announced it ends nothing", joined("n1"), lasts},
		{"the join of another node ends nothing", rebooted("n2"), lasts},
		{"the next daemon ends it", committed(&JoinRecord{Node: "n1", Boot: firstBoot, RunID: "2"}), ends},
		{"a reboot ends it", rebooted("n1"), ends},
		{"the coordinator ends it", committed(&EndRestartRecord{Node: "n1"}), ends},
	})
}
