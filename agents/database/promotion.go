package database

import (
	"context"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// Promotion is the order to make a server writable.
type Promotion struct {
	// WaitFor is in effect from the first write; see Server.WaitFor.
	WaitFor []string
	// Forced lets the server drop what it has received and cannot apply. Otherwise that is an error.
	Forced bool
	// Commit is called once all is applied, just before the server can become writable. If Commit fails, the server
	// must stay read-only. A promotion that fails before Commit is withdrawn, so the former primary can return.
	Commit func() error
}

func (d *database) promote(ctx context.Context) error {
	task := d.assignment()
	server := d.server()
	if task.Duty != replication.Lead {
		return diag.New("the cluster has not selected this node's server as primary; use haven resource move")
	}
	if task.Provisional && d.mark() == markReadOnly {
		// Without the file, as on a full disk, the only consequence is that a failed promotion cannot be withdrawn.
		if err := d.unpromotedFile().Mark(nil); err == nil {
			d.reportUnpromoted(true)
		}
	}
	if d.jobLaunched() || d.readUnfinished() != nil {
		return diag.New("a copy or rewind of the data is incomplete")
	}

	s := d.probe(ctx)
	began := time.Now()
	for s.err != nil && time.Since(began) < failureGrace {
		if err := process.Pause(ctx, minBackoff); err != nil {
			break
		}
		s = d.probe(ctx)
	}
	switch {
	case s.err != nil:
		return s.err
	case s.stopped():
		return diag.New("the server exited after it was selected as primary")
	}

	if err := d.acceptRollback(ctx); err != nil {
		return err
	}
	d.stateMu.Lock()
	d.lastStop = stopUnknown
	d.stateMu.Unlock()
	if s.Role == replication.RolePrimary {
		if err := d.commitPromotion(); err != nil {
			return err
		}
		return server.WaitFor(ctx, task.WaitFor)
	}
	err := server.Promote(ctx, Promotion{WaitFor: task.WaitFor, Forced: task.Forced, Commit: d.commitPromotion})
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	d.promoted = promotionResult{at: time.Now()}
	if err == nil {
		d.promoted.serial = task.serial
	}
	return err
}

// promotionResult describes the last attempt to promote the server.
type promotionResult struct {
	at     time.Time // when it ended
	serial uint64    // of the assignment that it has applied; 0 if it has failed
}

// commitPromotion records that the server may accept writes from now on. It tells the cluster before it returns.
func (d *database) commitPromotion() error {
	d.reportUnpromoted(false)
	if err := d.unpromotedFile().Remove(); err != nil {
		return diag.Errorf("cannot record the promotion: %w", err)
	}
	return d.setMark(markWritable)
}

func (d *database) reportUnpromoted(unpromoted bool) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	if d.reported.Unpromoted == unpromoted {
		return
	}
	d.reported.Unpromoted = unpromoted
	d.host.Report(d.assigned.group, d.reported)
}

// unpromotedFile exists from the beginning of a promotion until the server may become writable. It survives a reboot,
// because the node may fail while its server applies a backlog. Only its presence proves anything.
func (d *database) unpromotedFile() nodefile.File { return d.durableFile("unpromoted") }

func (d *database) isUnpromoted() bool {
	exists, _ := d.unpromotedFile().Exists() // in doubt, the server may have accepted writes
	return exists
}
