// Command incidents plays the same incidents against one server without a cluster, keepalived, Pacemaker and Haven, in
// the lab with a real systemd. It reports for how many seconds a client's new requests failed, and for how many its
// open connection was silent. It needs root, and runs at the top of the repository.
//
//	incidents [-only REGEXP] [-setups REGEXP] [-runs 3] [-at-once 2] [-deadtime TIME] [-write]
//
// Each setup gets a new site for each run. The sites of several incidents are built together, and then play side by
// side, so that no site is built while another one measures. The journals are saved in bin/incidents-logs.
//
// The incidents of NFS need real kernels. If -only chooses them, bin/chaos-nfs plays them afterwards in the kernel lab,
// one site at a time.
//
// docs/internals/incidents.md lists the incidents, and test/bench/README.md explains the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"haven/test/bench/published"
	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
)

var (
	only       = flag.String("only", "", "a regular expression: only these incidents; by default, all but those of NFS")
	onlySetups = flag.String("setups", "", "a regular expression: only these of single, keepalived, pacemaker-clone, haven-everywhere, pacemaker and haven")
	runs       = flag.Int("runs", 3, "how often each incident of nginx is played; a cell is the median")
	atOnce     = flag.Int("at-once", 2, "how many incidents are played at a time; each needs about 1 GiB of memory")
	deadtime   = flag.String("deadtime", "", "Haven's deadtime in the incidents of NFS, if the emulator is too slow for the default")
	write      = flag.Bool("write", false, "update the rows that were measured in "+published.Page+", and the totals in "+summaryPage)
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
	if *runs < 1 || *atOnce < 1 {
		return errors.New("-runs and -at-once must be at least 1")
	}
	if hasNginx && *write && len(chosenSetups) < len(setups) {
		return errors.New("-write needs all setups for the incidents of nginx, so that the cells of a row are comparable")
	}

	if hasNginx {
		err = playNginx(ctx, chosenIncidents, chosenSetups)
	}
	if len(nfsCells) > 0 && ctx.Err() == nil {
		err = errors.Join(err, playNFS(ctx, nfsCells))
	}
	return err
}

// playNginx plays incidents in the lab with a real systemd, and prints their tables. After an interrupt, it still
// reports the batches that have ended.
func playNginx(ctx context.Context, chosenIncidents []incident, chosenSetups []setup) error {
	unit, err := os.ReadFile("etc/systemd/havend.service")
	if err != nil {
		return err
	}
	programs := scenario.Programs{Havend: launcher("havend"), Haven: launcher("haven"), Unit: unit}

	measured := results{}
	var failures []error
	for _, b := range plan(chosenIncidents, *runs, *atOnce) {
		outcomes, err := b.play(ctx, chosenSetups, programs)
		if ctx.Err() != nil {
			failures = append(failures, context.Cause(ctx))
			break
		}
		noise := b.checkNoise(outcomes)
		if noise == nil {
			measured.addRuns(outcomes, b.incidents())
		} else {
			fmt.Println(noise)
		}
		failures = append(failures, err, noise)
	}

	if len(measured) > 0 {
		fmt.Print("\n" + measured.tables())
	}
	if complete := measured.complete(*runs); len(complete) > 0 {
		fmt.Print("\n" + complete.summary())
	}
	if *write {
		failures = append(failures, publish(measured.complete(*runs), *runs))
	}
	if missing := measured.missing(chosenIncidents, chosenSetups, *runs); len(missing) > 0 {
		failures = append(failures, fmt.Errorf("to play the incidents that lack a result, repeat the command with ONLY='^(%s)$'", strings.Join(missing, "|")))
	}
	return errors.Join(failures...)
}

// choose returns the items whose name matches a pattern.
func choose[T any](items []T, pattern *regexp.Regexp, name func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !pattern.MatchString(name(item)) })
}
