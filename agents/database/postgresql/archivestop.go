package postgresql

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"haven/agents/database"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// A planned stop must not kill an archive command, which can leave half a file in the archive, and must tell the next
// primary exactly what has been archived, because a plain copy command refuses a duplicate.
//
// So a planned stop pauses the archiver first. After SIGTERM the archiver finishes its current file and starts no other
// (pgarch.c). If no shutdown follows, the archiver exits after a minute and the postmaster starts another.

// archiverTimeout is how long the archiver may take for its current file.
const archiverTimeout = 30 * time.Second

// archiverTitle matches the archiver's process title, with or without a cluster_name.
var archiverTitle = database.LazyRegexp(`^postgres: (\S+: )?archiver( +(archiving|last was|failed on) \S+)?[ \x00]*$`)

// findArchiver returns the archiver's process, if there is one. pid is 0 if pg_stat_activity does not show the
// archiver.
func (l *layout) findArchiver(pid int) (process.ID, bool) {
	if pid != 0 {
		return l.process(pid)
	}
	postmaster, err := l.postmaster()
	if err != nil {
		return process.ID{}, false
	}
	all, _ := process.List()
	for _, p := range all {
		if p.Parent != postmaster.PID {
			continue
		}
		title, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
		if archiverTitle().Match(title) {
			return p.ID, true
		}
	}
	return process.ID{}, false
}

// finishArchiving pauses a primary's archiver for a move, waits for its current file, and tells the replicas how far
// the archiver has come.
func (s *server) finishArchiving(ctx context.Context, c *session) error {
	a, err := c.archiverState(ctx)
	if err != nil || !a.enabled {
		return err
	}
	if a.pid != 0 && !s.isHungArchiver(a.pid) {
		if err := c.signal(a.pid, syscall.SIGTERM); err != nil {
			return err
		}
		busy := fmt.Sprintf("exists (select from pg_stat_activity where pid = %d and wait_event is distinct from 'ArchiverMain')", a.pid)
		idle, err := awaitFor(ctx, archiverTimeout, "the archiver", func() (bool, error) { return c.queryBool(ctx, "not "+busy) })
		if err != nil {
			return err
		}
		if !idle {
			s.hungArchiver.Store(int64(a.pid))
		}
	}
	return c.publishArchiveMark(ctx)
}

// isHungArchiver reports whether a move has already waited for this archiver in vain.
func (s *server) isHungArchiver(pid int) bool { return s.hungArchiver.Load() == int64(pid) }

// publishedMarkSQL is the beginning of the comment that publishArchiveMark writes. A dump takes the comment to other
// database systems, where the comment is not true.
const publishedMarkSQL = `'WAL of ' || (pg_control_system()).system_identifier || ' is archived before '`

// publishArchiveMark sends a primary's mark to the replicas through the WAL, as the comment on Haven's account. The
// replicas' own marks are up to two seconds old, and a move does not wait that long.
func (c *session) publishArchiveMark(ctx context.Context) error {
	q, err := c.archiveQueue(ctx)
	if err != nil {
		return err
	}
	r, err := c.row(ctx, "select "+publishedMarkSQL)
	if err != nil {
		return err
	}
	_, err = c.rows(ctx, fmt.Sprintf("comment on role %s is '%s%s %s'", account, r[0], q.mark.segment, q.mark.history))
	return err
}

// publishedArchiveMark returns what publishArchiveMark has last sent, or the zero value.
func (c *session) publishedArchiveMark(ctx context.Context) archiveMark {
	r, err := c.row(ctx, "select shobj_description(to_regrole('"+account+"'), 'pg_authid'), "+publishedMarkSQL)
	if err != nil {
		return archiveMark{}
	}
	text, ok := strings.CutPrefix(r[0], r[1])
	if !ok {
		return archiveMark{}
	}
	return parseArchiveMark(text)
}

// archiverStop is what a shutdown knows of the archiver. The zero value means that no archiver is running.
type archiverStop struct {
	process process.ID
	paused  bool
	// end is the mark of a primary with archive_mode = on once its whole queue is archived.
	end archiveMark
}

// pauseArchiver keeps a shutdown from making the archiver start on the last segment. The next primary archives that
// segment.
func (c *session) pauseArchiver(ctx context.Context) (stop archiverStop) {
	a, err := c.archiverState(ctx)
	if err != nil || !a.enabled {
		return stop
	}
	if id, ok := c.findArchiver(a.pid); ok {
		stop.process = id
		stop.paused = id.Signal(syscall.SIGTERM) == nil
	}
	if wal, err := c.walState(ctx); err == nil && wal.archivesAsPrimary {
		stop.end, _, _ = c.currentArchiveMark(ctx) // after an error, the last mark stays
	}
	return stop
}

// archiverExitLimit is how long a shutdown waits for the archiver. An idle archiver exits right after the checkpoint.
func (s *server) archiverExitLimit(ctx context.Context, stop archiverStop) time.Duration {
	if s.isHungArchiver(stop.process.PID) {
		return exitTimeout
	}
	return min(archiverTimeout, process.Remaining(ctx)/2)
}

// warnOfKilledArchiver is called before an immediate shutdown.
func (s *server) warnOfKilledArchiver(stop archiverStop) {
	if !stop.paused || stop.process.Exited() {
		return
	}
	all, _ := process.List()
	if slices.ContainsFunc(all, func(p process.Process) bool { return p.Parent == stop.process.PID }) {
		s.Log.Warn("killing the archive command; unless it stores files atomically, remove the incomplete file from the WAL archive")
	}
}

// recordFinalMark writes the mark of a primary that has stopped, for its own next promotion.
func (l *layout) recordFinalMark(stop archiverStop) error {
	mark := stop.end
	if mark == (archiveMark{}) {
		return nil
	}
	files, err := fileproxy.ReadDir(l.dataPath("pg_wal", "archive_status"))
	if err != nil {
		return err
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), statusArchived) {
			mark = mark.before(withoutStatus(file.Name()))
		}
	}
	return l.writeArchiveMark(mark)
}
