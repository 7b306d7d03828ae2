package database

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/process"
)

const (
	// supersedeDelay is how long a primary that has crashed stays down if a replica may take over. Once a replica has
	// taken over, the former primary's start can drop the writes that were never acknowledged, and no rewind is needed.
	supersedeDelay = 2 * time.Second
	// offlinePositionValidity is how long after a demotion the files of a stopped server are trusted. Later somebody
	// may have restored the files, and only a running server can be checked against its bookmark.
	offlinePositionValidity = time.Second
	// maxBootBackoff caps the exponential backoff between two boots.
	maxBootBackoff = time.Minute
	// stopCommandGrace is how long a standby's unit may outlive its main process. A stop command such as pg_ctl polls for
	// the server's exit, and killing that command would make an administrator's systemctl restart fail.
	stopCommandGrace = time.Second
)

// detach takes part in an election: it stops replication and reports the server's position.
func (rc *reconciler) detach(ctx context.Context) time.Duration {
	wasPrimary := rc.task.Primary.Is(rc.Node)
	rc.stateMu.Lock()
	lastStop := rc.lastStop
	justStopped := time.Since(rc.stoppedAt) < offlinePositionValidity
	rc.stateMu.Unlock()
	if wasPrimary && lastStop == stopKilled && rc.task.Index != rc.lastReport().Index {
		rc.report.Index = rc.task.Index
		rc.report.Role = replication.RoleStopped
		rc.publishReport() // before the probe, which may block on lingering processes
	}

	s := rc.observe(ctx)
	if wasPrimary && s.stopped() && lastStop != stopGraceful {
		rc.report.Index = rc.task.Index
		if wait := supersedeDelay - time.Since(rc.taskStart); wait > 0 && len(rc.task.InSync) > 0 {
			return wait
		}
	}
	if wasPrimary && s.stopped() && lastStop == stopGraceful && justStopped && rc.nextBoot.IsZero() {
		rc.reportOfflinePosition(ctx)
	}

	s, next, ok := rc.ensureReadOnly(ctx, s)
	rc.report.Position = replication.Position{}
	if !ok {
		if rc.bootErr != nil && s.stopped() {
			rc.report.Index = rc.task.Index
		}
		return next
	}
	return rc.reportPosition(ctx, wasPrimary || rc.task.Primary.IsZero())
}

// reportPosition detaches a read-only server, and reports its position if it could be promoted.
func (rc *reconciler) reportPosition(ctx context.Context, wasPrimary bool) time.Duration {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	position, err := rc.server().Detach(limited, wasPrimary)
	var rolledBack bool
	if err == nil {
		rolledBack, err = rc.checkCandidateHistory(limited)
	}
	ineligible := errors.Is(err, ErrIncomplete) || errors.Is(err, ErrDiverged) || errors.Is(err, ErrNeedsCopy)
	if err != nil && !ineligible {
		return min(rc.backOffAfter("its replication position is not known yet", err), stepInterval/8)
	}

	rc.report.Index = rc.task.Index
	rc.report.Role = replication.RoleDetached
	rc.report.RolledBack = rolledBack
	if err == nil {
		err = rc.disk.probe(limited, rc.server(), false)
	}
	if err != nil {
		rc.setError("it cannot be promoted: %v", err)
	} else {
		rc.report.Position = position
	}
	return stepInterval / 2
}

// reportOfflinePosition puts the position of a stopped server into the report, which the server's boot publishes. So in
// a planned move the successor is promoted meanwhile. If this node wins instead, its Start waits for the boot.
func (rc *reconciler) reportOfflinePosition(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	server := rc.server()
	reader, ok := server.Server.(OfflinePositioner)
	if !ok {
		return
	}
	if err := rc.disk.probe(ctx, server, false); err != nil {
		return
	}
	if position := reader.OfflinePosition(ctx); position.Known {
		rc.report.Index = rc.task.Index
		rc.report.Position = position
	}
}

func (d *database) lastReport() replication.Report {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	return d.reported
}

// ensureReadOnly demotes or boots the server as needed. ok reports whether the server is now read-only and responsive.
// If not, next is the time until the next step.
func (rc *reconciler) ensureReadOnly(ctx context.Context, s observation) (_ observation, next time.Duration, ok bool) {
	if s.unidentified {
		rc.report.Index = rc.task.Index
		rc.setError("%v", s.err)
		return s, stepInterval, false
	}
	writes := s.Role == replication.RolePrimary || rc.mark() == markWritable
	if !s.stopped() && (writes || rc.restartPending.Load()) {
		limited, cancel := context.WithTimeout(ctx, stepTimeout/2)
		defer cancel()
		if writes {
			rc.log.Warn("the database server accepts writes but is not the cluster's primary; demoting it")
		}
		if err := rc.demote(limited); err != nil && ctx.Err() == nil {
			if err := rc.kill(ctx, err); err != nil {
				return s, rc.backOffAfter("cannot stop the server", err), false
			}
		}
		if !writes { // the server was only stopped for a restart
			return s, minBackoff, false
		}
		return s, rc.backOffAfter("the server does not stay read-only", diag.New("check its settings with haven doctor")), false
	}

	if s.stopped() {
		started := rc.boot(ctx)
		if !started {
			if errors.Is(rc.bootErr, ErrNeedsCopy) && rc.task.Duty == replication.Follow {
				rc.reportNeedsCopy("%v", rc.bootErr)
			} else if rc.bootErr != nil {
				rc.reportFailedBoot()
			}
			return s, min(max(time.Until(rc.nextBoot), minBackoff), stepInterval), false
		}
		s = rc.observe(ctx)
	}

	if s.readOnly() {
		_ = rc.setMark(markReadOnly) // unknown is safe too
		return s, 0, true
	}
	return s, rc.handleUnresponsive(ctx, s), false
}

// handleUnresponsive waits for a server that has not answered, and kills a server that hangs.
func (rc *reconciler) handleUnresponsive(ctx context.Context, s observation) time.Duration {
	if s.err == nil {
		return minBackoff
	}
	if s.Role == replication.RoleStarting && !isSuspended(s.Main) {
		return rc.awaitRecovery(ctx, s)
	}
	if last := rc.lastReport(); last.Role == replication.RoleUnknown { // the last error still holds during the next probes
		rc.report.Error = last.Error
		rc.report.Output = last.Output
	}
	rc.publishReport()
	s, hung := rc.detectHang(ctx, s)
	if s.mainExited() && process.Pause(ctx, stopCommandGrace) == nil {
		s = rc.probe(ctx)
	}
	if s.mainExited() { // the unit may wait an hour for the remaining processes
		hung = errMainExited
	}
	if errors.Is(s.err, ErrWiped) && rc.task.Duty == replication.Follow { // without a primary, the server may have the last copy open
		hung = s.err
	}
	if hung != nil {
		rc.setError("%v", hung)
		_ = rc.kill(ctx, hung) // the next step sees the result
	}
	if hung != nil || s.err == nil {
		return minBackoff
	}
	if s.Role == replication.RoleUnknown && !s.conclusive() { // the server has failed every probe of detectHang
		rc.setError("cannot query the server: %v", s.err)
	}
	return rc.backOffAfter("cannot query the server", s.err)
}

// awaitRecovery waits for a server that is starting, and kills it if it has stalled.
func (rc *reconciler) awaitRecovery(ctx context.Context, s observation) time.Duration {
	sameTask := rc.assignment().serial == rc.task.serial // maintenance may have begun during the boot
	if rc.recoveryStalled.Load() && sameTask {
		rc.bootErr = errRecoveryStalled
		rc.setError("%v", errRecoveryStalled)
		_ = rc.kill(ctx, errRecoveryStalled) // the next step sees the result
		return minBackoff
	}
	if rc.report.Progress != "" {
		return stepInterval / 8
	}
	return min(rc.backOffAfter("the server is not accepting connections yet", s.err), stepInterval/8)
}

// boot starts the server if that is due. A server that keeps exiting is restarted with exponential backoff.
func (rc *reconciler) boot(ctx context.Context) (started bool) {
	if time.Now().Before(rc.nextBoot) {
		return false
	}
	if rc.awaitsPackage(ctx) {
		rc.bootErr = errUpgrading
		rc.bootFindings = nil
		rc.nextBoot = time.Now().Add(time.Second)
		return false
	}
	if rc.nextBoot.IsZero() || time.Since(rc.nextBoot) > maxBootBackoff {
		rc.bootBackoff = 0
	}

	restore := rc.disableInterrupts() // any later task needs a running server too
	defer restore()
	if rc.bootErr == nil { // otherwise the report would change with each try
		rc.report.Role = replication.RoleStarting
		rc.publishReport()
	}
	rc.restartPending.Store(false)
	rc.recordStop(stopUnknown)

	err := rc.bootWhileProgressing(ctx, rc.bootOptions(ctx))
	rc.bootBackoff = min(max(2*rc.bootBackoff, time.Second), maxBootBackoff)
	rc.nextBoot = time.Now().Add(rc.bootBackoff)
	rc.bootErr = nil
	if errors.Is(err, ErrNoData) {
		rc.identity = ""
		rc.empty = true
	}
	if err != nil && !errors.Is(err, ErrStarting) {
		rc.report.Role = replication.RoleStopped
		rc.bootErr = err
		rc.bootFindings = nil
		if !errors.Is(err, ErrNeedsCopy) {
			rc.bootFindings = rc.diagnoseBoot(ctx)
		}
		return false
	}
	return true
}

// replicaState is what the reconciler remembers while it follows one primary.
type replicaState struct {
	address   netip.Addr // the primary's address to try first
	rewoundAt time.Time  // when the last rewind was launched
}

// follow keeps the server running as a replica.
func (rc *reconciler) follow(ctx context.Context) time.Duration {
	s := rc.observe(ctx)
	if s.stopped() && rc.task.Provisional {
		return stepInterval // the next task tells whether the server's boot may drop unacknowledged writes, which saves a copy
	}
	s, next, ok := rc.ensureReadOnly(ctx, s)
	if !ok {
		return next
	}

	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if rc.task.MayBeRestored {
		rc.holdReplica(limited)
		return stepInterval
	}
	primary, err := rc.primaryPeer()
	identitiesKnown := rc.task.Identity != "" && s.Identity != ""
	if err == nil && identitiesKnown && rc.task.Identity != s.Identity {
		err = rc.refuseForeign(limited, s)
	}
	if err == nil {
		err = rc.server().Follow(limited, primary)
	}
	switch {
	case errors.Is(err, ErrDiverged):
		rc.handleDivergence(limited, primary, s, err)
	case errors.Is(err, ErrForeign), errors.Is(err, ErrNeedsCopy):
		rc.reportCannotFollow(err)
	case err != nil && rc.isOverwritten(ctx):
		rc.reportNeedsCopy("it has reconnected by itself to a primary whose data has diverged, and cannot apply what it received")
	case err != nil:
		if len(primary.Addresses) > 1 && ctx.Err() == nil {
			rc.asReplica.address = primary.Addresses[1]
		}
		return rc.backOffAfter("cannot replicate from "+rc.task.Primary.String(), err)
	default:
		return rc.confirmFollowing(ctx, s)
	}
	return stepInterval
}

// confirmFollowing reports on a server that has been told to follow.
func (rc *reconciler) confirmFollowing(ctx context.Context, s observation) time.Duration {
	rc.report.Index = rc.task.Index
	if s.Role != replication.RoleReplica {
		s = rc.observe(ctx)
	}
	if s.Role != replication.RoleReplica {
		return rc.backOffAfter("not replicating from "+rc.task.Primary.String(), diag.New("no data received"))
	}
	rc.backoff = 0
	rc.recordOrigin(ctx, primaryTerm(rc.task.Primary.Node, rc.task.PromotedAt))
	rc.forgetOldCopy()
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := rc.disk.probe(limited, rc.server(), false); err != nil && limited.Err() == nil {
		rc.setError("it cannot be promoted: %v", err)
	}
	switch err := rc.trackReplicaHistory(ctx); {
	case errors.Is(err, errNewerBookmark):
		rc.setError("it cannot be promoted: %v", err)
	case err != nil:
		rc.setError("it cannot be promoted until it has caught up: %v", err)
	}
	return stepInterval
}

// primaryPeer returns the node to follow. Its first address is the one that has worked so far, unless that link is
// down.
func (rc *reconciler) primaryPeer() (Peer, error) {
	p, err := rc.peer(rc.task.Primary.Member())
	if err != nil {
		return p, err
	}
	first := max(slices.Index(p.Addresses, rc.asReplica.address), 0)
	p.Addresses = slices.Concat(p.Addresses[first:], p.Addresses[:first])
	if up := slices.IndexFunc(p.Addresses, func(a netip.Addr) bool { return rc.host.LinkUp(a.String()) }); up > 0 {
		p.Addresses = slices.Concat(p.Addresses[up:], p.Addresses[:up])
	}
	rc.asReplica.address = p.Addresses[0]
	return p, nil
}

func (d *database) peer(node string) (Peer, error) {
	for _, p := range d.server().peers {
		if p.Node == node && len(p.Addresses) > 0 {
			return p, nil
		}
	}
	return Peer{}, diag.Errorf("%s is not a node of the group", node)
}

var errUpgrading = diag.New("the server is stopped for the upgrade of its package")

func (rc *reconciler) awaitsPackage(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return rc.unit.AwaitsPackage(limited)
}
