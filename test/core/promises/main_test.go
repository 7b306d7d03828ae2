package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/test/core/promises/draw"
)

// TestScripts replays the scripts that have once broken a promise.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts found: %v", err)
	}
	for _, file := range files {
		if err := replay(file, nil); err != nil {
			t.Error(err)
		}
	}
}

// A failing seed must be reproducible from its printed script, however often messages go through the codec. The families
// run side by side, so that the race detector finds a variable that two clusters share.
func TestSeedsCanBeReplayed(t *testing.T) {
	for _, f := range draw.Families {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			drawn := script(f.Script(1))
			if !slices.Equal(drawn, f.Script(1)) {
				t.Error("one seed has two scripts")
			}
			var first, second strings.Builder
			p := play(drawn, &first)
			if p.breach != nil {
				t.Error(p.breach)
			}
			again := playWithCodec(parseScript(drawn.String()), &second, 1)
			if p.world.Steps() != again.world.Steps() || first.String() != second.String() {
				t.Errorf("the seed takes %d steps, and its printed script %d; the traces (-seed +script):\n%s",
					p.world.Steps(), again.world.Steps(), cmp.Diff(first.String(), second.String()))
			}
		})
	}
}

// BenchmarkSeeds measures the speed of the simulator. With -cpuprofile it shows where the seeds spend their time.
func BenchmarkSeeds(b *testing.B) {
	for _, f := range draw.Families {
		b.Run(f.Name, func(b *testing.B) {
			for seed := uint64(1); b.Loop(); seed++ {
				play(f.Script(seed), nil)
			}
		})
	}
}

// In a plain pair, a partition really does lose writes. So a script that claims promise 2 for such a pair must fail.
func TestShrinkKeepsWhatBreaksThePromise(t *testing.T) {
	s := parseScript(`
		cluster nodes=n1,n2
		volume r0 n1 n2
		group files "n1 drbddisk::r0 10.0.0.100"
		promises 2
		boot all; run 15s
		pause n2 100ms
		run 1s
		cut n1
		run 20s`)
	if b := play(s, nil).breach; b == nil || b.promise != noLostWrite {
		t.Fatalf("the breach is %v, want one of promise 2", b)
	}
	if shorter := shrink(s, noLostWrite); slices.Contains(shorter, "pause n2 100ms") || !slices.Contains(shorter, "cut n1") {
		t.Errorf("the shortest script is:\n%s", shorter)
	}
}
