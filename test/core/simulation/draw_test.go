package simulation

import (
	"flag"
	"slices"
	"testing"

	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
)

var seeds = flag.Uint64("seeds", 40, "how many seeds TestSeeds runs")

// A failing seed must be reproducible, however often messages go through the codec.
func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	play := func(seed uint64, codec int) (trace []string, steps uint64) {
		opts := Options{Seed: seed, Noise: true, Codec: codec}
		opts.Trace = func(line string) { trace = append(trace, line) }
		w := Draw(seed).Run(opts)
		return trace, w.Steps()
	}
	forSeeds(t, 1, 8, func(t *testing.T, seed uint64) {
		first, steps := play(seed, 16)
		second, again := play(seed, 1)
		if steps != again || !slices.Equal(first, second) {
			i := 0
			for i < min(len(first), len(second)) && first[i] == second[i] {
				i++
			}
			t.Errorf("seed %d: %d steps, then %d; the traces differ at line %d:\n%q\n%q", seed, steps, again, i,
				first[i:min(i+3, len(first))], second[i:min(i+3, len(second))])
		}
	})
}

// A short campaign is part of every test run; `make -C test sim` is the long one.
func TestSeeds(t *testing.T) {
	forSeeds(t, 6, *seeds, func(t *testing.T, seed uint64) {
		c := Campaign{From: seed, Seeds: 1, Shrink: 200, Print: func(line string) { t.Log(line) }}
		summary := c.Run()
		if summary.Failed > 0 {
			t.Error(summary.First)
		}
	})
}

// Draw must produce only configurations that package config accepts.
func TestDrawnConfigurationsAreAccepted(t *testing.T) {
	for seed := uint64(1); seed <= 400; seed++ {
		s := Draw(seed)
		w := NewWorld(Options{Seed: seed, Noise: true})
		for _, line := range s.Setup {
			if err := w.Do(line); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		mistakes, _ := haventoml.Validate(&w.file, config.Nowhere)
		later, _ := consistency.DefaultRequires(&w.file, config.Nowhere)
		for _, p := range append(mistakes, later...) {
			t.Errorf("seed %d: %v\n%s", seed, p, s)
		}
		if t.Failed() {
			return
		}
	}
}
