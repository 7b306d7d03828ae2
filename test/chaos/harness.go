package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"haven/control"
	"haven/test/chaos/campaign"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// harness is a cluster under test, with its observers.
type harness struct {
	clusterSpec
	cluster    *testcluster.Cluster
	lab        *lab.Lab
	dir        string
	remove     func() error
	net        *network
	serviceLog *serviceLog
	sampler    *addressSampler
	stalls     *lab.Stalls
	model      *model
	log        *campaign.Log
	stats      *campaign.Stats

	mu            sync.Mutex
	hosts         map[string]*host
	hasExtra      bool                  // the configuration in the files has the extra group
	baselineFiles map[int]int           // open files of each daemon at its first audit, by PID
	hung          []hang                // stops that were made to hang
	deferred      []func(logFunc) error // to be done when everything is repaired
	changedNodes  []string              // nodes whose interfaces have changed in this step
	closed        chan struct{}
}

// host tracks the faults of a node.
type host struct {
	mu     sync.Mutex // one change of power or daemon at a time
	frozen int        // faults that pause the whole node
	paused int        // faults that pause the daemon
	// absences are the intervals in which the daemon was down or paused, and so could
	// not stop a service.
	absences    []span
	absentSince time.Time // start of the current absence; zero: none
}

// hang is an interval in which a group could not be stopped on a node.
type hang struct {
	group, node string
	span
}

func newHarness(c clusterSpec, p testcluster.Programs, t *campaign.Trial) (_ *harness, err error) {
	r := &harness{
		clusterSpec:   c,
		hosts:         map[string]*host{},
		baselineFiles: map[int]int{},
		closed:        make(chan struct{}),
		log:           t.Log,
		stats:         t.Stats,
	}
	defer func() {
		if err != nil {
			r.release()
		}
	}()

	r.dir, r.remove, err = lab.MemoryDir()
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	etc := map[string]string{"ha.d/resource.d/svc": serviceScript(self, r.dir)}
	var specs []lab.NodeSpec
	for _, name := range c.members() {
		spec := lab.NodeSpec{Name: name, Etc: etc}
		if c.watchdog {
			spec.Watchdog = watchdogTimeout
		}
		specs = append(specs, spec)
		r.hosts[name] = &host{absentSince: time.Now()}
		if err := mountDisk(filepath.Join(r.dir, name, "state")); err != nil {
			return nil, err
		}
	}

	r.lab, err = lab.New(lab.Topology{Nodes: specs, Links: lab.Links(c.links), Dir: r.dir})
	if err != nil {
		return nil, err
	}
	r.cluster, err = testcluster.New(r.lab, p, c.configuration(false))
	if err != nil {
		return nil, err
	}
	r.serviceLog, err = newServiceLog(r.dir, c.neighbours)
	if err != nil {
		return nil, err
	}
	r.net = newNetwork(r.lab, c.links)
	r.model = newModel()

	var workers []*lab.Node
	for _, name := range c.nodes {
		workers = append(workers, r.lab.Node(name))
	}
	var addresses []netip.Addr
	for _, g := range append(slices.Clone(c.groups), c.extra) {
		addresses = append(addresses, g.addresses()...)
	}
	r.sampler = newAddressSampler(workers, addresses)
	r.stalls = lab.WatchStalls()

	r.lab.Power().Handle(
		func(n *lab.Node) error { r.powerCut(n.Name()); return nil },
		func(n *lab.Node) error { return r.powerOn(n.Name()) },
	)
	for _, n := range r.lab.Nodes() {
		go r.rebootAfterResets(n)
	}
	for _, name := range c.members() {
		if name != c.witness {
			if _, err := r.lab.Node(name).StartEcho(); err != nil {
				return nil, err
			}
		}
		if err := r.startDaemon(name); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *harness) Start(ctx context.Context) error {
	_, violations, err := r.awaitConvergence(ctx)
	return errors.Join(err, joinViolations(violations))
}

func (r *harness) Next(number int) campaign.Fault {
	return &stepRun{step: generateStep(r.clusterSpec, number), harness: r}
}

// Finish has nothing left to audit.
func (r *harness) Finish(context.Context) error { return nil }

func (r *harness) Close() error {
	r.stats.Add("orders acknowledged", r.model.acked)
	r.stats.Add("orders refused or left open", r.model.indeterminate)
	for _, request := range r.lab.Power().Requests() {
		if request.Action == "off" {
			r.stats.Count("fencing requests")
		}
	}
	r.release()
	return nil
}

// release frees whatever newHarness has built.
func (r *harness) release() {
	close(r.closed)
	if r.stalls != nil {
		r.stalls.Stop()
	}
	if r.sampler != nil {
		r.sampler.close()
	}
	if r.lab != nil {
		r.lab.Power().Handle(func(*lab.Node) error { return nil }, func(*lab.Node) error { return nil })
		r.lab.Close()
	}
	if r.serviceLog != nil {
		r.serviceLog.close()
	}
	if r.remove != nil {
		_ = r.remove()
	}
}

func (r *harness) host(name string) *host {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hosts[name]
}

// configuredGroups returns the groups of the configuration in the files.
func (r *harness) configuredGroups() []group {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasExtra {
		return append(slices.Clone(r.groups), r.extra)
	}
	return r.groups
}

// markAbsent records that the daemon is down or paused from now on. The caller holds h.mu.
func (h *host) markAbsent() {
	if h.absentSince.IsZero() {
		h.absentSince = time.Now()
	}
}

// markPresent ends the current absence, unless another fault still pauses the daemon. The caller holds h.mu.
func (h *host) markPresent() {
	if !h.absentSince.IsZero() && h.frozen == 0 && h.paused == 0 {
		h.absences = append(h.absences, span{h.absentSince, time.Now()})
		h.absentSince = time.Time{}
	}
}

// absences returns the intervals since t in which a node's daemon was down or
// paused.
func (r *harness) absences(name string, t time.Time) []span {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []span
	for _, s := range h.absences {
		if s.to.After(t) {
			list = append(list, s)
		}
	}
	if !h.absentSince.IsZero() {
		list = append(list, span{h.absentSince, time.Now()})
	}
	return list
}

// hangs returns the intervals in which a group could not be stopped on a node,
// extended by the time to recover.
func (r *harness) hangs(g group, node string) (list []span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.hung {
		if h.group == g.name && h.node == node {
			list = append(list, span{h.from, h.to.Add(recoveryTimeout)})
		}
	}
	return list
}

func (r *harness) startDaemon(name string) error {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	return r.startDaemonLocked(name, h)
}

func (r *harness) startDaemonLocked(name string, h *host) error {
	if r.lab.Node(name).PID() == 0 {
		return nil // it starts with the node
	}
	if p := r.cluster.Daemon(name); p != nil && p.Running() {
		return nil
	}
	if err := r.cluster.Start(name); err != nil {
		return err
	}
	h.paused = 0
	h.markPresent()
	return nil
}

func (r *harness) killDaemon(name string) {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := r.cluster.Daemon(name); p.Running() {
		h.markAbsent()
		p.Kill()
	}
}

// stopDaemon sends SIGTERM and waits, as systemd does.
func (r *harness) stopDaemon(name string) error {
	p := r.cluster.Daemon(name)
	if !p.Running() {
		return nil
	}
	_ = p.Signal(syscall.SIGTERM)
	err := p.Wait(daemonStopTimeout)

	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.markAbsent()
	if !p.Running() {
		var exit interface{ ExitCode() int }
		if errors.As(err, &exit) && exit.ExitCode() > 0 {
			return fmt.Errorf("havend on %s, told to stop, ended with code %d", name, exit.ExitCode())
		}
		return nil // also when another fault has killed it meanwhile
	}
	if h.paused > 0 || h.frozen > 0 {
		return nil
	}
	return fmt.Errorf("havend on %s, told to stop, has not ended after %v", name, daemonStopTimeout)
}

// daemonStopTimeout is longer than the stop budgets of all groups of a cluster.
const daemonStopTimeout = 60 * time.Second

func (r *harness) pauseDaemon(name string) {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	p := r.cluster.Daemon(name)
	if !p.Running() {
		return
	}
	if err := p.Pause(); err == nil {
		h.paused++
		h.markAbsent()
	}
}

func (r *harness) resumeDaemon(name string) {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.paused == 0 {
		return // it was restarted
	}
	h.paused--
	if h.paused == 0 && h.frozen == 0 {
		_ = r.cluster.Daemon(name).Resume()
		h.markPresent()
	}
}

func (r *harness) freeze(name string) error {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.lab.Node(name).PID() == 0 {
		return nil
	}
	h.frozen++
	h.markAbsent()
	if err := r.lab.Node(name).Pause(); err != nil && r.lab.Node(name).PID() != 0 {
		return err
	}
	return nil
}

func (r *harness) thaw(name string) error {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frozen == 0 {
		return nil // it was rebooted
	}
	h.frozen--
	if h.frozen > 0 || r.lab.Node(name).PID() == 0 {
		return nil
	}
	if err := r.lab.Node(name).Resume(); err != nil && r.lab.Node(name).PID() != 0 {
		return err
	}
	if h.paused > 0 {
		_ = r.cluster.Daemon(name).Pause()
	}
	if r.cluster.Daemon(name).Running() {
		h.markPresent()
	}
	return nil
}

func (r *harness) powerCut(name string) {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.markAbsent()
	r.lab.Node(name).PowerCut()
	h.frozen = 0
	h.paused = 0
}

// powerOn boots a node that is off, and starts its daemon and echo service.
func (r *harness) powerOn(name string) error {
	h := r.host(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	n := r.lab.Node(name)
	if n.PID() != 0 {
		return nil
	}
	if err := n.PowerOn(); err != nil {
		return err
	}
	return r.finishBootLocked(name, h)
}

// rebootAfterResets boots a node that its watchdog has reset, as the firmware does.
func (r *harness) rebootAfterResets(n *lab.Node) {
	for {
		select {
		case <-r.closed:
			return
		case <-n.Resets():
		}

		h := r.host(n.Name())
		h.mu.Lock()
		h.markAbsent()
		h.mu.Unlock()
		r.stats.Count("resets by a watchdog")
		r.log.Printf("the watchdog of %s has reset it", n.Name())

		select {
		case <-r.closed:
			return
		case <-time.After(bootDelay):
		}
		if err := r.powerOn(n.Name()); err != nil {
			r.log.Printf("%s does not boot: %v", n.Name(), err)
		}
	}
}

// bootDelay is how long a node that was reset takes until it boots.
const bootDelay = 500 * time.Millisecond

// finishBootLocked restores the network faults of a node that has just booted, and starts its programs.
func (r *harness) finishBootLocked(name string, h *host) error {
	h.frozen = 0
	h.paused = 0
	if err := r.net.reapplyCuts(name); err != nil {
		return err
	}
	if name != r.witness {
		if _, err := r.lab.Node(name).StartEcho(); err != nil {
			return err
		}
	}
	return r.startDaemonLocked(name, h)
}

// reload writes the configuration on all nodes and reloads the daemons.
func (r *harness) reload(extra bool) error {
	if err := r.cluster.SetConfig(r.configuration(extra)); err != nil {
		return err
	}
	r.mu.Lock()
	r.hasExtra = extra
	r.mu.Unlock()
	for _, name := range r.members() {
		if p := r.cluster.Daemon(name); p.Running() {
			// By force, because the file is often an earlier configuration. Without quorum that takes a while.
			go func() { _, _, _ = r.cluster.Haven(name, "configure", "reload", "--force") }()
		}
	}
	return nil
}

// apply gives a configuration to the cluster on one node. Every daemon puts it
// into its own node's file.
func (r *harness) apply(extra bool, asked string, logf logFunc) error {
	if r.lab.Node(asked).PID() == 0 {
		return fmt.Errorf("%s is off", asked)
	}
	file := filepath.Join(r.dir, "applied.toml")
	if err := os.WriteFile(file, []byte(r.configuration(extra)), 0o644); err != nil {
		return err
	}

	begin := time.Now()
	out, code, err := r.cluster.Haven(asked, "--json", "configure", "apply", "--force", "--no-wait", "--timeout", "10s", file)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	lastLine := lines[len(lines)-1]
	logf("configure apply on %s: code %d after %v: %s", asked, code, time.Since(begin).Round(time.Millisecond), lastLine)
	if err != nil || code != 0 {
		return fmt.Errorf("the configuration is not in force: %s", lastLine)
	}

	var applied control.Applied
	if err := json.Unmarshal([]byte(lastLine), &applied); err != nil {
		return fmt.Errorf("read the result of configure apply: %w", err)
	}
	if applied.Alone {
		// The caller retries after the repair.
		return errors.New("the other one may decide differently when the two meet again")
	}
	r.mu.Lock()
	r.hasExtra = extra
	r.mu.Unlock()
	return nil
}

// repair undoes all remaining faults, in random order.
func (r *harness) repair(random *rand.Rand) error {
	var failures []error
	r.lab.Power().SetFaults(fenceDevice, lab.Faults{})
	all := r.members()
	for _, i := range random.Perm(len(all)) {
		name := all[i]
		h := r.host(name)
		for {
			h.mu.Lock()
			frozen, paused := h.frozen, h.paused
			h.mu.Unlock()
			if frozen > 0 {
				failures = append(failures, r.thaw(name))
			} else if paused > 0 {
				r.resumeDaemon(name)
			} else {
				break
			}
		}
		failures = append(failures, r.powerOn(name), r.startDaemon(name))
	}
	return errors.Join(failures...)
}

// ownerOf returns the node that has a group's address or, failing that, one of
// its services; "" for none.
func (r *harness) ownerOf(g group) string {
	if on := r.sampler.holders(g.address); len(on) > 0 {
		return on[0]
	}
	for _, s := range g.services {
		if on := r.serviceLog.nodesRunning(s); len(on) > 0 {
			return on[0]
		}
	}
	return ""
}

func (r *harness) coordinator() string {
	for _, name := range r.members() {
		if r.lab.Node(name).PID() == 0 {
			continue
		}
		if report, err := r.cluster.Status(name); err == nil && report.Coordinator == name {
			return name
		}
	}
	return ""
}

func (r *harness) Logs(context.Context) map[string]string {
	files := map[string]string{
		"services.txt": strings.Join(r.serviceLog.text(), "\n") + "\n",
		"haven.toml":   r.configuration(r.hasExtra),
	}
	for _, n := range r.lab.Nodes() {
		log, _ := os.ReadFile(filepath.Join(n.Dir(), "havend.log"))
		files[n.Name()+".log"] = string(log)
		if n.PID() != 0 {
			files[n.Name()+".status.txt"], _, _ = r.cluster.Haven(n.Name(), "status", "--why")
			files[n.Name()+".history.txt"], _, _ = r.cluster.Haven(n.Name(), "history")
		}
	}
	return files
}
