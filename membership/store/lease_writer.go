package store

import (
	"context"
	"log/slog"

	"haven/internal/clock"
)

// LeaseWriter writes the newest lease to a LeaseFile in the background.
type LeaseWriter struct {
	file   *LeaseFile
	log    *slog.Logger
	newest chan clock.Instant
}

// NewLeaseWriter returns a LeaseWriter that owns the file.
func NewLeaseWriter(file *LeaseFile, log *slog.Logger) *LeaseWriter {
	return &LeaseWriter{file: file, log: log, newest: make(chan clock.Instant, 1)}
}

// Put replaces the lease that has not been written yet. It never blocks, provided that only one goroutine calls it.
func (w *LeaseWriter) Put(until clock.Instant) {
	select {
	case <-w.newest:
	default:
	}
	w.newest <- until
}

// Run writes the leases until ctx ends, and then closes the file.
func (w *LeaseWriter) Run(ctx context.Context) {
	defer w.file.Close()
	warned := false // warn once: a lease arrives with every heartbeat
	for {
		select {
		case <-ctx.Done():
			return
		case until := <-w.newest:
			err := w.file.Write(until)
			if err != nil && !warned {
				w.log.Warn("cannot save this node's lease: if havend restarts, it will stop its groups", "error", err)
			}
			warned = err != nil
		}
	}
}
