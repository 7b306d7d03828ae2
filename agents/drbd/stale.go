package drbd

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// The cluster's log says which copy is the newest, but only the node with that copy can cause the record, and the log can be
// lost. So a node also records by itself that its copy is stale: in DRBD's metadata, or in a file if the disk has failed.

// failureMarker is the file that exists from the loss of a disk until the copy is known to be current again.
func (k *Kernel) failureMarker(resource string) nodefile.File { return k.marker(resource + ".failed") }

// marker returns a record about a copy that outlasts a power cut.
func (k *Kernel) marker(name string) nodefile.File {
	return nodefile.Durable(k.path(filepath.Join(stateDir, name))).WithMode(0o644).WithDir(0o755)
}

// hasFailureMarker also returns true if the node's own disk cannot tell.
func (k *Kernel) hasFailureMarker(resource string) bool {
	exists, err := k.failureMarker(resource).Exists()
	return exists || err != nil
}

// precaution is the content of a failure marker that was created without seeing a complete copy on the peer. The cluster's
// record overrules only such a marker, because the record may be older than a resync that this node has seen end.
const precaution = "precaution\n"

func isPrecaution(marker nodefile.File) bool {
	content, _ := marker.Read() // an empty or unreadable marker counts in full
	return string(content) == precaution
}

// MissesWrites reports whether the peer may get writes that this node's detached disk does not get. hadError means that
// the disk was detached for an I/O error, and isNewest that the cluster records this copy as the only complete one.
func (s *Status) MissesWrites(hadError, isNewest bool) bool {
	if !s.isDetached() {
		return false
	}
	_, peerIsComplete := s.upToDatePeer()
	return peerIsComplete || hadError && !isNewest && slices.ContainsFunc(s.Peers, mayReturnWithData)
}

// isDetached reports whether the resource is up, and a disk is neither attached nor being attached.
func (s *Status) isDetached() bool {
	return s.Configured && slices.Contains([]string{Diskless, "Failed", "Detaching"}, s.diskState())
}

// IsCurrent reports whether this copy is in use, or DRBD has compared it with the peer's and found nothing missing.
func (s *Status) IsCurrent() bool {
	hasCompared := func(p Peer) bool {
		v, syncing := p.syncing()
		isTarget := syncing && v.isSyncTarget()
		return p.Connected() && !isTarget && (p.diskState() == UpToDate || syncing)
	}
	return s.diskState() == UpToDate && (s.Primary() || slices.ContainsFunc(s.Peers, hasCompared))
}

// trackFailedDisk creates or removes the failure marker. DRBD cannot write to a failed disk that it has failed, and the disk
// may work again after a reboot.
func (k *Kernel) trackFailedDisk(kept *agents.KeptCopy, s *Status) error {
	marker := k.failureMarker(s.Resource)
	exists := k.hasFailureMarker(s.Resource)
	isNewest := kept.Newest == kept.Node
	_, peerIsComplete := s.upToDatePeer()
	var err error
	switch {
	case s.isDetached() && peerIsComplete:
		if !exists || isPrecaution(marker) {
			err = marker.Write(nil)
		}
	case s.DiskHasFailed && s.IsCurrent(), isNewest && isPrecaution(marker):
		err = marker.Remove()
	case !exists && s.isDetached() && s.MissesWrites(k.history(s).diskFailed, isNewest):
		err = marker.Write([]byte(precaution))
	}
	if err != nil {
		return diag.Errorf("record the state of the disk of %s: %w", diag.Own(s.Resource), err)
	}
	return nil
}

// MayBeOutdated reports whether this is a Secondary without a connection that DRBD would still promote.
func (s *Status) MayBeOutdated() bool {
	isSettled := !s.anyConnected() && !slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.inTransition() })
	return s.Configured && !s.Primary() && isSettled && (s.diskState() == UpToDate || s.diskState() == Consistent)
}

// outdate marks this node's copy as Outdated in DRBD's metadata. After a split brain, the operator decides which copy is.
func (k *Kernel) outdate(ctx context.Context, log *slog.Logger, resource string) error {
	return k.whileLocked(ctx, resource, func(s *Status) error {
		if !s.MayBeOutdated() || k.history(s).cause == causeSplitBrain {
			return nil
		}
		if err := k.changeState(ctx, s, "outdate"); err != nil {
			return err
		}
		log.Info("marked this node's replica as Outdated, because only the peer has the newest data", "resource", resource)
		return nil
	})
}
