package cluster

// stopwatches records, by key, when something began. The zero value is ready to use.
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

// timers holds the start of every delay that a coordinator waits for. They are not in the
// log, so each delay restarts with a new coordinator.
type timers struct {
	ready       stopwatches // by node: it is in, for failback_delay
	away        stopwatches // by node: this voter is silent or out
	fenceFailed stopwatches // by node and attempt: fencing failed

	noResult  stopwatches // by node and check: there is no result yet
	recovered stopwatches // by node and check: it passes again

	firstSeen stopwatches // by group: it was first seen and has never run; zero: it should run by now
	released  stopwatches // by group: it was released by an owner that ran it
	fenced    stopwatches // by group: a node was fenced for its failure
	soft      stopwatches // by group and node: the node reports a soft failure
	visits    stopwatches // by group and entry: a timed move is in force
	redefined stopwatches // by group, configuration and daemon: the new definition awaits inspection
}
