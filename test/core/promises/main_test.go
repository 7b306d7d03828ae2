package main

import (
	"path/filepath"
	"slices"
	"testing"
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

func TestSeedsCanBeReplayed(t *testing.T) {
	for _, f := range families {
		drawn := f.script(1)
		if !slices.Equal(drawn, f.script(1)) {
			t.Errorf("%s: one seed has two scripts", f.name)
		}
		first := play(drawn, nil)
		second := play(parseScript(drawn.String()), nil)
		if first.breach != nil || first.world.Steps() != second.world.Steps() {
			t.Errorf("%s: the seed takes %d steps, and its printed script %d; breach: %v", f.name, first.world.Steps(), second.world.Steps(), first.breach)
		}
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
