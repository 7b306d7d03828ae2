package database

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/internal/process"
)

// A failover under load only moves the load, and adds an outage. So a timeout alone is never a failure: the server
// must stay unresponsive, and a second symptom must show that it does no work.

const (
	// patience is how long the symptoms of a failure must last.
	patience = 6 * time.Second
	// fewestLooks keeps a pause of this daemon from being mistaken for an unresponsive server.
	fewestLooks = 3
	// sampleEvery is the time between two samples of an unresponsive server's threads.
	sampleEvery = 200 * time.Millisecond
)

// monitor checks the health of a server that should be the primary. s is the result of the first probe.
func (d *database) monitor(ctx context.Context, s observation) agents.Report {
	s, hung := d.examine(ctx, s)
	d.hung.Store(hung != nil)
	switch {
	case hung != nil:
		return agents.Fail("%w", hung)
	case s.stopped():
		return agents.Report{Outcome: agents.Stopped, Reason: "the server has ended"}
	case s.dying():
		return agents.Fail("%w", errMainEnded)
	case s.readOnly():
		return agents.Report{Outcome: agents.Stopped, Reason: "the server is read-only: it has been restarted or demoted"}
	case s.Role == replication.RoleStarting && ctx.Err() == nil:
		return d.impaired(s.err)
	}

	if err := d.examineDisks(ctx); err != nil {
		r := d.impaired(err)
		d.hung.Store(r.Outcome == agents.Failed && errors.Is(err, errDiskHangs))
		return r
	}
	if s.err != nil {
		return agents.Report{Outcome: agents.Soft, Reason: "the server runs, but cannot be asked: " + s.err.Error()}
	}
	return agents.Report{Outcome: agents.Running}
}

// impaired reports a primary that takes no writes, and that a restart would not help. That is a failure only
// if a replica can take over.
func (d *database) impaired(why error) agents.Report {
	if len(d.assignment().InSync) > 0 {
		return agents.Fail("%w", why)
	}
	return agents.Report{Outcome: agents.Soft, Reason: why.Error() + "; no replica could take over"}
}

// patienceWithin returns failureGrace, or less if the monitor timeout is too short for it.
func patienceWithin(ctx context.Context) time.Duration {
	return min(patience, process.Remaining(ctx)/2)
}

// settled reports whether another probe would add no information.
func (s observation) settled() bool {
	return s.err == nil || s.dying() || errors.Is(s.err, ErrBusy) || errors.Is(s.err, errUnknown)
}

// examine keeps probing an unresponsive server. It returns the last observation, and an error if the server hangs.
func (d *database) examine(ctx context.Context, s observation) (last observation, hung error) {
	if s.settled() {
		return s, nil
	}

	began := time.Now()
	limit := patienceWithin(ctx)
	main := s.Main
	watching, enough := context.WithCancel(ctx)
	defer enough()
	seen := make(chan activity, 1)
	go func() { seen <- watchThreads(watching, main) }()

	silent := errors.Is(s.err, errSilent)
	wasSuspended := suspended(main)
	for looks := 1; looks < fewestLooks || time.Since(began) < limit; looks++ {
		if process.Pause(ctx, sampleEvery) != nil {
			return s, nil
		}
		s = d.look(ctx)
		if s.settled() || ctx.Err() != nil {
			return s, nil
		}
		silent = silent && errors.Is(s.err, errSilent)
		if time.Since(began) >= limit/3 && wasSuspended && suspended(main) {
			break // load does not suspend a process
		}
	}
	enough()

	threads := <-seen
	if threads.samples < fewestLooks || s.Main != main {
		return s, nil
	}
	if threads.suspended == threads.samples {
		return s, errors.New("the server hangs: it does not answer, and its main process is suspended")
	}
	timedOut := silent && time.Since(began) >= limit
	mostlyAsleep := threads.working*4 < threads.samples
	wroteNothing := d.advanced.Load() < began.UnixNano()
	if timedOut && mostlyAsleep && wroteNothing {
		return s, errors.New("the server hangs: it does not answer, writes nothing, and all its threads sleep")
	}
	return s, nil
}

// activity counts samples of a server's threads.
type activity struct {
	samples   int
	suspended int // its main process was stopped by a signal or a debugger
	working   int // a thread ran, or waited for a processor or a disk
}

// watchThreads takes samples of a process and its children, until the context ends.
func watchThreads(ctx context.Context, main int) (a activity) {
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
		if err := process.Pause(ctx, sampleEvery); err != nil {
			return a
		}
	}
}

// addSample records the current state of the main process and of its children among all.
func (a *activity) addSample(main int, all []process.Process) {
	a.samples++
	if suspended(main) {
		a.suspended++
	}
	working := slices.ContainsFunc(all, func(p process.Process) bool {
		return (p.PID == main || p.Parent == main) && works(p.PID)
	})
	if working {
		a.working++
	}
}

func suspended(pid int) bool {
	p, err := process.Read(pid)
	return err == nil && (p.State == 'T' || p.State == 't')
}

// works reports whether a thread of the process is in state R or D (proc(5)).
func works(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, path := range threads {
		b, _ := os.ReadFile(path) // it may have ended
		stat := string(b)
		state := stat[strings.LastIndexByte(stat, ')')+1:]
		if strings.HasPrefix(state, " R") || strings.HasPrefix(state, " D") {
			return true
		}
	}
	return false
}

var errDiskHangs = errors.New("the server's disk hangs")

// fullFor is how long a disk must be full: a query may fill it with a temporary file, and fail.
const fullFor = 3 * time.Second

// examineDisks returns an error if a disk of the primary is full, fails or hangs.
func (d *database) examineDisks(ctx context.Context) error {
	began := time.Now()
	for {
		err := d.probeDisks(ctx)
		if err == nil || errors.Is(err, errDiskHangs) || time.Since(began) >= fullFor {
			return err
		}
		if process.Pause(ctx, fullFor/6) != nil {
			return nil
		}
	}
}

// probeDisks probes the disks once. A disk hangs if the probe does not return, the server writes nothing
// either, and the device completes no request.
func (d *database) probeDisks(ctx context.Context) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, patienceWithin(ctx))
	defer cancel()
	idle := began.Sub(time.Unix(0, d.advanced.Load())) > time.Second // else the server's own writes are the test
	before := d.disk.completed()
	err := d.disk.probe(limited, d.server(), idle)
	if err == nil || limited.Err() == nil {
		return err
	}
	serverWrote := d.advanced.Load() > began.Add(time.Second).UnixNano()
	if ctx.Err() != nil || serverWrote || d.disk.completed() != before {
		return nil
	}

	// If the whole machine was paused, a second probe completes at once.
	limited, cancel = context.WithTimeout(ctx, time.Second)
	defer cancel()
	err = d.disk.probe(limited, d.server(), true)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return nil
	}
	return errDiskHangs
}
