package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/test/bench/nfsincident"
	"haven/test/chaos/campaign"
)

const (
	// patience is the longest time between two successes that counts as service. It allows for emulated machines.
	patience = 2 * time.Second
	// steadyTime ends an incident early: after service for that long without a gap, the server is back for good.
	steadyTime = 15 * time.Second
)

// observer is the client of an incident. Unlike the other probes it continues after an error. It is safe for
// concurrent use.
type observer struct {
	mu        sync.Mutex
	successes []time.Time
	lastError time.Time
}

// observe starts an observer, which works until ctx ends.
func (s *site) observe(ctx context.Context, c *client) *observer {
	o := &observer{}
	go func() { s.fail(o.work(ctx, c, s.log)) }()
	return o
}

func (o *observer) work(ctx context.Context, c *client, log *campaign.Log) error {
	written, err := c.open("written", unix.O_RDWR)
	if err != nil {
		return err
	}
	for number := uint64(1); ; number++ {
		err := written.write(number)
		if err == nil {
			err = c.create(number)
		}
		if err != nil {
			log.Printf("%v", err)
		}
		o.record(time.Now(), err)
		if err := process.Pause(ctx, probeInterval); err != nil {
			return err
		}
	}
}

func (o *observer) record(now time.Time, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.lastError = now
		return
	}
	o.successes = append(o.successes, now)
}

// judge returns the result of the time from begin to end, and for how long the service has then had no gap. A gap counts
// as a whole, if it is longer than patience.
func (o *observer) judge(begin, end time.Time) (result nfsincident.Result, steady time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	result.SawErrors = o.lastError.After(begin)
	previous := begin
	for _, success := range o.successes {
		if success.Before(begin) || success.After(end) {
			continue
		}
		gap := success.Sub(previous)
		if gap > patience {
			result.Lost += gap
			steady = 0
		} else {
			steady += gap
		}
		previous = success
	}

	lastGap := end.Sub(previous)
	if lastGap > patience {
		result.Lost += lastGap
		result.NeedsOperator = true
		steady = 0
	}
	return result, steady
}

// measure waits until the client is served, and injects a fault. It returns when the service is back for good, or at the
// end of the window.
func (o *observer) measure(ctx context.Context, s *site, inject func() error) (result nfsincident.Result, err error) {
	ready := time.Now()
	err = s.await(ctx, func() error {
		if _, steady := o.judge(ready, time.Now()); steady < quietTime {
			return fmt.Errorf("before the fault, the client has not been served for %v without a gap", quietTime)
		}
		return nil
	})
	if err != nil {
		return result, err
	}
	if err := inject(); err != nil {
		return result, err
	}

	begin := time.Now()
	var steady time.Duration
	for elapsed := time.Second; elapsed <= nfsincident.Window && steady < steadyTime; elapsed += time.Second {
		end := begin.Add(elapsed)
		if process.Pause(ctx, time.Until(end)) != nil {
			return result, context.Cause(ctx)
		}
		result, steady = o.judge(begin, end)
	}
	return result, nil
}
