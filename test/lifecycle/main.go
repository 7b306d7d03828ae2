// Command lifecycle is a chaos test of cluster administration. It subjects real daemons in the namespaces
// lab to months' worth of operator commands and machine faults, and checks that the status is truthful.
//
//	lifecycle [-for 30m] [-seed N] [-steps N] [-clusters N] [-only STEP,…] [-out DIR]
//	lifecycle -mutants REGEXP
//
// A seed determines the shape of a cluster and its rounds. A round is one step of steps.go, or two
// at once, and may be interrupted by a kill or a power cut. The audit follows each round:
//
//   - While a node does not say OK, the commands after `do:` are run. They must bring it back.
//   - When all nodes say OK, every group must serve. Then one node loses power, and every group must
//     serve again within the time that `haven what-if` has named; or all machines are rebooted.
//   - No group has two owners at any time.
//
// A fault stays for as long as the status says OK. Real processes do not repeat their timing
// exactly, so replay a failed seed a few times.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"haven/test/lab"
)

func main() {
	if filepath.Base(os.Args[0]) == serviceName {
		fmt.Fprintln(os.Stderr, serve(os.Args[1:]))
		os.Exit(1)
	}
	lab.Main(func() int {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		if err := run(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "lifecycle:", err)
			return 1
		}
		return 0
	})
}

// maxFailures is the number of failed clusters that ends a run.
const maxFailures = 3

// defaultRounds is the number of rounds per cluster without -steps.
const defaultRounds = 30

// campaign is what all clusters of a run have in common.
type campaign struct {
	bin      string // the directory with havend and haven
	out      string // where the logs of a failed cluster go; empty: a failure is expected, and no logs are kept
	steps    []step
	rounds   int
	deadline time.Time // no round begins later

	mu     sync.Mutex
	counts map[string]int
}

func run(ctx context.Context) error {
	c := &campaign{counts: map[string]int{}}
	flag.StringVar(&c.bin, "bin", "bin", "the directory with havend and haven")
	flag.StringVar(&c.out, "out", os.TempDir(), "where the logs of a failed cluster are kept")
	flag.IntVar(&c.rounds, "steps", 0, "play this many rounds of one seed, however long they take")
	length := flag.Duration("for", 30*time.Minute, "how long")
	seed := flag.Uint64("seed", 0, "the first seed; 0: random")
	clusters := flag.Int("clusters", 3, "how many clusters live side by side")
	only := flag.String("only", "", "only these steps, with commas between them")
	mutated := flag.String("mutants", "", "take out the fixes of mutants.go that match this, and expect a complaint for each")
	flag.Parse()

	err := lab.Available()
	if err != nil {
		return err
	}
	if *mutated != "" {
		return tryMutants(ctx, *mutated)
	}
	c.steps, err = chooseSteps(*only)
	if err != nil {
		return err
	}
	if *seed == 0 {
		*seed = rand.Uint64N(1e6) + 1
	}

	if c.rounds > 0 {
		c.deadline = time.Now().Add(24 * time.Hour)
		err = c.runCluster(ctx, *seed)
	} else {
		c.rounds = defaultRounds
		c.deadline = time.Now().Add(*length)
		err = c.runClusters(ctx, *seed, *clusters)
	}
	for _, what := range slices.Sorted(maps.Keys(c.counts)) {
		fmt.Printf("%6d  %s\n", c.counts[what], what)
	}
	if err == nil {
		fmt.Println("every audit passed")
	}
	return err
}

// runClusters plays consecutive seeds until the time is up, several at a time.
func (c *campaign) runClusters(ctx context.Context, first uint64, clusters int) error {
	var failed atomic.Int32
	var all sync.WaitGroup
	failures := make([]error, clusters)
	shouldContinue := func() bool {
		return time.Now().Before(c.deadline) && failed.Load() < maxFailures && ctx.Err() == nil
	}
	for i := range clusters {
		all.Go(func() {
			for seed := first + uint64(i); shouldContinue(); seed += uint64(clusters) {
				if err := c.runCluster(ctx, seed); err != nil {
					failures[i] = errors.Join(failures[i], err)
					failed.Add(1)
				}
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

// runCluster runs the rounds of one cluster. If an audit fails, it prints the steps and the ends of the logs.
func (c *campaign) runCluster(ctx context.Context, seed uint64) error {
	l, err := newHarness(ctx, c, seed)
	if err != nil {
		return fmt.Errorf("seed %d: build the lab: %w", seed, err)
	}
	defer l.close()

	for l.round < c.rounds && time.Now().Before(c.deadline) && err == nil {
		l.round++
		err = l.playRound()
	}
	if cause := context.Cause(l.ctx); cause != nil {
		err = cause
	}
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}

	l.logf("COMPLAINT: %v", err)
	if c.out == "" {
		return err
	}
	file := filepath.Join(c.out, fmt.Sprintf("haven-life-%d.log", seed))
	fmt.Printf("\n%s\n", l.report(40))
	if err := os.WriteFile(file, []byte(l.report(5000)), 0o644); err != nil {
		l.logf("the logs could not be kept: %v", err)
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return fmt.Errorf("seed %d: %s\n  the logs are in %s; again: make chaos-life SEED=%[1]d STEPS=%[4]d",
		seed, first, file, l.round)
}

// count increments a counter of the final summary.
func (c *campaign) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what]++
}
