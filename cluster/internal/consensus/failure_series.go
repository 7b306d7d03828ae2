package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/clock"
)

// failureSeries identifies one fail count from its first failure until it is cleared.
type failureSeries struct {
	resource, node string
	first          uint64
}

func seriesOf(f api.Failure) failureSeries { return failureSeries{f.Resource, f.Node, f.FirstIndex} }

// changesFailCount reports whether a record may raise or lower a fail count.
func changesFailCount(record state.Record) bool {
	_, isExpiry := record.(*state.ExpireFailuresRecord)
	return isExpiry || isFailure(record)
}

// updateFailureSeries keeps one time for each counted failure. A failure whose time is unknown, because it came with a
// snapshot, counts from now.
func (l *Log) updateFailureSeries(now clock.Instant) {
	updated := map[failureSeries][]clock.Instant{}
	for _, g := range l.State.Groups {
		for _, f := range g.Failures {
			times := l.failureSeries[seriesOf(f)]
			expired := max(len(times)-f.Count, 0)
			added := max(f.Count-len(times), 0)
			updated[seriesOf(f)] = append(times[expired:], slices.Repeat([]clock.Instant{now}, added)...)
		}
	}
	l.failureSeries = updated
}

// FailureTimes returns when each failure of a fail count was applied on this node, the oldest first. It returns nil if
// a snapshot has changed the count. Callers must not modify the slice.
func (l *Log) FailureTimes(f api.Failure) []clock.Instant {
	if times := l.failureSeries[seriesOf(f)]; len(times) == f.Count {
		return times
	}
	return nil
}
