package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestUpdateRatios(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ratios.json")
	for _, step := range []struct {
		name     string
		measured map[string]ratio
		worse    string
	}{
		{"no file", map[string]ratio{"cut": {0.9, 20}, "move": {0.5, 20}}, ""},
		{"noise, and a new row", map[string]ratio{"cut": {0.92, 20}, "idle": {9, 20}}, ""},
		{"a row that the last run left out", map[string]ratio{"cut": {0.8, 5}, "move": {0.6, 5}}, "move: 0.60 in 5 runs, was 0.50 in 20"},
		{"the last run counts", map[string]ratio{"cut": {0.9, 20}, "move": {0.6, 20}}, "cut: 0.90 in 20 runs, was 0.80 in 5"},
	} {
		worse, err := updateRatios(file, step.measured)
		if err != nil || strings.Join(worse, "\n") != step.worse {
			t.Errorf("%s: %q, %v", step.name, worse, err)
		}
	}
}

func TestDamagedRatiosAreAnError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ratios.json")
	if err := os.WriteFile(file, []byte("<<<<<<< HEAD"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := updateRatios(file, map[string]ratio{"cut": {1, 1}}); err == nil {
		t.Error("the file was overwritten")
	}
}

func TestIndentedRowsHaveRatiosOfTheirOwn(t *testing.T) {
	rows := newTable()
	rows.print("1 group: processor", []float64{1, 2, 9}, []float64{3}, "%f", "")
	rows.print("  memory", []float64{4}, []float64{2}, "%f", "")
	rows.print("30 groups: processor", []float64{1}, nil, "%f", "")
	rows.print("  memory", []float64{6}, []float64{2}, "%f", "")
	rows.print("  overlap", []float64{6}, []float64{0}, "%f", "")
	want := map[string]ratio{"1 group: processor": {0.67, 3}, "1 group: memory": {2, 1}, "30 groups: memory": {3, 1}}
	if !maps.Equal(rows.ratios, want) {
		t.Errorf("got %v, want %v", rows.ratios, want)
	}
}

func TestVerdictOnARatio(t *testing.T) {
	for want, theirs := range map[string][]time.Duration{"ratio ≤ 0.9 ok": {100}, "ratio ≤ 0.9 MISSED": {99}, "": nil} {
		if got := (limits{ratio: 0.9, keepalived: theirs}).verdict([]time.Duration{90}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
