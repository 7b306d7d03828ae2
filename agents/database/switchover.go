package database

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/process"
)

// ErrLargeStatement means that a demotion would have to wait for a long rollback.
var ErrLargeStatement = diag.New("a running statement has changed many rows")

const (
	// switchoverLag is the lag at which a successor has caught up. A successor that gets no closer may lag by
	// maxSwitchoverLag.
	switchoverLag    = 250 * time.Millisecond
	maxSwitchoverLag = 2 * time.Second
	// A checkpoint is repeated if it is older than maxCheckpointAge when the successor has caught up, because the
	// writes since then are left for the demotion. Each checkpoint is shorter than the one before.
	maxCheckpointAge  = time.Second
	maxCheckpoints    = 3
	checkpointTimeout = 10 * time.Minute
	// switchoverPatience is the time after which a switchover is overdue, or a successor has stalled.
	switchoverPatience = 10 * time.Second
)

// switchover prepares the primary for a planned move. It runs beside the reconciler, which must be able to release
// commits during a long checkpoint.
type switchover struct {
	db        *database
	successor string
	began     time.Time
	cancel    context.CancelFunc

	mu         sync.Mutex // guards the rest
	step       replication.SwitchoverStep
	applied    uint64    // the successor's position
	advancedAt time.Time // when the position or the step last changed
}

// setSuccessorLocked begins or cancels the preparation for a planned move. node is empty if no move is planned.
func (d *database) setSuccessorLocked(node string) {
	if d.switchover != nil && d.switchover.successor != node {
		d.switchover.cancel()
		d.switchover = nil
	}
	if d.switchover != nil || node == "" {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &switchover{db: d, successor: node, began: time.Now(), cancel: cancel}
	d.switchover = s
	d.reconcilers.Go(func() { s.run(ctx) })
}

// switchoverReport returns Report.Switchover.
func (d *database) switchoverReport() replication.Switchover {
	d.stateMu.Lock()
	s := d.switchover
	d.stateMu.Unlock()
	if s == nil {
		return replication.Switchover{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return replication.Switchover{
		Successor: s.successor,
		Step:      s.step,
		Overdue:   s.step != replication.SwitchoverReady && time.Since(s.began) >= switchoverPatience,
		Stalled:   s.step == replication.SwitchoverCatchUp && time.Since(s.advancedAt) >= switchoverPatience,
	}
}

func (s *switchover) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.prepare(ctx)
		s.setStep(replication.SwitchoverReady)
		// The release may be delayed, as by dependent groups, and the successor may fall behind again meanwhile.
		keepsUp := true
		for keepsUp && process.Pause(ctx, pollInterval) == nil {
			keepsUp = s.awaitApplied(ctx, maxSwitchoverLag)
		}
	}
}

// prepare returns when the demotion and the promotion would both be quick, or the context has ended.
func (s *switchover) prepare(ctx context.Context) {
	s.catchUp(ctx)
	for range maxCheckpoints {
		if ctx.Err() != nil {
			return
		}
		began := time.Now()
		s.prepareDemotion(ctx)
		s.catchUp(ctx)
		if time.Since(began) <= maxCheckpointAge {
			return
		}
	}
}

// prepareDemotion only logs a failure: a primary that cannot take a checkpoint is one more reason for the move.
func (s *switchover) prepareDemotion(ctx context.Context) {
	s.setStep(replication.SwitchoverCheckpoint)
	for {
		limited, cancel := context.WithTimeout(ctx, checkpointTimeout)
		err := s.db.server().PrepareDemotion(limited)
		cancel()
		if err == nil || ctx.Err() != nil {
			return
		}
		if !errors.Is(err, ErrLargeStatement) {
			s.db.log.Warn("failed to prepare the primary for the switchover; its demotion may take longer", "error", err)
			return
		}
		s.setStep(replication.SwitchoverStatement)
		if process.Pause(ctx, pollInterval) != nil {
			return
		}
	}
}

// catchUp returns when the successor needs little time to apply all that the primary has written. A small lag would not
// show that: the newest write may be an ALTER TABLE that takes an hour.
func (s *switchover) catchUp(ctx context.Context) {
	s.setStep(replication.SwitchoverCatchUp)
	previous := time.Duration(math.MaxInt64)
	for ctx.Err() == nil {
		began := time.Now()
		s.awaitApplied(ctx, math.MaxInt64)
		lag := time.Since(began)
		getsNoCloser := lag >= previous
		if lag <= switchoverLag || lag <= maxSwitchoverLag && getsNoCloser {
			return
		}
		previous = lag
	}
}

// awaitApplied waits until the successor has applied what the primary has now, and reports whether the successor did so
// within limit.
func (s *switchover) awaitApplied(ctx context.Context, limit time.Duration) bool {
	goal := uint64(math.MaxUint64)
	done, _ := process.Await(ctx, limit, func() (bool, error) {
		limited, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		position, replicas, err := s.db.server().Replicas(limited)
		i := slices.IndexFunc(replicas, func(r Replica) bool { return r.Node == s.successor })
		if err != nil || i < 0 {
			return false, nil // the monitor and the reconciler report the problem
		}
		goal = min(goal, position)
		s.noteApplied(replicas[i].Applied)
		return replicas[i].Applied >= goal, nil
	})
	return done
}

func (s *switchover) noteApplied(position uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if position != s.applied {
		s.applied = position
		s.advancedAt = time.Now()
	}
}

func (s *switchover) setStep(step replication.SwitchoverStep) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if step != s.step {
		s.step = step
		s.advancedAt = time.Now()
		s.db.wakeReconciler()
	}
}
