package database

import (
	"context"
	"time"

	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/process"
)

// LogReader is a Server with a log outside the journal.
type LogReader interface {
	// Crash returns the log's report of a crash since the server last began to accept writes. It returns
	// nothing if it cannot read the log.
	Crash(ctx context.Context) diag.Output
}

// readWithin returns what read returns, or nothing if that takes too long, as on a disk that hangs.
func readWithin[T any](ctx context.Context, limit time.Duration, read func(context.Context) T) T {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result, _ := blocking.Call(ctx, func(ctx context.Context) (T, error) { return read(ctx), nil })
	return result
}

// crashReportTimeout limits the search for the cause of a failure, because the failover waits for it.
const crashReportTimeout = 300 * time.Millisecond

var (
	errExited   = diag.New("the server has exited")
	errReadOnly = diag.New("the server is read-only: it has restarted, or somebody has demoted it")
)

// explain returns the cause of a symptom of the primary as far as systemd or the server's log knows it, and otherwise the
// symptom. PostgreSQL restarts by itself after one of its processes has crashed, and is then a standby.
func (d *database) explain(ctx context.Context, s observation, symptom error) error {
	if reader, ok := d.server().Server.(LogReader); ok {
		if crash := readWithin(ctx, crashReportTimeout, reader.Crash); crash != "" {
			return diag.Errorf("the server has crashed: %s", crash)
		}
	}
	if !s.stopped() && !s.mainExited() {
		return symptom
	}
	if ended := d.awaitEnd(ctx); ended != "" {
		return diag.Errorf("%w: %s", symptom, diag.Own(ended))
	}
	return symptom
}

// awaitEnd returns how the main process has ended, or "". The daemon often notices the end before systemd does.
func (d *database) awaitEnd(ctx context.Context) (ended string) {
	ctx, cancel := context.WithTimeout(ctx, crashReportTimeout)
	defer cancel()
	_, _ = process.Await(ctx, crashReportTimeout, func() (bool, error) { // after an error, the end is unknown
		p, err := d.unit.Processes(ctx)
		ended = p.Ended
		return p.Ended != "" || p.Any == 0, err // without any process, systemd has said all that it knows
	})
	return ended
}
