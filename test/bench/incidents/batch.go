package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/test/lab/scenario"
)

// stagger separates the faults of two sites, so that their failovers and boots do not compete for the processors.
const stagger = 500 * time.Millisecond

// startDelay returns when a site begins, from the position of its play in the batch and that of its setup.
func startDelay(play, setup int) time.Duration {
	return time.Duration(play*len(setups)+setup) * stagger
}

// play is one run of an incident, which all setups go through side by side.
type play struct {
	incident incident
	run      int // from 1
}

// batch has the plays that share the machine. It is never empty.
type batch []play

// plan divides the plays into batches. The runs of an incident are far apart, so that one disturbance of the machine
// does not affect them all. A batch takes as long as its longest window, so the long incidents are played together.
func plan(chosen []incident, runs, atOnce int) []batch {
	var plays batch
	for run := 1; run <= runs; run++ {
		for _, i := range chosen {
			plays = append(plays, play{incident: i, run: run})
		}
	}
	slices.SortStableFunc(plays, func(a, b play) int { return cmp.Compare(b.incident.window, a.incident.window) })
	return slices.Collect(slices.Chunk(plays, atOnce))
}

func (b batch) incidents() []incident {
	var list []incident
	for _, p := range b {
		isListed := slices.ContainsFunc(list, func(i incident) bool { return i.name == p.incident.name })
		if !isListed {
			list = append(list, p.incident)
		}
	}
	return list
}

// control returns an incident without a fault that lasts as long as the batch. A lone server plays it, so that noise
// shows even in a batch whose incidents all harm a lone server.
func (b batch) control() incident {
	var end time.Duration
	for position, p := range b {
		end = max(end, startDelay(position, len(setups)-1)+p.incident.window)
	}
	return incident{name: "control", window: end, sparesSingle: true}
}

// checkNoise returns an error if the outcomes of the batch must not be used, because a lone server has lost time where
// it should lose none. The cause is then the machine, which all sites of the batch share.
func (b batch) checkNoise(outcomes results) error {
	control := b.control()
	if len(outcomes[control.name][single.name]) == 0 {
		return errors.New("the results of a batch are discarded, because its control has none, and so its noise is unknown")
	}
	var losses []string
	for _, i := range append(b.incidents(), control) {
		for _, o := range outcomes[i.name][single.name] {
			if i.sparesSingle && o.downtime != (downtime{}) {
				losses = append(losses, fmt.Sprintf("%s s in %s", max(o.Requests, o.Connection), i.name))
			}
		}
	}
	if len(losses) == 0 {
		return nil
	}
	return fmt.Errorf("the results of a batch are too noisy to publish: a lone server should lose nothing, but lost %s; "+
		"run nothing else on the machine, or lower AT_ONCE", strings.Join(losses, ", "))
}

// play plays the incidents and the control side by side. A site that fails has no outcome, and does not stop the
// others.
func (b batch) play(ctx context.Context, chosen []setup, programs scenario.Programs) (results, error) {
	sites := []*site{{incident: b.control(), setup: single, run: b[0].run}}
	for position, p := range b {
		for n, s := range chosen {
			sites = append(sites, &site{incident: p.incident, setup: s, run: p.run, delay: startDelay(position, n)})
		}
	}
	fmt.Printf("%s building %d sites\n", time.Now().Format(time.TimeOnly), len(sites))

	// Each phase ends for all sites before the next begins, so that only measurements run beside a measurement.
	failures := make([]error, len(sites))
	outcomes := make([]outcome, len(sites))
	closeFailures := make([]error, len(sites))
	forAll(sites, func(n int, s *site) { failures[n] = s.build(ctx, programs) })
	forAll(sites, func(n int, s *site) {
		if failures[n] == nil {
			outcomes[n], failures[n] = s.measure(ctx)
		}
	})
	forAll(sites, func(n int, s *site) { closeFailures[n] = s.close(ctx) })

	measured := results{}
	var named []error
	for n, s := range sites {
		if failures[n] == nil {
			measured.add(s.incident.name, s.setup.name, outcomes[n])
		}
		if err := errors.Join(failures[n], closeFailures[n]); err != nil {
			named = append(named, fmt.Errorf("%s with %s: %w", s.incident.name, s.setup.name, err))
		}
	}
	return measured, errors.Join(named...)
}

// forAll calls a function for all sites at the same time, and waits for the calls.
func forAll(sites []*site, call func(n int, s *site)) {
	var calls sync.WaitGroup
	for n, s := range sites {
		calls.Go(func() { call(n, s) })
	}
	calls.Wait()
}
