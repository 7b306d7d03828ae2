package database

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"haven/cluster/replication"
)

const (
	// supersedeTime is how long a primary that has crashed stays down if a replica may take over. Once that has
	// happened, its start can drop the writes that were never acknowledged, and it needs no rewind.
	supersedeTime = 2 * time.Second
	// bootTime is how long a boot is waited for. A recovery may go on after that.
	bootTime = time.Minute
	// longestBootPause caps the exponential backoff between two boots.
	longestBootPause = time.Minute
)

// detach takes part in an election: it stops replication and reports the server's position.
func (rc *reconciler) detach(ctx context.Context) time.Duration {
	wasPrimary := rc.task.Primary.Is(rc.Node)
	rc.state.Lock()
	ending := rc.ending
	rc.state.Unlock()
	if wasPrimary && ending == endedByKill && rc.task.Index != rc.lastReport().Index {
		rc.report.Index = rc.task.Index
		rc.report.Role = replication.RoleStopped
		rc.tell() // before the probe, which may block on lingering processes
	}

	s := rc.observe(ctx)
	if wasPrimary && s.stopped() && ending != endedInOrder {
		rc.report.Index = rc.task.Index
		if wait := supersedeTime - time.Since(rc.began); wait > 0 && len(rc.task.InSync) > 0 {
			return wait
		}
	}
	if wasPrimary && s.stopped() && ending == endedInOrder && rc.nextBoot.IsZero() {
		rc.answerAtRest(ctx)
	}

	s, next, ok := rc.runReadOnly(ctx, s)
	rc.report.Position = replication.Position{}
	if !ok {
		if rc.bootErr != nil && s.stopped() {
			rc.report.Index = rc.task.Index
		}
		return next
	}
	return rc.answer(ctx, wasPrimary || rc.task.Primary.IsZero())
}

// answer detaches a read-only server, and reports its position if it could be promoted.
func (rc *reconciler) answer(ctx context.Context, wasPrimary bool) time.Duration {
	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	position, err := rc.server().Detach(limited, wasPrimary)
	ineligible := errors.Is(err, ErrIncomplete) || errors.Is(err, ErrDiverged) || errors.Is(err, ErrNeedsCopy)
	if err != nil && !ineligible {
		return min(rc.failed("its position is not known yet", err), stepEvery/8)
	}

	rc.report.Index = rc.task.Index
	rc.report.Role = replication.RoleDetached
	if err == nil {
		err = rc.disk.probe(limited, rc.server(), false)
	}
	if err != nil {
		rc.report.Trouble = "it cannot be promoted: " + err.Error()
	} else {
		rc.report.Position = position
	}
	return stepEvery / 2
}

// answerAtRest puts the position of a stopped server into the report, which its boot publishes. So in a
// planned move the successor is promoted meanwhile. If this node wins instead, its Start waits for the boot.
func (rc *reconciler) answerAtRest(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	server := rc.server()
	reader, ok := server.Server.(Resting)
	if !ok {
		return
	}
	if err := rc.disk.probe(ctx, server, false); err != nil {
		return
	}
	if position := reader.Rest(ctx); position.Known {
		rc.report.Index = rc.task.Index
		rc.report.Position = position
	}
}

func (d *database) lastReport() replication.Report {
	d.state.Lock()
	defer d.state.Unlock()
	return d.reported
}

// runReadOnly demotes or boots the server as needed. ok reports whether it is now read-only and responsive. If not,
// next is the time until the next step.
func (rc *reconciler) runReadOnly(ctx context.Context, s observation) (_ observation, next time.Duration, ok bool) {
	writes := s.Role == replication.RolePrimary || rc.mark() == markWritable
	if !s.stopped() && (writes || rc.restart.Load()) {
		limited, cancel := context.WithTimeout(ctx, stepTime/2)
		defer cancel()
		if writes {
			rc.log.Warn("the database server takes writes, and is not the cluster's primary: demoting it")
		}
		if err := rc.demote(limited); err != nil && ctx.Err() == nil {
			if err := rc.kill(ctx, err); err != nil {
				return s, rc.failed("it cannot be stopped", err), false
			}
		}
		return s, rc.failed("it does not stay read-only", errors.New("check its settings with haven doctor")), false
	}

	if s.stopped() {
		started := rc.boot(ctx)
		if !started {
			if errors.Is(rc.bootErr, ErrNeedsCopy) && rc.task.Duty == replication.Follow {
				rc.needsCopy("%v", rc.bootErr)
			} else if rc.bootErr != nil {
				rc.report.Trouble = "the server does not start: " + rc.bootErr.Error()
			}
			return s, min(max(time.Until(rc.nextBoot), retrySoon), stepEvery), false
		}
		s = rc.observe(ctx)
	}

	if s.readOnly() {
		_ = rc.setMark(markReadOnly) // unknown is safe too
		return s, 0, true
	}
	return s, rc.attendSilent(ctx, s), false
}

// attendSilent waits for a server that has not answered, and kills one that hangs.
func (rc *reconciler) attendSilent(ctx context.Context, s observation) time.Duration {
	if s.err == nil {
		return retrySoon
	}
	if s.Role == replication.RoleStarting && !suspended(s.Main) {
		return min(rc.failed("it takes no connections yet", s.err), stepEvery/8)
	}
	rc.tell()
	s, hung := rc.examine(ctx, s)
	if s.dying() { // its unit may wait an hour for the rest
		hung = errMainEnded
	}
	if hung != nil {
		rc.report.Trouble = hung.Error()
		_ = rc.kill(ctx, hung) // the next step sees the result
	}
	if hung != nil || s.err == nil {
		return retrySoon
	}
	return rc.failed("it cannot be asked", s.err)
}

// boot starts the server if that is due. A server that keeps exiting is restarted with exponential backoff.
func (rc *reconciler) boot(ctx context.Context) (started bool) {
	if time.Now().Before(rc.nextBoot) {
		return false
	}
	if rc.nextBoot.IsZero() || time.Since(rc.nextBoot) > longestBootPause {
		rc.bootPause = 0
	}

	restore := rc.insist() // any later task needs a running server too
	defer restore()
	if rc.bootErr == nil { // otherwise the report would change with each try
		rc.report.Role = replication.RoleStarting
		rc.tell()
	}
	rc.restart.Store(false)
	rc.ended(endedUnknown)

	limited, cancel := context.WithTimeout(ctx, bootTime)
	defer cancel()
	superseded := !rc.task.Primary.IsZero() && !rc.task.Primary.Is(rc.Node)
	err := rc.server().Boot(limited, superseded)
	rc.bootPause = min(max(2*rc.bootPause, time.Second), longestBootPause)
	rc.nextBoot = time.Now().Add(rc.bootPause)
	rc.bootErr = nil
	if err != nil && limited.Err() == nil && !errors.Is(err, ErrStarting) {
		rc.report.Role = replication.RoleStopped
		rc.bootErr = err
		return false
	}
	return true
}

// following is what the reconciler remembers while it follows one primary.
type following struct {
	address netip.Addr // the primary's address to try first
	rewound time.Time  // when the last rewind was launched
}

// follow keeps the server running as a replica.
func (rc *reconciler) follow(ctx context.Context) time.Duration {
	s, next, ok := rc.runReadOnly(ctx, rc.observe(ctx))
	if !ok {
		return next
	}

	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	primary, err := rc.primary()
	identitiesKnown := rc.task.Identity != "" && s.Identity != ""
	if err == nil && identitiesKnown && rc.task.Identity != s.Identity {
		err = ErrForeign
	}
	if err == nil {
		err = rc.server().Follow(limited, primary)
	}
	switch {
	case errors.Is(err, ErrDiverged):
		rc.rewind(limited, primary, s.Port, err)
	case errors.Is(err, ErrForeign), errors.Is(err, ErrNeedsCopy):
		rc.needsCopy("%v", err)
	case err != nil:
		if len(primary.Addresses) > 1 && ctx.Err() == nil {
			rc.following.address = primary.Addresses[1]
		}
		return rc.failed("it cannot follow "+rc.task.Primary.String(), err)
	default:
		return rc.follows(ctx, s)
	}
	return stepEvery
}

// follows reports on a server that has been told to follow.
func (rc *reconciler) follows(ctx context.Context, s observation) time.Duration {
	rc.report.Index = rc.task.Index
	if s.Role != replication.RoleReplica {
		s = rc.observe(ctx)
	}
	if s.Role != replication.RoleReplica {
		return rc.failed("it does not follow "+rc.task.Primary.String(), errors.New("it receives nothing"))
	}
	rc.retry = 0
	limited, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if err := rc.disk.probe(limited, rc.server(), false); err != nil && limited.Err() == nil {
		rc.report.Trouble = "it cannot be promoted: " + err.Error()
	}
	return stepEvery
}

// primary returns the node to follow. Its first address is the one that has worked so far, unless that link is down.
func (rc *reconciler) primary() (Peer, error) {
	p, err := rc.peer(rc.task.Primary.Member())
	if err != nil {
		return p, err
	}
	first := max(slices.Index(p.Addresses, rc.following.address), 0)
	p.Addresses = slices.Concat(p.Addresses[first:], p.Addresses[:first])
	if up := slices.IndexFunc(p.Addresses, func(a netip.Addr) bool { return rc.host.Reaches(a.String()) }); up > 0 {
		p.Addresses = slices.Concat(p.Addresses[up:], p.Addresses[:up])
	}
	rc.following.address = p.Addresses[0]
	return p, nil
}

func (d *database) peer(node string) (Peer, error) {
	for _, p := range d.server().peers {
		if p.Node == node && len(p.Addresses) > 0 {
			return p, nil
		}
	}
	return Peer{}, fmt.Errorf("%s is not a node of the group", node)
}
