package simulation

import (
	"fmt"
	"runtime"
	"sync"
	"time"
)

// Campaign runs one simulated cluster for each of many seeds, several at once.
type Campaign struct {
	From, Seeds uint64
	Only        func(seed uint64) bool // which seeds count, such as HasVolume; nil: all
	Workers     int                    // parallel runs; zero: one per processor
	Shrink      int                    // how many runs a search for the shortest script may take; 0: none
	Stop        int                    // give up after so many failing seeds; 0: never
	// Print receives each violation with its script, and a progress line every
	// ten seconds. Calls do not overlap. It may be nil.
	Print func(string)
}

// Summary is the result of a campaign.
type Summary struct {
	Seeds, Failed int
	Liveness      int     // the failed seeds that have broken an invariant of liveness
	Hours         float64 // simulated
	Steps         uint64  // events given to cores
	Took          time.Duration
	First         *Violation // of the lowest failing seed
	Seed          uint64     // that seed
	Tally         Tally
}

// Rate returns the simulated hours per real minute.
func (s *Summary) Rate() float64 { return s.Hours / s.Took.Minutes() }

// String summarizes the campaign in one line.
func (s *Summary) String() string {
	return fmt.Sprintf("%d seeds, %d failed (%d safety, %d liveness), %.1f simulated hours in %s: %.0f simulated hours a minute",
		s.Seeds, s.Failed, s.Failed-s.Liveness, s.Liveness, s.Hours, s.Took.Round(100*time.Millisecond), s.Rate())
}

// Run plays Seeds seeds, starting at From, and returns when all have finished.
func (c *Campaign) Run() *Summary {
	type result struct {
		seed   uint64
		hours  float64
		steps  uint64
		broken *Violation
		script *Script
		tally  Tally
	}
	print := c.Print
	if print == nil {
		print = func(string) {}
	}
	todo := make(chan uint64)
	results := make(chan result)
	quit := make(chan struct{})
	workers := c.Workers
	if workers <= 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	var wait sync.WaitGroup
	for range workers {
		wait.Go(func() {
			for seed := range todo {
				opts := Options{Seed: seed, Noise: true, Codec: 16}
				script := Draw(seed)
				w := script.Run(opts)
				r := result{seed: seed, hours: w.Now().Hours(), steps: w.Steps(), broken: w.Violation(), script: script}
				r.tally = w.tally
				if r.broken != nil && c.Shrink > 0 {
					r.script = Shrink(script, opts, r.broken.Rule, c.Shrink)
				}
				results <- r
			}
		})
	}
	go func() {
		defer close(todo)
		seed := c.From
		for range c.Seeds {
			for c.Only != nil && !c.Only(seed) {
				seed++
			}
			select {
			case todo <- seed:
				seed++
			case <-quit:
				return
			}
		}
	}()
	go func() { wait.Wait(); close(results) }()

	begun := time.Now()
	printed := time.Now()
	t := &Summary{}
	for r := range results {
		t.Seeds++
		t.Hours += r.hours
		t.Steps += r.steps
		t.Tally.add(&r.tally)
		t.Took = time.Since(begun)
		if r.broken != nil {
			t.Failed++
			if r.broken.IsOfLiveness() {
				t.Liveness++
			}
			print(fmt.Sprintf("seed %d: %v\n%s", r.seed, r.broken, r.script))
			if t.First == nil || r.seed < t.Seed {
				t.First = r.broken
				t.Seed = r.seed
			}
			if t.Failed == c.Stop {
				close(quit)
			}
		}
		if time.Since(printed) > 10*time.Second {
			printed = time.Now()
			print(fmt.Sprintf("%d of %d seeds, %d failed, %.0f simulated hours, %.0f a minute",
				t.Seeds, c.Seeds, t.Failed, t.Hours, t.Rate()))
		}
	}
	t.Took = time.Since(begun)
	return t
}
