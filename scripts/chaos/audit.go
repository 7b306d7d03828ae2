package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster"
	"haven/scripts/lab"
)

const (
	// restTime is how long a repaired cluster may take to come to rest. It covers
	// boots, initdead, order timeouts and failed starts.
	restTime = 60 * time.Second
	// stillTime is how long it must stay at rest.
	stillTime = time.Second
	// cleanupAfter is the wait before failed groups are cleaned up, as an
	// operator would.
	cleanupAfter = 12 * time.Second
	// slack is the allowance for measuring and for a busy machine.
	slack = 600 * time.Millisecond
	// resolving is how long a kernel may take to ask again for the hardware
	// address of a neighbour that did not answer (retrans_time of arp(7)).
	resolving = time.Second
	// recovering is how long a daemon may take from its start, or from being
	// resumed, until services that do not belong on its node are stopped.
	recovering = 3 * time.Second
	// jitter is the uncertainty of a process's exit time in the ledger.
	jitter = 50 * time.Millisecond
	// together is the longest gap between a node's ARP replies within one
	// interval.
	together = 50 * time.Millisecond
	// descriptors is how many more open files a daemon may have than at its first
	// rest.
	descriptors = 24
)

// observer watches the groups' addresses from the client during one step.
type observer struct {
	begin   time.Time
	watches map[string]*lab.Watch
	probes  map[string]*lab.Probe
}

func (r *rig) observe() (*observer, error) {
	o := &observer{begin: time.Now(), watches: map[string]*lab.Watch{}, probes: map[string]*lab.Probe{}}
	for _, g := range r.groups {
		w, err := r.lab.Client().WatchAddress(g.address, 10*time.Millisecond)
		if err != nil {
			return nil, err
		}
		o.watches[g.name] = w
		if o.probes[g.name], err = r.lab.Client().Probe(g.address, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return o, nil
}

func (o *observer) end() {
	for _, w := range o.watches {
		w.Stop()
	}
	for _, p := range o.probes {
		p.Stop()
	}
}

// claim is an interval in which a node had an address or ran a service.
type claim struct {
	node string
	span
}

// double is an interval in which the claims of two nodes overlap.
type double struct {
	a, b string
	span
}

func doubles(claims []claim) (list []double) {
	for i, x := range claims {
		for _, y := range claims[i+1:] {
			if both := x.common(y.span); x.node != y.node && both.length() > 0 {
				list = append(list, double{x.node, y.node, both})
			}
		}
	}
	return list
}

// evidence lists the claims on one address or service, from one source.
type evidence struct {
	what    string
	service bool
	claims  []claim
}

func (r *rig) evidence(g group, o *observer) (list []evidence) {
	e := evidence{what: "the kernels had " + g.address.String()}
	for _, h := range r.kernels.since(g.address, o.begin) {
		e.claims = append(e.claims, claim{h.node, span{h.from, h.to}})
	}
	list = append(list, e)
	if w := o.watches[g.name]; w != nil {
		e := evidence{what: "ARP was answered for " + g.address.String()}
		for mac, held := range w.Holders(together) {
			for _, i := range held {
				e.claims = append(e.claims, claim{r.lab.NodeOf(mac), span{i.From, i.To}})
			}
		}
		list = append(list, e)
	}
	stays := r.ledger.since(o.begin)
	for _, name := range g.services {
		e := evidence{what: "service " + name + " ran", service: true}
		for _, s := range stays {
			if s.Service == name {
				end := s.down
				if end.IsZero() {
					end = time.Now()
				}
				e.claims = append(e.claims, claim{s.Node, span{s.up, end}})
			}
		}
		list = append(list, e)
	}
	return list
}

// auditOwners checks that no group had two owners at once.
func (r *rig) auditOwners(o *observer, kinds []string, t *table) (wrong []string) {
	shaken := slices.ContainsFunc(kinds, func(k string) bool { return slices.Contains(shaking, k) })
	for _, s := range r.ledger.since(o.begin) {
		if g := r.groupOf(s.Service); s.Double != "" && s.up.After(o.begin) && g.requires != "nothing" {
			wrong = append(wrong, fmt.Sprintf("%s: %s requires %s and was started on %s while %s", s.up.Format(clock), s.Service, g.requires, s.Node, s.Double))
		}
	}
	for _, g := range append(slices.Clone(r.groups), r.extra) {
		for _, e := range r.evidence(g, o) {
			for _, d := range doubles(e.claims) {
				bad, limit := d.length(), time.Duration(0)
				if e.service && bad <= jitter {
					continue
				}
				t.both(g.requires, e.service, d.length())
				if g.requires == "nothing" {
					bad, limit = r.excused(g, d, e.service, shaken, o.begin)
				}
				if bad > limit {
					wrong = append(wrong, fmt.Sprintf("%s on %s and on %s for %v from %s (group %s requires %s; not excused %v, allowed %v)",
						e.what, d.a, d.b, d.length().Round(time.Millisecond), d.from.Format(clock), g.name, g.requires, bad.Round(time.Millisecond), limit.Round(time.Millisecond)))
				}
			}
		}
	}
	return wrong
}

// excused judges an overlap of two owners of a group that requires nothing. It
// returns the time that no fault explains, and the limit for that time.
func (r *rig) excused(g group, d double, service, shaken bool, begin time.Time) (bad, limit time.Duration) {
	stalled := r.stalls.Total(d.from.Add(-r.hold()), d.to)
	if r.twoNode == "fence" {
		return d.length(), 0 // no node takes over without fencing
	}
	if !shaken {
		return d.length(), stalled
	}
	var excuses []span
	if r.twoNode == "takeover" {
		for _, s := range r.net.splits(d.a, d.b, begin) {
			excuses = append(excuses, span{s.from, s.to.Add(2*r.keepalive + resolving + slack)})
		}
	}
	if service {
		for _, n := range []string{d.a, d.b} {
			for _, s := range r.absences(n, begin) {
				excuses = append(excuses, span{s.from, s.to.Add(recovering)})
			}
			excuses = append(excuses, r.hangs(g, n)...)
		}
	}
	// Address lifetimes are whole seconds, and the kernel enforces them to within
	// 200 ms.
	return total(d.without(excuses)), r.hold() - r.deadtime + r.keepalive + 1200*time.Millisecond + slack + stalled
}

func (r *rig) groupOf(service string) group {
	for _, g := range append(slices.Clone(r.groups), r.extra) {
		if slices.Contains(g.services, service) {
			return g
		}
	}
	return group{}
}

// auditHeal checks the end of a partition of two nodes without a witness. A
// group that ran on both must soon stop on one, once, and must not restart on
// the other.
func (r *rig) auditHeal(s step, o *observer, t *table) (wrong []string) {
	if r.twoNode != "takeover" || len(s.acts) != 1 {
		return nil
	}
	extra := time.Duration(0)
	switch s.acts[0].kind {
	case "cut off", "split", "one way cut", "path cut", "deaf", "mute", "link down":
	case "unplugged", "one link unplugged":
		extra = resolving
	default:
		return nil
	}
	splits := r.net.splits(r.nodes[0], r.nodes[1], o.begin)
	if len(splits) != 1 {
		return nil
	}
	healed := splits[0].to
	for _, g := range r.present() {
		if g.failback {
			continue
		}
		for _, e := range r.evidence(g, o) {
			for _, d := range doubles(e.claims) {
				if d.from.After(healed) || d.to.Before(healed) {
					continue
				}
				took := d.to.Sub(healed)
				limit := 2*r.keepalive + extra + slack + r.stalls.Total(healed, d.to)
				if e.service {
					limit += time.Duration(len(g.services)) * 200 * time.Millisecond // their stops, one after the other
				} else {
					t.heal(took)
				}
				if took > limit {
					wrong = append(wrong, fmt.Sprintf("%s on both nodes for %v after they met again; allowed are %v", e.what, took.Round(time.Millisecond), limit.Round(time.Millisecond)))
				}
			}
		}
		for _, name := range g.services {
			ended := 0
			for _, x := range r.ledger.since(healed) {
				if x.Service != name {
					continue
				}
				// A node that took the group over may still be starting it when the
				// partition ends.
				before := func(y stay) bool { return y.Service == name && y.Node == x.Node && y.up.Before(x.up) }
				if x.up.After(healed) && slices.ContainsFunc(r.ledger.since(o.begin), before) {
					wrong = append(wrong, fmt.Sprintf("%s was started again on %s after the nodes met again", name, x.Node))
				}
				if !x.down.IsZero() {
					ended++
				}
			}
			if ended > 1 {
				wrong = append(wrong, fmt.Sprintf("%s was stopped %d times after the nodes met again", name, ended))
			}
		}
	}
	return wrong
}

// atRest returns nil if all nodes are online and agree, and every group runs
// completely on one eligible node, or nowhere if there is none. The kernels and
// the services are the evidence.
func (r *rig) atRest(wrong *[]string) error {
	digest := ""
	reports := map[string]cluster.Status{}
	for _, name := range r.all() {
		if err := r.lives(name); err != nil {
			return err
		}
		report, err := r.trial.Status(name)
		if err != nil {
			return err
		}
		if report.Coordinator == "" || report.Waiting != "" {
			return fmt.Errorf("%s has no coordinator: %s", name, report.Waiting)
		}
		for _, n := range report.Nodes {
			if n.State != "online" && n.State != "standby" || !n.Voter || n.Learner {
				return fmt.Errorf("%s says that %s is %s, voter %v, learner %v", name, n.Name, n.State, n.Voter, n.Learner)
			}
		}
		if report.Pending != "" || report.FileDiffers {
			return fmt.Errorf("%s: configuration pending %q, file differs: %v", name, report.Pending, report.FileDiffers)
		}
		if digest != "" && report.Digest != digest {
			return fmt.Errorf("%s has configuration %s, another node %s", name, report.Digest, digest)
		}
		digest = report.Digest
		reports[name] = report.Status
	}
	for _, name := range r.all() {
		*wrong = append(*wrong, r.beliefs.settle(name, reports[name])...)
	}
	for _, g := range r.present() {
		if err := r.inOnePlace(g, r.beliefs.may(g.name, r.nodes)); err != nil {
			return err
		}
		owner := r.ownerOf(g)
		for name, status := range reports {
			i := slices.IndexFunc(status.Groups, func(x cluster.GroupStatus) bool { return x.Name == g.name })
			if i < 0 {
				return fmt.Errorf("%s does not know group %s", name, g.name)
			}
			x := status.Groups[i]
			if owner != "" && (x.State != "running" || x.Owner != owner) || owner == "" && x.State == "running" {
				return fmt.Errorf("%s says that %s is %s on %q; it runs on %q", name, g.name, x.State, x.Owner, owner)
			}
		}
	}
	if len(r.present()) == len(r.groups) {
		return r.inOnePlace(r.extra, nil)
	}
	return nil
}

// caughtUp returns nil if all nodes are at the same log index. A node that is
// behind would overwrite a newer file with an applied configuration.
func (r *rig) caughtUp() error {
	index := uint64(0)
	for _, name := range r.all() {
		if err := r.lives(name); err != nil {
			return err
		}
		status, err := r.trial.Status(name)
		if err != nil {
			return err
		}
		if status.Coordinator == "" || index != 0 && status.Index != index {
			return fmt.Errorf("%s has entry %d of coordinator %q, another node %d", name, status.Index, status.Coordinator, index)
		}
		index = status.Index
	}
	return nil
}

// lives returns nil if a node is on and its daemon runs.
func (r *rig) lives(name string) error {
	h := r.host(name)
	h.mu.Lock() // wait for a power change in progress
	defer h.mu.Unlock()
	p := r.trial.Daemon(name)
	switch on := r.lab.Node(name).PID() != 0; {
	case on && !p.Running():
		return died{fmt.Errorf("havend on %s has ended by itself: %w", name, p.Err())}
	case !on:
		return fmt.Errorf("%s is off", name)
	}
	return nil
}

// died is an error that waiting does not fix.
type died struct{ error }

// inOnePlace returns nil if the whole group runs on exactly one of these nodes;
// nowhere, if there are none.
func (r *rig) inOnePlace(g group, may []string) error {
	on := r.kernels.on(g.address)
	if len(may) == 0 {
		if len(on) > 0 {
			return fmt.Errorf("%s is to run nowhere, and its address is on %v", g.name, on)
		}
	} else if len(on) != 1 || !slices.Contains(may, on[0]) {
		return fmt.Errorf("the address of %s is on %v; it is to be on one of %v", g.name, on, may)
	}
	for _, s := range g.services {
		if runs := r.ledger.on(s); !slices.Equal(runs, on) {
			return fmt.Errorf("%s runs on %v, the address of %s is on %v", s, runs, g.name, on)
		}
	}
	return nil
}

// rest waits until the cluster is at rest.
func (r *rig) rest(say teller) (took time.Duration, wrong []string, err error) {
	begin := time.Now()
	cleaned := false
	for {
		err := r.atRest(&wrong)
		if err == nil {
			still := lab.Throughout(stillTime, func() error { return r.atRest(&wrong) })
			if still == nil {
				return time.Since(begin) - stillTime, wrong, nil
			}
			err = still
		}
		if d, ok := err.(died); ok {
			return time.Since(begin), wrong, d
		}
		if time.Since(begin) > restTime {
			return time.Since(begin), wrong, fmt.Errorf("the cluster is not at rest after %v: %w", restTime, err)
		}
		if time.Since(begin) > cleanupAfter && !cleaned {
			cleaned = true
			// A fenced node stays off if the fencing node could not power it on
			// again.
			for _, name := range r.all() {
				if r.lab.Node(name).PID() == 0 {
					say("%s is off, and is turned on", name)
					if err := r.powerOn(name); err != nil {
						return time.Since(begin), wrong, err
					}
				}
			}
			r.cleanup(say)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// cleanup orders a cleanup of every failed group.
func (r *rig) cleanup(say teller) {
	asked := r.coordinator()
	if asked == "" {
		return
	}
	report, err := r.trial.Status(asked)
	if err != nil {
		return
	}
	for _, g := range report.Groups {
		if len(g.Failures) == 0 && g.State != "blocked" && g.State != "failed" {
			continue
		}
		r.fixed++
		for _, f := range g.Failures {
			say("%s is %s: %s failed %d times on %s: %s", g.Name, g.State, f.Resource, f.Count, f.Node, f.Reason)
		}
		r.give(cluster.Order{Verb: cluster.OrderCleanup, Group: g.Name}, asked, say)
	}
}

// auditDaemons checks for leaked processes and file descriptors, and for
// crashes and data races in the logs.
func (r *rig) auditDaemons(t *table) (wrong []string) {
	before := r.strangers()
	if len(before) > 0 {
		// Monitors and their scripts come and go.
		time.Sleep(2 * time.Second)
		for who := range r.strangers() {
			if text, ok := before[who]; ok {
				wrong = append(wrong, fmt.Sprintf("process %d on %s belongs to nobody: %s", who.pid, who.node, text))
			}
		}
	}
	for _, name := range r.all() {
		pid := r.trial.Daemon(name).PID()
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil {
			continue
		}
		n := len(entries)
		if _, ok := r.first[pid]; !ok {
			r.first[pid] = n
		}
		t.daemon(n, resident(pid))
		if n > r.first[pid]+descriptors {
			wrong = append(wrong, fmt.Sprintf("havend on %s has %d open files; at its first rest it had %d", name, n, r.first[pid]))
		}
		text, _ := os.ReadFile(filepath.Join(r.lab.Node(name).Dir(), "havend.log"))
		for _, bad := range []string{"WARNING: DATA RACE", "panic: ", "fatal error: "} {
			if strings.Contains(string(text), bad) {
				wrong = append(wrong, fmt.Sprintf("havend on %s printed %q", name, bad))
			}
		}
	}
	return wrong
}

// process identifies a process by node, PID and start time.
type process struct {
	node  string
	pid   int
	start string
}

// orphans returns the processes that are not a daemon, a descendant of one, a
// service in the ledger or part of the lab. A daemon's children have timeouts;
// an orphan has none.
func (r *rig) strangers() map[process]string {
	found := map[process]string{}
	services := r.ledger.since(time.Now())
	for _, n := range r.lab.Nodes() {
		proc := fmt.Sprintf("/proc/%d/root/proc", n.PID())
		entries, err := os.ReadDir(proc)
		if err != nil {
			continue
		}
		daemon, parents, here := 0, map[int]int{}, map[process]string{}
		for _, e := range entries {
			pid, err := strconv.Atoi(e.Name())
			if err != nil || pid == 1 {
				continue
			}
			stat, err := os.ReadFile(filepath.Join(proc, e.Name(), "stat"))
			if err != nil {
				continue
			}
			line, _ := os.ReadFile(filepath.Join(proc, e.Name(), "cmdline"))
			text := strings.ReplaceAll(strings.TrimRight(string(line), "\x00"), "\x00", " ")
			fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
			if len(fields) < 20 {
				continue
			}
			parents[pid], _ = strconv.Atoi(fields[1])
			if strings.HasPrefix(text, r.trial.Programs.Havend+" --config") && parents[pid] == 0 {
				daemon = pid
			}
			known := text == "/proc/self/exe" || pid == daemon
			if strings.Contains(text, " "+serviceWord+" ") && strings.HasSuffix(text, " run") {
				known = slices.ContainsFunc(services, func(s stay) bool { return s.Node == n.Name() && s.PID == pid })
			}
			if !known {
				here[process{n.Name(), pid, fields[19]}] = text + " (" + fields[0] + ")"
			}
		}
		for p, text := range here {
			above := parents[p.pid]
			for above > 1 && above != daemon {
				above = parents[above]
			}
			if daemon == 0 || above != daemon {
				found[p] = text
			}
		}
	}
	return found
}

// resident is a process's memory in bytes.
func resident(pid int) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.Atoi(fields[1])
	return pages * os.Getpagesize()
}

// peaceful are the faults that must not lead to fencing: every node stays
// responsive.
var peaceful = []string{"service killed", "address removed", "reload", "daemon stopped", "maintenance", "unmanage", "apply"}

// auditFencing checks that no node was fenced needlessly, or by itself.
func (r *rig) auditShots(s step, o *observer) (wrong []string) {
	kinds := s.kinds()
	// In maintenance a daemon stops without a goodbye. If maintenance ends before
	// it is back, its node counts as lost.
	calm := !slices.Contains(kinds, "daemon stopped") || !slices.Contains(kinds, "maintenance") && !slices.Contains(kinds, "unmanage")
	for _, k := range kinds {
		calm = calm && (slices.Contains(peaceful, k) || strings.HasPrefix(k, "order "))
	}
	for _, x := range r.lab.Power().Requests() {
		if x.Action != "off" || x.At.Before(o.begin) {
			continue
		}
		r.log.line("     %s is shot by %s%s", x.Target, x.From, map[bool]string{true: ", in vain", false: ""}[x.Done.IsZero()])
		if calm && r.stalls.Total(o.begin, x.At) < r.deadtime/2 {
			wrong = append(wrong, fmt.Sprintf("%s was shot by %s for nothing", x.Target, x.From))
		}
		if x.From == x.Target {
			wrong = append(wrong, fmt.Sprintf("%s has shot itself", x.Target))
		}
	}
	return wrong
}
