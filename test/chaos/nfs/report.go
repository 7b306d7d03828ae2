package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/test/bench/published"
	"haven/test/bench/sample"
)

// resultsFile has the published report, from which the tables of the benchmarks' page are made.
const resultsFile = "test/chaos/nfs/results.json"

// report has the figures that are published. In JSON its times are nanoseconds.
type report struct {
	Stalls map[string]stallSummary `json:"stalls"` // by manager.key
	Work   map[string]workSummary  `json:"work"`   // by the manager's name
}

func newReport() *report {
	return &report{Stalls: map[string]stallSummary{}, Work: map[string]workSummary{}}
}

// stallSummary has the medians of a row, on the real clock.
type stallSummary struct {
	Runs      int           `json:"runs"`
	Detection time.Duration `json:"detection"` // the timers that declare the owner dead
	Work      time.Duration `json:"work"`      // from then, or from the last write before a move, until the virtual IP is up
	Reconnect time.Duration `json:"reconnect"` // from then until a write succeeds
	Write     time.Duration `json:"write"`     // the whole stall of a write
	Grace     time.Duration `json:"grace"`     // how much longer a new open stalls, until idle clients renew their leases
}

func summarizeStalls(runs []measurement) stallSummary {
	median := func(figure func(measurement) time.Duration) time.Duration {
		return sample.Median(collect(runs, figure))
	}
	return stallSummary{
		Runs:      len(runs),
		Detection: median(measurement.detection),
		Work:      median(measurement.work),
		Reconnect: median(measurement.reconnect),
		Write:     median(writeStall),
		Grace:     median(measurement.grace),
	}
}

// workSummary describes a manager's restarts, on the instruction clock.
type workSummary struct {
	Runs    int           `json:"runs"`
	Working time.Duration `json:"working"` // the median
	Worst   time.Duration `json:"worst"`   // the longest time of working
	Waiting time.Duration `json:"waiting"` // the median
}

func summarizeRestarts(restarts []restart) workSummary {
	var working, waiting []time.Duration
	for _, r := range restarts {
		working = append(working, r.working)
		waiting = append(waiting, r.waiting)
	}
	return workSummary{Runs: len(restarts), Working: sample.Median(working), Worst: slices.Max(working), Waiting: sample.Median(waiting)}
}

// save replaces the published rows with those of this report, if -write is set.
func (r *report) save(o options) error {
	if !o.write {
		return nil
	}
	all, err := published.Read[report](resultsFile)
	if err != nil {
		return err
	}
	maps.Copy(all.Stalls, r.Stalls)
	maps.Copy(all.Work, r.Work)
	return published.Write(resultsFile, all, all.tables())
}

func (r *report) tables() published.Tables {
	return published.Tables{
		"make -C test bench-nfs WRITE=1":                r.stallTable(),
		"make -C test bench-nfs WRITE=1 ONLY='.*/work'": r.workTable(),
	}
}

func (r *report) stallTable() string {
	var b strings.Builder
	b.WriteString("| median, on emulated machines | runs | detection (timers) | emulated work | reconnect | " +
		"stall of a write | extra wait of a new open (timers) |\n")
	b.WriteString("|---|--:|--:|--:|--:|--:|--:|\n")
	for _, m := range managers {
		for _, row := range m.rows() {
			s, measured := r.Stalls[m.key(row)]
			if !measured {
				fmt.Fprintf(&b, "| `%s` | %s | | | | | |\n", m.key(row), published.NotMeasured)
				continue
			}
			fmt.Fprintf(&b, "| `%s` | %d | %.1f s | %.1f s | %.1f s | %.1f s | %.1f s |\n", m.key(row), s.Runs,
				s.Detection.Seconds(), s.Work.Seconds(), s.Reconnect.Seconds(), s.Write.Seconds(), s.Grace.Seconds())
		}
	}
	return b.String()
}

func (r *report) workTable() string {
	var b strings.Builder
	b.WriteString("| a stop and a start, on the emulator's instruction clock | runs | working: median | worst | waiting: median |\n")
	b.WriteString("|---|--:|--:|--:|--:|\n")
	for _, n := range loneNodes {
		w, measured := r.Work[n.manager]
		if !measured {
			fmt.Fprintf(&b, "| %s | %s | | | |\n", n.manager, published.NotMeasured)
			continue
		}
		fmt.Fprintf(&b, "| %s | %d | %.2f s | %.2f s | %.2f s |\n", n.manager, w.Runs, w.Working.Seconds(), w.Worst.Seconds(), w.Waiting.Seconds())
	}
	return b.String()
}
