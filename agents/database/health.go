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

// A failover under load only moves the load, and adds an outage. So silence alone is never a
// failure: it must last, and a second sign must show that the server does no work.

const (
	// patience is how long the signs of a failure must last.
	patience = 6 * time.Second
	// fewestLooks keeps a pause of this daemon from counting as the server's silence.
	fewestLooks = 3
	// sampleEvery is the time between two samples of a silent server's threads.
	sampleEvery = 200 * time.Millisecond
)

// monitor judges a server that should be the primary. s is the first look at it.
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

// patienceWithin is patience, unless a short monitor timeout leaves no room for that.
func patienceWithin(ctx context.Context) time.Duration {
	return min(patience, process.Remaining(ctx)/2)
}

// settled reports whether a further look would tell no more.
func (s observation) settled() bool {
	return s.err == nil || s.dying() || errors.Is(s.err, ErrBusy) || errors.Is(s.err, errUnknown)
}

// examine keeps asking a server that has not answered. It returns the last look, and an error if the server hangs.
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
			break // no load does that
		}
	}
	enough()
	switch a := <-seen; {
	case a.samples < fewestLooks || s.Main != main:
	case a.suspended == a.samples:
		return s, errors.New("the server hangs: it does not answer, and its main process is suspended")
	case silent && time.Since(began) >= limit && a.working*4 < a.samples && d.advanced.Load() < began.UnixNano():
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
	var all []process.Process
	for ok := main != 0; ok; ok = process.Pause(ctx, sampleEvery) == nil {
		if a.samples%10 == 0 { // a busy machine has many processes
			var err error
			all, err = process.List()
			if err != nil {
				continue
			}
		}
		a.samples++
		if suspended(main) {
			a.suspended++
		}
		if slices.ContainsFunc(all, func(p process.Process) bool { return (p.PID == main || p.Parent == main) && works(p.PID) }) {
			a.working++
		}
	}
	return a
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
		if state := string(b[strings.LastIndexByte(string(b), ')')+1:]); strings.HasPrefix(state, " R") || strings.HasPrefix(state, " D") {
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
	for began := time.Now(); ; {
		err := d.probeDisks(ctx)
		if err == nil || errors.Is(err, errDiskHangs) || time.Since(began) >= fullFor {
			return err
		}
		if process.Pause(ctx, fullFor/6) != nil {
			return nil
		}
	}
}

// probeDisks tries the disks once. One hangs if a write of ours does not end, the server writes nothing
// either, and the device completes no request.
func (d *database) probeDisks(ctx context.Context) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, patienceWithin(ctx))
	defer cancel()
	idle := began.Sub(time.Unix(0, d.advanced.Load())) > time.Second // else the server's own writes are the test
	before := d.disk.completed()
	err := d.disk.probe(limited, d.server(), idle)
	switch {
	case err == nil || limited.Err() == nil:
		return err
	case ctx.Err() != nil || d.advanced.Load() > began.Add(time.Second).UnixNano() || d.disk.completed() != before:
		return nil
	}
	// If the whole machine has stood still, the write ends now.
	limited, cancel = context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := d.disk.probe(limited, d.server(), true); err == nil || limited.Err() == nil || ctx.Err() != nil {
		return nil
	}
	return errDiskHangs
}
