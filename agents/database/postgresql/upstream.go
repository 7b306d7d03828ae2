package postgresql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// errWALRemoved means that the primary no longer has the WAL at which a replica would resume.
var errWALRemoved = diag.New("required WAL has been removed")

// upstream is a replication connection to the primary (PostgreSQL, "Streaming Replication Protocol").
type upstream struct {
	*session
	node        string
	history     history
	end         uint64 // of the primary's WAL
	segmentSize uint64
}

// connectUpstream connects to a primary that has the same database as the local server. It waits briefly for a
// promotion.
func (s *server) connectUpstream(ctx context.Context, l *layout, primary database.Peer) (*upstream, error) {
	c, err := s.connectTo(ctx, primary, true)
	if err != nil {
		return nil, err
	}
	up := &upstream{session: c, node: primary.Node}
	if err := up.identify(ctx, l); err != nil {
		c.close()
		return nil, err
	}
	return up, nil
}

func (up *upstream) identify(ctx context.Context, l *layout) error {
	promoted, err := awaitFor(ctx, stepTimeout, "the promotion of "+up.node, func() (bool, error) {
		r, err := up.row(ctx, "SHOW transaction_read_only")
		return err == nil && r[0] == "off", err
	})
	if err != nil {
		return err
	}
	if !promoted {
		return diag.Errorf("the server on %s has not been promoted yet", up.node)
	}

	own, err := l.readControl()
	if err != nil {
		return err
	}
	r, err := up.row(ctx, "IDENTIFY_SYSTEM")
	if err != nil {
		return err
	}
	if r.number(0) != own.Identity {
		return diag.Errorf("%w: its system identifier is %d, but that of %s is %s",
			database.ErrForeign, own.Identity, up.node, r[0])
	}

	id := uint32(r.number(1))
	file := row{"", ""}
	up.end, err = parseLSN(r[2])
	if err == nil && id > 1 {
		file, err = up.row(ctx, fmt.Sprint("TIMELINE_HISTORY ", id))
	}
	if err != nil {
		return err
	}
	up.history, err = parseHistory(id, file[1])
	if err != nil {
		return err
	}

	r, err = up.row(ctx, "SHOW wal_segment_size")
	if err != nil {
		return err
	}
	up.segmentSize = parseMegabytes(r[0]) << 20
	if up.segmentSize == 0 {
		return diag.Errorf("the server on %s has the wal_segment_size %q", up.node, r[0])
	}
	return nil
}

// findFork returns how many of the local timelines are also the primary's, and the position up to which their WAL is
// identical. The connection is unusable afterwards.
//
// History files do not settle that question. Two servers that are promoted at the same position, one after the other,
// make timelines with the same number and the same file. So findFork compares the last WAL that both should have.
func (up *upstream) findFork(ctx context.Context, l *layout, own history, end uint64) (shared int, fork uint64, err error) {
	shared, fork = own.commonPrefix(up.history, end)
	if shared == 0 {
		return 0, 0, diag.Errorf("%w: it has no timeline in common with %s", database.ErrNeedsCopy, up.node)
	}

	last := shared - 1
	for last > 0 && own[last].begin >= fork {
		last--
	}
	same := fork <= up.end
	if same {
		same, err = up.walMatchesBefore(ctx, l, own[last:], fork)
		if err != nil {
			return 0, 0, err
		}
	}
	switch {
	case same:
		return shared, fork, nil
	case last == 0:
		return 0, 0, diag.Errorf("%w: it and the server on %s have different WAL on timeline %d, for example after a restore or on a cloned machine",
			database.ErrNeedsCopy, up.node, own[0].id)
	}
	return last, own[last].begin, nil
}

// walMatchesBefore compares the WAL just before a position on the first timeline of h. Records have checksums and
// timestamps, so a page is enough. It returns ErrNeedsCopy if the primary has removed the segment at which a replica
// would resume.
func (up *upstream) walMatchesBefore(ctx context.Context, l *layout, h history, position uint64) (bool, error) {
	from := max(position-walPageSize, position-position%up.segmentSize, h[0].begin)
	if from == position && position == up.end {
		return true, nil
	}
	id := h[0].id
	if from == position { // there is nothing to compare, and the next byte may be on a later timeline
		id = up.history.timelineAt(position)
	}

	theirs, err := up.readWAL(ctx, id, from, max(position-from, 1))
	if err != nil || from == position {
		return true, err
	}

	for _, t := range h { // the segment in which a timeline begins starts as a copy of its parent's
		segment := l.dataPath("pg_wal", segmentName(t.id, from, up.segmentSize))
		ours, err := fileproxy.ReadAt(segment, int64(from%up.segmentSize), int64(len(theirs)))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		return bytes.Equal(ours, theirs), err
	}
	return false, diag.Errorf("%w: it no longer has its own WAL from %s on", database.ErrNeedsCopy, lsn(from))
}

// readWAL returns a range of the primary's WAL, without acknowledging that WAL. It returns errWALRemoved if the segment
// is gone.
func (up *upstream) readWAL(ctx context.Context, id uint32, from, length uint64) ([]byte, error) {
	const header = 25 // of XLogData
	query := fmt.Sprintf("START_REPLICATION PHYSICAL %s TIMELINE %d", lsn(from), id)
	up.conn.Frontend().Send(&pgproto3.Query{String: query})
	if err := up.conn.Frontend().Flush(); err != nil {
		return nil, err
	}

	var wal []byte
	for uint64(len(wal)) < length {
		message, err := up.conn.ReceiveMessage(ctx)
		switch m := message.(type) {
		case *pgproto3.CopyData:
			if len(m.Data) > header && m.Data[0] == 'w' {
				wal = append(wal, m.Data[header:]...)
			}
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyDone, *pgproto3.ReadyForQuery:
			err = diag.New("the timeline ends too early")
		}
		if hasCode(err, undefinedFile) {
			return nil, diag.Errorf("%w: %w: %s no longer has the WAL from %s on; increase wal_keep_size to retain WAL longer",
				database.ErrNeedsCopy, errWALRemoved, up.node, lsn(from))
		}
		if err != nil {
			return nil, diag.Errorf("cannot read the WAL of the primary on %s: %w", up.node, err)
		}
	}
	return wal[:length], nil
}
