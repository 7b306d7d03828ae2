// Package campaign drives the programs that inject faults into real clusters: test/chaos, and its folders databases,
// nfs and oneserver. It has their flags, seeds, loop, log, statistics and failure report. A program supplies a [Cluster]
// and its faults.
//
// A seed determines a cluster and its faults. Real processes do not repeat their timing exactly, so replay a failed
// seed a few times.
package campaign

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Program describes the clusters of a run.
type Program struct {
	// Name is one word. It begins each line of the log, and names the directory for the logs.
	Name string
	// Open builds the cluster of a trial. It leaves nothing behind if it fails.
	Open func(context.Context, *Trial) (Cluster, error)
	// StepsPerCluster is the number of steps after which a run that is limited by time continues with the next seed.
	// With 0 the run has only one cluster.
	StepsPerCluster int
	// ReplayFlags are added to the command that replays a failure.
	ReplayFlags []string
}

// Cluster is a cluster under test. Its methods are called from one goroutine.
type Cluster interface {
	// Start returns when the cluster is ready for the first fault.
	Start(context.Context) error
	// Next chooses the fault of a step. Steps count from 1.
	Next(step int) Fault
	// Finish is the audit after the last step.
	Finish(context.Context) error
	// Logs returns what explains a failure, by file name. It must work in any state of the cluster.
	Logs(context.Context) map[string]string
	Close() error
}

// Fault is one step. Its methods are called in this order, up to the first error, which fails the cluster.
type Fault interface {
	// Name is the kind of the fault.
	Name() string
	// Inject injects the fault, and repairs it afterwards if that needs no advice from the cluster.
	Inject(context.Context) error
	// Converge waits until the cluster is healthy again. It may follow the cluster's advice.
	Converge(context.Context) error
	// Audit checks the guarantees.
	Audit(context.Context) error
}

// Trial is the test of one cluster.
type Trial struct {
	Seed  uint64
	Log   *Log
	Stats *Stats // shared by all trials of the run
	// Abort fails the trial from any goroutine. It cancels the context that the cluster and its faults get.
	Abort context.CancelCauseFunc
}

// maxFailures is the number of failed clusters that ends a run.
const maxFailures = 3

// Main calls run with a context that a signal cancels, prints its error, and returns the exit code.
func Main(name string, run func(context.Context) error) int {
	time.Local = time.UTC // as in the journals of the labs
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		return 1
	}
	return 0
}

// run is the state of one call of Run.
type run struct {
	Options
	program  Program
	stats    Stats
	deadline time.Time // no step begins later, unless Steps is set
}

// Run tests clusters until the time or the steps are used up, and prints the statistics. The error has each failure
// with the command that replays it.
func Run(ctx context.Context, o Options, p Program) error {
	begin := time.Now()
	r := &run{Options: o, program: p, deadline: begin.Add(o.Length)}
	var err error
	if o.Steps > 0 || p.StepsPerCluster == 0 {
		err = r.try(ctx, o.Seed, o.Steps)
	} else {
		err = r.trySeeds(ctx)
	}

	fmt.Print("\n" + r.stats.table(p.Name))
	if ctx.Err() != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	if err == nil {
		fmt.Printf("%s: every audit passed, in %.0f s\n", p.Name, time.Since(begin).Seconds())
	}
	return err
}

// trySeeds tests the clusters of consecutive seeds, several at a time.
func (r *run) trySeeds(ctx context.Context) error {
	var failed atomic.Int32
	shouldContinue := func() bool {
		return time.Now().Before(r.deadline) && failed.Load() < maxFailures && ctx.Err() == nil
	}

	clusters := max(r.Clusters, 1)
	failures := make([]error, clusters)
	var all sync.WaitGroup
	for i := range clusters {
		all.Go(func() {
			for seed := r.Seed + uint64(i); shouldContinue(); seed += uint64(clusters) {
				if err := r.try(ctx, seed, r.program.StepsPerCluster); err != nil {
					failures[i] = errors.Join(failures[i], err)
					failed.Add(1)
				}
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

// try tests one cluster for at most that many steps; 0 is no limit. An interrupt is no failure.
func (r *run) try(parent context.Context, seed uint64, steps int) error {
	ctx, abort := context.WithCancelCause(parent)
	defer abort(nil)
	name := fmt.Sprintf("%s-%d", r.program.Name, seed)
	t := &Trial{Seed: seed, Log: NewLog(name, r.Verbose), Stats: &r.stats, Abort: abort}

	cluster, err := r.program.Open(ctx, t)
	if err != nil {
		return fmt.Errorf("%s: build the cluster: %w", name, err)
	}
	played, err := r.play(ctx, t, cluster, steps)
	switch {
	case parent.Err() != nil:
		err = nil
	case ctx.Err() != nil: // any other error follows from this one
		err = fmt.Errorf("step %d: %w", r.Skip+played, context.Cause(ctx))
	}
	if err != nil {
		err = fmt.Errorf("%s, %w\n  replay: %s", name, err, r.replayCommand(seed, max(played, 1), r.program.ReplayFlags))
	}

	err = r.Report(ctx, t.Log, cluster.Logs, err)
	return errors.Join(err, cluster.Close())
}

// play is the loop. It returns the number of steps that it has begun.
func (r *run) play(ctx context.Context, t *Trial, cluster Cluster, steps int) (played int, err error) {
	if err := cluster.Start(ctx); err != nil {
		return 0, fmt.Errorf("before the first step: %w", err)
	}
	for steps == 0 || played < steps {
		timeIsUp := r.Steps == 0 && time.Now().After(r.deadline)
		if timeIsUp {
			break
		}
		played++
		step := r.Skip + played
		t.Log.setStep(step)
		fault := cluster.Next(step)
		if err := Play(ctx, fault); err != nil {
			return played, fmt.Errorf("step %d, %s: %w", step, fault.Name(), err)
		}
	}
	if err := cluster.Finish(ctx); err != nil {
		return played, fmt.Errorf("after the last step: %w", err)
	}
	return played, nil
}

// Play calls the methods of a fault in their order. Run does that for each step.
func Play(ctx context.Context, f Fault) error {
	for _, phase := range []func(context.Context) error{f.Inject, f.Converge, f.Audit} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}
