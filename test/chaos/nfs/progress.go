package main

import (
	"fmt"
	"sort"
	"sync"
	"time"

	"haven/test/bench/sample"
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
	firstAfter := sort.Search(len(p.ends), func(i int) bool { return p.ends[i].After(since) })
	return sample.LongestGap(p.ends[max(firstAfter-1, 0):])
}
