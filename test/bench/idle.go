package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
	"haven/test/lab/testcluster"
)

// idleTime is the warm-up after a cluster's start, and the length of each run.
const idleTime = 10 * time.Second

// idle measures idle clusters. They run concurrently, because they hardly disturb each other.
func idle(t *table, p testcluster.Programs, runs int) error {
	var all []*resting
	defer func() {
		for _, r := range all {
			r.close()
		}
	}()
	rest := func(p product, addresses int) (*resting, error) {
		s, err := p.open()
		if err != nil {
			return nil, err
		}
		r := &resting{site: s}
		all = append(all, r)
		_, err = s.startAll(addresses)
		return r, s.withLogs(err)
	}

	oursWithService, err := rest(havenWithService(p), 1)
	if err != nil {
		return err
	}
	theirsWithService := &resting{}
	if hasKeepalived() {
		theirsWithService, err = rest(keepalivedWithService, 1)
		if err != nil {
			return err
		}
	}

	ours := map[int]*resting{}
	theirs := map[int]*resting{}
	for _, n := range sizes {
		ours[n], err = rest(havenWith(p, n), n)
		if err != nil {
			return err
		}
		theirs[n] = &resting{}
		if hasKeepalived() {
			theirs[n], err = rest(keepalivedWith(n), n)
			if err != nil {
				return err
			}
		}
	}
	for range 1 + fewer(runs) {
		time.Sleep(idleTime)
		for _, r := range all {
			if err := r.read(); err != nil {
				return r.withLogs(err)
			}
		}
	}

	addRows := func(name string, ours, theirs *resting) {
		t.amounts(name+", idle: processor", "%.2f %%", ours.processor, theirs.processor)
		t.amounts("  resident memory", "%.1f MiB", ours.memory, theirs.memory)
	}
	addRows("address and service", oursWithService, theirsWithService)
	for _, n := range sizes {
		addRows(phrase.Count(n, "group"), ours[n], theirs[n])
	}
	return nil
}

// resting is an idle site, with the figures of its worst node in each run.
type resting struct {
	*site
	processor []float64 // percent of one CPU
	memory    []float64 // MiB

	readAt time.Time
	used   map[string]time.Duration // by node, until readAt
}

// read ends a run, except the first time, and begins the next.
func (r *resting) read() error {
	now := time.Now()
	used := map[string]time.Duration{}
	var processor, memory float64
	for _, n := range r.lab.Nodes() {
		spent, resident, err := usage(r.Daemon(n.Name()).PID())
		if err != nil {
			return fmt.Errorf("the daemon of %s: %w", n.Name(), err)
		}
		used[n.Name()] = spent
		processor = max(processor, 100*(spent-r.used[n.Name()]).Seconds()/now.Sub(r.readAt).Seconds())
		memory = max(memory, float64(resident)/(1<<20))
	}
	if r.used != nil {
		r.processor = append(r.processor, processor)
		r.memory = append(r.memory, memory)
	}
	r.readAt = now
	r.used = used
	return nil
}

// usage returns the processor time and the resident bytes of a process and its running children, except the service.
func usage(pid int) (spent time.Duration, resident int, err error) {
	all, err := os.ReadDir("/proc")
	if err != nil {
		return 0, 0, err
	}
	for _, entry := range all {
		id, _ := strconv.Atoi(entry.Name())
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", id))
		if id != pid && statusField(status, "PPid") != pid {
			continue
		}
		if strings.HasPrefix(string(status), "Name:\tsleep\n") {
			continue
		}
		// The clock of clock_getcpuclockid(3): the scheduler's nanoseconds, as in schedstat, summed over all threads.
		var clock unix.Timespec
		if err := unix.ClockGettime(int32(^id<<3|2), &clock); err == nil {
			spent += time.Duration(clock.Nano())
			resident += statusField(status, "VmRSS") << 10
		}
	}
	if resident == 0 {
		return 0, 0, fmt.Errorf("process %d has ended", pid)
	}
	return spent, resident, nil
}

// statusField is a number in /proc/PID/status, or 0.
func statusField(status []byte, name string) (n int) {
	_, rest, _ := strings.Cut(string(status), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
