// Command rotation plays the slice of the scenarios whose turn it is, for the step "scenarios" of .ci/run.
//
//	rotation [-list] [-slice N] [-except NAMES]
//
// It cuts the scenarios into slices of about ten minutes, and the newest commit chooses one. The cut follows from the
// text of the scenarios and not from a clock, so a commit plays the same ones on every machine. It runs at the top of
// the repository, as root, and needs what `make -C test lab-rotation` builds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "rotation:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	list := flag.Bool("list", false, "only list what would be played")
	number := flag.Int("slice", 0, "the slice, from 1; default: the one of the newest commit")
	except := flag.String("except", "", "the scenarios that other steps play, such as \"takeover upgrade/rolling\"")
	flag.Parse()

	entries, err := loadEntries("test/scenarios", strings.Fields(*except))
	if err != nil {
		return err
	}
	parts := cut(entries)
	if *number == 0 {
		turn, err := turnOfCommit(ctx, ".")
		if err != nil {
			return fmt.Errorf("find the slice of this commit: %w; name one, as in SLICE=1", err)
		}
		*number = sliceOfTurn(turn, len(parts))
	}
	if *number < 1 || *number > len(parts) {
		return fmt.Errorf("there is no slice %d; choose one from 1 to %d", *number, len(parts))
	}

	slice := parts[*number-1]
	fmt.Printf("Slice %d of %d has %d of %d scenarios, for about %.0f minutes:\n",
		*number, len(parts), len(slice), len(entries), totalCost(slice).Minutes())
	for _, e := range slice {
		fmt.Printf("  %-10s %4.0f s  %s\n", e.lab, e.Estimate(e.lab).Seconds(), e.File)
	}
	fmt.Printf("To play this slice: SLICE=%d .ci/run scenarios\n", *number)
	if *list {
		return nil
	}

	r := &results{out: os.Stdout}
	playSlice(ctx, slice, runPlay, r)
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	fmt.Printf("\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), r.skipped)
	if len(r.failed) == 0 {
		return nil
	}
	var commands strings.Builder
	for _, e := range r.failed {
		fmt.Fprintf(&commands, "\n  bin/play %s", strings.Join(e.playArguments(), " "))
	}
	return fmt.Errorf("slice %d has failed. To repeat only the failed scenarios:%s", *number, &commands)
}
