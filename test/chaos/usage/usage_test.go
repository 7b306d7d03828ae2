package usage

import (
	"io"
	"math/rand/v2"
	"testing"
	"time"
)

// anHour returns the samples of 5,000 moves in which one measure of a node follows a curve.
func anHour(m measure, curve func(moves int) int) (samples []snapshot) {
	for i := range sampleCount {
		samples = append(samples, snapshot{byNode: map[string]usage{"n1": {m: curve(5000 * i / sampleCount)}}})
	}
	return samples
}

func TestLeaksAreFound(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	noise := func() int { return random.IntN(300) }
	sawtooth := func(moves int) int { return 512 + moves%430*512/430 }
	stepAt := func(at, height int) func(int) int {
		return func(moves int) int { return 1000 + min(moves/at, 1)*height }
	}

	for name, c := range map[string]struct {
		measure
		curve func(moves int) int
		leaks bool
	}{
		"constant":                  {descriptors, func(int) int { return 20 }, false},
		"connections come and go":   {descriptors, func(int) int { return 20 + random.IntN(4) }, false},
		"noise":                     {liveHeap, func(int) int { return 4000 + noise() }, false},
		"a history that fills":      {liveHeap, func(moves int) int { return 2000 + min(moves, 2000) + noise() }, false},
		"a file that is rotated":    {stateSize, sawtooth, false},
		"one late step":             {storeSize, stepAt(3900, 500), false},
		"250 bytes in each move":    {liveHeap, func(moves int) int { return 4000 + moves/4 + noise() }, true},
		"a descriptor in 900 moves": {descriptors, func(moves int) int { return 20 + moves/900 }, true},
		"a goroutine in each apply": {goroutines, func(moves int) int { return 60 + moves/5 + random.IntN(9) }, true},
		"a leak under a sawtooth":   {stateSize, func(moves int) int { return sawtooth(moves) + moves/5 }, true},
		"a leak after the warm-up":  {residentMemory, func(moves int) int { return 30000 + 3*max(moves-2000, 0) }, true},
		"a late jump to a multiple": {storeSize, stepAt(3900, 2500), true},
	} {
		if err := judge(io.Discard, anHour(c.measure, c.curve), true); (err != nil) != c.leaks {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAShortRunJudgesOnlyCounts(t *testing.T) {
	rising := func(moves int) int { return moves }
	if err := judge(io.Discard, anHour(liveHeap, rising), false); err != nil {
		t.Errorf("the heap may still fill: %v", err)
	}
	if judge(io.Discard, anHour(goroutines, rising), false) == nil {
		t.Error("leaked goroutines pass")
	}
	if judge(io.Discard, anHour(goroutines, func(int) int { return 60 })[:10], true) == nil {
		t.Error("ten samples pass")
	}
}

func TestPace(t *testing.T) {
	if err := checkPace(3000, 500, time.Hour); err != nil {
		t.Error(err)
	}
	if checkPace(2999, 500, time.Hour) == nil || checkPace(3000, 499, time.Hour) == nil || checkPace(3000, 500, 2*time.Hour) == nil {
		t.Error("too few moves or applies pass")
	}
}
