// Command incidents plays the same incidents against one server without a cluster, keepalived, Pacemaker and Haven, in
// the lab with a real systemd. It reports for how many seconds a client was without service. It needs root, and runs
// at the top of the repository.
//
//	incidents [-only REGEXP] [-setups REGEXP] [-at-once 10] [-deadtime TIME] [-write]
//
// Each setup gets a new site for each incident. The sites of several incidents are built together, and then play side
// by side, so that no site is built while another one measures. The journals are saved in bin/incidents-logs.
//
// The incidents of NFS need real kernels. bin/chaos-nfs plays them afterwards in the kernel lab, one site at a time.
//
// docs/internals/incidents.md lists the incidents, and docs/reference/performance.md explains the method.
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
	onlySetups = flag.String("setups", "", "a regular expression: only these of single, keepalived, pacemaker and haven")
	atOnce     = flag.Int("at-once", 10, "how many incidents are played at a time; each needs about 1 GiB of memory")
	deadtime   = flag.String("deadtime", "", "Haven's deadtime in the incidents of NFS, if the emulator is too slow for the default")
	write      = flag.Bool("write", false, "update the rows that were measured in "+published.Page+", and its chart")
)

const (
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
	if hasNginx && *write && len(chosenSetups) < len(setups) {
		return errors.New("-write needs all setups for the incidents of nginx, because a row compares figures of one run")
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
	programs, err := scenario.ReadPrograms("bin/havend", "bin/haven", "etc/systemd/havend.service")
	if err != nil {
		return err
	}

	// A batch takes as long as its longest window, so the long incidents share one.
	slices.SortStableFunc(chosenIncidents, func(a, b incident) int { return cmp.Compare(a.window, b.window) })
	measured := results{}
	var failures []error
	for batch := range slices.Chunk(chosenIncidents, max(*atOnce, 1)) {
		failures = append(failures, playBatch(ctx, batch, chosenSetups, programs, measured))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}

	fmt.Print("\n" + measured.table())
	if *write {
		maps.DeleteFunc(measured, func(_ string, r row) bool { return !r.isComplete() })
		failures = append(failures, publish(measured))
	}
	return errors.Join(failures...)
}

// choose returns the items whose name matches a pattern.
func choose[T any](items []T, pattern *regexp.Regexp, name func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !pattern.MatchString(name(item)) })
}

// playBatch plays incidents side by side, and adds the outcomes to measured. A site that fails has no outcome, and does
// not stop the others.
func playBatch(ctx context.Context, batch []incident, chosen []setup, programs scenario.Programs, measured results) error {
	var (
		built, played, ended sync.WaitGroup
		mu                   sync.Mutex
		failures             []error
	)
	fmt.Printf("%s building %d sites\n", time.Now().Format(time.TimeOnly), len(batch)*len(chosen))
	built.Add(len(batch) * len(chosen))
	played.Add(len(batch) * len(chosen))
	for position, incident := range batch {
		for _, setup := range chosen {
			ended.Go(func() {
				s := &site{incident: incident, setup: setup}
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
					measured.add(incident.name, setup.name, result)
				}
				if err := errors.Join(err, closeErr); err != nil {
					failures = append(failures, fmt.Errorf("%s with %s: %w", incident.name, setup.title, err))
				}
			})
		}
	}
	ended.Wait()
	return errors.Join(failures...)
}
