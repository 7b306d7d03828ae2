package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"haven/membership/store"
	"haven/test/lab/testcluster"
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
	for _, name := range members {
		fmt.Fprintf(&b, "%8v %6d %7d %4s", x.at.Round(time.Second), x.moves, x.applies, name)
		for _, m := range measures {
			fmt.Fprintf(&b, "  %*d", len(m.name), x.byNode[name][m])
		}
		b.WriteString("\n")
	}
	return b.String()
}

func (s *soak) takeSample(ctx context.Context) error {
	x := snapshot{at: time.Since(s.begin), moves: s.moves, applies: s.applies, byNode: map[string]usage{}}
	for _, name := range members {
		u, err := s.usageOf(ctx, name)
		if err != nil {
			return fmt.Errorf("sample the daemon on %s: %w", name, err)
		}
		x.byNode[name] = u
	}
	if len(s.samples)%printEvery == 0 {
		fmt.Print(x)
	}
	s.samples = append(s.samples, x)
	return nil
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

func (s *soak) usageOf(ctx context.Context, name string) (usage, error) {
	daemon := s.cluster.Client(name)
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
		value, err := metricValue(metrics, m.metric)
		if err != nil {
			return nil, err
		}
		u[m.measure] = int(value / m.unit)
	}

	// All processes of the node count, so that orphans and zombies do too.
	node := s.cluster.Lab.Node(name)
	pids, _ := filepath.Glob(rootOf(node) + "/proc/[0-9]*") // fails only for a bad pattern
	u[processes] = len(pids)

	state, err := fileSizes(testcluster.StateDir(node))
	if err != nil {
		return nil, err
	}
	run, err := fileSizes(filepath.Dir(s.cluster.Socket(name)))
	if err != nil {
		return nil, err
	}
	// bbolt doubles its file ahead of need, so a leak would show in its length only as a single step.
	stored, err := os.ReadFile(filepath.Join(testcluster.StateDir(node), store.FileName))
	if err != nil {
		return nil, err
	}
	u[storeSize] = len(bytes.TrimRight(stored, "\x00")) / 1024
	u[stateSize] = (sum(state) - state[store.FileName]) / 1024
	u[runSize] = sum(run) / 1024
	u[fileCount] = len(state) + len(run)
	return u, nil
}

// metricValue returns a metric without labels from Prometheus' text format.
func metricValue(metrics, name string) (float64, error) {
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
