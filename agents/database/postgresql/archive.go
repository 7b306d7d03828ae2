package postgresql

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// With archive_mode = on only a primary archives. A standby marks each file that it receives as archived, whether or
// not the primary has archived it (PostgreSQL, "Continuous Archiving in Standby"). So by itself the archive loses the
// primary's backlog at every promotion.
//
// With Haven, the new primary inherits that backlog. Every server records how far the primary's archiver has come, and
// keeps the WAL from that point on. A promotion queues that WAL for the server's own archiver. Nothing is needed from
// the former primary, so a move does not wait for that server's backlog, that server need not return, and its divergent
// WAL is never queued.
//
// With archive_mode = always every server archives by itself, and none of this applies.

const (
	// archiveMarkFile has an archiveMark. The file is in the data directory, so a copy or a rewind brings the primary's
	// mark.
	archiveMarkFile = "haven.archived"
	// backlogDir, in pg_wal, has a replica's copies of unarchived segments that are not in pg_wal itself: they precede
	// its base backup, or a restartpoint has recycled them.
	backlogDir = "haven_backlog"
	// fetchBudget is how long a replica continues to fetch such segments in one round.
	fetchBudget = 2 * time.Second
)

// Extensions of the files in pg_wal/archive_status. The last is Haven's own: see archiver.go.
const (
	statusQueued   = ".ready"
	statusArchived = ".done"
	statusRefused  = ".refused"
)

var (
	segmentPattern = database.LazyRegexp(`^[0-9A-F]{24}$`)
	historyPattern = database.LazyRegexp(`^[0-9A-F]{8}\.history$`)
)

// archiveMark names the first segment and the first history file that are not known to be archived. The archiver takes
// each kind in the order of their names. The zero value means that nothing is known.
type archiveMark struct{ segment, history string }

// covers reports whether the file with this name is known to be archived.
func (m archiveMark) covers(name string) bool {
	if historyPattern().MatchString(name) {
		return name < m.history
	}
	return name < m.segment
}

// before returns the mark, moved back if necessary so that it does not cover this file.
func (m archiveMark) before(name string) archiveMark {
	if segmentPattern().MatchString(name) {
		m.segment = min(m.segment, name)
	}
	if historyPattern().MatchString(name) {
		m.history = min(m.history, name)
	}
	return m
}

// union returns the mark that covers what either covers.
func (m archiveMark) union(other archiveMark) archiveMark {
	return archiveMark{segment: max(m.segment, other.segment), history: max(m.history, other.history)}
}

func (l *layout) readArchiveMark() archiveMark {
	text, _ := l.owner.Read(l.dataPath(archiveMarkFile))
	return parseArchiveMark(string(text))
}

func parseArchiveMark(text string) archiveMark {
	names := strings.Fields(text)
	if len(names) != 2 || !segmentPattern().MatchString(names[0]) || !historyPattern().MatchString(names[1]) {
		return archiveMark{}
	}
	return archiveMark{segment: names[0], history: names[1]}
}

func (l *layout) writeArchiveMark(m archiveMark) error {
	return l.owner.Write(l.dataPath(archiveMarkFile), m.segment+"\n"+m.history+"\n")
}

// forgetArchive removes what would be stale if archive_mode were set to on later.
func (l *layout) forgetArchive() error {
	return errors.Join(l.owner.Remove(l.dataPath(archiveMarkFile)), l.removeBacklog())
}

func (l *layout) removeBacklog() error {
	if !exists(l.dataPath("pg_wal", backlogDir)) {
		return nil // removing even a missing directory would block on a frozen file system
	}
	return l.owner.RunAs(func() error { return fileproxy.RemoveAll(l.dataPath("pg_wal", backlogDir)) })
}

// archiveQueue is the work that a primary's archiver has left.
type archiveQueue struct {
	mark     archiveMark
	timeline uint32   // the primary's
	files    []string // in archive_status, with their extensions, sorted
}

// currentArchiveMark returns the mark that a primary would have with an empty queue, and its timeline. Every segment
// before that mark already has its file in archive_status.
func (c *session) currentArchiveMark(ctx context.Context) (archiveMark, uint32, error) {
	r, err := c.row(ctx, `select pg_current_wal_flush_lsn() - '0/0', pg_size_bytes(current_setting('wal_segment_size')),
		('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::bigint`)
	if err != nil {
		return archiveMark{}, 0, err
	}
	timeline := uint32(r.number(2))
	return archiveMark{segment: segmentName(timeline, r.number(0), r.number(1)), history: historyName(timeline + 1)}, timeline, nil
}

// archiveQueue asks a primary, which may be another node's.
func (c *session) archiveQueue(ctx context.Context) (q archiveQueue, err error) {
	q.mark, q.timeline, err = c.currentArchiveMark(ctx)
	if err != nil {
		return q, err
	}
	rows, err := c.rows(ctx, `select name from pg_ls_dir('pg_wal/archive_status', false, false) name
		where name like '%`+statusQueued+`' or name like '%`+statusRefused+`'`)
	for _, r := range rows {
		q.files = append(q.files, r[0])
		q.mark = q.mark.before(withoutStatus(r[0]))
	}
	slices.Sort(q.files)
	return q, err
}

func withoutStatus(file string) string { return strings.TrimSuffix(file, filepath.Ext(file)) }

// walState is what the local server knows of its WAL.
type walState struct {
	archivesAsPrimary bool   // archive_mode is on
	end               uint64 // of a standby's WAL
	segmentSize       uint64
}

func (c *session) walState(ctx context.Context) (walState, error) {
	r, err := c.row(ctx, `select current_setting('archive_mode') = 'on',
		greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0', pg_size_bytes(current_setting('wal_segment_size'))`)
	if err != nil {
		return walState{}, err
	}
	return walState{archivesAsPrimary: r.isTrue(0), end: r.number(1), segmentSize: r.number(2)}, nil
}

// start returns the position at which a segment begins.
func (w walState) start(segment string) uint64 {
	var id, high, low uint64
	_, _ = fmt.Sscanf(segment, "%08X%08X%08X", &id, &high, &low) // the name has matched segmentPattern
	return high<<32 + low*w.segmentSize
}

// hasReceived reports whether a standby's WAL reaches to the end of a segment.
func (w walState) hasReceived(segment string) bool { return w.start(segment)+w.segmentSize <= w.end }

// trackOwnArchiver records a primary's progress, for that server's next promotion and for copies of that server.
func (s *server) trackOwnArchiver(ctx context.Context, c *session) error {
	wal, err := c.walState(ctx)
	if err != nil {
		return err
	}
	if !wal.archivesAsPrimary {
		return c.forgetArchive()
	}
	q, err := c.archiveQueue(ctx)
	if err != nil {
		return err
	}
	return errors.Join(c.writeArchiveMark(q.mark), c.removeBacklog(), s.skipDuplicates(ctx, c, q))
}

// trackPrimaryArchiver records the primary's progress on a replica, and makes sure that the replica has the primary's
// backlog.
func (s *server) trackPrimaryArchiver(ctx context.Context, c *session, primary database.Peer) error {
	wal, err := c.walState(ctx)
	if err != nil {
		return err
	}
	if !wal.archivesAsPrimary {
		return c.forgetArchive()
	}
	mark := c.readArchiveMark()
	hasBacklog := mark == archiveMark{} || wal.hasReceived(mark.segment) || exists(c.dataPath("pg_wal", mark.history))
	if !hasBacklog {
		return nil // spares the primary a login
	}

	up, err := s.connectTo(ctx, primary, false)
	if err != nil {
		return err
	}
	defer up.close()
	q, err := up.archiveQueue(ctx)
	if err != nil {
		return err
	}
	if err := c.writeArchiveMark(q.mark); err != nil {
		return err
	}
	if err := c.owner.RunAs(func() error { return c.dequeueArchived(q.mark) }); err != nil {
		return err
	}
	return c.mirrorBacklog(ctx, up, q, wal)
}

// mirrorBacklog updates backlogDir. The primary keeps a segment until it is archived, so the segment can be fetched
// even after the replica has recycled its own file. A slot would keep the segment instead, but would fill the disk
// whenever Haven is not running.
func (l *layout) mirrorBacklog(ctx context.Context, up *session, q archiveQueue, wal walState) error {
	copies, _ := fileproxy.Glob(l.dataPath("pg_wal", backlogDir, "*"))
	for _, file := range copies {
		name := filepath.Base(file)
		if segmentPattern().MatchString(name) && !q.mark.covers(name) {
			continue
		}
		if err := l.owner.Remove(file); err != nil {
			return err
		}
	}

	began := time.Now()
	for _, file := range q.files {
		name := withoutStatus(file)
		if !segmentPattern().MatchString(name) || !wal.hasReceived(name) {
			continue
		}
		if exists(l.dataPath("pg_wal", name)) || exists(l.dataPath("pg_wal", backlogDir, name)) {
			continue
		}
		if err := l.fetchSegment(ctx, up, name, wal.segmentSize); err != nil {
			return diag.Errorf("cannot fetch the unarchived WAL segment %s from the primary: %w", name, err)
		}
		if time.Since(began) > fetchBudget {
			break
		}
	}
	return nil
}

// fetchSegment copies a segment from the primary into backlogDir, atomically and durably.
func (l *layout) fetchSegment(ctx context.Context, up *session, name string, size uint64) error {
	const (
		chunkSize    = 1 << 20 // divides every segment size
		binaryFormat = 1
	)
	target := l.dataPath("pg_wal", backlogDir, name)
	draft := target + ".new"
	err := l.owner.RunAs(func() error {
		if err := fileproxy.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return err
		}
		return fileproxy.Write(draft, nil, os.O_CREATE|os.O_EXCL, 0o600)
	})
	if err != nil {
		return err
	}

	for offset := uint64(0); offset < size; offset += chunkSize {
		query := fmt.Sprintf("select pg_read_binary_file('pg_wal/%s', %d, %d, false)", name, offset, chunkSize)
		result := up.conn.ExecParams(ctx, query, nil, nil, nil, []int16{binaryFormat}).Read()
		if result.Err != nil {
			return result.Err
		}
		if len(result.Rows) != 1 || len(result.Rows[0][0]) != chunkSize {
			return diag.New("the file is too short")
		}
		err := l.owner.RunAs(func() error { return fileproxy.WriteAt(draft, result.Rows[0][0], int64(offset)) })
		if err != nil {
			return err
		}
	}
	return l.owner.RunAs(func() error {
		if err := fileproxy.Sync(draft); err != nil {
			return err
		}
		return fileproxy.Rename(draft, target)
	})
}

// inheritBacklog queues the WAL that is not known to be archived, on a detached standby that is about to be promoted.
// Afterwards it would be too late: the first checkpoint recycles what is marked as archived. Nothing is synced, because
// the next promotion after a crash does the same again.
func (c *session) inheritBacklog(ctx context.Context) error {
	mark := c.readArchiveMark()
	if mark == (archiveMark{}) {
		return nil
	}
	wal, err := c.walState(ctx)
	if err != nil || !wal.archivesAsPrimary {
		return err
	}
	h, err := c.newestHistory()
	if err != nil {
		return err
	}
	mark = mark.union(c.publishedArchiveMark(ctx))

	var missing []string
	err = c.owner.RunAs(func() error {
		for _, name := range mark.backlog(h, wal) {
			err := c.enqueue(name)
			if errors.Is(err, fs.ErrNotExist) {
				missing = append(missing, name)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(missing) > 0 {
		return diag.Errorf("this server is missing %d files that the former primary may not have archived, from %s to %s",
			len(missing), missing[0], missing[len(missing)-1])
	}
	return err
}

// inheritSwitchedSegment completes inheritBacklog after the promotion. If the standby had received a segment switch,
// but not the padding behind it, that segment has only now turned out to be complete. The server would not archive the
// segment until the segment is recycled.
func (c *session) inheritSwitchedSegment(ctx context.Context) error {
	wal, err := c.walState(ctx)
	if err != nil || !wal.archivesAsPrimary {
		return err
	}
	h, err := c.newestHistory()
	if err != nil || len(h) < 2 {
		return err
	}
	name := segmentName(h[len(h)-2].id, h[len(h)-1].begin-1, wal.segmentSize)
	switched := h[len(h)-1].begin%wal.segmentSize == 0
	if !switched || exists(c.archiveStatusPath(name+statusQueued)) || exists(c.archiveStatusPath(name+statusArchived)) {
		return nil
	}
	return c.owner.RunAs(func() error { return c.enqueue(name) })
}

// backlog returns the files from the mark on that a restore needs to reach the end of a standby's WAL. A segment in
// which a timeline begins is needed only under the newer timeline. The incomplete last segment becomes the first of the
// timeline that the promotion creates.
func (m archiveMark) backlog(h history, wal walState) (names []string) {
	for _, t := range h[1:] {
		names = append(names, historyName(t.id))
	}
	from := wal.start(m.segment)
	for _, t := range h { // the former primary may have archived beyond the end of its timeline
		if !m.covers(segmentName(t.id, 0, wal.segmentSize)) {
			from = min(from, t.begin-t.begin%wal.segmentSize)
		}
	}
	for at := from; at+wal.segmentSize <= wal.end; at += wal.segmentSize {
		id := h[0].id
		for _, t := range h {
			if t.begin < at+wal.segmentSize {
				id = t.id
			}
		}
		names = append(names, segmentName(id, at, wal.segmentSize))
	}
	return slices.DeleteFunc(names, m.covers)
}

// enqueue hands a file to the archiver. It returns fs.ErrNotExist if the server does not have the file. The caller must
// run as the server's user.
func (l *layout) enqueue(name string) error {
	file := l.dataPath("pg_wal", name)
	if !exists(file) {
		if err := fileproxy.Rename(l.dataPath("pg_wal", backlogDir, name), file); err != nil {
			return err
		}
	}
	return l.setArchiveStatus(name, statusQueued, 0)
}

// dequeueArchived takes out of the queue what another primary has archived since this server was the primary, or was
// rewound. The caller must run as the server's user.
func (l *layout) dequeueArchived(m archiveMark) error {
	files, err := fileproxy.ReadDir(l.dataPath("pg_wal", "archive_status"))
	for _, file := range files {
		name := withoutStatus(file.Name())
		if filepath.Ext(file.Name()) != statusArchived && m.covers(name) {
			err = errors.Join(err, l.setArchiveStatus(name, statusArchived, 0))
		}
	}
	return err
}

func (l *layout) archiveStatusPath(file string) string {
	return l.dataPath("pg_wal", "archive_status", file)
}

// setArchiveStatus replaces the status of a file. The size of the status file, which the server ignores, counts how
// often the archive has refused the file. The caller must run as the server's user.
func (l *layout) setArchiveStatus(name, status string, refusals int64) error {
	err := fileproxy.Write(l.archiveStatusPath(name+status), make([]byte, refusals), os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	for _, other := range []string{statusArchived, statusRefused, statusQueued} {
		if other == status {
			continue
		}
		err := fileproxy.Remove(l.archiveStatusPath(name + other))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
