package consensus

import "haven/internal/clock"

// Failed records the time of the failure just applied, and drops the times of expired ones.
func (l *Log) Failed(now clock.Instant) {
	known := map[uint64]clock.Instant{l.Applied: now}
	for _, g := range l.State.Groups {
		for _, f := range g.Failures {
			if since, ok := l.Failures[f.Index]; ok {
				known[f.Index] = since
			}
		}
	}
	l.Failures = known
}
