package mysql

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"haven/agents/database"
	"haven/internal/diag"
)

// bookmark is a point in a primary's history. GTIDs do not identify such a point: after a restore or RESET MASTER, the
// server gives the same GTIDs to other transactions.
type bookmark struct {
	file   string // a binary log, without its directory
	offset int64  // in file
	digest string // of the bytes before offset
	// redo is InnoDB's durable log sequence number, or 0. The number reveals a restore of the data directory if the
	// binary logs are elsewhere, and were not restored.
	redo uint64
}

// bookmarkFormat has the fields of a bookmark in their order.
const bookmarkFormat = "%q %d %q %d"

// Bookmark implements database.Server. A replica needs no bookmark: Detach does not trust a replica that has been
// restarted.
func (s *server) Bookmark(ctx context.Context, previous string) (next string, err error) {
	err = s.withSession(ctx, func(c *session, st status) error {
		if !st.on("log_bin") {
			return nil
		}
		now, dir, err := c.bookmark(ctx)
		if err != nil {
			return err
		}
		var old bookmark
		if _, err := fmt.Sscanf(previous, bookmarkFormat, &old.file, &old.offset, &old.digest, &old.redo); err == nil {
			if err := now.checkFollows(old, dir); err != nil {
				return err
			}
		}
		switch {
		case st.slave != nil:
		case now.file == "":
			next = previous
		default:
			next = fmt.Sprintf(bookmarkFormat, now.file, now.offset, now.digest, now.redo)
		}
		return nil
	})
	return next, err
}

// bookmark returns the end of the server's history, and the directory of its binary logs. The file is empty if the
// server cannot report its current binary log now.
func (c *session) bookmark(ctx context.Context) (b bookmark, dir string, err error) {
	base, err := c.row(ctx, "select @@log_bin_basename name")
	if err != nil {
		return b, "", err
	}
	dir = filepath.Dir(base["name"])

	b.file, b.offset, err = c.binlogEnd(ctx)
	if err != nil && !errors.Is(err, errCommitsWait) { // an earlier bookmark can still be checked
		return b, "", err
	}
	b.digest, _ = digestBefore(filepath.Join(dir, b.file), b.offset) // without a digest, the other fields still count

	redo, err := c.variables(ctx, "show global status where variable_name in ('innodb_lsn_flushed', 'innodb_redo_log_flushed_to_disk_lsn')")
	for _, value := range redo { // each kind of server has one of the two variables
		b.redo, _ = strconv.ParseUint(value, 10, 64)
	}
	return b, dir, err
}

// checkFollows returns ErrRolledBack unless old can be an earlier point of the history that ends at b.
func (b bookmark) checkFollows(old bookmark, dir string) error {
	if b.redo != 0 && b.redo < old.redo {
		return diag.Errorf("%w: InnoDB's log sequence number has gone back from %d to %d", database.ErrRolledBack, old.redo, b.redo)
	}
	digest, err := digestBefore(filepath.Join(dir, old.file), old.offset)
	var lost bool
	switch {
	case errors.Is(err, os.ErrNotExist):
		lost = !isPurged(old.file, b.file)
	case errors.Is(err, io.EOF):
		lost = true
	case err == nil:
		lost = digest != old.digest
	}
	if lost && old.digest != "" {
		return diag.Errorf("%w: its binary log %s was reset or replaced", database.ErrRolledBack, old.file)
	}
	return nil
}

// isPurged reports whether a missing binary log can have been succeeded by the current one.
func isPurged(missing, current string) bool {
	split := func(file string) (name string, number uint64) {
		suffix := filepath.Ext(file)
		_, _ = fmt.Sscanf(suffix, ".%d", &number)
		return file[:len(file)-len(suffix)], number
	}
	oldName, oldNumber := split(missing)
	name, number := split(current)
	return name != oldName || number > oldNumber
}

// digestBefore returns a digest of the end of the last events before an offset. Events have timestamps and checksums.
// The digest leaves out the head of the file, which changes when the server closes the file.
func digestBefore(file string, offset int64) (string, error) {
	const (
		headSize = 32
		length   = 512
	)
	from := max(offset-length, headSize)
	return database.Digest(file, from, max(offset-from, 0))
}

// AcceptRollback implements database.Server. The database gets a new identity, because a replica cannot tell by the
// GTIDs whether it has the undone transactions or the new ones.
func (s *server) AcceptRollback(ctx context.Context) error {
	return s.withSession(ctx, func(c *session, _ status) error { return c.setIdentity(ctx, rand.Text()) })
}
