package transcript_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/test/core/transcript"
)

// compare takes transcripts whose lines are separated by "|".
func compare(before, after string) transcript.Change {
	return transcript.Compare(strings.ReplaceAll(before, "|", "\n"), strings.ReplaceAll(after, "|", "\n"))
}

func TestChangesOfTiming(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name, before, after string
		shift               time.Duration
	}{
		{"earlier", "+1.5s n2 is coordinator|+2.0s n2 starts web/ip", "+1.1s n2 is coordinator|+2.1s n2 starts web/ip", -400 * ms},
		{"much slower", "+1.5s n2 starts web/ip", "+31.5s n2 starts web/ip", 30 * time.Second},
		{"outage", "web was away for 900ms", "web was away for 1m0.9s", time.Minute},
		{"duration in the log", "   9.990 n2 late no heartbeat for 1s", "  10.010 n2 late no heartbeat for 1.2s", 200 * ms},
		{"repeated line", "+1.0s n1 boots|+5.0s n1 boots", "+1.0s n1 boots|+5.5s n1 boots", 500 * ms},
		{"swap of two nodes", "+1.0s n1 boots|+1.0s n2 boots", "+1.0s n2 boots|+1.1s n1 boots", 100 * ms},
		{"swap of two groups", "+1.0s n1 starts a/ip|+1.0s n2 starts b/ip", "+1.0s n2 starts b/ip|+1.0s n1 starts a/ip", 0},
		{"swap in the log", "1.000 n1 grant to n2|1.000 n2 grant to n2", "1.000 n2 grant to n2|1.001 n1 grant to n2", ms},
	} {
		if got := compare(c.before, c.after); got.Behavior || got.Shift != c.shift {
			t.Errorf("%s: got %+v, want only a shift of %v", c.name, got, c.shift)
		}
	}
}

func TestChangesOfBehavior(t *testing.T) {
	for _, c := range []struct {
		name, before, after string
		line                int
	}{
		{"another node", "run 5s|+1.0s n2 is coordinator", "run 5s|+1.0s n3 is coordinator", 2},
		{"added line", "+1.0s n1 boots", "+1.0s n1 boots|+2.0s n1 boots", 2},
		{"removed line", "+1.0s n1 boots|+1.0s n2 boots|web: n1", "+1.0s n2 boots|web: n1", 1},
		{"removed last line", "+1.0s n1 boots|+2.0s n2 boots", "+1.0s n1 boots", 2},
		{"timeout", "+1.0s n1 arms its watchdog, 5s", "+1.0s n1 arms its watchdog, 6s", 1},
		{"lost writes", "acknowledged up to 9, 0 lost", "acknowledged up to 9, 1 lost", 1},
		{"another block", "+1.0s n1 boots||run 1s", "|run 1s|+1.0s n1 boots", 1},
		{"order around a query", "+1.0s n1 boots|web: n1", "web: n1|+1.0s n1 boots", 1},
		{"order on one node", "+1.0s n1 stops a/fs|+1.0s n1 stops a/ip", "+1.0s n1 stops a/ip|+1.0s n1 stops a/fs", 1},
		{"start before a stop", "+1.0s n1 stops a/ip|+1.0s n2 starts a/ip", "+1.0s n2 starts a/ip|+1.0s n1 stops a/ip", 1},
		{"starts of one group", "+1.0s n1 starts a/db|+1.0s n2 starts a/db", "+1.0s n2 starts a/db|+1.0s n1 starts a/db", 1},
		{"cause and effect", "+1.0s n2 fences n1|+1.0s n1 loses power", "+1.0s n1 loses power|+1.0s n2 fences n1", 1},
		{"apart before", "+1.0s n1 boots|+2.0s n2 boots", "+1.0s n2 boots|+1.0s n1 boots", 1},
		{"apart afterwards", "+1.0s n1 boots|+1.0s n2 boots", "+1.0s n2 boots|+2.0s n1 boots", 1},
	} {
		if got := compare(c.before, c.after); !got.Behavior || got.Line != c.line {
			t.Errorf("%s: got %+v, want a change of behavior in line %d", c.name, got, c.line)
		}
	}
}

func TestReport(t *testing.T) {
	var report transcript.Report
	report.Add("same.txt", "web: n1\n", "web: n1\n")
	report.Add("moved.txt", "web: n1\n", "web: n2\n")
	report.Add("earlier.txt", "+1.5s n1 boots\n", "+1.1s n1 boots\n")
	report.Add("swapped.txt", "+1.0s n1 boots\n+1.0s n2 boots\n", "+1.0s n2 boots\n+1.0s n1 boots\n")
	report.Add("slower.txt", "web was away for 1s\n", "web was away for 13s\n")
	want := `Transcripts that differ only in their times, each with its largest shift: 3
   +12.000s  slower.txt:1: web was away for 13s
    -0.400s  earlier.txt:1: +1.1s n1 boots
         0s  swapped.txt
Transcripts whose behavior has changed, each with its first change: 1
  moved.txt:1: web: n2
`
	if diff := cmp.Diff(want, report.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
