package step

import "haven/internal/clock"

// Stopwatches records, by key, when something began. The zero value is ready to use. A
// coordinator's stopwatches are not in the log, so each delay restarts with a new coordinator.
type Stopwatches map[string]clock.Instant

// Start starts the key's stopwatch unless it is running, and returns when it was started.
func (w *Stopwatches) Start(key string, now clock.Instant) clock.Instant {
	if since, running := (*w)[key]; running {
		return since
	}
	w.Set(key, now)
	return now
}

// Set makes the key's stopwatch count from since.
func (w *Stopwatches) Set(key string, since clock.Instant) {
	if *w == nil {
		*w = Stopwatches{}
	}
	(*w)[key] = since
}

// Since returns when the key's stopwatch was started, or now if it is not running.
func (w *Stopwatches) Since(key string, now clock.Instant) clock.Instant {
	if since, running := (*w)[key]; running {
		return since
	}
	return now
}
