package simulation

import (
	"slices"
	"testing"

	"haven/test/support/machine"
)

// TestPowerCutAtEveryWrite cuts the power right before and right after each
// write of the cluster's log while requests are given. The cut hits the writing node,
// the largest minority that includes it, or all nodes. After the nodes have booted,
// every acknowledged request must be in force (rule I6 and the checks of Settle).
func TestPowerCutAtEveryWrite(t *testing.T) {
	for _, c := range []struct {
		name, nodes string
		others      int // nodes that lose power along with the writer
		slow        bool
	}{
		{"one of three", "n1,n2,n3", 0, true},
		{"all of three", "n1,n2,n3", 2, false},
		{"two of five", "n1,n2,n3,n4,n5", 1, true},
		{"all of two", "n1,n2", 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.slow {
				machine.Slow(t)
			}
			t.Parallel()
			writes := 0
			for moment := 1; ; moment++ {
				cut, acknowledged := cutAt(t, c.nodes, c.others, moment)
				if !cut {
					break // there were no more writes
				}
				writes++
				if acknowledged == 0 && moment > 60 {
					t.Fatalf("moment %d: no order was acknowledged", moment)
				}
				if t.Failed() {
					return
				}
			}
			t.Logf("%d moments", writes)
			if writes < 40 {
				t.Fatalf("only %d moments were tried", writes)
			}
		})
	}
}

// cutAt plays the requests with a power cut at one moment.
func cutAt(t *testing.T, nodes string, others, moment int) (cut bool, acknowledged int) {
	w := NewWorld(Options{Seed: uint64(moment), Codec: 16})
	do := func(lines ...string) {
		for _, line := range lines {
			if err := w.Do(line); err != nil && !cut {
				t.Fatalf("moment %d: %v", moment, err)
			}
			if w.violation != nil {
				t.Fatalf("moment %d: %v", moment, w.violation)
			}
		}
	}
	do("cluster nodes="+nodes+" profile=normal",
		`group web "n1 10.0.0.100 httpd"`, `group db "n2 mysqld"`,
		"boot all", "run 10s")
	n := 0
	w.atWrite = func(writer *node) bool {
		n++
		if n != moment || !writer.powered {
			return false
		}
		cut = true
		victims := []*node{writer}
		at := slices.Index(w.nodes, writer)
		for i := 1; i <= others; i++ {
			victims = append(victims, w.nodes[(at+i)%len(w.nodes)])
		}
		for _, v := range victims {
			if v.powered {
				w.rules.recordDisturbance()
				_ = v.powerOff()
			}
		}
		return true
	}
	do("order n1 ban web n2", "run 3ms", "order n2 stop db", "run 3ms", "order n1 move web", "run 3ms",
		"order n2 standby n1", "run 3ms", "order n1 maintenance db", "run 20ms", "order n2 ready db", "run 50ms")
	w.atWrite = func(*node) bool { return false }
	do("run 1s")
	for _, g := range w.ops.requests {
		if g.durable(w) {
			acknowledged++
		}
	}
	w.Settle()
	if w.violation != nil {
		t.Fatalf("moment %d: %v", moment, w.violation)
	}
	return cut, acknowledged
}
