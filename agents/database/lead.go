package database

import (
	"context"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/config"
)

const (
	// watchEvery is the time between two looks at the replicas. watchSoon applies while something is about to change.
	watchEvery, watchSoon = 500 * time.Millisecond, 100 * time.Millisecond
	// enforceEvery is how often WaitFor is put in force again, in case somebody has changed the server.
	enforceEvery = 10 * time.Second
	// joinTime is how long the commits of a new primary wait for replicas that have not connected yet.
	joinTime = time.Second
)

// leading is what the reconciler remembers while the server is the primary.
type leading struct {
	serial   uint64 // the assignment that is in force
	index    uint64 // its task
	password string
	enforced time.Time
	looked   time.Time
	fresh    bool // the position has not been read since index came into force
	replicas replicas
	last     replication.Report
}

// lead puts WaitFor in force, and watches the replicas.
func (rc *reconciler) lead(ctx context.Context) time.Duration {
	l, server := &rc.leading, rc.server()
	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	if (time.Since(l.looked) > enforceEvery || rc.mark() != markWritable) && !rc.leads(ctx) {
		return stepEvery / 2 // a start wakes the reconciler
	}
	rc.report = l.last // while a primary is too busy to answer, nothing is known to have changed
	if password := rc.password(); l.serial != rc.task.serial || l.password != password || time.Since(l.enforced) > enforceEvery {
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
	// A primary may count a write that its disk does not take. No replica gets that. To go on alone would gain nothing, and prevent the failover.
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
	// A server that has stopped leading has no replicas either. Reported as alone, it could not be replaced.
	if len(connected) < len(l.last.Replicas) && !rc.leads(ctx) {
		return watchEvery
	}
	return rc.judgeReplicas(server, position, connected)
}

// leads looks whether the server is the primary. One that is too busy to answer is, if it was.
func (rc *reconciler) leads(ctx context.Context) bool {
	rc.report = replication.Report{}
	s := rc.observe(ctx)
	if s.Role != replication.RolePrimary && (s.Role != replication.RoleUnknown || s.dying() || rc.mark() != markWritable) {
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

// judgeReplicas reports on the replicas, and returns the time until the next look.
func (rc *reconciler) judgeReplicas(server opened, position uint64, connected []Replica) time.Duration {
	l, now := &rc.leading, time.Now()
	if l.replicas.advance(now, position) {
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
	if l.last.Index == 0 && now.Sub(promoted) < joinTime && slices.ContainsFunc(rc.task.WaitFor, missing) {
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
