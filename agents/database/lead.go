package database

import (
	"context"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/config"
)

const (
	// watchEvery is the time between two polls of the replicas.
	watchEvery = 500 * time.Millisecond
	// watchSoon applies instead while a change is expected.
	watchSoon = 100 * time.Millisecond
	// enforceEvery is how often WaitFor is reapplied, in case somebody has reconfigured the server.
	enforceEvery = 10 * time.Second
	// joinTime is how long the commits of a new primary wait for replicas that have not connected yet.
	joinTime = time.Second
)

// leading is what the reconciler remembers while the server is the primary.
type leading struct {
	serial   uint64 // of the assignment that was last applied
	index    uint64 // of its task
	password string
	enforced time.Time
	looked   time.Time
	fresh    bool // the position has not been read since that task was applied
	replicas replicas
	last     replication.Report
}

// lead applies the task's WaitFor and polls the replicas. It returns the time until the next step.
func (rc *reconciler) lead(ctx context.Context) time.Duration {
	l := &rc.leading
	server := rc.server()
	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	if time.Since(l.looked) > enforceEvery || rc.mark() != markWritable {
		isPrimary := rc.leads(ctx)
		if !isPrimary {
			return stepEvery / 2 // Start wakes the reconciler
		}
	}
	rc.report = l.last // while a primary is too busy to answer, nothing is known to have changed

	password := rc.password()
	changed := l.serial != rc.task.serial || l.password != password
	if changed || time.Since(l.enforced) > enforceEvery {
		enough := rc.insist()
		err := server.WaitFor(limited, rc.task.WaitFor)
		enough()
		if err != nil {
			l.looked = time.Time{}
			l.serial = 0
			return min(rc.failed("it cannot be told which replicas to wait for", err), watchEvery)
		}
		l.fresh = l.fresh || l.index != rc.task.Index
		l.serial = rc.task.serial
		l.index = rc.task.Index
		l.password = password
		l.enforced = time.Now()
	}

	// A primary's position may include a write that is stuck on its own disk, and that no replica can receive.
	// Dropping the replicas for that would gain nothing, and would prevent the failover.
	l.replicas.excuse(time.Now(), func() bool {
		limited, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		return rc.disk.probe(limited, server, true) != nil
	})

	limited, cancel = context.WithTimeout(ctx, askTime)
	defer cancel()
	position, connected, err := server.Replicas(limited)
	if err != nil {
		l.looked = time.Time{}
		return watchEvery
	}
	// A server that is no longer primary also loses its replicas. Reporting that would prevent the failover.
	if len(connected) < len(l.last.Replicas) {
		isPrimary := rc.leads(ctx)
		if !isPrimary {
			return watchEvery
		}
	}
	return rc.judgeReplicas(server, position, connected)
}

// leads probes the server, resets the report, and reports whether the server is the primary. A primary that is too
// busy to respond still counts.
func (rc *reconciler) leads(ctx context.Context) bool {
	rc.report = replication.Report{}
	s := rc.observe(ctx)
	presumedPrimary := s.Role == replication.RoleUnknown && !s.dying() && rc.mark() == markWritable
	if s.Role != replication.RolePrimary && !presumedPrimary {
		rc.leading = leading{}
		return false
	}
	if rc.leading.last.Role == "" {
		rc.tell() // the first report on its replicas takes longer
	}
	rc.leading.looked = time.Now()
	rc.leading.last.Role = replication.RolePrimary
	return true
}

// judgeReplicas adds the replicas to the report, and returns the time until the next poll.
func (rc *reconciler) judgeReplicas(server opened, position uint64, connected []Replica) time.Duration {
	l := &rc.leading
	now := time.Now()
	advanced := l.replicas.advance(now, position)
	if advanced {
		rc.advanced.Store(now.UnixNano())
	}
	if l.fresh {
		l.fresh = false
		l.replicas.goal = position
	}
	rc.report = replication.Report{Role: replication.RolePrimary}
	rc.retry = 0

	rc.state.Lock()
	promoted := rc.promoted
	rc.state.Unlock()
	missing := func(node string) bool {
		return !slices.ContainsFunc(connected, func(r Replica) bool { return r.Node == node })
	}
	justPromoted := l.last.Index == 0 && now.Sub(promoted) < joinTime
	if justPromoted && slices.ContainsFunc(rc.task.WaitFor, missing) {
		return watchSoon / 2
	}

	l.replicas.maxLag = 0
	if server.replication == config.Asynchronous {
		l.replicas.maxLag = server.maxLag
	}
	var others []string
	for _, p := range server.peers {
		if p.Node != rc.Node {
			others = append(others, p.Node)
		}
	}
	var soon bool
	rc.report.Replicas, soon = l.replicas.judge(now, others, connected, rc.task.WaitFor)
	rc.report.Index = l.index
	l.last = rc.report
	if soon {
		return watchSoon
	}
	return watchEvery
}
