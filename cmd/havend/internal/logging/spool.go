package logging

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	spoolLength  = 4096        // writes that may wait
	flushTimeout = time.Second // how long the daemon's exit waits for the queued writes
)

// spool is a writer that never blocks. A goroutine passes the writes on, in order. If the reader
// is too slow, the newest are dropped. It is safe for concurrent use.
type spool struct {
	writes chan []byte // nil asks for a token in flushed
	gap    string      // format that reports a number of dropped writes; empty: they are not reported

	flushed chan struct{}

	mu      sync.Mutex
	dropped int
}

// NewSpool returns a writer to w. gap is the format, with one %d, of the line that reports dropped writes. If gap is
// empty, dropped writes are not reported.
func NewSpool(w io.Writer, gap string) *spool {
	s := &spool{writes: make(chan []byte, spoolLength), gap: gap, flushed: make(chan struct{}, 1)}
	go func() {
		for b := range s.writes {
			if b == nil {
				s.flushed <- struct{}{}
			} else {
				_, _ = w.Write(b) // there is nowhere to report an error
			}
		}
	}()
	return s
}

// Write queues a copy of b, or drops it. It never fails.
func (s *spool) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := bytes.Clone(b)
	if s.dropped > 0 && s.gap != "" {
		text = append(fmt.Appendf(nil, s.gap, s.dropped), b...)
	}
	select {
	case s.writes <- text:
		s.dropped = 0
	default:
		s.dropped++
	}
	return len(b), nil
}

// Flush waits until everything is passed on, at most for flushTimeout. Call it once.
func (s *spool) Flush() {
	go func() { s.writes <- nil }()
	select {
	case <-s.flushed:
	case <-time.After(flushTimeout):
	}
}
