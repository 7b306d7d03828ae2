package server

import (
	"fmt"
	"sync"

	"haven/cluster/api"
	"haven/control"
)

// Journal keeps the newest notices; Persist and Restore carry them across restarts. Append never
// waits for a reader: one that falls too far behind gets a KindMissed record. A Journal is safe
// for concurrent use.
type Journal struct {
	mu     sync.Mutex
	ring   []control.Record // grows up to size
	size   int
	last   uint64        // Seq of the newest
	change chan struct{} // closed by the next Append

	index    uint64 // highest log index seen
	restored uint64 // Seq of the last restored record
}

// NewJournal makes a journal that keeps the newest n notices.
func NewJournal(n int) *Journal {
	return &Journal{size: max(n, 1), change: make(chan struct{})}
}

// Append adds a notice. It skips duplicates from the cluster's log, which a restarted daemon replays.
func (j *Journal) Append(n api.Notice) {
	n.Replayed = false
	j.mu.Lock()
	defer j.mu.Unlock()
	// A fork belongs to the log's history, although it is no entry and has no index.
	replicated := n.Index > 0 || n.Kind == api.NoticeForked
	if replicated && j.has(n) {
		return
	}
	j.last++
	j.index = max(j.index, n.Index)
	r := control.Record{Seq: j.last, Notice: n}
	if len(j.ring) < j.size {
		j.ring = append(j.ring, r)
	} else {
		j.ring[j.slot(j.last)] = r
	}
	close(j.change)
	j.change = make(chan struct{})
}

// Has reports whether the journal contains a notice from the cluster's log. It is fast for recent notices.
func (j *Journal) Has(n api.Notice) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.has(n)
}

func (j *Journal) has(n api.Notice) bool {
	if n.Index > j.index {
		return false
	}
	for seq := j.last; seq > j.last-uint64(len(j.ring)); seq-- {
		if r := &j.ring[j.slot(seq)]; r.Timestamp == n.Timestamp && r.Notice == n {
			return true
		}
	}
	return false
}

func (j *Journal) slot(seq uint64) int { return int((seq - 1) % uint64(j.size)) }

// Records returns the records kept, oldest first.
func (j *Journal) Records() []control.Record {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.records()
}

func (j *Journal) records() []control.Record {
	records := make([]control.Record, 0, len(j.ring))
	for seq := j.last - uint64(len(j.ring)) + 1; seq <= j.last; seq++ {
		records = append(records, j.ring[j.slot(seq)])
	}
	return records
}

// Subscribe starts reading after the record with Seq after. With 0, or a Seq not reached yet, it
// starts at the oldest record.
func (j *Journal) Subscribe(after uint64) *Subscription {
	j.mu.Lock()
	defer j.mu.Unlock()
	if after > j.last {
		after = 0
	}
	// Starting at the oldest record misses nothing.
	if after == 0 {
		after = j.last - uint64(len(j.ring))
	}
	return &Subscription{journal: j, seen: after}
}

// Subscription is one reader's place in a journal. It need not be
// closed. It is not safe for concurrent use.
type Subscription struct {
	journal *Journal
	seen    uint64
}

// poll returns the next record if there is one, and otherwise a channel that is closed when one arrives.
func (s *Subscription) poll() (control.Record, bool, <-chan struct{}) {
	j := s.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if s.seen >= j.last {
		return control.Record{}, false, j.change
	}
	if before := j.last - uint64(len(j.ring)); s.seen < before {
		missed := before - s.seen
		s.seen = before
		return control.Record{Seq: before,
			Timestamp: j.ring[j.slot(before+1)].Timestamp, Level: api.LevelWarn, Kind: control.KindMissed,
			Text: fmt.Sprintf("%d earlier events are no longer stored", missed)}, true, nil
	}
	s.seen++
	return j.ring[j.slot(s.seen)], true, nil
}
