package database

import (
	"context"

	"haven/internal/blocking"
	"haven/internal/diag"
)

// A server may discard writes only if no client was told that they had succeeded. The cluster's log knows that of the
// primaries that it has replaced (replication.Task.KeepData). Only the server's own files show whether an administrator
// has let it commit by itself since.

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

// handleDivergence handles a server that has writes which its primary has not.
func (rc *reconciler) handleDivergence(ctx context.Context, primary Peer, s observation, reason error) {
	keepData := rc.task.KeepData
	if auditor, ok := rc.server().Server.(CommitAuditor); ok && !keepData {
		alone, err := blocking.Call(ctx, auditor.MayHaveCommittedAlone)
		if err != nil {
			rc.setError("%v; cannot tell whether a rewind would lose acknowledged writes: %v", reason, err)
			return
		}
		keepData = alone
	}
	if keepData {
		rc.reportCannotFollow(diag.Errorf("%w; it is not rewound, because it may have the only copy of acknowledged writes", reason))
		return
	}
	rc.rewind(ctx, primary, s.Port, reason)
}
