package cluster_test

import (
	"testing"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/simulation"
)

// TestFailureTolerance: the status says how many more nodes can be lost, while five die one after
// the other. The figure drops with a loss, and rises again when the lost nodes' votes are gone.
func TestFailureTolerance(t *testing.T) {
	t.Run("takeover", func(t *testing.T) { testFailureTolerance(t, "takeover", 1) })
	t.Run("tiebreaker", func(t *testing.T) { testFailureTolerance(t, "tiebreaker", 0) })
}

// testFailureTolerance loses five nodes one by one. ofLastTwo is the tolerance when two are left.
func testFailureTolerance(t *testing.T, twoNode string, ofLastTwo int) {
	var last *cluster.Core // of n5
	w := simulation.NewWorld(simulation.Options{New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
		core, err := cluster.New(o, now)
		if o.Node == "n5" {
			last = core
		}
		return core, err
	}})
	do(t, w, "cluster nodes=n1,n2,n3,n4,n5 profile=normal two_node="+twoNode, `group web "n1 10.0.0.100"`)
	for _, x := range []struct {
		event         string
		soon, settled int
	}{
		{"boot all", 2, 2},
		{"crash n1", 1, 1},
		{"crash n2", 0, 1},
		{"crash n3", 0, ofLastTwo},
		{"crash n4", 0, 0},
		{"boot n1 n2 n3 n4", 2, 2},
	} {
		do(t, w, x.event, "run 10s")
		soon := last.Status().FailureTolerance
		do(t, w, "run 80s")
		if settled := last.Status().FailureTolerance; soon != x.soon || settled != x.settled {
			t.Errorf("after %s: %d failures are tolerated, and %d later; want %d and %d", x.event, soon, settled, x.soon, x.settled)
		}
	}
}
