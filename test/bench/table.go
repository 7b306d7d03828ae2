package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/test/lab"
	"haven/test/sample"
)

// table prints one line per measurement as soon as it is known.
type table struct{}

func newTable() *table {
	t := &table{}
	t.line("", "", "Haven", "", "keepalived", "", "", "")
	t.line("", "runs", "median", "worst", "median", "worst", "ratio", "wanted")
	return t
}

// limits holds what a row is compared with. Zero means no limit.
type limits struct {
	median, highest time.Duration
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
	if want.zero {
		text = "none "
	}
	highest := slices.Max(values)
	medianMissed := want.median > 0 && sample.Median(values) > want.median
	highestMissed := want.highest > 0 && highest > want.highest
	zeroMissed := want.zero && highest > 0
	return formatVerdict(text, medianMissed || highestMissed || zeroMissed)
}

// amounts prints a row of figures that have no target.
func (t *table) amounts(name, format string, values, keepalived []float64) {
	t.print(name, values, keepalived, format, "")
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
	var theirs, theirWorst, ratio string
	if len(keepalived) > 0 {
		theirs = show(sample.Median(keepalived))
		theirWorst = show(slices.Max(keepalived))
		if sample.Median(keepalived) > 0 {
			ratio = fmt.Sprintf("%.2f", sample.Median(values)/sample.Median(keepalived))
		}
	}
	t.line(name, len(values), show(sample.Median(values)), show(slices.Max(values)), theirs, theirWorst, ratio, verdict)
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
