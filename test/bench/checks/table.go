package main

import (
	"fmt"
	"slices"
	"time"

	"haven/test/bench/sample"
)

// limits holds the limits for figures. Zero means no limit.
type limits struct {
	CPU    float64
	Memory int64
	Late   time.Duration // of the 99th percentile
}

// table prints each kind of measurement as soon as it is known: the median of its
// runs, and the lowest and highest.
type table struct{ missed bool }

func newTable() *table {
	fmt.Printf("%-54s %5s %10s %10s %10s   %s\n", "", "runs", "median", "lowest", "highest", "wanted")
	return &table{}
}

func (t *table) show(name string, runs []figures, want limits) {
	row := func(what string, of func(figures) float64, unit string, limit float64) {
		values := make([]float64, 0, len(runs))
		for _, f := range runs {
			values = append(values, of(f))
		}
		median := sample.Median(values)
		verdict := ""
		if limit > 0 {
			verdict = fmt.Sprintf("≤ %.0f%s ok", limit, unit)
			if median > limit {
				verdict = fmt.Sprintf("≤ %.0f%s MISSED", limit, unit)
				t.missed = true
			}
		}
		number := func(v float64) string { return fmt.Sprintf("%.1f%s", v, unit) }
		fmt.Printf("%-54s %5d %10s %10s %10s   %s\n",
			what, len(values), number(median), number(slices.Min(values)), number(slices.Max(values)), verdict)
	}

	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	row(name+": CPU", func(f figures) float64 { return f.CPU }, " %", want.CPU)
	row("  memory", func(f figures) float64 {
		return float64(f.Memory) / (1 << 20)
	}, " MiB", float64(want.Memory)/(1<<20))
	row("  probes a second", func(f figures) float64 { return f.Rate }, "", 0)
	if slices.ContainsFunc(runs, func(f figures) bool { return f.Ready > 0 }) {
		row("  lateness, median", func(f figures) float64 { return ms(f.P50) }, " ms", 0)
		row("  lateness, 99th percentile", func(f figures) float64 { return ms(f.P99) }, " ms", ms(want.Late))
		row("  lateness, longest", func(f figures) float64 { return ms(f.Max) }, " ms", 0)
		row("  all servers proved after the start", func(f figures) float64 { return ms(f.Ready) }, " ms", 0)
		row("  failed probes", func(f figures) float64 { return float64(f.Failed) }, "", 0)
	}
}

func (t *table) note(format string, args ...any) { fmt.Printf(format+"\n", args...) }
