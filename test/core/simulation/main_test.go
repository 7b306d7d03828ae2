package simulation

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"testing"

	"haven/test/support/machine"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // worlds are small, so by default the collector would take a third of the time
	m.Run()
}

// forSeeds runs a subtest for each of the seeds 1 to last, side by side. Those after lastQuick are slow cases.
func forSeeds(t *testing.T, lastQuick, last uint64, test func(t *testing.T, seed uint64)) {
	for seed := uint64(1); seed <= last; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if seed > lastQuick {
				machine.Slow(t)
			}
			t.Parallel()
			test(t, seed)
		})
	}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }
