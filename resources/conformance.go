package resources

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/mountinfo"
	"haven/internal/process"
)

// ErrInUse means that a conformance run was refused, because it could disturb a service.
var ErrInUse = diag.New("a conformance run needs a spare resource")

// ConformanceStep is one step of a conformance run. It has passed if it has no violations.
type ConformanceStep struct {
	Name       string
	Violations []string
	Output     string // of the agent's programs
	Took       time.Duration
}

// CheckConformance starts and stops the last resource of a line on this node, and returns how its agent has kept the
// contract. The earlier resources are assumed to be running. The error is ErrInUse if the resource is running, or if
// any resource of the line may be the cluster's. A run that has begun always stops the resource and kills its
// processes, even if the context ends.
func CheckConformance(ctx context.Context, reg *agents.Registry, c *config.Cluster, line ...config.Resource) ([]ConformanceStep, error) {
	line = slices.Clone(line)
	for i := range line {
		reg.SetTraits(&line[i])
		if other := agents.Resembling(reg, c, line[i]); other != "" {
			return nil, diag.Errorf("%w, and this may be the cluster's %s: give it other arguments, or use a test machine", ErrInUse, other)
		}
	}
	last := len(line) - 1
	r := line[last]
	found, err := reg.Find(r.Agent)
	if err != nil {
		return nil, err
	}
	if err := found.Agent.Check(r); err != nil {
		return nil, err
	}
	if r.Replication != "" {
		return nil, diag.Errorf("%w, and only the cluster may promote a database", ErrInUse)
	}

	run := &conformance{registry: reg, found: found, resource: r, earlier: line[:last]}
	probe := run.expect(ctx, "probe before the start", api.Probe, api.Stopped)
	if probe.outcome == api.Running {
		return nil, diag.Errorf("%w, and this one is running", ErrInUse)
	}
	if probe.outcome != api.Stopped { // the resource may be running, so it is not touched
		return run.steps, nil
	}

	run.exercise(ctx)
	run.cleanUp(context.WithoutCancel(ctx))
	return run.steps, ctx.Err()
}

// conformance is the state of one conformance run.
type conformance struct {
	registry *agents.Registry
	found    agents.Found
	resource config.Resource
	earlier  []config.Resource

	steps   []ConformanceStep
	starts  []process.Scope // the processes of each start
	created []string        // the mounts and addresses that have appeared during a start
}

// exercise takes a resource through its life cycle. It ends early if the later steps would mean nothing.
func (run *conformance) exercise(ctx context.Context) {
	run.checkInterface(ctx, "metadata and exit codes", false)
	run.expect(ctx, "stop when never started", api.Stop, api.Stopped)
	if run.expect(ctx, "start", api.Start, api.Running).outcome != api.Running {
		return
	}
	run.expect(ctx, "monitor when running", api.Monitor, api.Running)
	run.expect(ctx, "probe when running", api.Probe, api.Running)
	run.expect(ctx, "start when running", api.Start, api.Running)
	run.checkInterface(ctx, "exit codes when running", true)
	run.expect(ctx, "monitor after the second start", api.Monitor, api.Running)
	if run.expect(ctx, "stop", api.Stop, api.Stopped).outcome != api.Stopped {
		return
	}
	run.checkLeftovers(ctx, "leftovers")
	run.expect(ctx, "probe after the stop", api.Probe, api.Stopped)
	run.expect(ctx, "monitor after the stop", api.Monitor, api.Stopped)
	run.expect(ctx, "stop when stopped", api.Stop, api.Stopped)
	run.expect(ctx, "start after the stop", api.Start, api.Running)
}

// cleanUp removes the resource, in whatever state it is.
func (run *conformance) cleanUp(ctx context.Context) {
	run.expect(ctx, "final stop", api.Stop, api.Stopped)
	if standby := agents.StandbyOf(run.found.Agent, run.resource); standby != nil {
		// The agent's stop leaves the standby settings in place on purpose.
		run.inScope(ctx, "removal of the standby settings", func(ctx context.Context, c *agents.Call) []string {
			if err := standby.Retire(ctx, c); err != nil {
				return []string{err.Error()}
			}
			return nil
		})
	}
	run.checkLeftovers(ctx, "final leftovers")
}

func (run *conformance) newCall() *agents.Call {
	return &agents.Call{Group: "conformance", Resource: run.resource, Earlier: run.earlier}
}

// expect runs one operation as a step. A degraded resource counts as running.
func (run *conformance) expect(ctx context.Context, name string, action api.Action, want api.Outcome) trial {
	if ctx.Err() != nil {
		return trial{}
	}
	call := run.newCall()
	// Also look for an instance that was started outside Haven.
	call.Foreign = action == api.Probe && want == api.Stopped
	before := mountsAndAddresses()
	began := time.Now()
	t, err := runStandalone(ctx, run.registry, call, action)
	step := ConformanceStep{Name: name, Output: t.output, Took: time.Since(began)}
	switch {
	case t.outcome == api.Soft:
		t.outcome = api.Running
	case t.outcome == api.Undetectable && run.found.Kind == agents.Native:
		// The agent sees, and stops, only its own instances.
		t.outcome = api.Stopped
	}

	switch {
	case err != nil:
		step.Violations = []string{err.Error()}
	case t.outcome == api.Undetectable, t.outcome == api.Unmonitored:
		step.Violations = []string{"it cannot tell whether the resource is running"}
	case t.outcome != want:
		step.Violations = []string{fmt.Sprintf("it reports %s instead of %s", t.outcome, want)}
	}
	if len(t.lingering) > 0 {
		step.Violations = append(step.Violations, "it has left processes, which were killed: "+describeProcesses(t.lingering))
	}
	run.steps = append(run.steps, step)

	if action == api.Start {
		run.keep(t.scope)
		for _, item := range mountsAndAddresses() {
			if !slices.Contains(before, item) {
				run.created = append(run.created, item)
			}
		}
	}
	return t
}

// keep remembers the processes of a scope, which may be nil, for checkLeftovers.
func (run *conformance) keep(s *scope) {
	if s == nil || !s.started() {
		return
	}
	processes := s.Processes()
	members, _ := processes.Members() // after an error, the environment variable still finds most processes
	processes.Known = idsOf(members)
	run.starts = append(run.starts, processes)
}

// checkInterface lets the agent of a foreign program check what the outcomes do not show.
func (run *conformance) checkInterface(ctx context.Context, name string, running bool) {
	checker, ok := run.found.Agent.(agents.ConformanceChecker)
	if !ok || ctx.Err() != nil {
		return
	}
	run.inScope(ctx, name, func(ctx context.Context, c *agents.Call) []string {
		return checker.CheckConformance(ctx, c, running)
	})
}

// inScope runs a step that is no operation, within the timeout of a start.
func (run *conformance) inScope(ctx context.Context, name string, violations func(context.Context, *agents.Call) []string) {
	timeout, _ := testTimeout(run.found.Agent, run.resource, api.Start)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, diag.Errorf("%w after %s", errTimeout, timeout))
	defer cancel()
	dir, err := os.MkdirTemp("", "haven-test-")
	if err != nil {
		run.steps = append(run.steps, ConformanceStep{Name: name, Violations: []string{"cannot be run: " + err.Error()}})
		return
	}
	defer os.RemoveAll(dir)

	call := run.newCall()
	s := openScope(dir, "", call.Group, run.resource, name)
	tee := &teeRunner{Spawner: s}
	call.Runner = tee
	call.Log = slog.New(slog.DiscardHandler)
	began := time.Now()
	found := violations(ctx, call)
	run.steps = append(run.steps, ConformanceStep{Name: name, Violations: found, Output: tee.text.String(), Took: time.Since(began)})
	run.keep(s)
}

// checkLeftovers reports what the starts have created and the stop has not removed. It kills such processes.
func (run *conformance) checkLeftovers(ctx context.Context, name string) {
	if ctx.Err() != nil {
		return
	}
	step := ConformanceStep{Name: name}
	grace, cancel := context.WithTimeout(ctx, lingerTimeout)
	defer cancel()
	for _, processes := range run.starts {
		killed, err := drainProcesses(grace, processes)
		if len(killed) > 0 {
			step.Violations = append(step.Violations, "processes were still running, and were killed: "+describeProcesses(killed))
		}
		if err != nil {
			step.Violations = append(step.Violations, err.Error())
		}
	}
	run.starts = nil

	for _, item := range mountsAndAddresses() {
		if slices.Contains(run.created, item) {
			step.Violations = append(step.Violations, item+" is still there; remove it yourself")
		}
	}
	run.steps = append(run.steps, step)
}

// mountsAndAddresses describes this node's mounts and IP addresses, as far as they can be read. It omits the kernel's
// own file systems, which agents mount once and for all, and the link-local addresses that the kernel adds.
func mountsAndAddresses() []string {
	var items []string
	mounts, _ := mountinfo.Read(mountinfo.Self)
	for _, m := range mounts {
		if strings.Contains(m.Source, "/") || m.FSType == "tmpfs" {
			items = append(items, "the mount on "+m.Point)
		}
	}
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if !strings.HasPrefix(a.String(), "fe80:") {
			items = append(items, "the address "+a.String())
		}
	}
	return items
}
