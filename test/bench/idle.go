package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
	"haven/test/lab/testcluster"
	"haven/test/sample"
)

// idlePeriod is the warm-up after a cluster's start, and the length of each run.
const idlePeriod = 10 * time.Second

// maxMemory is the target for an address and a service, in MiB.
const maxMemory = 33

// idle measures idle clusters. They run concurrently, because they hardly disturb each other.
func idle(t *table, p testcluster.Programs, runs int) error {
	var all []*idleSite
	defer func() {
		for _, r := range all {
			r.close()
		}
	}()
	start := func(p product, addresses int) (*idleSite, error) {
		s, err := p.open()
		if err != nil {
			return nil, err
		}
		r := &idleSite{site: s}
		all = append(all, r)
		_, err = s.startAll(addresses)
		return r, s.withLogs(err)
	}

	oursWithService, err := start(havenWithService(p), 1)
	if err != nil {
		return err
	}
	theirsWithService := &idleSite{}
	if hasKeepalived() {
		theirsWithService, err = start(keepalivedWithService, 1)
		if err != nil {
			return err
		}
	}

	earlier := map[string]*idleSite{}
	for _, dir := range strings.Fields(*earlierVersions) {
		programs, err := testcluster.Find(filepath.Join(dir, "havend"), filepath.Join(dir, "haven"))
		if err == nil {
			earlier[dir], err = start(havenWithService(programs), 1)
		}
		if err != nil {
			return err
		}
	}

	ours := map[int]*idleSite{}
	theirs := map[int]*idleSite{}
	for _, n := range sizes {
		ours[n], err = start(havenWith(p, n), n)
		if err != nil {
			return err
		}
		theirs[n] = &idleSite{}
		if hasKeepalived() {
			theirs[n], err = start(keepalivedWith(n), n)
			if err != nil {
				return err
			}
		}
	}
	for range 1 + runs {
		time.Sleep(idlePeriod)
		for _, r := range all {
			if err := r.sample(); err != nil {
				return r.withLogs(err)
			}
		}
	}

	addRows := func(name string, ours, theirs *idleSite, memoryVerdict string) {
		t.print(name+", idle: processor", ours.cpu, theirs.cpu, "%.3f %%", "")
		t.print("  resident memory", ours.memory, theirs.memory, "%.1f MiB", memoryVerdict)
	}
	verdict := formatVerdict(fmt.Sprintf("median ≤ %d MiB ", maxMemory), sample.Median(oursWithService.memory) > maxMemory)
	addRows("address and service", oursWithService, theirsWithService, verdict)
	for _, dir := range strings.Fields(*earlierVersions) {
		addRows("the same with "+dir, earlier[dir], &idleSite{}, "")
	}
	for _, n := range sizes {
		addRows(phrase.Count(n, "group"), ours[n], theirs[n], "")
	}
	return nil
}

// idleSite is an idle site, with the figures of its worst node in each run.
type idleSite struct {
	*site
	cpu    []float64 // percent of one CPU
	memory []float64 // MiB

	readAt time.Time
	used   map[string]time.Duration // by node, until readAt
}

// sample ends a run, except the first time, and begins the next.
func (r *idleSite) sample() error {
	now := time.Now()
	used := map[string]time.Duration{}
	var processor, memory float64
	for _, n := range r.lab.Nodes() {
		cpuTime, resident, err := usage(r.Daemon(n.Name()).PID())
		if err != nil {
			return fmt.Errorf("the daemon of %s: %w", n.Name(), err)
		}
		used[n.Name()] = cpuTime
		processor = max(processor, 100*(cpuTime-r.used[n.Name()]).Seconds()/now.Sub(r.readAt).Seconds())
		memory = max(memory, float64(resident)/(1<<20))
	}
	if r.used != nil {
		r.cpu = append(r.cpu, processor)
		r.memory = append(r.memory, memory)
	}
	r.readAt = now
	r.used = used
	return nil
}

// usage returns the processor time and the resident bytes of a process and its running children, except the service.
func usage(pid int) (cpuTime time.Duration, resident int, err error) {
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
			cpuTime += time.Duration(clock.Nano())
			resident += statusField(status, "VmRSS") << 10
		}
	}
	if resident == 0 {
		return 0, 0, fmt.Errorf("process %d has ended", pid)
	}
	return cpuTime, resident, nil
}

// statusField is a number in /proc/PID/status, or 0.
func statusField(status []byte, name string) (n int) {
	_, rest, _ := strings.Cut(string(status), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
