package cluster

// stopwatches records, by key, when something began. The zero value is ready to use. A
// coordinator's stopwatches are not in the log, so each delay restarts with a new coordinator.
type stopwatches map[string]Instant

// start starts the key's stopwatch unless it is running, and returns when it was started.
func (w *stopwatches) start(key string, now Instant) Instant {
	if since, running := (*w)[key]; running {
		return since
	}
	w.set(key, now)
	return now
}

// set makes the key's stopwatch count from since.
func (w *stopwatches) set(key string, since Instant) {
	if *w == nil {
		*w = stopwatches{}
	}
	(*w)[key] = since
}
