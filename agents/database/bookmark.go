package database

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// A restored server has the identity that it had before, and soon reaches the same positions with other writes. So
// neither shows a restore. Each node therefore keeps a bookmark of its server's history, outside the data directory.

// bookmarkInterval is the time between two bookmarks. A restore that goes back less far may not be noticed.
const bookmarkInterval = time.Second

// renewBookmark moves the bookmark forward. It returns ErrRolledBack, and keeps the bookmark, if the server no longer
// has the bookmarked history. With errNewerBookmark it keeps the bookmark too.
func (d *database) renewBookmark(ctx context.Context) error { return d.renewBookmarkWith(ctx, 0) }

// renewBookmarkWith is renewBookmark, and also replaces bookmark.confirmed unless confirmed is 0.
func (d *database) renewBookmarkWith(ctx context.Context, confirmed uint64) error {
	server := d.server()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := blocking.Call(ctx, func(ctx context.Context) (any, error) {
		previous, err := d.readBookmark()
		if err != nil {
			return nil, err
		}
		point, err := server.Bookmark(ctx, previous.point)
		next := bookmark{point: point, confirmed: cmp.Or(confirmed, previous.confirmed)}
		if err == nil && next != previous && ctx.Err() == nil {
			d.bookmark.Write(formatBookmark(next)) // until that is on the disk, an older bookmark is still valid
		}
		return nil, err
	})
	return err
}

// acceptRollback lets a primary continue from the history that it has now.
func (d *database) acceptRollback(ctx context.Context) error {
	if !errors.Is(d.renewBookmark(ctx), ErrRolledBack) {
		return nil
	}
	d.log.Warn("the primary continues from restored data; run haven database copy on each replica that has writes from after the restored state")
	if err := d.server().AcceptRollback(ctx); err != nil {
		return err
	}
	return d.bookmark.Remove()
}

// trackPrimaryHistory renews the primary's bookmark if that is due, and notes a rollback for the report. It accepts the
// rollback only when the log no longer counts on the replicas.
func (rc *reconciler) trackPrimaryHistory(ctx context.Context, newTask bool) {
	state := &rc.asPrimary
	if !newTask && time.Since(state.bookmarkedAt) < bookmarkInterval {
		return
	}
	err := rc.renewBookmarkWith(ctx, state.confirmed)
	if newTask && errors.Is(err, errNewerBookmark) {
		rc.log.Warn("cannot check the primary's history", "error", err)
	}
	state.rolledBack = errors.Is(err, ErrRolledBack)
	state.bookmarkedAt = time.Now() // after the call, so that a slow call does not delay every step
	if !state.rolledBack || !rc.task.MayBeRestored {
		return
	}
	if err := rc.acceptRollback(ctx); err != nil {
		rc.log.Warn("cannot continue from the restored data yet", "error", err)
		return
	}
	state.rolledBack = false
	state.confirmed = 0
	rc.observe(ctx) // the server may have a new identity
}

// trackReplicaHistory renews a replica's bookmark. It returns ErrRolledBack while the log counts on writes that the
// replica has lost, and errNewerBookmark if that is unknown.
func (rc *reconciler) trackReplicaHistory(ctx context.Context) error {
	err := rc.renewBookmark(ctx)
	if errors.Is(err, errNewerBookmark) {
		return err
	}
	if !errors.Is(err, ErrRolledBack) {
		return nil
	}
	if slices.Contains(rc.task.InSync, rc.Node) {
		return ErrRolledBack
	}
	return rc.bookmark.Remove()
}

// holdReplica keeps a replica from reconnecting to a primary that may have been restored. The replica would mix the two
// histories before they are compared: PostgreSQL overwrites its last WAL segment, and MariaDB takes reused GTIDs for
// its own.
func (rc *reconciler) holdReplica(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, err := rc.server().Detach(ctx, false)
	rc.holdPending = err != nil && !errors.Is(err, ErrIncomplete)
}

// watchReplica is all that is done to a read-only server in maintenance. The server is detached only once: the operator
// may have other plans for the server.
func (rc *reconciler) watchReplica(ctx context.Context) {
	if rc.task.Primary.IsZero() || rc.task.Primary.Is(rc.Node) {
		return
	}
	if rc.holdPending {
		rc.holdReplica(ctx)
	}
	_ = rc.renewBookmark(ctx) // a rollback is reported when the maintenance ends
}

// isOverwritten reports whether the history before the bookmark has been replaced with another.
func (rc *reconciler) isOverwritten(ctx context.Context) bool {
	return errors.Is(rc.renewBookmark(ctx), ErrOverwritten)
}

// checkCandidateHistory returns ErrIncomplete if a detached server has lost writes that the log counts on. The server's
// position would hide the loss from an election in which the other servers are missing, or have less. A bookmark of
// a newer version counts as such a loss. A primary that may have been restored on purpose is only reported as rolled back.
func (rc *reconciler) checkCandidateHistory(ctx context.Context) (rolledBack bool, err error) {
	task := rc.task
	wasPrimary := task.Primary.Is(rc.Node)
	if !wasPrimary && !slices.Contains(task.InSync, rc.Node) || rc.identity != task.Identity {
		return false, nil
	}
	err = rc.renewBookmark(ctx)
	rolledBack = errors.Is(err, ErrRolledBack)
	switch {
	case wasPrimary && task.MayBeRestored:
		return rolledBack, nil
	case rolledBack, errors.Is(err, errNewerBookmark):
		return rolledBack, diag.Errorf("%w: %w", ErrIncomplete, err)
	}
	return false, nil
}

// refuseForeign stops the replication of a server that has another database than the primary. Otherwise the server
// could acknowledge commits.
func (rc *reconciler) refuseForeign(ctx context.Context, s observation) error {
	if s.Role == replication.RoleReplica {
		_, _ = rc.server().Detach(ctx, false) // the next step sees the result
	}
	return ErrForeign
}

// Digest returns a short digest of length bytes at an offset in one of the server's logs, for use in a bookmark. It
// returns io.EOF if the file is too short.
func Digest(file string, offset, length int64) (string, error) {
	part, err := fileproxy.ReadAt(file, offset, length)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(part)), nil
}
