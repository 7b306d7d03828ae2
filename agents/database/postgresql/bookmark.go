package postgresql

import (
	"context"
	"fmt"

	"haven/agents/database"
	"haven/internal/diag"
)

// bookmarkFormat has a position at which a WAL record ends, and a digest of the WAL before that position. The timeline
// alone would not do: a base backup that is started without recovery.signal continues on its timeline.
const bookmarkFormat = "%d %q"

// bookmarkSQL returns the end of the local WAL, a position for the next bookmark, the size of a segment, and a
// primary's timeline. A primary's flush position may be inside a record that a crash discards, so the query takes what
// a replica has replayed.
const bookmarkSQL = `select
	case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
		else pg_current_wal_flush_lsn() end - '0/0',
	case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
		else (select max(replay_lsn) from pg_stat_replication where usename = '` + account + `') end - '0/0',
	pg_size_bytes(current_setting('wal_segment_size')),
	case when not pg_is_in_recovery() then ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end`

// Bookmark implements database.Server.
func (s *server) Bookmark(ctx context.Context, previous string) (string, error) {
	c, err := s.borrowSession(ctx)
	if err != nil {
		return "", err
	}
	defer s.returnSession(ctx, c)
	r, err := c.row(ctx, bookmarkSQL)
	if err != nil {
		return "", err
	}
	end := r.number(0)
	next := r.number(1)
	segmentSize := r.number(2)
	own, err := c.history(uint32(r.number(3)))
	if r[3] == "" { // a standby does not tell its timeline
		own, err = c.newestHistory()
	}
	if err != nil {
		return previous, nil // Follow says what is missing
	}

	var position uint64
	var digest string
	_, _ = fmt.Sscanf(previous, bookmarkFormat, &position, &digest) // no bookmark is at position 0
	if end < position {
		return "", diag.Errorf("%w: its WAL ends at %s, but had reached %s", database.ErrRolledBack, lsn(end), lsn(position))
	}
	found := c.digestBefore(own, position, segmentSize)
	if found != digest && found != "" && digest != "" {
		return "", diag.Errorf("%w: its WAL before %s has changed", database.ErrOverwritten, lsn(position))
	}

	if next <= position || next > end {
		return previous, nil
	}
	return fmt.Sprintf(bookmarkFormat, next, c.digestBefore(own, next, segmentSize)), nil
}

// digestBefore returns a digest of the WAL between the last page boundary and a position in a history. It returns "" if
// the server has removed that WAL, and at the end of a segment: a switch skips the rest, which may arrive later.
func (l *layout) digestBefore(h history, position, segmentSize uint64) string {
	if position%segmentSize == 0 {
		return ""
	}
	from := (position - 1) / walPageSize * walPageSize
	file := l.dataPath("pg_wal", segmentName(h.timelineAt(position-1), from, segmentSize))
	digest, _ := database.Digest(file, int64(from%segmentSize), int64(position-from))
	return digest
}

// AcceptRollback implements database.Server. It has nothing to do, because Follow compares the WAL itself.
func (s *server) AcceptRollback(context.Context) error { return nil }
