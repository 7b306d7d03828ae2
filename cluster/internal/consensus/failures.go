package consensus

import "haven/internal/clock"

// recordFailureTime records the time of the failure just applied, and drops the times of expired ones.
func (l *Log) recordFailureTime(now clock.Instant) {
	known := map[uint64]clock.Instant{l.Applied: now}
	for _, g := range l.State.Groups {
		for _, f := range g.Failures {
			if since, ok := l.failureTimes[f.Index]; ok {
				known[f.Index] = since
			}
		}
	}
	l.failureTimes = known
}

// FailureTime returns when the failure in an entry was applied here. That is unknown if it came with a snapshot.
func (l *Log) FailureTime(index uint64) (at clock.Instant, known bool) {
	at, known = l.failureTimes[index]
	return at, known
}

// AssumeFailureTime sets the time of a failure whose FailureTime is unknown.
func (l *Log) AssumeFailureTime(index uint64, at clock.Instant) { l.failureTimes[index] = at }
