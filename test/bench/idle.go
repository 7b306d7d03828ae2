package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/test/bench/sample"
	"haven/test/lab/testcluster"
)

const (
	// idleWarmUp covers what a daemon does only once: its rehearsals, and the second complete survey after a minute.
	idleWarmUp = 70 * time.Second
	// idlePeriod is the length of each run. Work that recurs every 30 or 60 seconds counts in each run alike.
	idlePeriod = time.Minute
	// idleServices is the number of groups with an address and a service.
	idleServices = 3
	// maxIdleRatio is the target for their processor time, as a multiple of that of an earlier version.
	maxIdleRatio = 1
)

// idleCase is one configuration, with a site for each product and version.
type idleCase struct {
	name       string
	addresses  int
	haven      func(testcluster.Programs) product
	keepalived product
	rehearses  bool
	maxRatio   float64 // of the processor time to that of an earlier version; 0: there is no target

	ours, theirs idleSite
	earlier      map[string]*idleSite // by directory
}

// idle measures idle clusters. They all run at the same time, so that a slow phase of the machine affects them alike.
func idle(t *table, p testcluster.Programs, runs int) error {
	cases := []*idleCase{{
		name: phrase.Count(idleServices, "service"), addresses: idleServices, rehearses: true, maxRatio: maxIdleRatio,
		haven: havenWithServices, keepalived: keepalivedWithServices(),
	}}
	for _, n := range sizes {
		cases = append(cases, &idleCase{
			name: phrase.Count(n, "group"), addresses: n,
			haven: func(p testcluster.Programs) product { return havenWith(p, n) }, keepalived: keepalivedWith(n),
		})
	}

	var all idleSites
	defer all.close()
	for _, c := range cases {
		if err := c.start(&all, p); err != nil {
			return err
		}
	}
	time.Sleep(idleWarmUp)
	if err := all.sample(); err != nil {
		return err
	}
	for range reducedRuns(runs) {
		time.Sleep(idlePeriod)
		if err := all.sample(); err != nil {
			return err
		}
	}
	for _, c := range cases {
		if err := c.print(t); err != nil {
			return err
		}
	}
	return nil
}

// start starts the sites of a case.
func (c *idleCase) start(all *idleSites, p testcluster.Programs) error {
	if err := all.start(&c.ours, c.haven(p), c.addresses); err != nil {
		return err
	}
	c.earlier = map[string]*idleSite{}
	for dir := range strings.FieldsSeq(*earlierVersions) {
		programs, err := testcluster.Find(filepath.Join(dir, "havend"), filepath.Join(dir, "haven"))
		if err != nil {
			return err
		}
		c.earlier[dir] = new(idleSite)
		if err := all.start(c.earlier[dir], c.haven(programs), c.addresses); err != nil {
			return err
		}
	}
	if !hasKeepalived() {
		return nil
	}
	return all.start(&c.theirs, c.keepalived, c.addresses)
}

// print adds the rows of a case to the table.
func (c *idleCase) print(t *table) error {
	t.print(c.name+", idle: processor", c.ours.cpu, c.theirs.cpu, "%.3f %%", "")
	t.print("  resident memory", c.ours.memory, c.theirs.memory, "%.1f MiB", "")
	for dir := range strings.FieldsSeq(*earlierVersions) {
		earlier := c.earlier[dir]
		t.print("the same with "+dir+": processor", earlier.cpu, nil, "%.3f %%", "")
		t.print("  resident memory", earlier.memory, nil, "%.1f MiB", "")
		c.printRatios(t, "  ratio to that version, processor of the worst node", c.ours.cpu, earlier.cpu)
		c.printRatios(t, "  ratio to that version, processor of all nodes", c.ours.cpuOfAll, earlier.cpuOfAll)
		if err := c.checkRehearsed(earlier); err != nil {
			return err
		}
	}
	return c.checkRehearsed(&c.ours)
}

// printRatios prints the ratios of the figures of each run.
func (c *idleCase) printRatios(t *table, name string, ours, earlier []float64) {
	var ratios []float64
	for run := range ours {
		ratios = append(ratios, ours[run]/earlier[run])
	}
	verdict := ""
	if c.maxRatio > 0 {
		verdict = formatVerdict(fmt.Sprintf("≤ %v ", c.maxRatio), sample.Median(ratios) > c.maxRatio)
	}
	t.print(name, ratios, nil, "%.2f", verdict)
}

// checkRehearsed fails if a standby should have rehearsed its groups and has not: it would have less to watch.
func (c *idleCase) checkRehearsed(r *idleSite) error {
	if !c.rehearses {
		return nil
	}
	report, err := r.daemons.(havenDaemons).Status("n1")
	if err != nil {
		return err
	}
	lacksRehearsal := func(g api.GroupStatus) bool { return g.Evidence.Kind != api.EvidenceRehearsed }
	if i := slices.IndexFunc(report.Groups, lacksRehearsal); i >= 0 {
		g := report.Groups[i]
		return r.withLogs(fmt.Errorf("the standby has not rehearsed group %s: %+v", g.Name, g.Evidence))
	}
	return nil
}

// idleSites are the sites that run.
type idleSites []*idleSite

// start opens the site of r, and waits until its addresses are up.
func (all *idleSites) start(r *idleSite, p product, addresses int) error {
	s, err := p.open()
	if err != nil {
		return err
	}
	r.site = s
	*all = append(*all, r)
	_, err = s.startAll(addresses)
	return s.withLogs(err)
}

func (all *idleSites) sample() error {
	for _, r := range *all {
		if err := r.sample(); err != nil {
			return r.withLogs(err)
		}
	}
	return nil
}

func (all *idleSites) close() {
	for _, r := range *all {
		r.close()
	}
}

// idleSite is an idle site, with its figures in each run.
type idleSite struct {
	*site
	cpu      []float64 // of the worst node, in percent of one CPU
	cpuOfAll []float64 // of all nodes together
	memory   []float64 // of the worst node, in MiB

	readAt time.Time
	used   map[string]time.Duration // by node, until readAt
}

// sample ends a run, except the first time, and begins the next.
func (r *idleSite) sample() error {
	now := time.Now()
	used := map[string]time.Duration{}
	var worst, sum, memory float64
	for _, n := range r.lab.Nodes() {
		cpuTime, resident, err := usage(r.Daemon(n.Name()).PID())
		if err != nil {
			return fmt.Errorf("the daemon of %s: %w", n.Name(), err)
		}
		used[n.Name()] = cpuTime
		percent := 100 * (cpuTime - r.used[n.Name()]).Seconds() / now.Sub(r.readAt).Seconds()
		worst = max(worst, percent)
		sum += percent
		memory = max(memory, float64(resident)/(1<<20))
	}
	if r.used != nil {
		r.cpu = append(r.cpu, worst)
		r.cpuOfAll = append(r.cpuOfAll, sum)
		r.memory = append(r.memory, memory)
	}
	r.readAt = now
	r.used = used
	return nil
}

// usage returns the processor time and the resident bytes of a process and its children, except the services. The time
// includes the children that have ended.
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
			cpuTime += time.Duration(clock.Nano()) + timeOfEndedChildren(id)
			resident += statusField(status, "VmRSS") << 10
		}
	}
	if resident == 0 {
		return 0, 0, fmt.Errorf("process %d has ended", pid)
	}
	return cpuTime, resident, nil
}

// timeOfEndedChildren returns the sum of cutime and cstime of proc_pid_stat(5), or 0 if the process has ended. The kernel
// adds up nanoseconds, and rounds only the sums.
func timeOfEndedChildren(pid int) time.Duration {
	const (
		tick   = 10 * time.Millisecond
		cutime = 13 // counted from the field after the command's name
	)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(stat)[strings.LastIndexByte(string(stat), ')')+1:])
	if len(fields) <= cutime+1 {
		return 0
	}
	user, _ := strconv.Atoi(fields[cutime])
	system, _ := strconv.Atoi(fields[cutime+1])
	return time.Duration(user+system) * tick
}

// statusField is a number in /proc/PID/status, or 0.
func statusField(status []byte, name string) (n int) {
	_, rest, _ := strings.Cut(string(status), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
