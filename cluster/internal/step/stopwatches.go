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

// Laps records, by key, when the latest of a series of occasions began, such as the attempts to fence one node. A new
// occasion replaces the previous one, so the map does not grow with the series. The zero value is ready to use.
type Laps map[string]lap

type lap struct {
	occasion string
	since    clock.Instant
}

// Start begins to time an occasion unless it is the key's latest, and returns when the occasion began.
func (l *Laps) Start(key, occasion string, now clock.Instant) clock.Instant {
	if *l == nil {
		*l = Laps{}
	}
	since := l.Since(key, occasion, now)
	(*l)[key] = lap{occasion: occasion, since: since}
	return since
}

// Since returns when an occasion began, or now if it is not the key's latest.
func (l *Laps) Since(key, occasion string, now clock.Instant) clock.Instant {
	if latest, ok := (*l)[key]; ok && latest.occasion == occasion {
		return latest.since
	}
	return now
}
