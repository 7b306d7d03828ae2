package usage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"haven/test/bench/sample"
)

// The criterion. A run is cut into five equal windows. In the first two the bounded structures fill: the history,
// the configuration versions, the raft log. Of each of the other three only the floor counts, its lowest sample.
// Garbage, a running check and a log that awaits compaction only add to a measure, whereas a leak lifts its floor.
//
// A measure grows if its floor rises by more than its tolerance twice in a row. A single step is no leak: the runtime
// starts another thread, or bbolt needs more pages once. But the last floor must not be twice the first.
const (
	windows       = 5
	warmUpWindows = 2
	// minWindow is the least number of samples in a window. With fewer, the floor is a matter of chance.
	minWindow = 8
)

// floors returns the lowest value of each window after the warm-up.
func floors(values []int) (lowest []int) {
	for i := warmUpWindows; i < windows; i++ {
		window := values[len(values)*i/windows : len(values)*(i+1)/windows]
		lowest = append(lowest, slices.Min(window))
	}
	return lowest
}

// grows reports whether the three floors of a measure show a leak.
func (m measure) grows(floors []int) bool {
	first, middle, last := floors[0], floors[1], floors[2]
	keepsRising := middle-first > m.tolerance && last-middle > m.tolerance
	hasDoubled := last > 2*first+m.tolerance
	return keepsRising || hasDoubled
}

// judge prints the floors of every measure, and returns an error for each that grows. Unless the run was long enough
// to have filled the bounded structures, the sizes are shown but not judged.
func judge(out io.Writer, samples []snapshot, filled bool) error {
	if len(samples) < windows*minWindow {
		return fmt.Errorf("%d samples are too few to show a trend: run for longer", len(samples))
	}

	table := sample.NewTable(out)
	defer table.Flush()
	fmt.Fprint(table, "\nlowest sample\t\tat 40-60 %\t60-80 %\t80-100 %\ttolerance\t\n")
	var leaks []error
	for _, m := range measures {
		for _, name := range slices.Sorted(maps.Keys(samples[0].byNode)) {
			var values []int
			for _, x := range samples {
				values = append(values, x.byNode[name][m])
			}
			lowest := floors(values)

			verdict := "level"
			switch {
			case m.fills && !filled:
				verdict = fmt.Sprintf("not judged: needs %d moves and %d applies", minMoves, minApplies)
			case m.grows(lowest):
				verdict = "GROWS"
				leaks = append(leaks, fmt.Errorf("%s on %s does not level off: %v", m.name, name, lowest))
			}
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\t%s\n", m.name, name, lowest[0], lowest[1], lowest[2], m.tolerance, verdict)
		}
	}
	return errors.Join(leaks...)
}

// These are the least numbers of moves and applies in an hour.
const (
	minMoves   = 3000
	minApplies = 500
)

// checkPace returns an error if a run of that length has had too few moves or applies.
func checkPace(moves, applies int, length time.Duration) error {
	wantMoves := int(minMoves * length.Hours())
	wantApplies := int(minApplies * length.Hours())
	if moves < wantMoves || applies < wantApplies {
		return fmt.Errorf("%d moves and %d applies in %v are too few: want at least %d and %d", moves, applies, length, wantMoves, wantApplies)
	}
	return nil
}
