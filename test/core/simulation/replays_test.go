package simulation

import (
	"fmt"
	"testing"
	"time"
)

// TestReplayedPackets crashes one coordinator after another. Every packet is followed by
// a replayed one, which may come from a dead node. The replays must neither delay the
// election nor break a rule.
func TestReplayedPackets(t *testing.T) {
	forSeeds(t, 2, 20, func(t *testing.T, seed uint64) {
		w := NewWorld(Options{})
		do := func(line string) {
			if err := w.Do(line); err != nil {
				t.Fatal(err)
			}
			if w.Violation() != nil {
				t.Fatal(w.Violation())
			}
		}
		do(fmt.Sprintf("cluster seed=%d nodes=n1,n2,n3 profile=normal", seed))
		do(`group web "n1 10.0.9.1"`)
		do("replay 1")
		do("boot all")
		do("run 1m")
		for range 5 {
			var coordinator *node
			for _, n := range w.nodes {
				if n.daemon.status().Coordinator == n.name {
					coordinator = n
				}
			}
			if coordinator == nil {
				t.Fatal("there is no coordinator")
			}
			do("crash " + coordinator.name)
			do("run 3500ms") // deadtime, ranks, and an election
			for _, n := range w.nodes {
				if n == coordinator {
					continue
				}
				if c := n.daemon.status().Coordinator; c == "" || c == coordinator.name {
					t.Fatalf("%v after the coordinator crashed, %s shows coordinator %q; want a new one", 3500*time.Millisecond, n.name, c)
				}
			}
			do("boot " + coordinator.name)
			do("run 1m")
		}
		do("settle")
	})
}
