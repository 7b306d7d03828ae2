package main

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/test/bench/sample"
)

// stalls has the stall of each client in each fault, by the fault's name.
type stalls map[string][]time.Duration

// compare plays the same faults with this tree's programs, and then with those in dir. A violation by the latter is printed,
// and only ends their part: an earlier version may well lose writes.
func compare(ctx context.Context, o options, dir string) error {
	programs, err := readPrograms(dir)
	if err != nil {
		return err
	}
	own, others := stalls{}, stalls{}
	if err := chaos(ctx, o, own); err != nil {
		return err
	}
	o.programs = programs
	o.Logs = filepath.Join(o.Logs, "compared")
	if err := chaos(ctx, o, others); err != nil {
		fmt.Printf("the programs in %s have failed: %v\n", dir, err)
	}
	fmt.Print("\n" + stallComparison(own, others, filepath.Base(dir)))
	return context.Cause(ctx)
}

// stallComparison returns a table of two runs. name is that of the other programs.
func stallComparison(own, others stalls, name string) string {
	describe := func(all []time.Duration) string {
		if len(all) == 0 {
			return "not played"
		}
		return fmt.Sprintf("%.1f s, %.1f s", sample.Median(all).Seconds(), slices.Max(all).Seconds())
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| stall of a client: median, worst | this tree | %s |\n|---|--:|--:|\n", name)
	for _, fault := range slices.Sorted(maps.Keys(own)) {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", fault, describe(own[fault]), describe(others[fault]))
	}
	return b.String()
}
