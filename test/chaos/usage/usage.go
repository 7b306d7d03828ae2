// Package usage looks for leaks. It samples what each daemon uses during a long workload of moves and applies, and
// judges whether every measure levels off. trend.go has the criterion.
package usage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/membership/store"
	"haven/test/chaos/site"
)

// measure is something that a daemon could leak.
type measure struct {
	name string
	// tolerance is the rise from one window to the next that counts as level. An hour has 1,000 moves in each.
	tolerance int
	// fills is set if bounded structures, such as the history, make it grow during the first thousand moves.
	fills bool
}

// Sizes are in KiB.
var (
	residentMemory = measure{"RSS KiB", 1024, true}
	liveHeap       = measure{"heap KiB", 128, true}
	descriptors    = measure{"fds", 0, false}
	goroutines     = measure{"goroutines", 0, false}
	threads        = measure{"threads", 2, false} // Go keeps every thread that a burst has needed
	processes      = measure{"processes", 0, false}
	storeSize      = measure{"store KiB", 256, true}
	stateSize      = measure{"/var/lib KiB", 64, true} // without the store
	runSize        = measure{"/run KiB", 128, true}
	fileCount      = measure{"files", 0, false} // in both directories

	measures = []measure{residentMemory, liveHeap, descriptors, goroutines, threads, processes, storeSize, stateSize, runSize, fileCount}
)

// usage is what one daemon uses at one time.
type usage map[measure]int

// snapshot is one sample of all daemons.
type snapshot struct {
	at             time.Duration
	moves, applies int
	byNode         map[string]usage
}

func heading() string {
	line := fmt.Sprintf("%8s %6s %7s %4s", "time", "moves", "applies", "node")
	for _, m := range measures {
		line += "  " + m.name
	}
	return line
}

// String returns a line for each daemon, in the columns of heading.
func (x snapshot) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(x.byNode)) {
		fmt.Fprintf(&b, "%8v %6d %7d %4s", x.at.Round(time.Second), x.moves, x.applies, name)
		for _, m := range measures {
			fmt.Fprintf(&b, "  %*d", len(m.name), x.byNode[name][m])
		}
		b.WriteString("\n")
	}
	return b.String()
}

// A run has about sampleCount samples, and prints every printEvery-th.
const (
	sampleCount = 120
	printEvery  = 10
)

// Log has the samples of one run. It is not safe for concurrent use.
type Log struct {
	// The workload counts here what it has done.
	Moves, Applies int

	begin   time.Time
	length  time.Duration
	samples []snapshot
}

// NewLog returns the log of a run that begins now, and has that length.
func NewLog(length time.Duration) *Log { return &Log{begin: time.Now(), length: length} }

// Sample measures the daemons of the machines if a sample is due.
func (l *Log) Sample(ctx context.Context, machines []*site.Machine) error {
	x := snapshot{at: time.Since(l.begin), moves: l.Moves, applies: l.Applies, byNode: map[string]usage{}}
	if due := l.length / sampleCount * time.Duration(len(l.samples)); x.at < due {
		return nil
	}
	for _, m := range machines {
		u, err := usageOf(ctx, m)
		if err != nil {
			return fmt.Errorf("sample the daemon on %s: %w", m, err)
		}
		x.byNode[m.Name()] = u
	}
	if len(l.samples) == 0 {
		fmt.Println(heading())
	}
	if len(l.samples)%printEvery == 0 {
		fmt.Print(x)
	}
	l.samples = append(l.samples, x)
	return nil
}

// String returns a table of all samples.
func (l *Log) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, heading())
	for _, x := range l.samples {
		fmt.Fprint(&b, x)
	}
	return b.String()
}

// Judge prints the result. It returns an error for each measure that grows, and if the workload was too slow.
func (l *Log) Judge() error {
	fmt.Printf("%d moves and %d applies in %v\n", l.Moves, l.Applies, time.Since(l.begin).Round(time.Second))
	filled := l.Moves >= minMoves && l.Applies >= minApplies
	return errors.Join(checkPace(l.Moves, l.Applies, l.length), judge(os.Stdout, l.samples, filled))
}

// metricsOf are the measures that the daemon exports, with the size of their unit.
var metricsOf = []struct {
	measure
	metric string
	unit   float64
}{
	{residentMemory, "process_resident_memory_bytes", 1024},
	{liveHeap, "go_gc_heap_live_bytes", 1024},
	{descriptors, "process_open_fds", 1},
	{goroutines, "go_goroutines", 1},
	{threads, "go_threads", 1},
}

func usageOf(ctx context.Context, machine *site.Machine) (usage, error) {
	daemon := machine.Dial()
	defer daemon.Close()
	// A heap profile forces two garbage collections, so the live heap is current, and has no buffers of a sync.Pool.
	if _, err := daemon.Profile(ctx, "heap", time.Second); err != nil {
		return nil, err
	}
	metrics, err := daemon.Metrics(ctx)
	if err != nil {
		return nil, err
	}
	u := usage{}
	for _, m := range metricsOf {
		value, err := MetricValue(metrics, m.metric)
		if err != nil {
			return nil, err
		}
		u[m.measure] = int(value / m.unit)
	}

	// All processes of the node count, so that orphans and zombies do too.
	u[processes] = len(machine.Processes())

	state, err := fileSizes(machine.Path(site.StateDir))
	if err != nil {
		return nil, err
	}
	run, err := fileSizes(machine.LivePath(site.RunDir))
	if err != nil {
		return nil, err
	}
	// bbolt doubles its file ahead of need, so a leak would show in its length only as a single step.
	stored, err := os.ReadFile(filepath.Join(machine.Path(site.StateDir), store.FileName))
	if err != nil {
		return nil, err
	}
	u[storeSize] = len(bytes.TrimRight(stored, "\x00")) / 1024
	u[stateSize] = (sum(state) - state[store.FileName]) / 1024
	u[runSize] = sum(run) / 1024
	u[fileCount] = len(state) + len(run)
	return u, nil
}

// MetricValue returns a metric without labels from Prometheus' text format.
func MetricValue(metrics, name string) (float64, error) {
	for line := range strings.Lines(metrics) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("the metric %s is missing", name)
}

// fileSizes returns the length of each entry below dir, by relative path.
func fileSizes(dir string) (map[string]int, error) {
	sizes := map[string]int{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := entry.Info(); err == nil { // a temporary file may be gone
			sizes[path] = int(info.Size())
		}
		return nil
	})
	return sizes, err
}

func sum(sizes map[string]int) (total int) {
	for _, size := range sizes {
		total += size
	}
	return total
}
