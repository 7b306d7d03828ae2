// Package resources carries out the core's decisions about this node's resources. It runs
// agent operations, each with a deadline and a process scope that is cleaned up afterwards.
// It also renews the kernel lifetime of addresses and reports unexpected changes.
//
// It never starts or stops a resource on its own. When a Manager is closed, all resources
// keep running for the next daemon to adopt.
package resources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/checks"
	"haven/cluster"
	"haven/config"
	"haven/process"
)

// Options configures a Manager. Log, Grace, BeforeAddress, Detach, Script and CheckTypes are optional.
type Options struct {
	Node     string
	Boot     string // boot ID; records of other boots are obsolete
	Registry *agents.Registry
	Dir      string // run directory, /run/haven; emptied by a boot
	// Deliver takes Result, Suspect, LifetimeSet, CopyReported, Inspected and Shortage events. It is called
	// from many goroutines, and must not call back into the Manager.
	Deliver func(cluster.Event)
	Now     func() cluster.Instant
	Log     *slog.Logger
	// Grace is the length of a new lease. Below 2.4 s an address may outlive the lease by
	// 1.2 s, which the core allows for. Zero: inferred from each SetNodeLease.
	Grace time.Duration
	// BeforeAddress is called before a group's address starts here, to set up anything that must exist
	// before clients can reach it. It should take a few milliseconds, and cannot prevent the
	// start.
	BeforeAddress func(ctx context.Context, group string)
	// Detach moves a process out of the daemon's systemd unit before it execs a long-lived
	// program, such as a service. The program starts even if Detach fails.
	Detach func(ctx context.Context, group, resource string, pid int) error
	// Script wraps the agent of a script or an OCF agent for one operation, to look after the systemd units that it starts.
	Script func(a agents.Agent, path string) agents.Agent
	// CheckTypes are the types of checks that inspect the node itself.
	CheckTypes map[config.CheckType]checks.Constructor
	// SpareProcesses is what WatchShortages calls in place of process.SpareProcesses. It may be nil.
	SpareProcesses func() error
}

// Manager runs operations. All methods are safe for concurrent use. Only Follow, WatchShortages
// and Close block.
type Manager struct {
	o       Options
	base    context.Context
	stop    context.CancelFunc
	renewer *renewer
	work    sync.WaitGroup

	standbys  *standbys
	shortages shortages
	missed    chan string // groups for which an operation returned Unable

	sample    atomic.Int64  // see SampleCopies
	sampleNow chan struct{} // it has changed

	mu        sync.Mutex
	nodeWatch nodeWatch
	cancels   map[uint64]context.CancelCauseFunc
	waits     map[string]context.CancelFunc // of Waiters, by resource
	checks    map[string]*check             // that run, by resource
	leftovers map[string][]leftover         // of operations that could not be ended, by resource
}

var (
	errTimeout   = errors.New("timed out")
	errCancelled = errors.New("cancelled")
)

// returnTime is how long an agent may take to return after its deadline.
const returnTime = killTime + 2*time.Second

// detachTime is how long a start waits for Detach.
const detachTime = 2 * time.Second

// defaultTimeout applies to an operation without a timeout.
const defaultTimeout = 20 * time.Second

// New returns a Manager. Call EndPredecessor before the first Run.
func New(o Options) *Manager {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{o: o, cancels: map[uint64]context.CancelCauseFunc{}, waits: map[string]context.CancelFunc{},
		checks: map[string]*check{}, standbys: newStandbys(), missed: make(chan string, missedQueue),
		nodeWatch: nodeWatch{heard: make(chan struct{}, 1), watched: map[agents.Expiring]bool{}, answers: map[string]*answer{}}}
	m.sampleNow = make(chan struct{}, 1)
	m.shortages.tries = map[string]int{}
	m.base, m.stop = context.WithCancel(context.Background())
	m.renewer = newRenewer(o)
	m.work.Go(func() { m.renewer.run(m.base) })
	m.work.Go(func() { m.renewer.announcer.run(m.base) })
	m.work.Go(m.handleChanges)
	m.work.Go(func() { process.BoundLogs(m.base, m.logs) })
	return m
}

// Run starts an operation in the background. Its Result is delivered exactly once, unless
// the Manager is closed first.
func (m *Manager) Run(op cluster.Operation) {
	if op.Timeout <= 0 {
		op.Timeout = defaultTimeout
	}
	ctx, cancel := context.WithCancelCause(m.base)
	m.mu.Lock()
	m.cancels[op.ID] = cancel
	m.mu.Unlock()
	key := agents.Key(op.Group, op.Resource.Name)
	standbyDone := m.standbys.begin(key)
	m.work.Go(func() {
		defer cancel(nil)
		limited, stop := context.WithTimeoutCause(ctx, op.Timeout, fmt.Errorf("%w after %s", errTimeout, op.Timeout))
		defer stop()
		began := time.Now()
		outcome, reason := m.operateChecked(limited, op, standbyDone)
		if outcome == cluster.NoResult {
			_ = process.Pause(ctx, shortagePause) // the core repeats it at once
		}
		m.standbys.end(key, op.Action, outcome)
		m.mu.Lock()
		delete(m.cancels, op.ID)
		m.mu.Unlock()
		if m.base.Err() != nil {
			return // the Manager is closing
		}
		level := slog.LevelDebug
		obsolete := op.Action == cluster.Monitor && errors.Is(context.Cause(ctx), errCancelled) // the core ignores its result
		if outcome == cluster.Failed && !obsolete || outcome == cluster.Unfinished {
			level = slog.LevelWarn
		} else if (op.Action == cluster.Start || op.Action == cluster.Stop) && outcome != cluster.Contested && outcome != cluster.NoResult {
			level = slog.LevelInfo // those two are repeated often, and their cause is logged once
		}
		m.o.Log.Log(context.Background(), level, "operation ended", "action", op.Action, "group", op.Group, "resource", op.Resource.Name,
			"outcome", outcome, "reason", reason, "took", time.Since(began).Round(time.Millisecond))
		m.o.Deliver(cluster.Result{ID: op.ID, Action: op.Action, Outcome: outcome, Reason: reason})
		if outcome == cluster.Unable {
			m.inspectNow(op.Group)
		}
		if op.Action == cluster.Start && outcome == cluster.Running && op.Resource.MonitorInterval > firstMonitor {
			m.suspectIn(firstMonitor, op)
		}
	})
}

// firstMonitor is the delay of the first monitor after a start. Many scripts report success
// for a service that exits at once.
const firstMonitor = time.Second

// suspectIn has the resource monitored after a delay.
func (m *Manager) suspectIn(delay time.Duration, op cluster.Operation) {
	m.work.Go(func() {
		if process.Pause(m.base, delay) == nil {
			m.o.Deliver(cluster.Suspect{Group: op.Group, Resource: op.Resource.Name})
		}
	})
}

// Cancel kills everything an operation has started. Its Result is still delivered.
func (m *Manager) Cancel(id uint64) {
	m.mu.Lock()
	cancel := m.cancels[id]
	m.mu.Unlock()
	if cancel != nil {
		cancel(errCancelled)
	}
}

// SetNodeLease sets the time until which this node may keep its addresses, or Forever. The Manager
// arms nothing beyond that time, and removes nothing when it passes.
func (m *Manager) SetNodeLease(until cluster.Instant) { m.renewer.setLease(until) }

// SetLifetime selects the kernel lifetime of a group's addresses: until the latest SetNodeLease (the
// default), while this daemon lives, or forever. LifetimeSet is delivered once all addresses
// have it, including those being started; at once if there are none.
//
// A permanent address is not restored if it is removed.
func (m *Manager) SetLifetime(group string, kind cluster.Lifetime) { m.renewer.setKind(group, kind) }

// SetGrace updates Options.Grace after a change of timing. It never blocks.
func (m *Manager) SetGrace(d time.Duration) { m.renewer.setGrace(d) }

// Announce announces the group's addresses again.
func (m *Manager) Announce(group string) { m.renewer.announcer.againGroup(group) }

// Close shuts the Manager down and leaves all resources as they are. It kills running
// operations, so that an abandoned start cannot take effect later.
func (m *Manager) Close() {
	m.stop()
	m.work.Wait()
	for _, s := range m.checked() {
		m.endCheck(m.base, agents.Key(s.Group, s.Resource))
	}
	m.work.Wait()
}

// operate runs one operation and returns its outcome. It first waits for standbyDone, if
// that is not nil.
func (m *Manager) operate(ctx context.Context, op cluster.Operation, standbyDone <-chan struct{}) (outcome cluster.Outcome, reason string) {
	if standbyDone != nil {
		select {
		case <-standbyDone:
		case <-ctx.Done():
			return cluster.Unfinished, fmt.Sprintf("%s on %s: %v: %v", op.Action, m.o.Node, context.Cause(ctx), errStandbyLate)
		}
	}
	if err := m.cannotBegin(op); err != nil {
		return cluster.NoResult, noResult(op, err)
	}
	call := &agents.Call{
		Group: op.Group, Resource: op.Resource, Earlier: op.Earlier, Uncontested: op.Uncontested, Restart: op.Restart,
		Probe: op.Action == cluster.Probe, Idle: op.Idle, Foreign: op.Foreign, Adopt: op.Adopt, Log: m.o.Log,
	}
	found, err := m.find(ctx, op)
	if errors.Is(err, errFindLate) {
		return cluster.Failed, err.Error()
	} else if err != nil {
		return m.withoutAgent(ctx, call, op.Action, err)
	}
	_, holds := found.Agent.(agents.Expiring)
	key := call.Key()
	if holds {
		ended := m.watchAddress(found.Agent, op.Action, call)
		defer func() { ended(outcome, reason) }()
	}
	if holds && op.Action != cluster.Stop {
		m.renewer.beginStart(op.Group)
		defer m.renewer.endStart(op.Group)
	}

	switch op.Action {
	case cluster.Start:
		if late := m.beforeStart(ctx, op, call, holds); late != "" {
			return cluster.Late, late
		}
	case cluster.Stop:
		// From now on, do not restore the resource or report it as missing.
		m.renewer.release(key)
		m.unwatch(key)
	}

	if err := m.prepareCall(op, found, key); process.IsShortage(err) {
		return cluster.NoResult, noResult(op, err)
	} else if err != nil {
		return cluster.Unfinished, fmt.Sprintf("%s on %s: %v", op.Action, m.o.Node, err)
	}
	outcome, reason = m.execute(ctx, op, m.wrap(found), call)
	if op.Action == cluster.Probe && outcome == cluster.Soft {
		outcome = cluster.Running // a probe only asks whether the resource is here
	}
	m.track(op, found.Agent, call, outcome)
	return outcome, reason
}

// beforeStart prepares a start. It returns why it is too late for it, or "". expiring means that the
// resource gets a lifetime in the kernel.
func (m *Manager) beforeStart(ctx context.Context, op cluster.Operation, call *agents.Call, expiring bool) (late string) {
	if !op.Before.IsZero() && m.o.Now().Reached(op.Before) {
		return fmt.Sprintf("not started: the permission to start had expired on %s", m.o.Node)
	}
	if expiring {
		call.Lifetime = m.renewer.starting(op.Group)
		if _, err := call.Lifetime(); err != nil {
			return fmt.Sprintf("not started on %s: %v", m.o.Node, err)
		}
	}
	if m.o.BeforeAddress != nil && op.Resource.Address {
		m.o.BeforeAddress(ctx, op.Group)
	}
	return ""
}

var errFindLate = errors.New("the search for its agent has not ended")

// find returns the agent, if it accepts the definition. The search reads directories, which can hang.
func (m *Manager) find(ctx context.Context, op cluster.Operation) (agents.Found, error) {
	var found agents.Found
	ended := make(chan error, 1)
	search := func() {
		var err error
		if found, err = m.o.Registry.Find(op.Resource.Agent); err == nil {
			err = found.Agent.Check(op.Resource)
		}
		ended <- err
	}
	if agents.IsAddress(op.Resource.Agent) { // its agent is built in
		search()
		return found, <-ended
	}
	go search()
	select {
	case err := <-ended:
		return found, err
	case <-ctx.Done():
		return agents.Found{}, fmt.Errorf("%w: %w", errFindLate, context.Cause(ctx))
	}
}

// wrap returns the agent to call: see Options.Script.
func (m *Manager) wrap(found agents.Found) agents.Agent {
	if m.o.Script != nil && (found.Kind == agents.Heartbeat || found.Kind == agents.LSB || found.Kind == agents.OCF) {
		return m.o.Script(found.Agent, found.Path)
	}
	return found.Agent
}

// prepareCall writes the records that the next daemon needs, and ends the leftovers of earlier
// operations. It fails if one of them is still alive.
func (m *Manager) prepareCall(op cluster.Operation, found agents.Found, key string) error {
	changes := op.Action == cluster.Start || op.Action == cluster.Stop
	if a := agents.StandbyOf(found.Agent, op.Resource); a != nil && changes {
		// A stop leaves standby settings, which must be retired eventually.
		if err := m.recordStandby(key, standbyResource{op.Group, op.Resource}); err != nil {
			m.o.Log.Warn("cannot record a standby resource; its settings may stay on this node", "group", op.Group, "resource", op.Resource.Name, "error", err)
		}
	}
	if err := m.endLeftovers(key, changes); err != nil {
		return err
	}
	if script := found.Kind == agents.Heartbeat || found.Kind == agents.LSB; script && changes {
		m.doubt(op, "")
	}
	return nil
}

// detacher returns the detach of a scope whose programs may stay.
func (m *Manager) detacher(group, resource string) func(ctx context.Context, pid int) {
	if m.o.Detach == nil {
		return nil
	}
	return func(ctx context.Context, pid int) {
		ctx, cancel := context.WithTimeout(ctx, detachTime)
		defer cancel()
		if err := m.o.Detach(ctx, group, resource, pid); err != nil {
			m.o.Log.Info("this service starts as a part of havend", "group", group, "resource", resource, "reason", err)
		}
	}
}

// execute calls the agent in a new scope and returns the outcome.
func (m *Manager) execute(ctx context.Context, op cluster.Operation, a agents.Agent, call *agents.Call) (outcome cluster.Outcome, reason string) {
	s := openScope(m.o.Dir, m.o.Boot, op.Group, op.Resource.Name, string(op.Action))
	if op.Action == cluster.Start {
		s.detach = m.detacher(op.Group, op.Resource.Name)
	}
	call.Runner = shortageScope{s}
	report, late := m.call(ctx, a, op.Action, call)
	if op.Action == cluster.Monitor && (report.Outcome == agents.Stopped || report.Outcome == agents.Unable) && m.renewer.handleMissing(ctx, call.Key()) {
		report, late = m.call(ctx, a, op.Action, call)
	}
	outcome, reason = m.finishOperation(ctx, s, op, report, late)
	outcome, reason = m.discount(op, s, s.noteShortage(report.Shortage), outcome, reason)
	if s.refused != nil && outcome == cluster.Failed && !s.started() {
		outcome, reason = cluster.Unable, s.refused.Error()
	}
	outcome, reason = m.applyDoubt(op, outcome, reason)
	if outcome == cluster.Stopped && op.Foreign && report.Blind {
		return cluster.Blind, reason
	}
	if outcome == cluster.Failed && call.Lifetime != nil {
		if _, err := call.Lifetime(); err != nil {
			outcome = cluster.Late // the lease ended before the address could be armed
		}
	}
	return outcome, reason
}

// track begins or ends the renewal and watching of a resource, according to the outcome.
func (m *Manager) track(op cluster.Operation, a agents.Agent, call *agents.Call, outcome cluster.Outcome) {
	key := call.Key()
	switch outcome {
	case cluster.Running, cluster.Soft, cluster.Unmonitored:
		if holder, ok := a.(agents.Expiring); ok {
			m.renewer.add(key, op.Group, op.Resource, holder, op.Action == cluster.Start)
		}
		if waiter, ok := a.(agents.Waiter); ok && outcome != cluster.Unmonitored {
			m.watch(key, waiter, call)
		}
	case cluster.Stopped, cluster.Blind:
		if op.Action == cluster.Probe {
			m.renewer.release(key)
		}
	}
}

// withoutAgent returns the outcome when the agent is missing or rejects the definition. If
// an earlier resource's file system may provide the agent, the resource counts as stopped
// until then.
func (m *Manager) withoutAgent(ctx context.Context, c *agents.Call, action cluster.Action, err error) (cluster.Outcome, string) {
	switch {
	case action == cluster.Stop || m.o.Registry.Lacks(ctx, c) != "":
		return cluster.Unable, err.Error()
	case action == cluster.Start:
		return cluster.Failed, fmt.Sprintf("start on %s: %v", m.o.Node, err)
	}
	return cluster.Stopped, err.Error()
}

// call calls the agent and turns a panic into a failure. If the agent does not return in
// time, late will carry its report.
func (m *Manager) call(ctx context.Context, a agents.Agent, action cluster.Action, c *agents.Call) (report agents.Report, late <-chan agents.Report) {
	done := make(chan agents.Report, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				m.o.Log.Error("agent panicked", "group", c.Group, "resource", c.Resource.Name, "action", action, "panic", p, "stack", string(debug.Stack()))
				done <- agents.Fail("the agent panicked: %v", p)
			}
		}()
		done <- invoke(ctx, a, action, c)
	}()
	select {
	case report = <-done:
		return report, nil
	case <-ctx.Done():
	}
	limit := time.NewTimer(returnTime)
	defer limit.Stop()
	select {
	case report = <-done:
		return report, nil
	case <-limit.C:
		return agents.Report{}, done
	}
}

// invoke calls the agent's method for the action. If the node lacks a dependency, starts and
// monitors of idle resources return Unable.
func invoke(ctx context.Context, a agents.Agent, action cluster.Action, c *agents.Call) agents.Report {
	switch action {
	case cluster.Start:
		if why := agents.Lacks(ctx, a, c); why != "" {
			return agents.Report{Outcome: agents.Unable, Reason: why}
		}
		return a.Start(ctx, c)
	case cluster.Stop:
		return a.Stop(ctx, c)
	case cluster.Probe, cluster.Monitor:
		report := a.Monitor(ctx, c)
		if report.Outcome == agents.Failed && (c.Probe || c.Idle) || report.Outcome == agents.Stopped && c.Idle {
			if why := agents.Lacks(ctx, a, c); why != "" {
				return agents.Report{Outcome: agents.Unable, Reason: why}
			}
		}
		return report
	}
	return agents.Fail("unknown action %q", action)
}

// linger is how long to wait for processes left by a probe or monitor.
const linger = time.Second

// finishOperation closes the operation's scope and returns the final outcome. Only a successful
// start may leave processes. Those of a failed operation are killed at once, those of a stop
// at the deadline, and those of a monitor after one second.
func (m *Manager) finishOperation(ctx context.Context, s *scope, op cluster.Operation,
	report agents.Report, late <-chan agents.Report) (cluster.Outcome, string) {
	outcome, reason := cluster.Outcome(report.Outcome), report.Reason
	if !report.Outcome.Valid() {
		outcome, reason = cluster.Failed, fmt.Sprintf("the agent returned the unknown state %q", report.Outcome)
	}
	var err error
	switch {
	case late != nil:
		err = s.end()
		outcome, reason = cluster.Unfinished, fmt.Sprintf("the agent has not returned %s after its deadline (%v)", returnTime, context.Cause(ctx))
	case op.Action == cluster.Start && (outcome == cluster.Running || outcome == cluster.Unmonitored) && ctx.Err() == nil:
		s.close()
		return outcome, reason
	case op.Action == cluster.Start || outcome == cluster.Failed || outcome == cluster.Unfinished:
		if outcome != cluster.Failed && outcome != cluster.Contested && outcome != cluster.Unfinished && outcome != cluster.Unable {
			outcome, reason = cluster.Failed, fmt.Sprintf("the start came too late: %v", context.Cause(ctx))
		}
		err = s.end()
	default:
		var killed []process.Process
		if killed, err = m.drain(ctx, s, op); len(killed) > 0 && op.Action == cluster.Stop {
			outcome, reason = cluster.Failed, fmt.Sprintf("killed processes that the stop left running until its timeout: %s", describe(killed))
		}
	}
	if _ = s.noteShortage(err); err != nil || late != nil {
		// Keep the record, so that the next daemon ends the operation.
		m.addLeftover(agents.Key(op.Group, op.Resource.Name), leftover{scope: s.Processes(), record: s.record, returned: late})
	} else {
		s.close()
	}
	var left *unkillable
	switch {
	case errors.As(err, &left):
		return cluster.Unfinished, strings.TrimPrefix(reason+"; "+left.Error(), "; ")
	case err != nil:
		return cluster.Unfinished, strings.TrimPrefix(reason+"; cannot check whether its processes have ended: "+err.Error(), "; ")
	}
	return outcome, reason
}

// drain waits for the processes that an operation has left, and returns those it had to kill.
func (m *Manager) drain(ctx context.Context, s *scope, op cluster.Operation) ([]process.Process, error) {
	if op.Action != cluster.Stop {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, linger)
		defer cancel()
	}
	killed, err := s.drained(ctx)
	if len(killed) > 0 {
		m.o.Log.Warn("killed processes that an operation had left running", "action", op.Action,
			"group", op.Group, "resource", op.Resource.Name, "processes", describe(killed))
	}
	return killed, err
}

// watch waits for a running resource to end by itself.
func (m *Manager) watch(key string, w agents.Waiter, c *agents.Call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waits[key] != nil || m.base.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(m.base)
	m.waits[key] = cancel
	call := &agents.Call{Group: c.Group, Resource: c.Resource, Log: m.o.Log}
	m.work.Go(func() {
		err := w.Wait(ctx, call)
		m.mu.Lock()
		current := ctx.Err() == nil
		if current {
			delete(m.waits, key)
			cancel()
		}
		m.mu.Unlock()
		if !current {
			return // stopped on purpose, or closing
		}
		if err != nil {
			m.o.Log.Warn("cannot watch for the exit of a resource; its next monitor will detect it",
				"group", call.Group, "resource", call.Resource.Name, "error", err)
			return
		}
		m.o.Log.Warn("resource has ended by itself", "group", call.Group, "resource", call.Resource.Name)
		m.o.Deliver(cluster.Suspect{Group: call.Group, Resource: call.Resource.Name})
	})
}

func (m *Manager) unwatch(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cancel := m.waits[key]; cancel != nil {
		cancel()
		delete(m.waits, key)
	}
}
