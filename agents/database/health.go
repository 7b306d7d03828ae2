package database

import (
	"context"
	"errors"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/process"
)

// A failover under load only moves the load, and adds an outage. So a timeout alone is never a failure: the server must
// stay unresponsive, and a second symptom must show that the server does no work.

const (
	// failureGrace is how long the symptoms of a failure must last.
	failureGrace = 6 * time.Second
	// minSamples keeps a pause of this daemon from being mistaken for an unresponsive server.
	minSamples = 3
	// sampleInterval is the time between two samples of an unresponsive server's threads.
	sampleInterval = 200 * time.Millisecond
)

// monitor checks the health of a server that should be the primary. s is the result of the first probe.
func (d *database) monitor(ctx context.Context, s observation) agents.Report {
	s, hung := d.detectHang(ctx, s)
	d.hung.Store(hung != nil)
	switch {
	case hung != nil:
		return agents.Fail("%w", hung)
	case s.stopped():
		return agents.Reportf(agents.Stopped, "%w", d.explain(ctx, s, errExited))
	case s.mainExited():
		return agents.Fail("%w", d.explain(ctx, s, errMainExited))
	case s.readOnly():
		return agents.Reportf(agents.Stopped, "%w", d.explain(ctx, s, errReadOnly))
	case errors.Is(s.err, ErrWiped) && !s.unidentified:
		r := reportImpaired(d.assignment(), s.err)
		d.hung.Store(r.Outcome == agents.Failed) // the server cannot shut down cleanly
		return r
	case s.Role == replication.RoleStarting && d.recoveryStalled.Load():
		d.hung.Store(true)
		return agents.Fail("%w", errRecoveryStalled)
	case s.Role == replication.RoleStarting && ctx.Err() == nil:
		return reportImpaired(d.assignment(), d.explain(ctx, s, s.err))
	}

	err := d.checkDisks(ctx)
	if ctx.Err() == nil { // the stop cancels a monitor, and needs the result of the previous monitor
		d.writesBlocked.Store(errors.Is(err, errWritesBlocked))
	}
	if errors.Is(err, errWritesBlocked) {
		return agents.Reportf(agents.Soft, "%v", err)
	}
	if err != nil {
		return reportImpaired(d.assignment(), err)
	}
	if s.err != nil {
		return agents.Reportf(agents.Soft, "the server is running, but cannot be queried: %v", s.err)
	}
	return agents.Report{Outcome: agents.Running}
}

// reportImpaired reports a primary that takes no writes, and that a restart would not help. That is a failure only
// if a replica can take over.
func reportImpaired(task assignment, reason error) agents.Report {
	if len(task.InSync) > 0 && !task.MayBeRestored {
		return agents.Fail("%w", reason)
	}
	return agents.Reportf(agents.Soft, "%v; no replica could take over", reason)
}

// failureGraceFor returns failureGrace, or less if the monitor timeout is too short for the full grace period.
func failureGraceFor(ctx context.Context) time.Duration {
	return min(failureGrace, process.Remaining(ctx)/2)
}

// conclusive reports whether another probe would add no information.
func (s observation) conclusive() bool {
	if s.err == nil || s.mainExited() || s.unidentified || errors.Is(s.err, ErrWiped) {
		return true
	}
	return s.lasting || errors.Is(s.err, ErrBusy) || errors.Is(s.err, errUnitStateUnknown)
}

// detectHang keeps probing an unresponsive server. It returns the last observation, and an error if the server hangs.
func (d *database) detectHang(ctx context.Context, s observation) (last observation, hung error) {
	if s.conclusive() {
		return s, nil
	}

	began := time.Now()
	limit := failureGraceFor(ctx)
	main := s.Main
	samplingCtx, stopSampling := context.WithCancel(ctx)
	defer stopSampling()
	sampled := make(chan threadActivity, 1)
	go func() { sampled <- sampleThreads(samplingCtx, main) }()

	unresponsive := errors.Is(s.err, errUnresponsive)
	wasSuspended := isSuspended(main)
	for probes := 1; probes < minSamples || time.Since(began) < limit; probes++ {
		if process.Pause(ctx, sampleInterval) != nil {
			return s, nil
		}
		s = d.probe(ctx)
		if s.conclusive() || ctx.Err() != nil {
			return s, nil
		}
		unresponsive = unresponsive && errors.Is(s.err, errUnresponsive)
		if time.Since(began) >= limit/3 && wasSuspended && isSuspended(main) {
			break // load does not suspend a process
		}
	}
	stopSampling()

	threads := <-sampled
	if threads.samples < minSamples || s.Main != main {
		return s, nil
	}
	if threads.suspended == threads.samples {
		return s, diag.New("the server is hung: it is not responding, and its main process is suspended")
	}
	timedOut := unresponsive && time.Since(began) >= limit
	mostlyAsleep := threads.working*4 < threads.samples
	wroteNothing := d.lastAdvance.Load() < began.UnixNano()
	// Threads also sleep while they wait for asynchronous I/O, or for a network file system.
	if timedOut && mostlyAsleep && wroteNothing && !d.disk.blocksWrites(ctx, d.server()) {
		return s, diag.New("the server is hung: it is not responding, writes nothing, and all its threads are sleeping")
	}
	return s, nil
}

// threadActivity counts samples of a server's threads.
type threadActivity struct {
	samples   int
	suspended int // the server's main process was stopped by a signal or a debugger
	working   int // a thread ran, or waited for a processor or a disk
}

// sampleThreads takes samples of a process and its children, until the context ends.
func sampleThreads(ctx context.Context, main int) (a threadActivity) {
	if main == 0 {
		return a
	}
	var all []process.Process
	for {
		var err error
		if a.samples%10 == 0 { // listing is expensive on a busy machine
			all, err = process.List()
		}
		if err == nil {
			a.addSample(main, all)
		}
		if err := process.Pause(ctx, sampleInterval); err != nil {
			return a
		}
	}
}

// addSample records the current state of the main process and of its children among all.
func (a *threadActivity) addSample(main int, all []process.Process) {
	a.samples++
	if isSuspended(main) {
		a.suspended++
	}
	working := slices.ContainsFunc(all, func(p process.Process) bool {
		return (p.PID == main || p.Parent == main) && process.IsBusy(p.PID)
	})
	if working {
		a.working++
	}
}

func isSuspended(pid int) bool {
	p, err := process.Read(pid)
	return err == nil && (p.State == 'T' || p.State == 't')
}

// errWritesBlocked is only a warning. The cluster compares the disks of all nodes, and decides whether a failover helps.
var errWritesBlocked = diag.New("the server cannot write: its file system is frozen, or its disk is slow or hung")

// diskFullGrace is how long a disk must be full to count as failed. A query may briefly fill the disk with a temporary
// file, and fail.
const diskFullGrace = 3 * time.Second

// checkDisks returns an error if a disk of the primary is full, fails or blocks writes.
func (d *database) checkDisks(ctx context.Context) error {
	began := time.Now()
	for {
		err := d.probeDisks(ctx)
		if err == nil || errors.Is(err, errWritesBlocked) || time.Since(began) >= diskFullGrace {
			return err
		}
		if process.Pause(ctx, diskFullGrace/6) != nil {
			return nil
		}
	}
}

// probeDisks probes the disks once. Writes are blocked if the probe does not return, and the server writes nothing
// either.
func (d *database) probeDisks(ctx context.Context) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, failureGraceFor(ctx))
	defer cancel()
	idle := began.Sub(time.Unix(0, d.lastAdvance.Load())) > time.Second // else the server's own writes are the test
	err := d.disk.probe(limited, d.server(), idle)
	if err == nil || limited.Err() == nil {
		return err
	}
	serverWrote := d.lastAdvance.Load() > began.Add(time.Second).UnixNano()
	if ctx.Err() != nil || serverWrote {
		return nil
	}
	return errWritesBlocked
}
