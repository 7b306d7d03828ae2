package database

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"haven/cluster/replication"
	"haven/internal/atomicfile"
	"haven/internal/diag"
	"haven/internal/process"
)

// Promotion is the order to make a server writable.
type Promotion struct {
	// WaitFor is in effect from the first write; see Server.WaitFor.
	WaitFor []string
	// Forced lets the server drop what it has received and cannot apply. Otherwise that is an error.
	Forced bool
	// Commit is called once all is applied, just before the server can become writable. If it fails, the server must stay
	// read-only. A promotion that fails before that is withdrawn, so the former primary can return.
	Commit func() error
}

func (d *database) promote(ctx context.Context) error {
	task := d.assignment()
	server := d.server()
	if task.Duty != replication.Lead {
		return diag.New("the cluster has not selected this node's server as primary; use haven resource move")
	}
	if task.Unconfirmed && d.mark() == markReadOnly {
		d.setUnpromoted()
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
	d.promotedAt = time.Now()
	return err
}

// commitPromotion records that the server may accept writes from now on.
func (d *database) commitPromotion() error {
	if err := d.clearUnpromoted(); err != nil {
		return err
	}
	return d.setMark(markWritable)
}

// unpromotedFile exists from the beginning of a promotion until the server may become writable. It survives a reboot,
// because the node may fail while its server applies a backlog. Only its presence proves anything.
func (d *database) unpromotedFile() string {
	return filepath.Join(d.host.StateDir, d.name+".unpromoted")
}

func (d *database) isUnpromoted() bool {
	_, err := os.Stat(d.unpromotedFile())
	return err == nil
}

// setUnpromoted creates the file. Without it, as on a full disk, a failed promotion is only not withdrawn.
func (d *database) setUnpromoted() {
	if os.WriteFile(d.unpromotedFile(), nil, 0o600) == nil {
		d.reportUnpromoted(true)
	}
}

// clearUnpromoted removes the file durably, and tells the cluster before it returns.
func (d *database) clearUnpromoted() error {
	d.reportUnpromoted(false)
	if _, err := os.Stat(d.unpromotedFile()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	err := os.Remove(d.unpromotedFile())
	if err == nil {
		err = atomicfile.SyncDir(d.host.StateDir)
	}
	if err != nil {
		return diag.Errorf("cannot record the promotion: %w", err)
	}
	return nil
}

func (d *database) reportUnpromoted(unpromoted bool) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	if d.unpromoted == unpromoted {
		return
	}
	d.unpromoted = unpromoted
	d.reported.Unpromoted = unpromoted
	d.host.Report(d.assigned.group, d.reported)
}
