package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"haven/test/bench/sample"
)

// The targets, as ratios of medians.
const (
	targetToPacemaker = 0.25 // of each of Haven's stalls to Pacemaker's
	targetToWrite     = 1.5  // of the stall of a new open to that of a write, if the other clients have nothing open
)

// figures are the lines for each row. The last is independent of when the client happens to retransmit.
var figures = []struct {
	name string
	of   func(measurement) time.Duration
}{
	{"a write", writeStall},
	{"a new open", openStall},
	{"until the virtual IP is up", func(m measurement) time.Duration { return m.write - m.reconnect() }},
}

func writeStall(m measurement) time.Duration { return m.write }

func openStall(m measurement) time.Duration { return m.open }

func (all results) print(out io.Writer) {
	table := sample.NewTable(out)
	defer table.Flush()
	fmt.Fprint(table, "\nthe client's stall\tHaven\t\tPacemaker\t\t\n\tmedian\tworst\tmedian\tworst\tratio\n")
	for _, r := range haven.rows() {
		printRow(table, r.String(), all[haven.key(r)], all[pacemaker.key(r)])
	}
	for _, r := range havenWithWatchdog.rows() {
		printRow(table, r.String()+", watchdog", all[havenWithWatchdog.key(r)], nil)
	}

	fmt.Fprint(table, "\na new open against a write\truns\tratio\n")
	for _, m := range managers {
		for _, r := range m.rows() {
			runs := all[m.key(r)]
			target := targetToWrite
			if r.lockedFile || m.name == pacemaker.name {
				target = math.Inf(1)
			}
			if len(runs) > 0 {
				fmt.Fprintf(table, "%s\t%d\t%s\n", m.key(r), len(runs), formatRatio(collect(runs, openStall), collect(runs, writeStall), target))
			}
		}
	}

	for _, m := range []manager{haven, havenWithWatchdog} {
		for _, f := range m.failovers {
			key := m.key(row{failover: f})
			printStages(table, key, all[key])
		}
	}
}

func printRow(table io.Writer, name string, ours, theirs []measurement) {
	if len(ours)+len(theirs) == 0 {
		return
	}
	for _, figure := range figures {
		a := collect(ours, figure.of)
		b := collect(theirs, figure.of)
		fmt.Fprintf(table, "%s: %s\t%s\t%s\t%s\n",
			name, figure.name, sample.MedianAndWorst(a), sample.MedianAndWorst(b), formatRatio(a, b, targetToPacemaker))
	}
}

func printStages(table io.Writer, name string, runs []measurement) {
	if len(runs) == 0 {
		return
	}
	fmt.Fprintf(table, "\n%s by stage\tmedian\tworst\n", name)
	var names []string
	for _, m := range runs {
		for _, s := range m.stages {
			if !slices.Contains(names, s.name) {
				names = append(names, s.name)
			}
		}
	}
	for _, name := range names {
		times := collect(runs, func(m measurement) time.Duration { return m.stageTime(name) })
		fmt.Fprintf(table, "%s\t%s\n", name, sample.MedianAndWorst(times))
	}
}

func collect(runs []measurement, figure func(measurement) time.Duration) (times []time.Duration) {
	for _, m := range runs {
		times = append(times, figure(m))
	}
	return times
}

func formatRatio(ours, theirs []time.Duration, target float64) string {
	if len(ours) == 0 || len(theirs) == 0 {
		return "-"
	}
	ratio := sample.Median(ours).Seconds() / sample.Median(theirs).Seconds()
	if ratio > target {
		return fmt.Sprintf("%.2f MISSED: the target is %.2f", ratio, target)
	}
	return fmt.Sprintf("%.2f", ratio)
}
