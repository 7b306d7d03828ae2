package cluster_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/core/promises/draw"
	"haven/test/core/simulation"
	"haven/test/core/transcript"
	"haven/test/support/machine"
)

var update = flag.Bool("update", false, "rewrite the expected output of the scripts in testdata, and list the changes")

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // worlds are small, so by default the collector would take a third of the time
	m.Run()
}

// Each script in testdata is a scenario with its expected output; see simulation.Play. A
// script that violates an invariant of the simulation fails even if its output matches.
// The codec would take 40 % of the time, so only every fifth message goes through it here.
func TestScripts(t *testing.T) {
	options := simulation.Options{Codec: 5}
	if !*update {
		playScripts(t, options, expectSame())
		return
	}
	var report transcript.Report
	t.Cleanup(func() { fmt.Print(report.String()) }) // after the parallel subtests
	playScripts(t, options, func(t *testing.T, file, before, after string) {
		if err := os.WriteFile(file, []byte(after), 0o644); err != nil {
			t.Fatal(err)
		}
		report.Add(filepath.Base(file), before, after)
	})
}

func TestEveryMessageSurvivesTheCodec(t *testing.T) {
	machine.Slow(t)
	playScripts(t, simulation.Options{}, expectSame())
}

// outputHandler receives the content of a script's file, and the same script with the output that it has now.
type outputHandler func(t *testing.T, file, before, after string)

func expectSame(compare ...cmp.Option) outputHandler {
	return func(t *testing.T, _, before, after string) {
		if diff := cmp.Diff(before, after, compare...); diff != "" {
			t.Errorf("output differs (-want +got; accept it with `go test -C cluster -run TestScripts -update`):\n%s", diff)
		}
	}
}

func playScripts(t *testing.T, options simulation.Options, handle outputHandler) {
	options.MaxWriteBurst = simulation.ScriptWriteBurst
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatal("there are no scripts in testdata")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			options := options
			if options.New == nil {
				options.New = watchingWaits(t)
				options.Gossip = true // as for a Core that is not wrapped
			}
			got, w := simulation.Play(string(text), options)
			if w.Violation() != nil {
				t.Errorf("%v", w.Violation())
			}
			handle(t, file, string(text), got)
		})
	}
}

// A Core caches its conclusions about groups. It must behave exactly like one without the
// cache; a difference means that an invalidation is missing.
//
// There is one legitimate difference. The wake-up for a deadline has a margin for clock drift, of 2 % of the remaining
// time, and a Core without the cache computes that margin anew in each step. So it may act a few milliseconds earlier.
// That can reorder two events, so not every seed suits this test.
func TestCacheDoesNotChangeBehaviour(t *testing.T) {
	for seed := uint64(1); seed <= 6; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			if seed > 1 {
				machine.Slow(t)
			}
			t.Parallel()
			trace := func(start simulation.NewCore) (lines []string) {
				trace := func(line string) { lines = append(lines, line) }
				opts := simulation.Options{Codec: 16, New: start, Trace: trace, Ignore: simulation.Invariants}
				simulation.Run(append(draw.Faults(seed), "settle"), opts)
				return lines
			}
			if diff := cmp.Diff(trace(uncached), trace(nil)); diff != "" {
				t.Errorf("the cache changes the trace (-uncached +cached):\n%s", diff)
			}
		})
	}
}

// uncached starts a Core without its cache.
func uncached(o protocol.Options, now clock.Instant) (simulation.Core, error) {
	core, err := cluster.New(o, now)
	if err == nil {
		core.DisableCaches()
	}
	return core, err
}

// The scripts reach rare states that the seeds of TestCacheDoesNotChangeBehaviour do not. The few milliseconds that are
// explained there may round a time to the next tenth of a second. In one script they reorder two packets, and so change
// all later random choices. That script must only keep the invariants.
func TestTranscriptsDoNotDependOnTheCache(t *testing.T) {
	machine.Slow(t)
	const reordered = "attack-26-replayed-lost-order.txt"
	compare := expectSame(cmp.Comparer(equalButForRounding))
	playScripts(t, simulation.Options{Codec: 16, New: uncached}, func(t *testing.T, file, before, after string) {
		if filepath.Base(file) != reordered {
			compare(t, file, before, after)
		}
	})
}

var eventTime = regexp.MustCompile(`(?m)^\+(\d+\.\d)s `)

// equalButForRounding reports whether two transcripts have the same lines, at times that differ by at most 0.1 s.
func equalButForRounding(a, b string) bool {
	if eventTime.ReplaceAllString(a, "") != eventTime.ReplaceAllString(b, "") {
		return false
	}
	return slices.EqualFunc(eventTime.FindAllStringSubmatch(a, -1), eventTime.FindAllStringSubmatch(b, -1), func(x, y []string) bool {
		first, _ := time.ParseDuration(x[1] + "s") // the pattern admits only numbers
		second, _ := time.ParseDuration(y[1] + "s")
		return (first - second).Abs() <= 100*time.Millisecond
	})
}
