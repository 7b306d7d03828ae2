package mysql

import (
	"context"
	"path/filepath"
	"strconv"
	"time"

	"haven/internal/process"
)

// commitPatience is how long waiting commits may go without an acknowledgement before they count as stuck.
const commitPatience = 100 * time.Millisecond

// binlogStatus returns SHOW MASTER STATUS, or errCommitsWait while commits are stuck. The statement needs the lock of
// the binary log, which a group commit holds while it queues behind another group commit that waits for a replica. The
// statement would block until the commits are released, and keep its connection even after its client has given up.
func (c *session) binlogStatus(ctx context.Context) (map[string]string, error) {
	const released = "rpl_semi_sync_master_yes_tx"
	before, err := c.semiSyncStatus(ctx)
	if err != nil {
		return nil, err
	}
	advances, err := process.Await(ctx, commitPatience, func() (bool, error) {
		now, err := c.semiSyncStatus(ctx)
		return waitingCommits(now) == 0 || now[released] != before[released], err
	})
	if err != nil {
		return nil, err
	}
	if !advances {
		return nil, errCommitsWait
	}

	// A statement in capitals is not translated: MySQL had this statement until 8.4, and has never had SHOW SOURCE
	// STATUS.
	row, err := c.row(ctx, "SHOW MASTER STATUS")
	if hasErrorNumber(err, errSyntax) {
		return c.row(ctx, "show binary log status")
	}
	return row, err
}

// binlogEnd returns the current binary log, without its directory, and the offset after its last commit. MariaDB
// reports both without the log's lock. For MySQL, binlogEnd may return errCommitsWait.
func (c *session) binlogEnd(ctx context.Context) (file string, offset int64, err error) {
	var end map[string]string
	var prefix string
	if c.maria {
		prefix = "binlog_snapshot_"
		end, err = c.variables(ctx, "show global status like 'binlog_snapshot_%'")
	} else {
		end, err = c.binlogStatus(ctx)
	}
	if err != nil {
		return "", 0, err
	}
	offset, _ = strconv.ParseInt(end[prefix+"position"], 10, 64)
	return filepath.Base(end[prefix+"file"]), offset, nil
}
