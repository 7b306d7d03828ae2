package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"haven/test/bench/sample"
	"haven/test/lab"
)

// table prints one line per measurement as soon as it is known.
type table struct {
	ratios  map[string]ratio // by the full name of the row
	subject string           // of the last row that is not indented: its name up to the colon
}

func newTable() *table {
	t := &table{ratios: map[string]ratio{}}
	t.line("", "", "Haven", "", "keepalived", "", "", "")
	t.line("", "runs", "median", "worst", "median", "worst", "ratio", "wanted")
	return t
}

// limits holds what a row is compared with. Zero means no limit.
type limits struct {
	median, highest time.Duration
	ratio           float64         // of the medians
	zero            bool            // every value must be zero
	overlap         time.Duration   // how long two nodes may answer
	keepalived      []time.Duration // its values in the same measurement
}

// outages prints the observations. An outage no longer than a stall of the
// machine in the same run is shown, but does not violate want.none.
func (t *table) outages(name string, seen []observation, want limits) {
	var outages, overlaps, stalls []time.Duration
	for _, s := range seen {
		outages = append(outages, s.outage)
		overlaps = append(overlaps, s.overlap)
		stalls = append(stalls, s.stall)
	}
	both := limits{zero: want.overlap == 0, highest: want.overlap}

	excused := 0
	for _, s := range seen {
		if s.outage > 0 && s.stall > 0 && s.outage <= s.stall+lab.StallThreshold {
			excused++
		}
	}
	if want.zero && countPositive(outages) > excused {
		for _, s := range seen {
			if s.outage > 0 {
				t.note("  an outage of %v; the machine stood still for %v",
					s.outage.Round(time.Millisecond/10), s.stall.Round(time.Millisecond/10))
			}
		}
	}

	excuse := want.zero && excused > 0 && excused == countPositive(outages)
	want.zero = want.zero && !excuse
	t.row(name+": outage", outages, want)
	if excuse {
		t.note("  none ok: in all of these %d runs the machine itself stood still as long", excused)
	}
	t.row("  two nodes answered", overlaps, both)
	if countPositive(stalls) > 0 {
		t.row("  the machine stood still", stalls, limits{})
	}
}

func countPositive(values []time.Duration) (n int) {
	for _, v := range values {
		if v > 0 {
			n++
		}
	}
	return n
}

func (t *table) row(name string, values []time.Duration, want limits) {
	t.print(name, inMilliseconds(values), inMilliseconds(want.keepalived), "%.1f ms", want.verdict(values))
}

func (want limits) verdict(values []time.Duration) string {
	text := ""
	if want.median > 0 {
		text += fmt.Sprintf("median ≤ %v ", want.median)
	}
	if want.highest > 0 {
		text += fmt.Sprintf("worst ≤ %v ", want.highest)
	}
	ratioMissed := false
	if want.ratio > 0 && len(want.keepalived) > 0 {
		text += fmt.Sprintf("ratio ≤ %v ", want.ratio)
		ratioMissed = float64(sample.Median(values)) > want.ratio*float64(sample.Median(want.keepalived))
	}
	if want.zero {
		text = "none "
	}
	highest := slices.Max(values)
	medianMissed := want.median > 0 && sample.Median(values) > want.median
	highestMissed := want.highest > 0 && highest > want.highest
	zeroMissed := want.zero && highest > 0
	return formatVerdict(text, medianMissed || highestMissed || ratioMissed || zeroMissed)
}

func formatVerdict(wanted string, missed bool) string {
	switch {
	case wanted == "":
		return ""
	case missed:
		return wanted + "MISSED"
	}
	return wanted + "ok"
}

func (t *table) print(name string, values, keepalived []float64, format, verdict string) {
	show := func(v float64) string { return fmt.Sprintf(format, v) }
	fullName := t.qualify(name)
	var theirs, theirWorst, shownRatio string
	if len(keepalived) > 0 {
		theirs = show(sample.Median(keepalived))
		theirWorst = show(slices.Max(keepalived))
		if sample.Median(keepalived) > 0 {
			rounded := math.Round(100*sample.Median(values)/sample.Median(keepalived)) / 100
			t.ratios[fullName] = ratio{Ratio: rounded, Runs: len(values)}
			shownRatio = fmt.Sprintf("%.2f", rounded)
		}
	}
	t.line(name, len(values), show(sample.Median(values)), show(slices.Max(values)), theirs, theirWorst, shownRatio, verdict)
}

// qualify returns the full name of the next row. An indented row has the subject of the one above it.
func (t *table) qualify(name string) string {
	if detail, indented := strings.CutPrefix(name, "  "); indented {
		return t.subject + ": " + detail
	}
	t.subject, _, _ = strings.Cut(name, ":")
	return name
}

func (t *table) line(cells ...any) {
	fmt.Println(strings.TrimRight(fmt.Sprintf("%-58s %4v %10s %10s %11s %10s %6s  %s", cells...), " "))
}

func inMilliseconds(times []time.Duration) (values []float64) {
	for _, d := range times {
		values = append(values, d.Seconds()*1000)
	}
	return values
}

func (t *table) note(format string, args ...any) { fmt.Printf(format+"\n", args...) }

func milliseconds(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}
