package database

import (
	"context"
	"errors"

	"haven/internal/blocking"
	"haven/internal/diag"
)

// A server may discard writes only if no client was told that they had succeeded. The cluster's log knows that of the
// primaries that it has replaced (replication.Task.KeepData). Only the server's own files show whether an administrator
// has let it commit by itself since. And only its bookmark shows that the new primary has lost writes which it had
// confirmed, if that machine and the log have both been restored.

// BootOptions says what a server may do when it starts.
type BootOptions struct {
	// Superseded means that another node is known to have become a writable primary.
	Superseded bool
	// KeepData forbids a superseded server to drop the writes that seem to be waiting for their acknowledgement.
	KeepData bool
}

// CommitAuditor is a Server that can be rewound, and that can tell whether its commits have always waited for a replica.
type CommitAuditor interface {
	// MayHaveCommittedAlone reports whether the server was set up to acknowledge commits without a replica, at any time
	// since it last followed a primary or was promoted. It changes nothing.
	MayHaveCommittedAlone(ctx context.Context) (bool, error)
}

// ForkError is an ErrDiverged from a server that can be rewound.
type ForkError struct {
	Err    error  // wraps ErrDiverged
	Offset uint64 // of the position up to which the server has the primary's history
}

func (e *ForkError) Error() string { return e.Err.Error() }
func (e *ForkError) Unwrap() error { return e.Err }

// Message returns the parts of Err, which would otherwise count as a program's output.
func (e *ForkError) Message() diag.Message { return diag.Of(e.Err) }

// hasConfirmedAfter reports whether a replica had confirmed writes of this server beyond an offset.
func (d *database) hasConfirmedAfter(ctx context.Context, offset uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	b, err := blocking.Call(ctx, func(context.Context) (bookmark, error) { return d.readBookmark() })
	return b.confirmed > offset, err
}

// bootOptions returns what the server may do at its next start. A stopped server cannot be compared with the primary, so
// the position of the promotion stands for the fork.
func (rc *reconciler) bootOptions(ctx context.Context) BootOptions {
	task := rc.task
	options := BootOptions{
		Superseded: !task.Primary.IsZero() && !task.Primary.Is(rc.Node) && !task.Provisional,
		KeepData:   task.KeepData,
	}
	if options.Superseded && !options.KeepData {
		confirmed, err := rc.hasConfirmedAfter(ctx, task.PromotedAt.Offset)
		options.KeepData = confirmed || err != nil
	}
	return options
}

// mustKeepData reports whether a server that has diverged for this reason may have the only copy of acknowledged writes.
func (rc *reconciler) mustKeepData(ctx context.Context, reason error) (bool, error) {
	if rc.task.KeepData {
		return true, nil
	}
	if fork, ok := errors.AsType[*ForkError](reason); ok {
		confirmed, err := rc.hasConfirmedAfter(ctx, fork.Offset)
		if confirmed || err != nil {
			return confirmed, err
		}
	}
	if auditor, ok := rc.server().Server.(CommitAuditor); ok {
		return blocking.Call(ctx, auditor.MayHaveCommittedAlone)
	}
	return false, nil
}

// handleDivergence handles a server that has writes which its primary has not.
func (rc *reconciler) handleDivergence(ctx context.Context, primary Peer, s observation, reason error) {
	keepData, err := rc.mustKeepData(ctx, reason)
	if err != nil {
		rc.setError("%v; cannot tell whether a rewind would lose acknowledged writes: %v", reason, err)
		return
	}
	if keepData {
		rc.reportCannotFollow(diag.Errorf("%w; it is not rewound, because it may have the only copy of acknowledged writes", reason))
		return
	}
	rc.rewind(ctx, primary, s.Port, reason)
}
