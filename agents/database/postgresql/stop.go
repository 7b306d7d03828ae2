package postgresql

import (
	"context"
	"encoding/binary"
	"slices"
	"syscall"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// How long the steps of a shutdown may take. Tests allow more.
var (
	postmasterTimeout = time.Second            // for the postmaster to react to a query or a signal
	sessionsTimeout   = 3 * time.Second        // for the sessions to end
	drainTimeout      = 2 * time.Second        // for the replicas that were keeping up to confirm the last record
	exitTimeout       = 100 * time.Millisecond // for other replicas
)

// Demote implements database.Server. PostgreSQL can end its writes only by stopping.
func (s *server) Demote(ctx context.Context, drain []string) error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	if err := l.writeStandbySignal(); err != nil { // a full disk must not keep the server from stopping
		s.Log.Warn("cannot create standby.signal: PostgreSQL will accept writes if it is started manually", "error", err)
	}
	plan := l.prepareShutdown(ctx, drain)
	if err := s.stop(ctx, l, plan); err != nil {
		return err
	}
	if err := l.recordFinalMark(plan.archiver); err != nil {
		s.Log.Warn("cannot record the archiver's progress; the last WAL segments may be archived twice", "error", err)
	}
	return nil
}

// OfflinePosition implements database.OfflinePositioner. After a clean shutdown a primary's WAL ends with its
// checkpoint record (xlogrecord.h).
func (s *server) OfflinePosition(context.Context) (p replication.Position) {
	l, err := s.locate()
	if err != nil {
		return p
	}
	c, err := l.readControl()
	segments := l.segments(c.Timeline)
	if err != nil || c.State != stateShutDown || len(segments) == 0 {
		return p
	}
	info, err := fileproxy.Stat(segments[0])
	if err != nil || info.Size() == 0 {
		return p
	}

	size := uint64(info.Size())
	segment := l.dataPath("pg_wal", segmentName(c.Timeline, c.Checkpoint, size))
	header, err := fileproxy.ReadAt(segment, int64(c.Checkpoint%size), 4)
	if err != nil {
		return p
	}
	length := binary.NativeEndian.Uint32(header)

	// Records are aligned to eight bytes. If the checkpoint record reaches into the next page, the boot finds its end.
	end := c.Checkpoint + (uint64(length)+7)&^7
	if length == 0 || c.Checkpoint/walPageSize != end/walPageSize {
		return p
	}
	return replication.Position{Known: true, Offset: end, Unit: replication.Bytes}
}

// shutdown has the processes that a stop waits for.
type shutdown struct {
	senders  []process.ID
	archiver archiverStop
}

// prepareShutdown pauses the archiver and finds the WAL senders for these nodes, if the server responds promptly.
func (l *layout) prepareShutdown(ctx context.Context, nodes []string) (plan shutdown) {
	ctx, cancel := context.WithTimeout(ctx, postmasterTimeout)
	defer cancel()
	c, err := l.connect(ctx)
	if err != nil {
		return plan
	}
	defer c.close()
	plan.archiver = c.pauseArchiver(ctx)
	rows, _ := c.rows(ctx, `select distinct on (application_name) pid from pg_stat_replication
		where application_name = any(`+quoteArray(standbyNames(nodes))+`) order by application_name, backend_start desc`)
	for _, r := range rows {
		if id, ok := l.process(int(r.number(0))); ok {
			plan.senders = append(plan.senders, id)
		}
	}
	return plan
}

// stop does a fast shutdown, and escalates to an immediate one if that hangs (PostgreSQL, "Shutting Down the Server").
// The unit's own stop would wait a minute for a dead replica, and an hour for a hung session.
func (s *server) stop(ctx context.Context, l *layout, plan shutdown) error {
	if p, err := l.postmaster(); err == nil {
		if err := p.Signal(syscall.SIGINT); err != nil {
			return err
		}
		if err := s.awaitShutdown(ctx, l, p, plan); err != nil {
			s.Log.Info("shutting PostgreSQL down immediately", "reason", err)
			s.warnOfKilledArchiver(plan.archiver)
		}
		if err := p.Signal(syscall.SIGQUIT); err != nil {
			return err
		}
		_, _ = process.Await(ctx, postmasterTimeout/4, func() (bool, error) { return p.Exited(), nil })
	}
	return s.Service.Kill(ctx)
}

// awaitShutdown follows a fast shutdown step by step, and returns an error at the first that takes too long.
func (s *server) awaitShutdown(ctx context.Context, l *layout, p postmaster, plan shutdown) error {
	state := func(states ...uint32) bool {
		c, err := l.readControl()
		return err == nil && slices.Contains(states, c.State)
	}
	stopping := func() bool {
		current, err := l.postmaster()
		return err != nil || current.status == statusStopping
	}
	sessionsEnded := func() bool { return !state(stateProduction) }
	checkpointDone := func() bool { return state(stateShutDown, stateShutDownInRecovery) }
	sendersExited := func() bool {
		return !slices.ContainsFunc(plan.senders, func(id process.ID) bool { return !id.Exited() })
	}
	archiverExited := func() bool { return !plan.archiver.paused || plan.archiver.process.Exited() }

	steps := []struct {
		what  string
		limit time.Duration
		done  func() bool
	}{
		{"the postmaster", postmasterTimeout, stopping},
		{"the sessions", sessionsTimeout, sessionsEnded},
		{"the last checkpoint", process.Remaining(ctx) / 2, checkpointDone},
		{"the replicas", drainTimeout, sendersExited},
		// The archiver comes after the replicas, so that an isolated node does not wait for an archive that it cannot
		// reach either.
		{"the archiver", s.archiverExitLimit(ctx, plan.archiver), archiverExited},
		{"other replicas", exitTimeout, p.Exited},
	}
	for _, step := range steps {
		ok, err := awaitFor(ctx, step.limit, step.what, func() (bool, error) { return p.Exited() || step.done(), nil })
		if err != nil {
			return err
		}
		if !ok {
			return diag.Errorf("shutdown timed out after %s waiting for %s", step.limit.Round(time.Millisecond), diag.Own(step.what))
		}
	}
	return nil
}
