package main

import (
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"haven/test/bench/sample"
	"haven/test/chaos/campaign"
)

// write is a write that a server has acknowledged. The server took it at some time between sent and acknowledged.
type write struct {
	number       int64
	to           string    // a node, or group
	opened       time.Time // when the client began to connect
	sent         time.Time
	acknowledged time.Time
	// previous is when the preceding write on the same connection was acknowledged. It is zero if that
	// write was refused, or if there was none.
	previous time.Time
}

// ledger has the acknowledged writes, in the order of their acknowledgements. It may be used concurrently.
type ledger struct {
	mu     sync.Mutex
	writes []write
}

// add records a write that has just been acknowledged, and returns the time.
func (l *ledger) add(w write) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.acknowledged = time.Now()
	l.writes = append(l.writes, w)
	return w.acknowledged
}

// forget removes the writes whose loss the operator has accepted.
func (l *ledger) forget(lost []write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = slices.DeleteFunc(slices.Clone(l.writes), func(w write) bool { return slices.Contains(lost, w) })
}

// since returns the writes that were acknowledged after a time. The caller must not change them.
func (l *ledger) since(t time.Time) []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(acknowledgedAfter(l.writes, t))
}

// acknowledgedAfter returns the writes that were acknowledged after t. writes must be sorted by that time.
func acknowledgedAfter(writes []write, t time.Time) []write {
	return writes[sort.Search(len(writes), func(i int) bool { return writes[i].acknowledged.After(t) }):]
}

// checkSinglePrimary reports two servers that took writes at once. A server that takes two writes in a row on one connection was
// a primary all the time between them. So no write to another server may lie wholly in that time. A write that
// merely waited for its answer meanwhile proves nothing: the server may have taken it before.
func checkSinglePrimary(writes []write) error {
	for i, w := range writes {
		if w.to == virtualIP || w.previous.IsZero() {
			continue
		}
		for _, other := range acknowledgedAfter(writes[:i], w.previous) {
			otherServer := other.to != virtualIP && other.to != w.to
			inBetween := other.sent.After(w.previous) && other.acknowledged.Before(w.sent)
			if otherServer && inBetween {
				return fmt.Errorf("two servers took writes at once: %s took row %d at %s, and %s took one before it (%s) and row %d after it (%s)",
					other.to, other.number, formatTime(other.acknowledged), w.to, formatTime(w.previous), w.number, formatTime(w.acknowledged))
			}
		}
	}
	return nil
}

// longestOutage is the longest time after begin, up to the last write, in which no write was acknowledged: through
// the group's address, or else at any node's own.
func longestOutage(writes []write, begin time.Time, viaVirtualIP bool) time.Duration {
	times := []time.Time{begin}
	for _, w := range writes {
		if (w.to == virtualIP) == viaVirtualIP {
			times = append(times, w.acknowledged)
		}
	}
	longest, _ := sample.LongestGap(times)
	return longest
}

func formatTime(t time.Time) string { return t.Format(campaign.TimeLayout) }
