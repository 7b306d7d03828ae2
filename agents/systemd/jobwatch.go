package systemd

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/internal/process"
)

const (
	// watchInterval is the time between two checks of the jobs of an operation.
	watchInterval = 5 * time.Second
	// stallTimeout is how long units without a timeout may do no work. Type=oneshot has no start timeout unless its
	// author sets one, so a single command that hangs would otherwise keep the group down forever.
	stallTimeout = 10 * time.Minute
	// Within watchInterval, units that are working read or write minWorkBytes, or use minWorkCPU. An idle server and a
	// script that polls stay below both.
	minWorkBytes = 256 << 10
	minWorkCPU   = 250 * time.Millisecond
	// maxWatched bounds the number of units that one check asks about.
	maxWatched = 1024
)

// transition is what an operation asks of its units.
type transition int

const (
	starting transition = iota
	stopping
	stoppingUrgently // see agents.Call.Urgent
)

// jobWatch lets the units' own timeouts apply to a start or stop. It restarts the operation's idle timeout
// (process.WithIdleTimeout) while the units are entitled to more time, and leaves it to systemd to end their jobs. Haven
// cannot compute that deadline: systemd applies a timeout to each command of a unit, does not count the time in its
// queue, and does not publish what a service has added with EXTEND_TIMEOUT_USEC (sd_notify(3)).
//
// Units that are working always get more time. Idle units get more time
//   - until their own timeout, or for stallTimeout if they have none;
//   - not at all during an urgent stop, or while systemd stops them after a failed start. They probably hang, and
//     clients are waiting for another node to take over.
type jobWatch struct {
	units *Units
	roots []string // the unit and its members
	kind  transition

	usage    process.Usage // at the last check
	lastWork time.Time

	expired atomic.Bool // the last check has found units that are entitled to no more time
	end     func()      // ends the watch, and restarts the timeout for what follows, such as the wait for a check
}

// watchJobs watches the jobs of a unit and its members in the background, until end is called. It does nothing if the
// operation has a deadline, which means that the configuration sets the timeout.
func (a *Agent) watchJobs(ctx context.Context, s state, members []member, kind transition) *jobWatch {
	w := &jobWatch{units: a.units, roots: []string{s.ID}, kind: kind, lastWork: time.Now(), end: func() {}}
	if _, configured := ctx.Deadline(); configured {
		return w
	}
	for _, m := range members {
		w.roots = append(w.roots, m.ID)
	}

	watching, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for process.Pause(watching, watchInterval) == nil {
			if w.look(watching) {
				process.NoteProgress(ctx)
			}
		}
	})
	w.end = func() {
		cancel()
		running.Wait()
		process.NoteProgress(ctx)
	}
	return w
}

// hasExpired reports whether the watch has stopped extending the timeout although units were still busy.
func (w *jobWatch) hasExpired() bool { return w.expired.Load() }

// look reports whether the units are entitled to more time. It returns false if systemd does not respond.
func (w *jobWatch) look(ctx context.Context) bool {
	busy, err := w.busyUnits(ctx)
	if err != nil || len(busy) == 0 {
		return false
	}
	working := w.sampleWork(busy)
	if working {
		w.lastWork = time.Now()
	}
	entitled := working || slices.ContainsFunc(busy, w.mayIdle)
	w.expired.Store(!entitled)
	return entitled
}

// mayIdle reports whether a busy unit gets more time although no work is being done.
func (w *jobWatch) mayIdle(s state) bool {
	startHasFailed := w.kind == starting && s.Active == "deactivating"
	switch {
	case w.kind == stoppingUrgently, startHasFailed:
		return false
	case s.Active == "activating" && s.StartTimeout < noTimeout, s.Active == "deactivating" && s.StopTimeout < noTimeout:
		return true
	}
	return time.Since(w.lastWork) < stallTimeout
}

// busyUnits returns those of the roots that are changing their state or have a job, and the units that those jobs wait
// for in systemd's queue.
func (w *jobWatch) busyUnits(ctx context.Context) (busy []state, err error) {
	t := w.units.session()
	defer t.close()
	names := slices.Clone(w.roots)
	for i := 0; i < min(len(names), maxWatched); i++ {
		s, err := t.peek(ctx, names[i])
		if err != nil {
			return nil, err
		}
		inTransition := !s.isUp() && s.Active != "inactive" && s.Active != "failed"
		if !inTransition && s.Job == 0 {
			continue
		}
		s, err = t.inspect(ctx, names[i])
		if err != nil {
			return nil, err
		}
		busy = append(busy, s)
		if inTransition {
			continue
		}

		awaited := s.Before // units stop in the reverse order
		if w.kind == starting {
			awaited = s.After
		}
		for _, name := range awaited {
			// At a shutdown the target has a job, and leads to havend itself.
			if name != orderingTarget && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return busy, nil
}

// sampleWork reports whether the processes of the units have worked since the last sample.
func (w *jobWatch) sampleWork(units []state) bool {
	var pids []int
	for _, s := range units {
		pids = append(pids, w.units.processes(s)...)
	}
	before := w.usage
	usage, err := process.UsageOf(pids)
	if err != nil {
		return false // the units' own timeouts, and stallTimeout, still apply
	}
	w.usage = usage
	return usage.Bytes >= before.Bytes+minWorkBytes || usage.CPU >= before.CPU+minWorkCPU
}
