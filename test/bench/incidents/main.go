// Command incidents plays the same incidents against one server without a cluster, keepalived, Pacemaker and Haven, in
// the lab with a real systemd. It reports for how many seconds a client was without service. It needs root, and runs
// at the top of the repository.
//
//	incidents [-only REGEXP] [-setups REGEXP] [-runs 3] [-at-once 8] [-deadtime TIME] [-write]
//
// Each setup gets a new site for each run. The sites of several incidents are built together, and then play side by
// side, so that no site is built while another one measures. The journals are saved in bin/incidents-logs.
//
// The incidents of NFS need real kernels. bin/chaos-nfs plays them afterwards in the kernel lab, one site at a time.
//
// docs/internals/incidents.md lists the incidents, and test/bench/README.md explains the method.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"haven/test/bench/published"
	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
)

var (
	only       = flag.String("only", "", "a regular expression: only these incidents")
	onlySetups = flag.String("setups", "", "a regular expression: only these of single, keepalived, pacemaker-clone, haven-everywhere, pacemaker and haven")
	runs       = flag.Int("runs", publishedRuns, "how often each incident of nginx is played; a cell is the median")
	atOnce     = flag.Int("at-once", 8, "how many incidents are played at a time; each needs about 1 GiB of memory")
	deadtime   = flag.String("deadtime", "", "Haven's deadtime in the incidents of NFS, if the emulator is too slow for the default")
	write      = flag.Bool("write", false, "update the rows that were measured in "+published.Page+", and its chart")
)

const (
	// publishedRuns is the number of runs that the published tables and the chart state.
	publishedRuns = 3
	// settleTime lets the work of the set-up end, such as Haven's first rehearsal.
	settleTime = 10 * time.Second
	// stagger separates the beginnings of two incidents, so that their failovers do not compete for the processors.
	stagger = 1700 * time.Millisecond
)

func main() {
	flag.Parse()
	os.Exit(campaign.Main("incidents", run))
}

func run(ctx context.Context) error {
	incidentPattern, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	setupPattern, err := regexp.Compile(*onlySetups)
	if err != nil {
		return fmt.Errorf("-setups: %w", err)
	}
	chosenIncidents := choose(incidents, incidentPattern, func(i incident) string { return i.name })
	chosenSetups := choose(setups, setupPattern, func(s setup) string { return s.name })
	hasNginx := len(chosenIncidents) > 0 && len(chosenSetups) > 0
	nfsCells := chooseNFS(incidentPattern, setupPattern)
	if !hasNginx && len(nfsCells) == 0 {
		return fmt.Errorf("-only %q and -setups %q choose nothing: docs/internals/incidents.md lists the incidents", *only, *onlySetups)
	}
	if hasNginx && *write && (len(chosenSetups) < len(setups) || *runs != publishedRuns) {
		return fmt.Errorf("-write needs all setups and %d runs for the incidents of nginx, so that the cells of a row are comparable", publishedRuns)
	}

	if hasNginx {
		err = playNginx(ctx, chosenIncidents, chosenSetups)
	}
	if len(nfsCells) > 0 && ctx.Err() == nil {
		err = errors.Join(err, playNFS(ctx, nfsCells))
	}
	return err
}

// playNginx plays incidents in the lab with a real systemd, and prints their table.
func playNginx(ctx context.Context, chosenIncidents []incident, chosenSetups []setup) error {
	unit, err := os.ReadFile("etc/systemd/havend.service")
	if err != nil {
		return err
	}
	programs := scenario.Programs{Havend: launcher("havend"), Haven: launcher("haven"), Unit: unit}

	all := measurements{}
	var failures []error
	for batch := range slices.Chunk(plan(chosenIncidents, *runs), max(*atOnce, 1)) {
		failures = append(failures, playBatch(ctx, batch, chosenSetups, programs, all))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}

	measured := all.medians(*runs)
	fmt.Print("\n" + measured.table())
	if *write {
		maps.DeleteFunc(measured, func(_ string, r row) bool { return !r.isComplete() })
		failures = append(failures, publish(measured))
	}
	return errors.Join(failures...)
}

// play is one run of an incident, which all setups go through at the same time.
type play struct {
	incident incident
	run      int // from 1
}

// plan returns the order of the plays. The runs of an incident are far apart, so that one disturbance of the machine
// does not affect them all. A batch takes as long as its longest window, so the long incidents are played together.
func plan(chosen []incident, runs int) []play {
	var plays []play
	for run := 1; run <= runs; run++ {
		for _, i := range chosen {
			plays = append(plays, play{incident: i, run: run})
		}
	}
	slices.SortStableFunc(plays, func(a, b play) int { return cmp.Compare(a.incident.window, b.incident.window) })
	return plays
}

// cell names an incident and a setup.
type cell struct{ incident, setup string }

// measurements has the outcome of each run.
type measurements map[cell][]outcome

// medians returns the cells for which all runs have been measured.
func (m measurements) medians(runs int) results {
	measured := results{}
	for c, outcomes := range m {
		if len(outcomes) == runs {
			measured.add(c.incident, c.setup, median(outcomes))
		}
	}
	return measured
}

// choose returns the items whose name matches a pattern.
func choose[T any](items []T, pattern *regexp.Regexp, name func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !pattern.MatchString(name(item)) })
}

// playBatch plays incidents side by side, and adds the outcomes to measured. A site that fails has no outcome, and does
// not stop the others.
func playBatch(ctx context.Context, batch []play, chosen []setup, programs scenario.Programs, measured measurements) error {
	var (
		built, played, ended sync.WaitGroup
		mu                   sync.Mutex
		failures             []error
	)
	fmt.Printf("%s building %d sites\n", time.Now().Format(time.TimeOnly), len(batch)*len(chosen))
	built.Add(len(batch) * len(chosen))
	played.Add(len(batch) * len(chosen))
	for position, p := range batch {
		for _, setup := range chosen {
			ended.Go(func() {
				s := &site{incident: p.incident, setup: setup, run: p.run}
				err := s.build(ctx, programs)
				built.Done()
				built.Wait()

				var result outcome
				if err == nil {
					result, err = s.measure(ctx, settleTime+time.Duration(position)*stagger)
				}
				played.Done()
				played.Wait()

				closeErr := s.close(ctx)
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					c := cell{incident: p.incident.name, setup: setup.name}
					measured[c] = append(measured[c], result)
				}
				if err := errors.Join(err, closeErr); err != nil {
					failures = append(failures, fmt.Errorf("%s with %s: %w", p.incident.name, setup.name, err))
				}
			})
		}
	}
	ended.Wait()
	return errors.Join(failures...)
}
