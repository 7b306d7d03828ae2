package transcript

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Report collects the transcripts that were rewritten. The zero value is an empty report. It is safe for concurrent use.
type Report struct {
	mu    sync.Mutex
	files []rewritten
}

type rewritten struct {
	name string
	Change
}

// Add records a file with its content before and after it was rewritten, unless they are equal.
func (r *Report) Add(name, before, after string) {
	if before == after {
		return
	}
	change := Compare(before, after)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files = append(r.files, rewritten{name, change})
}

// String lists the transcripts that differ only in their times, with the largest shift first, and then those whose
// behavior has changed, which therefore stay on the screen.
func (r *Report) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.SortFunc(r.files, func(a, b rewritten) int {
		return cmp.Or(cmp.Compare(b.Shift.Abs(), a.Shift.Abs()), cmp.Compare(a.name, b.name))
	})
	var times, behavior []string
	for _, f := range r.files {
		place := fmt.Sprintf("%s:%d", f.name, f.Line)
		switch {
		case f.Behavior:
			behavior = append(behavior, fmt.Sprintf("  %s: %.80s\n", place, cmp.Or(f.Text, "(end of the block)")))
		case f.Shift == 0:
			times = append(times, fmt.Sprintf("  %9s  %s\n", "0s", f.name))
		default:
			times = append(times, fmt.Sprintf("  %+8.3fs  %s: %.60s\n", f.Shift.Seconds(), place, f.Text))
		}
	}
	return fmt.Sprintf("Transcripts that differ only in their times, each with its largest shift: %d\n%s", len(times), strings.Join(times, "")) +
		fmt.Sprintf("Transcripts whose behavior has changed, each with its first change: %d\n%s", len(behavior), strings.Join(behavior, ""))
}
