package postgresql

import (
	"context"
	"errors"
	"syscall"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
)

// stepTimeout limits each wait in Detach and Follow. After the timeout these methods return an error, and are retried.
var stepTimeout = 2 * time.Second

// terminateConflictsSQL terminates the readers' transactions if replay is waiting for a reader. The replay would
// otherwise wait for max_standby_streaming_delay.
const terminateConflictsSQL = `select pg_terminate_backend(pid) from pg_stat_activity
	where backend_type = 'client backend' and xact_start is not null and application_name <> '` + agentAppName + `'
	and exists (select from pg_stat_activity where backend_type = 'startup'
		and (wait_event_type = 'Lock' or wait_event like 'RecoveryConflict%' or wait_event = 'BufferPin'))`

// standbyStatus is the state of a server in recovery.
type standbyStatus struct {
	received  uint64 // 0 if the server has not streamed since its start
	replayed  uint64
	receiver  int // process ID; 0: none
	streaming bool
	idle      bool // the server has replayed all its WAL, and no receiver runs
	paused    bool
	hasTarget bool // the server was started with a recovery target
}

// position returns the end of the standby's WAL, as far as the standby has found it.
func (st standbyStatus) position() replication.Position {
	return replication.Position{Known: true, Offset: max(st.received, st.replayed), Unit: replication.Bytes}
}

var errPrimary = diag.New("PostgreSQL is a primary, or is becoming one")

func (c *session) standbyStatus(ctx context.Context) (standbyStatus, error) {
	promoting := exists(c.dataPath("promote"))
	// Idle is read first: the positions are then final.
	r, err := c.row(ctx, `select
		exists (select from pg_stat_activity
			where backend_type = 'startup' and wait_event = 'RecoveryRetrieveRetryInterval'),
		(select pid from pg_stat_activity where backend_type = 'walreceiver'),
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
		pg_is_in_recovery(), case when pg_is_in_recovery() then pg_is_wal_replay_paused() end,
		exists (select from unnest(`+quoteArray(recoveryTargets)+`) name where current_setting(name) <> '')`)
	if err != nil {
		return standbyStatus{}, err
	}
	if promoting || !r.isTrue(5) {
		return standbyStatus{}, errPrimary
	}
	return standbyStatus{
		idle:      r.isTrue(0),
		receiver:  int(r.number(1)),
		streaming: r.isTrue(2),
		received:  r.number(3),
		replayed:  r.number(4),
		paused:    r.isTrue(6),
		hasTarget: r.isTrue(7),
	}, nil
}

// Detach implements database.Server.
func (s *server) Detach(ctx context.Context, wasPrimary bool) (replication.Position, error) {
	c, err := s.borrowForChange(ctx)
	if err != nil {
		return replication.Position{}, err
	}
	defer s.returnSession(ctx, c)
	st, err := c.standbyStatus(ctx)
	if err != nil {
		return replication.Position{}, err
	}
	if st.hasTarget {
		return replication.Position{}, s.leaveTarget(ctx, c, st, wasPrimary)
	}

	// A server streams only when it has replayed its own WAL. So if it has received more than it has replayed, the
	// received position is the end of its WAL. After a restart only the replay finds the end.
	st, err = s.detach(ctx, c, func(st standbyStatus) bool { return st.idle || st.received > st.replayed })
	if err != nil {
		return replication.Position{}, err
	}
	return st.position(), nil
}

// detach stops the replication of a standby, and then waits up to stepTimeout until replayedEnough returns true.
func (s *server) detach(ctx context.Context, c *session, replayedEnough func(standbyStatus) bool) (st standbyStatus, err error) {
	// This also takes the password away, so a receiver that is just being started cannot log in.
	if err := s.applyRole(ctx, c, detachedRole); err != nil {
		return st, err
	}
	if err := c.stopSlotSync(ctx); err != nil {
		return st, err
	}

	ok, err := awaitFor(ctx, stepTimeout, "replication to stop", func() (_ bool, err error) {
		st, err = c.standbyStatus(ctx)
		if err != nil {
			return true, err
		}
		if st.receiver == 0 && replayedEnough(st) && !st.paused {
			return true, nil
		}
		// The server would end the receiver only after the replay.
		if err := c.signal(st.receiver, syscall.SIGTERM); err != nil {
			return false, err
		}
		return false, c.unblockReplay(ctx, st)
	})
	if ok || err != nil {
		return st, err
	}

	// A receiver that is still running is hung. Killing the receiver makes the server restart, with all the WAL that
	// the server has acknowledged.
	killErr := c.signal(st.receiver, syscall.SIGKILL)
	return st, errors.Join(diag.Errorf("%w: it has replayed up to %s", database.ErrStarting, lsn(st.replayed)), killErr)
}

// unblockReplay ends a pause, or else the transactions that the replay waits for.
func (c *session) unblockReplay(ctx context.Context, st standbyStatus) error {
	statement := terminateConflictsSQL
	if st.paused {
		statement = "select pg_wal_replay_resume()"
	}
	_, err := c.rows(ctx, statement)
	return err
}

func (l *layout) signal(pid int, sig syscall.Signal) error {
	if id, ok := l.process(pid); ok {
		return id.Signal(sig)
	}
	return nil
}

// Follow implements database.Server.
func (s *server) Follow(ctx context.Context, primary database.Peer) error {
	c, err := s.borrowForChange(ctx)
	if err != nil {
		return err
	}
	defer s.returnSession(ctx, c)

	want := s.replicaRole(c.layout, primary, standbyName(s.Node))
	current, _, err := c.role(ctx)
	if err != nil {
		return err
	}
	want.slots = current.slots // Housekeep changes the slot settings without a detach
	st, err := c.standbyStatus(ctx)
	if err != nil {
		return err
	}
	switch {
	case st.hasTarget:
		return s.leaveTarget(ctx, c, st, false)
	case current == want && st.streaming && s.verifiedReceiver.Load() == int64(st.receiver):
		return s.saveRole(c.layout, want) // the password may have changed
	case current == archiveRole:
		if err := s.checkCanFollow(ctx, c.layout, primary, st.replayed); errors.Is(err, errWALRemoved) {
			return s.catchUpFromArchive(ctx, c, st.replayed, err)
		}
	}
	if current != want {
		if err := s.checkAccountReady(ctx, primary, current, st); err != nil {
			return err
		}
		st, err = s.detach(ctx, c, func(st standbyStatus) bool { return st.idle })
		if err != nil {
			return err
		}
	}

	if err := s.verify(ctx, c, primary, st); err != nil {
		return err
	}
	want.slots, _ = s.replicaSlotRole(ctx, c, primary) // replication works without the slot settings, and Housekeep retries
	return s.stream(ctx, c, primary, want)
}

// verify compares the server's history with the primary's, and detaches a server that cannot follow. Such a server
// reports no error. It looks like a replica, reconnects by itself to a restored primary, and may even acknowledge WAL
// that it cannot replay. So each new WAL receiver is verified.
func (s *server) verify(ctx context.Context, c *session, primary database.Peer, st standbyStatus) error {
	err := s.checkCanFollow(ctx, c.layout, primary, st.replayed)
	if err == nil {
		err = s.checkNoGap(ctx, c.layout, primary, st)
	}
	switch {
	case errors.Is(err, errWALRemoved) && st.streaming && st.received > st.replayed:
		return s.checkCanFollow(ctx, c.layout, primary, st.received) // only the server's replay is far behind
	case errors.Is(err, errWALRemoved) && c.hasArchive():
		if broken := s.probeNextTimeline(ctx, c); errors.Is(broken, errRestoreFatal) {
			return errors.Join(err, broken, s.applyRole(ctx, c, detachedRole))
		}
		return s.catchUpFromArchive(ctx, c, st.replayed, err)
	case errors.Is(err, database.ErrForeign), errors.Is(err, database.ErrDiverged), errors.Is(err, database.ErrNeedsCopy):
		return errors.Join(err, s.applyRole(ctx, c, detachedRole))
	case errors.Is(err, syscall.ECONNREFUSED) && !st.streaming:
		// The primary is stopped, and may come back with other data. The receiver would overwrite the last local segment.
		return errors.Join(err, s.applyRole(ctx, c, detachedRole))
	}
	return err
}

// checkNoGap returns errWALRemoved if streaming has stopped in the middle of a record, because the primary cannot send
// the next segment. A promotion renames its last segment to ".partial" for the archive, so two promotions within one
// segment leave such a gap. Other errors do not count: an incomplete record may differ from the primary's.
func (s *server) checkNoGap(ctx context.Context, l *layout, primary database.Peer, st standbyStatus) error {
	if st.streaming || st.received <= st.replayed {
		return nil
	}
	if err := s.checkCanFollow(ctx, l, primary, st.received); errors.Is(err, errWALRemoved) {
		return err
	}
	return nil
}

// stream gives a verified server the role of a replica, and waits until the server receives WAL.
func (s *server) stream(ctx context.Context, c *session, primary database.Peer, want role) error {
	if err := s.applyRole(ctx, c, want); err != nil {
		return err
	}
	var st standbyStatus
	ok, err := awaitFor(ctx, stepTimeout, "replication to start", func() (_ bool, err error) {
		st, err = c.standbyStatus(ctx)
		return st.streaming, err
	})
	if err != nil {
		return err
	}
	if !ok {
		return diag.Errorf("PostgreSQL is not streaming from %s yet; see its log", primary.Node)
	}
	s.verifiedReceiver.Store(int64(st.receiver))
	return nil
}

// checkCanFollow checks that the local WAL up to end is a prefix of the primary's, and that the primary has the rest.
func (s *server) checkCanFollow(ctx context.Context, l *layout, primary database.Peer, end uint64) error {
	up, err := s.connectUpstream(ctx, l, primary)
	if err != nil {
		return err
	}
	defer up.close()
	own, err := s.ownHistory(ctx, l)
	if err != nil {
		return err
	}
	shared, fork, err := up.findFork(ctx, l, own, end)
	if err != nil {
		return err
	}
	if fork < end || shared < len(own) {
		err := diag.Errorf("%w: its WAL ends at %s on timeline %d, but matches the WAL of %s only up to %s",
			database.ErrDiverged, lsn(end), own.newest(), primary.Node, lsn(fork))
		return &database.ForkError{Err: err, Offset: fork}
	}

	// If the local WAL ends at a timeline switch, the replica continues in a segment of the next timeline. That file
	// has not been compared, and a later promotion may have renamed the file (see checkNoGap).
	next := up.history.timelineAt(end)
	if next == up.history.timelineAt(end-1) || next == up.history.newest() {
		return nil
	}
	again, err := s.connectUpstream(ctx, l, primary)
	if err != nil {
		return err
	}
	defer again.close()
	_, err = again.readWAL(ctx, next, end, 1)
	return err
}
