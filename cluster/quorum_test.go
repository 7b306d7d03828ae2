package cluster_test

import (
	"testing"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/core/simulation"
)

// TestFailureTolerance: the status says how many more nodes can be lost, while five die one after
// the other.
func TestFailureTolerance(t *testing.T) {
	var last *cluster.Core // of n5
	w := simulation.NewWorld(simulation.Options{New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
		core, err := cluster.New(o, now)
		if o.Node == "n5" {
			last = core
		}
		return core, err
	}})
	do(t, w, "cluster nodes=n1,n2,n3,n4,n5 profile=normal", `group web "n1 10.0.0.100"`)
	for _, x := range []struct {
		event string
		want  int
	}{
		{"boot all", 2},
		{"crash n1", 1},
		{"crash n2", 0},
		{"crash n3", 0},
		{"boot n1 n2 n3", 2},
	} {
		do(t, w, x.event, "run 90s")
		if got := last.Status().FailureTolerance; got != x.want {
			t.Errorf("after %s: %d failures are tolerated; want %d", x.event, got, x.want)
		}
	}
}
