package database

import (
	"context"
	"errors"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/internal/blocking"
)

// Housekeeper is a Server with routine work that a later failover relies on. Its methods are called every few seconds
// while the server is the primary or replicates from it, and may be canceled at any moment. On the primary, primary is
// the local node.
type Housekeeper interface {
	// Housekeep counts as a method that changes the server. It writes to the disk only to change the server's settings.
	Housekeep(ctx context.Context, primary Peer) error
	// TrackArchive does the work that writes files, which cannot be canceled. A call that is late continues beside all
	// other methods, so TrackArchive must not change the server's role. Two calls never overlap.
	TrackArchive(ctx context.Context, primary Peer) error
}

// housekeeping is what the reconciler remembers of the last call of Housekeep.
type housekeeping struct {
	at      time.Time
	failure string // logged only when it changes
}

// housekeep calls a Housekeeper if that is due.
func (rc *reconciler) housekeep(ctx context.Context) {
	keeper, ok := rc.server().Server.(Housekeeper)
	if !ok || time.Since(rc.housekeeping.at) < stepInterval {
		return
	}
	primary := Peer{Node: rc.Node}
	timeout := queryTimeout // the replicas are not polled meanwhile
	var err error
	switch {
	case rc.task.Duty == replication.Lead && rc.report.Role == replication.RolePrimary:
	case rc.task.Duty == replication.Follow && rc.report.Role == replication.RoleReplica:
		primary, err = rc.primaryPeer()
		timeout = stepTimeout
	default:
		return
	}
	if err != nil {
		return // follow has reported the error
	}

	ctx, stop := rc.untilWoken(ctx)
	defer stop()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = keeper.Housekeep(limited, primary)
	_, archiveErr := blocking.CallGated(limited, &rc.disk.archiving, func(ctx context.Context) (any, error) {
		return nil, keeper.TrackArchive(ctx, primary)
	})
	err = errors.Join(err, archiveErr)
	if ctx.Err() != nil {
		return
	}
	failure := ""
	if err != nil {
		failure = redactPassword(rc.password(), err.Error())
	}
	if failure != "" && failure != rc.housekeeping.failure {
		rc.log.Warn("housekeeping of the database server failed; retrying", "error", failure)
	}
	rc.housekeeping = housekeeping{at: time.Now(), failure: failure}
}

// untilWoken returns a context that ends as soon as the reconciler has new work, without interruptGrace. A replica may
// be waiting for a primary that has just died, and that must not delay the election.
func (rc *reconciler) untilWoken(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-rc.wake:
			cancel()
			rc.wakeReconciler()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}
