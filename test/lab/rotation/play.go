package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// playFunc plays one scenario, and returns what it has printed.
type playFunc func(context.Context, entry) (output string, err error)

// playArguments returns the arguments of bin/play, as the lab's target in test/Makefile gives them.
func (e entry) playArguments() []string {
	isUpgradeFromRelease := filepath.Base(filepath.Dir(e.File)) == "upgrade"
	if e.lab == "systemd" && !isUpgradeFromRelease {
		return []string{"-lab", e.lab, "-next", "bin/next", e.File}
	}
	return []string{"-lab", e.lab, e.File}
}

// runPlay runs bin/play. Each scenario has a process of its own, because that of the namespaces lab cannot open the others.
func runPlay(ctx context.Context, e entry) (string, error) {
	// A scenario that hangs must not hold up the others for ever.
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bin/play", e.playArguments()...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it has to remove its lab
	cmd.WaitDelay = time.Minute
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// results prints and counts the outcomes of scenarios. It is safe for concurrent use.
type results struct {
	out io.Writer

	mu      sync.Mutex
	passed  int
	skipped int
	failed  []entry
}

// playSlice plays the scenarios in order, each once, until the context ends.
func playSlice(ctx context.Context, slice []entry, play playFunc, r *results) {
	labs := make(chan struct{}, labsAtOnce)
	var running sync.WaitGroup
	for _, e := range slice {
		isAlone := e.IsPlayedAlone(e.lab)
		if isAlone {
			running.Wait()
		}
		labs <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-labs }()
			r.play(ctx, e, play)
		})
		if isAlone {
			running.Wait()
		}
	}
	running.Wait()
}

func (r *results) play(ctx context.Context, e entry, play playFunc) {
	if e.Topology.MySQL && !hasMicromamba() {
		r.skip(e, "MySQL comes from conda-forge, and micromamba is not installed")
		return
	}
	begin := time.Now()
	output, err := play(ctx, e)
	took := time.Since(begin)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.passed++
		fmt.Fprintf(r.out, "--- PASS: %s in the %s lab (%.0fs)\n", e.File, e.lab, took.Seconds())
		return
	}
	r.failed = append(r.failed, e)
	fmt.Fprintf(r.out, "--- FAIL: %s in the %s lab (%.0fs): %v\n", e.File, e.lab, took.Seconds(), err)
	for line := range strings.Lines(output) {
		fmt.Fprint(r.out, "    ", line) // indented, or .ci/run would add its counts to ours
	}
}

// hasMicromamba looks for the only program of the labs that neither they nor scripts/test-deps install.
func hasMicromamba() bool {
	_, err := exec.LookPath("micromamba")
	return err == nil
}

func (r *results) skip(e entry, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped++
	fmt.Fprintf(r.out, "--- SKIP: %s: %s\n", e.File, reason)
}
