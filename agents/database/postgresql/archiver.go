package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/problem"
)

// An inherited backlog may begin with files that the former primary archived in its last seconds. Backup tools accept
// such a duplicate. But "test ! -f … && cp …" fails, and the archiver would retry that file forever. No exit code tells
// this from an outage of the archive, so Haven moves the file to the back of the queue and watches the others.

// refusalsOfDuplicate is how often in a row the archive must refuse an inherited file, and then accept another, until
// the file counts as a duplicate.
const refusalsOfDuplicate = 3

// slowArchiverGrace is how long a file may wait for the archiver until that is reported.
const slowArchiverGrace = 2 * time.Minute

// failingArchiverGrace applies instead while the archiver fails. Tests allow less.
var failingArchiverGrace = 20 * time.Second

// archiverState is pg_stat_archiver.
type archiverState struct {
	enabled    bool // the archiver is supposed to run
	pid        int  // 0: unknown, as before version 14
	archivedAt time.Time
	failedAt   time.Time
	failed     string // name of the file
}

func (c *session) archiverState(ctx context.Context) (archiverState, error) {
	r, err := c.row(ctx, `select
		current_setting('archive_mode') = 'always' or current_setting('archive_mode') = 'on' and not pg_is_in_recovery(),
		(select max(pid) from pg_stat_activity where backend_type = 'archiver'),
		(extract(epoch from last_archived_time) * 1e6)::bigint, (extract(epoch from last_failed_time) * 1e6)::bigint,
		last_failed_wal from pg_stat_archiver`)
	if err != nil {
		return archiverState{}, err
	}
	return archiverState{
		enabled:    r.isTrue(0),
		pid:        int(r.number(1)),
		archivedAt: time.UnixMicro(int64(r.number(2))),
		failedAt:   time.UnixMicro(int64(r.number(3))),
		failed:     r[4],
	}, nil
}

// inherited reports whether a file is of an earlier timeline, so that another primary may have archived it.
func (q archiveQueue) inherited(name string) bool { return name < fmt.Sprintf("%08X", q.timeline) }

// nextStatus returns the status and the count of refusals that an inherited file should have now. file is its status file.
func (q archiveQueue) nextStatus(file os.FileInfo, a archiverState) (status string, refusals int64) {
	status = filepath.Ext(file.Name())
	refusals = file.Size()
	failedSince := a.failedAt.After(file.ModTime())
	switch {
	case status == statusQueued && failedSince && a.failed == withoutStatus(file.Name()):
		return statusRefused, refusals + 1
	case status == statusQueued || !a.archivedAt.After(file.ModTime()):
		return status, refusals
	case failedSince && !q.inherited(a.failed): // the archive has refused a new file too, so the cause was an outage
		return statusQueued, 0
	case refusals < refusalsOfDuplicate:
		return statusQueued, refusals
	}
	return statusArchived, 0
}

// skipDuplicates keeps the inherited files that the archive already has from blocking a primary's archiver.
func (s *server) skipDuplicates(ctx context.Context, c *session, q archiveQueue) error {
	if !slices.ContainsFunc(q.files, q.inherited) {
		return nil
	}
	a, err := c.archiverState(ctx)
	if err != nil {
		return err
	}

	changed := false
	for _, file := range q.files {
		info, err := fileproxy.Stat(c.archiveStatusPath(file))
		if err != nil || !q.inherited(file) {
			continue // the file has just been archived
		}
		status, refusals := q.nextStatus(info, a)
		if status == filepath.Ext(file) {
			continue
		}
		name := withoutStatus(file)
		if status == statusArchived {
			s.confirmDuplicate(ctx, c, name)
		}
		if err := c.owner.RunAs(func() error { return c.setArchiveStatus(name, status, refusals) }); err != nil {
			return err
		}
		changed = true
	}
	if changed {
		return c.signal(a.pid, syscall.SIGUSR1) // otherwise the archiver sleeps for up to a minute
	}

	queued := func(file string) bool { return filepath.Ext(file) == statusQueued }
	if slices.ContainsFunc(q.files, queued) {
		return nil
	}
	// An idle server has no other file with which to test the archive. The commit makes the segment worth switching.
	_, commitErr := c.rows(ctx, "select pg_current_xact_id()")
	_, switchErr := c.rows(ctx, "select pg_switch_wal()")
	return errors.Join(commitErr, switchErr)
}

// inspectArchiver reports an archiver that fails or is far behind.
func inspectArchiver(ctx context.Context, c *session) ([]problem.Problem, error) {
	a, err := c.archiverState(ctx)
	if err != nil || !a.enabled {
		return nil, err
	}
	r, err := c.row(ctx, `select greatest(extract(epoch from now() - min(modification)) * 1000, 0)::bigint
		from pg_ls_archive_statusdir() where name like '%`+statusQueued+`' or name like '%`+statusRefused+`'`)
	if err != nil {
		return nil, err
	}
	waited := time.Duration(r.number(0)) * time.Millisecond

	const impact = "; backups cannot be rolled forward to the present, and unarchived WAL fills the disk"
	finding := problem.Problem{Code: replication.Advisory, Part: "archiver"}
	switch {
	case a.failedAt.After(a.archivedAt) && waited > failingArchiverGrace:
		finding.Headline = "WAL archiving is failing"
		finding.Cause = finding.Headline + impact
		finding.Output = diag.Output("the last attempt was for " + a.failed)
		finding.Fix = "fix archive_command or archive_library, or the archive itself; PostgreSQL's log has the error"
	case waited > slowArchiverGrace:
		finding.Headline = "WAL archiving is behind"
		finding.Cause = "WAL archiving is more than 2 minutes behind" + impact
		finding.Fix = "check that archive_command or archive_library is set, is not hung, and is fast enough for the write load"
	default:
		return nil, nil
	}
	return []problem.Problem{finding}, nil
}
