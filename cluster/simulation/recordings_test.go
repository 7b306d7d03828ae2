package simulation

import (
	"fmt"
	"testing"
	"time"
)

// TestRecordedPackets takes the power from one coordinator after the other while every
// packet is followed by an old one, also of those that are dead: others decide as soon as
// without that, and no rule is broken.
func TestRecordedPackets(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := NewWorld(Options{})
			do := func(line string) {
				if err := w.Do(line); err != nil {
					t.Fatal(err)
				}
				if w.Broken() != nil {
					t.Fatal(w.Broken())
				}
			}
			do(fmt.Sprintf("cluster seed=%d nodes=n1,n2,n3 profile=normal", seed+1))
			do(`group web "n1 10.0.9.1"`)
			do("record 1")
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
					t.Fatal("nobody decides")
				}
				do("crash " + coordinator.name)
				do("run 3500ms") // deadtime, ranks, and an election
				for _, n := range w.nodes {
					if n == coordinator {
						continue
					}
					if c := n.daemon.status().Coordinator; c == "" || c == coordinator.name {
						t.Fatalf("%v after its death %s takes %q for the coordinator", 3500*time.Millisecond, n.name, c)
					}
				}
				do("boot " + coordinator.name)
				do("run 1m")
			}
			do("settle")
		})
	}
}
