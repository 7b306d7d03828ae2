package main

import (
	"fmt"
	"sync"
	"time"
)

// progress records the successes of a repeated operation. It is safe for concurrent use.
type progress struct {
	name string

	mu        sync.Mutex
	lastBegin time.Time
	ends      []time.Time
}

// record notes that an operation has just succeeded.
func (p *progress) record(begin time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastBegin = begin
	p.ends = append(p.ends, time.Now())
}

func (p *progress) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ends)
}

// checkSince fails until an operation has both begun and succeeded after a time. One that began earlier may have been
// answered by the previous server.
func (p *progress) checkSince(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.lastBegin.After(since) {
		return fmt.Errorf("no progress: %s", p.name)
	}
	return nil
}

// stall returns the longest gap between two successes that has ended after a time, and its end.
func (p *progress) stall(since time.Time) (longest time.Duration, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := 1; i < len(p.ends); i++ {
		gap := p.ends[i].Sub(p.ends[i-1])
		if p.ends[i].After(since) && gap > longest {
			longest = gap
			end = p.ends[i]
		}
	}
	return longest, end
}
