package database

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/config"
)

const (
	// pollInterval is the time between two polls of the replicas.
	pollInterval = 500 * time.Millisecond
	// fastPollInterval applies instead while a change is expected.
	fastPollInterval = 100 * time.Millisecond
	// enforceInterval is how often WaitFor is reapplied, in case somebody has reconfigured the server.
	enforceInterval = 10 * time.Second
	// joinTimeout is how long the commits of a new primary wait for replicas that have not connected yet.
	joinTimeout = time.Second
	// transitionTime is how long the reconciler stays out of the way of a change of roles, whose next step is due any moment.
	transitionTime = 100 * time.Millisecond
)

// primaryState is what the reconciler remembers while the server is the primary.
type primaryState struct {
	serial        uint64 // of the assignment that was last applied
	index         uint64 // of that assignment's task
	access        access
	enforcedAt    time.Time
	probedAt      time.Time
	bookmarkedAt  time.Time
	rolledBack    bool   // the server no longer has its bookmark
	confirmed     uint64 // see bookmark.confirmed
	targetPending bool   // the position has not been read since that task was applied
	replicas      replicaTracker
	last          replication.Report
	writeTest     *writeTest // nil unless the loss of a replica is being withheld
}

// access is what the accounts of a server depend on.
type access struct {
	password  string
	unsecured bool
	addresses []netip.Addr
}

func (d *database) currentAccess(server serverHandle) access {
	return access{d.password(), d.trust.Known(d.Node).Unsecured, admittedAddresses(d.trust, server.peers)}
}

// lead applies the task's WaitFor and polls the replicas. It returns the time until the next step.
func (rc *reconciler) lead(ctx context.Context) time.Duration {
	state := &rc.asPrimary
	server := rc.server()
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if left := rc.awaitTransition(); left > 0 {
		return left
	}
	if time.Since(state.probedAt) > enforceInterval || rc.mark() != markWritable {
		isPrimary := rc.confirmPrimary(ctx)
		if !isPrimary {
			return stepInterval / 2 // Start wakes the reconciler
		}
	}
	rc.report = state.last // while a primary is too busy to answer, nothing is known to have changed

	access := rc.currentAccess(server)
	changed := state.serial != rc.task.serial || !reflect.DeepEqual(state.access, access)
	if changed || time.Since(state.enforcedAt) > enforceInterval {
		restore := rc.disableInterrupts()
		err := server.WaitFor(limited, rc.task.WaitFor)
		restore()
		if err != nil {
			state.probedAt = time.Time{}
			state.serial = 0
			return min(rc.backOffAfter("cannot tell the server which replicas to wait for", err), pollInterval)
		}
		state.targetPending = state.targetPending || state.index != rc.task.Index
		state.serial = rc.task.serial
		state.index = rc.task.Index
		state.access = access
		state.enforcedAt = time.Now()
	}
	if rc.assignment().serial != rc.task.serial {
		return 0 // commits may be waiting for the next task
	}

	rc.trackPrimaryHistory(limited, changed)

	// A primary's position may include a write that is stuck on its own disk, and that no replica can receive.
	// Dropping the replicas for that would gain nothing, and would prevent the failover.
	state.replicas.resetStallsIf(time.Now(), func() bool {
		limited, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		return rc.disk.probe(limited, server, true) != nil
	})

	limited, cancel = context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	position, connected, err := server.Replicas(limited)
	if err != nil {
		state.probedAt = time.Time{}
		return fastPollInterval
	}
	// A server that is no longer primary also loses its replicas. Reporting that would prevent the failover.
	if len(connected) < len(state.last.Replicas) {
		isPrimary := rc.confirmPrimary(ctx)
		if !isPrimary {
			return pollInterval
		}
	}
	return rc.reportReplicas(ctx, server, position, connected)
}

// awaitTransition returns how long the reconciler should leave the server alone, or 0. Clients are waiting, and a request
// to the server would delay the operation or the task that ends their wait, each of which wakes the reconciler.
func (rc *reconciler) awaitTransition() time.Duration {
	rc.stateMu.Lock()
	stoppedAt, promoted := rc.stoppedAt, rc.promoted
	rc.stateMu.Unlock()
	if rc.mark() == markReadOnly { // a promotion or an election follows
		return transitionTime - min(time.Since(rc.taskStart), time.Since(stoppedAt))
	}

	left := transitionTime - time.Since(promoted.at)
	if left <= 0 || promoted.serial != rc.task.serial {
		return 0
	}
	// The promotion has applied this task. If the task names a replica that is still starting, this report brings another.
	rc.report.Role = replication.RolePrimary
	rc.asPrimary.probedAt = promoted.at
	rc.asPrimary.last.Role = replication.RolePrimary
	rc.housekeeping.at = time.Now()
	return left
}

// confirmPrimary probes the server, resets the report, and reports whether the server is the primary. A primary that is
// too busy to respond still counts.
func (rc *reconciler) confirmPrimary(ctx context.Context) bool {
	rc.report = replication.Report{}
	s := rc.observe(ctx)
	presumedPrimary := s.Role == replication.RoleUnknown && !s.mainExited() && rc.mark() == markWritable
	if s.Role != replication.RolePrimary && !presumedPrimary {
		rc.asPrimary = primaryState{}
		return false
	}
	if rc.asPrimary.last.Role == "" {
		rc.publishReport() // the first report on the replicas takes longer
	}
	rc.asPrimary.probedAt = time.Now()
	rc.asPrimary.last.Role = replication.RolePrimary
	return true
}

// reportReplicas adds the replicas to the report, and returns the time until the next poll.
func (rc *reconciler) reportReplicas(ctx context.Context, server serverHandle, position uint64, connected []Replica) time.Duration {
	state := &rc.asPrimary
	now := time.Now()
	advanced := state.replicas.advance(now, position)
	if advanced {
		rc.lastAdvance.Store(now.UnixNano())
	}
	if state.targetPending {
		state.targetPending = false
		state.replicas.target = position
	}
	for _, r := range connected {
		// What a replica has only received may end inside a record, which even an ordinary promotion drops.
		if slices.Contains(rc.task.InSync, r.Node) {
			state.confirmed = max(state.confirmed, r.Applied)
		}
	}
	rc.report = replication.Report{Role: replication.RolePrimary, RolledBack: state.rolledBack}
	rc.backoff = 0

	rc.stateMu.Lock()
	promoted := rc.promoted.at
	rc.stateMu.Unlock()
	missing := func(node string) bool {
		return !slices.ContainsFunc(connected, func(r Replica) bool { return r.Node == node })
	}
	justPromoted := state.last.Index == 0 && now.Sub(promoted) < joinTimeout
	if justPromoted && slices.ContainsFunc(rc.task.WaitFor, missing) {
		return fastPollInterval / 2
	}

	state.replicas.maxLag = 0
	if server.replication == config.Asynchronous {
		state.replicas.maxLag = server.maxLag
	}
	var others []string
	for _, p := range server.peers {
		if p.Node != rc.Node {
			others = append(others, p.Node)
		}
	}
	var pollSoon bool
	rc.report.Replicas, pollSoon = state.replicas.evaluate(now, others, connected, rc.task.WaitFor)
	// A primary whose disk blocks may send no heartbeats, so that its replicas disconnect. The replicas still have
	// every acknowledged write. Reporting their loss would release no commit, and would prevent the failover.
	if !advanced && rc.losesReplica() && !rc.awaitWriteTest(ctx, server) {
		rc.report = state.last
		return fastPollInterval
	}
	state.endWriteTest()
	rc.report.Index = state.index
	state.last = rc.report
	if pollSoon {
		return fastPollInterval
	}
	return pollInterval
}

// losesReplica reports whether the current report is the first to say that a replica in sync does not keep up.
func (rc *reconciler) losesReplica() bool {
	last := rc.asPrimary.last
	return slices.ContainsFunc(rc.task.InSync, func(node string) bool {
		keepsUp := func(r replication.Replica) bool { return r.Node == node && r.KeepsUp }
		keptUp := last.Index == 0 || slices.ContainsFunc(last.Replicas, keepsUp)
		return keptUp && !slices.ContainsFunc(rc.report.Replicas, keepsUp)
	})
}

// writeTest is a test write to the primary's disks. The test outlasts the reconciler's steps, so that the write
// completes on any disk that is only slow. Otherwise commits on such a disk would wait for a dead replica forever.
type writeTest struct {
	ended  <-chan struct{}
	cancel context.CancelFunc
}

// awaitWriteTest begins a writeTest unless a test is under way, and reports whether the test ends within pollInterval.
func (rc *reconciler) awaitWriteTest(ctx context.Context, server Server) bool {
	state := &rc.asPrimary
	if state.writeTest == nil {
		running, cancel := context.WithCancel(context.WithoutCancel(ctx))
		state.writeTest = &writeTest{ended: running.Done(), cancel: cancel}
		go func() {
			defer cancel()
			_ = rc.disk.probe(running, server, true) // the monitor reports a disk that is full or fails
		}()
	}
	select {
	case <-state.writeTest.ended:
		return true
	case <-time.After(pollInterval):
	case <-ctx.Done():
	}
	return false
}

func (s *primaryState) endWriteTest() {
	if s.writeTest != nil {
		s.writeTest.cancel()
		s.writeTest = nil
	}
}
