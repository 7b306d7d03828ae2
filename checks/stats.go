package checks

import (
	"math"
	"time"
)

// Stats holds an engine's counters since New.
type Stats struct {
	Targets int
	Running int    // probes in progress
	Waiting int    // probes that are due but wait for a slot
	Probes  uint64 // probes started, including retries
	Failed  uint64
	// Lateness is the delay between a probe's due time and its start.
	Lateness Histogram
}

// Since returns the counts between an earlier snapshot and s.
func (s Stats) Since(earlier Stats) Stats {
	s.Probes -= earlier.Probes
	s.Failed -= earlier.Failed
	s.Lateness.Sum -= earlier.Lateness.Sum
	for i := range s.Lateness.buckets {
		s.Lateness.buckets[i] -= earlier.Lateness.buckets[i]
	}
	return s
}

const (
	bucketsPerDoubling = 8 // buckets: each is 9 % wider than the one before
	firstBucketBound   = 100 * time.Microsecond
	buckets            = 20*bucketsPerDoubling + 1 // the last one begins at about 100 s
)

// Histogram counts durations from 100 µs to 100 s, with a resolution of 9 %.
type Histogram struct {
	Sum     time.Duration
	buckets [buckets]uint64
}

func (h *Histogram) add(d time.Duration) {
	d = max(d, 0)
	h.Sum += d
	h.buckets[bucket(d)]++
}

// bucket returns the first whose bound is not below d.
func bucket(d time.Duration) int {
	if d <= firstBucketBound {
		return 0
	}
	return min(int(math.Ceil(math.Log2(float64(d)/float64(firstBucketBound))*bucketsPerDoubling)), buckets-1)
}

// bound returns the longest time that counts in bucket i.
func bound(i int) time.Duration {
	return time.Duration(float64(firstBucketBound) * math.Exp2(float64(i)/bucketsPerDoubling))
}

// Count returns the number of samples.
func (h *Histogram) Count() (n uint64) {
	for _, b := range h.buckets {
		n += b
	}
	return n
}

// Quantile returns the q-quantile: 0.5 is the median, 1 the maximum. It
// returns 0 without samples.
func (h *Histogram) Quantile(q float64) time.Duration {
	total := h.Count()
	if total == 0 {
		return 0
	}
	rank := max(uint64(math.Ceil(q*float64(total))), 1)
	var seen uint64
	for i, b := range h.buckets {
		seen += b
		if seen >= rank {
			return bound(i)
		}
	}
	return bound(buckets - 1)
}

// Within returns the number of samples up to d, at the histogram's
// resolution.
func (h *Histogram) Within(d time.Duration) (n uint64) {
	for i, b := range h.buckets {
		if bound(i) > d {
			break
		}
		n += b
	}
	return n
}
