package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// statistics collects the statistics of all clusters of a run.
type statistics struct {
	mu            sync.Mutex
	clusters      map[string]int             // by shape
	steps         map[string]int             // by kind
	outages       map[string][]time.Duration // by kind, of steps with that fault alone
	overlaps      map[string]time.Duration   // longest time with two owners, by requires and evidence
	heals         []time.Duration
	convergences  []time.Duration
	acked         int
	indeterminate int
	cleanups      int
	fencings      int
	resets        int
	files         int
	memory        int
}

func newStatistics() *statistics {
	return &statistics{
		clusters: map[string]int{},
		steps:    map[string]int{},
		outages:  map[string][]time.Duration{},
		overlaps: map[string]time.Duration{},
	}
}

func (t *statistics) addCluster(r *harness) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clusters[r.name]++
	t.acked += r.model.acked
	t.indeterminate += r.model.indeterminate
	t.cleanups += r.cleanups
	t.resets += r.resets
	for _, s := range r.lab.Power().Requests() {
		if s.Action == "off" {
			t.fencings++
		}
	}
}

func (t *statistics) addStep(kinds []string, outages []time.Duration, convergence time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range kinds {
		t.steps[k]++
	}
	if len(kinds) == 1 {
		t.outages[kinds[0]] = append(t.outages[kinds[0]], outages...)
	}
	t.convergences = append(t.convergences, convergence)
}

func (t *statistics) addOverlap(requires string, service bool, length time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := requires + ", address"
	if service {
		key = requires + ", service"
	}
	t.overlaps[key] = max(t.overlaps[key], length)
}

func (t *statistics) addHeal(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heals = append(t.heals, took)
}

func (t *statistics) addDaemonUsage(files, memory int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.files = max(t.files, files)
	t.memory = max(t.memory, memory)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func median(list []time.Duration) string {
	if len(list) == 0 {
		return ""
	}
	list = slices.Sorted(slices.Values(list))
	return seconds(list[len(list)/2])
}

func highest(list []time.Duration) string {
	if len(list) == 0 {
		return ""
	}
	return seconds(slices.Max(list))
}

func (t *statistics) print(out io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer w.Flush()

	var shapes []string
	for _, s := range slices.Sorted(maps.Keys(t.clusters)) {
		shapes = append(shapes, fmt.Sprintf("%d × %s", t.clusters[s], s))
	}
	fmt.Fprintf(w, "\nclusters\t%s\n", strings.Join(shapes, "; "))
	fmt.Fprintf(w, "\nwhat was done\ttimes\toutage of a group: median\thighest (where it was done alone)\n")
	for _, k := range slices.Sorted(maps.Keys(t.steps)) {
		fmt.Fprintf(w, "  %s\t%d\t%s\t%s\n", k, t.steps[k], median(t.outages[k]), highest(t.outages[k]))
	}

	fmt.Fprintf(w, "\nlongest time with two owners, splits of two nodes that take over included\n")
	for _, requires := range []string{"fencing", "quorum", "nothing"} {
		for _, what := range []string{"address", "service"} {
			fmt.Fprintf(w, "  requires %s, %s\t%s\n", requires, what, seconds(t.overlaps[requires+", "+what]))
		}
	}

	fmt.Fprintf(w, "\nfrom the heal of such a split to one address\t%d times\tmedian %s\thighest %s\n",
		len(t.heals), median(t.heals), highest(t.heals))
	fmt.Fprintf(w, "until the cluster had converged\t%d times\tmedian %s\thighest %s\n",
		len(t.convergences), median(t.convergences), highest(t.convergences))
	fmt.Fprintf(w, "orders acknowledged\t%d\t(%d refused or left open)\n", t.acked, t.indeterminate)
	fmt.Fprintf(w, "fencing requests\t%d\n", t.fencings)
	fmt.Fprintf(w, "resets by a watchdog\t%d\n", t.resets)
	fmt.Fprintf(w, "cleanups of failed groups\t%d\n", t.cleanups)
	fmt.Fprintf(w, "most open files of a daemon\t%d\n", t.files)
	fmt.Fprintf(w, "most memory of a daemon\t%d MiB\n", t.memory>>20)
}
