// Package resources carries out what the deciding core has decided about this
// node's resources: it runs the operations of agents, each with a deadline and
// a scope that is empty when it has ended, keeps the kernel lifetime of
// addresses armed, and reports what changes by itself.
//
// It touches nothing by itself: when a Manager is closed everything goes on
// running, for the next daemon to adopt.
package resources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/process"
)

// Options is what a Manager works with. All fields are required but Log and
// Deadtime.
type Options struct {
	Node     string
	Boot     string // boot id: what another boot has recorded has ended with it
	Registry *agents.Registry
	Dir      string // run directory, /run/haven; emptied by a boot
	// Deliver takes Result, Suspect, LifetimeSet, Judged and Inspected events. It is called from many
	// goroutines, and must not call back into the Manager.
	Deliver func(cluster.Event)
	Now     func() cluster.Instant
	Log     *slog.Logger
	// Deadtime is D. Below two seconds an address may outlive the lapse by 1.2
	// s, for which "surely lapsed" allows. Zero: told from the first Hold.
	Deadtime time.Duration
	// Ahead is called before an address of a group starts here: what has to be
	// there before a client can reach the address is put in place. It takes a few
	// milliseconds, and never keeps the start from being made. Nil: nothing is.
	Ahead func(ctx context.Context, group string)
	// Apart takes a process out of what the supervisor of this daemon knows as the daemon, before it
	// becomes a program that may stay, such as a service. Where it fails the program starts all the
	// same. Nil: it stays there.
	Apart func(ctx context.Context, group, resource string, pid int) error
}

// Manager runs operations. All methods are safe for concurrent use and none
// but EndPredecessor and Close waits for anything.
type Manager struct {
	o      Options
	base   context.Context
	stop   context.CancelFunc
	keeper *keeper
	work   sync.WaitGroup

	standbys *standbys
	missed   chan string // groups for which an operation has missed something

	mu       sync.Mutex
	heeding  heeding
	cancels  map[uint64]context.CancelCauseFunc
	waits    map[string]context.CancelFunc // of Waiters, by resource
	remnants map[string][]remnant          // of operations that could not be ended, by resource
}

var (
	errTimeout   = errors.New("timed out")
	errCancelled = errors.New("cancelled")
)

// returnTime is how long an agent may take to return after its deadline.
const returnTime = killTime + 2*time.Second

// apartTime is how long a start waits for Apart.
const apartTime = 2 * time.Second

// defaultTimeout is that of an operation that comes without.
const defaultTimeout = 20 * time.Second

// New makes a Manager. Call EndPredecessor before the first Run.
func New(o Options) *Manager {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{o: o, cancels: map[uint64]context.CancelCauseFunc{}, waits: map[string]context.CancelFunc{}, standbys: newStandbys(), missed: make(chan string, missedQueue),
		heeding: heeding{watched: map[agents.Watcher]bool{}, resting: map[string]resting{}}}
	m.base, m.stop = context.WithCancel(context.Background())
	m.keeper = newKeeper(o)
	m.work.Go(func() { m.keeper.run(m.base) })
	return m
}

// Run begins an operation. Its Result is delivered exactly once, unless the
// Manager is closed before.
func (m *Manager) Run(op cluster.Operation) {
	if op.Timeout <= 0 {
		op.Timeout = defaultTimeout
	}
	ctx, cancel := context.WithCancelCause(m.base)
	m.mu.Lock()
	m.cancels[op.ID] = cancel
	m.mu.Unlock()
	key := agents.Key(op.Group, op.Resource.Name)
	stood := m.standbys.begin(key)
	m.work.Go(func() {
		defer cancel(nil)
		ctx, stop := context.WithTimeoutCause(ctx, op.Timeout, fmt.Errorf("%w after %s", errTimeout, op.Timeout))
		defer stop()
		began := time.Now()
		outcome, reason := m.operate(ctx, op, stood)
		m.standbys.end(key, op.Action, outcome)
		m.mu.Lock()
		delete(m.cancels, op.ID)
		m.mu.Unlock()
		if m.base.Err() != nil {
			return // closing: nobody listens
		}
		level := slog.LevelDebug
		if outcome == cluster.Failed || outcome == cluster.Unfinished {
			level = slog.LevelWarn
		} else if (op.Action == cluster.Start || op.Action == cluster.Stop) && outcome != cluster.Contested {
			level = slog.LevelInfo // a contested address is tried twenty times a second, and the core says so once
		}
		m.o.Log.Log(context.Background(), level, "operation ended", "action", op.Action, "group", op.Group, "resource", op.Resource.Name,
			"outcome", outcome, "reason", reason, "took", time.Since(began).Round(time.Millisecond))
		m.o.Deliver(cluster.Result{ID: op.ID, Action: op.Action, Outcome: outcome, Reason: reason})
		if outcome == cluster.Unable {
			m.inspectNow(op.Group)
		}
		if op.Action == cluster.Start && outcome == cluster.Running && op.Resource.MonitorInterval > firstLook {
			m.lookSoon(op)
		}
	})
}

// firstLook is how soon after its start a resource is monitored for the first time: many a
// script says that it has started what ends at once.
const firstLook = time.Second

func (m *Manager) lookSoon(op cluster.Operation) {
	m.work.Go(func() {
		if process.Pause(m.base, firstLook) == nil {
			m.o.Deliver(cluster.Suspect{Group: op.Group, Resource: op.Resource.Name})
		}
	})
}

// Cancel kills everything an operation has started. Its Result still comes.
func (m *Manager) Cancel(id uint64) {
	m.mu.Lock()
	cancel := m.cancels[id]
	m.mu.Unlock()
	if cancel != nil {
		cancel(errCancelled)
	}
}

// Hold says until when this node may keep its addresses; Forever: always.
// Nothing is armed beyond it, and nothing is removed when it has passed.
func (m *Manager) Hold(until cluster.Instant) { m.keeper.hold(until) }

// SetLifetime says what the kernel lifetime of a group's addresses follows from
// now on: the newest Hold (the default), the life of this daemon, or nothing,
// so that they stay whatever happens. LifetimeSet is delivered once the kernel
// has it for all of them, those that are just being started included, and at
// once where there are none.
//
// An address that is there for ever is not put back when somebody removes it.
func (m *Manager) SetLifetime(group string, kind cluster.Lifetime) { m.keeper.setKind(group, kind) }

// SetDeadtime follows a change of the configuration; see Options.Deadtime.
func (m *Manager) SetDeadtime(d time.Duration) { m.keeper.setDeadtime(d) }

// Announce tells the network again where the group's addresses are.
func (m *Manager) Announce(group string) { m.keeper.announce(group) }

// Close ends the Manager and leaves every resource as it is. Operations under
// way are killed: a start that nobody waits for must not come true later.
func (m *Manager) Close() {
	m.stop()
	m.work.Wait()
}

// operate runs one operation and says how it ended.
func (m *Manager) operate(ctx context.Context, op cluster.Operation, stood <-chan struct{}) (outcome cluster.Outcome, reason string) {
	if stood != nil {
		select {
		case <-stood:
		case <-ctx.Done():
			return cluster.Unfinished, fmt.Sprintf("%s on %s: %v: %v", op.Action, m.o.Node, context.Cause(ctx), errStandbyLate)
		}
	}
	call := &agents.Call{Group: op.Group, Resource: op.Resource, Earlier: op.Earlier, Uncontested: op.Uncontested, Probe: op.Action == cluster.Probe, Idle: op.Idle, Log: m.o.Log}
	found, err := m.o.Registry.Find(op.Resource.Agent)
	if err == nil {
		err = found.Agent.Check(op.Resource)
	}
	if err != nil {
		return m.without(ctx, call, op.Action, err)
	}
	holder, holds := found.Agent.(agents.Holder)
	waiter, waits := found.Agent.(agents.Waiter)
	key := call.Key()
	if w, ok := found.Agent.(agents.Watcher); ok {
		m.heed(w)
		defer func() { m.rests(op, w, outcome, reason) }()
	}
	if holds && op.Action != cluster.Stop {
		m.keeper.enter(op.Group)
		defer m.keeper.leave(op.Group)
	}

	switch op.Action {
	case cluster.Start:
		if !op.Before.IsZero() && m.o.Now().Reached(op.Before) {
			return cluster.Late, fmt.Sprintf("not started: this node's right to begin had passed when its turn came on %s", m.o.Node)
		}
		if holds {
			call.Lifetime = m.keeper.starting(op.Group)
			if _, err := call.Lifetime(); err != nil {
				return cluster.Late, fmt.Sprintf("not started on %s: %v", m.o.Node, err)
			}
		}
		if m.o.Ahead != nil && op.Resource.Address {
			m.o.Ahead(ctx, op.Group)
		}
	case cluster.Stop:
		// From here on it is neither put back nor missed.
		m.keeper.release(key)
		m.unwatch(key)
	}

	if a := agents.StandbyOf(found.Agent, op.Resource); a != nil && (op.Action == cluster.Start || op.Action == cluster.Stop) {
		// Its stop leaves it standing, which has to be taken back one day.
		if err := m.recordStood(key, standbyResource{op.Group, op.Resource}); err != nil {
			m.o.Log.Warn("what this resource does where it does not run may go on without it", "group", op.Group, "resource", op.Resource.Name, "error", err)
		}
	}
	if err := m.endRemnants(key); err != nil {
		return cluster.Unfinished, fmt.Sprintf("%s on %s: %v", op.Action, m.o.Node, err)
	}
	if script := found.Kind == agents.Heartbeat || found.Kind == agents.LSB; script && (op.Action == cluster.Start || op.Action == cluster.Stop) {
		m.doubt(op, "")
	}
	s := openScope(m.o.Dir, m.o.Boot, op.Group, op.Resource.Name, string(op.Action))
	if op.Action == cluster.Start && m.o.Apart != nil {
		s.apart = func(ctx context.Context, pid int) {
			ctx, cancel := context.WithTimeout(ctx, apartTime)
			defer cancel()
			if err := m.o.Apart(ctx, op.Group, op.Resource.Name, pid); err != nil {
				m.o.Log.Info("this service starts as a part of havend", "group", op.Group, "resource", op.Resource.Name, "reason", err)
			}
		}
	}
	call.Runner = s
	report, late := m.call(ctx, found.Agent, op.Action, call)
	if op.Action == cluster.Monitor && (report.State == agents.Stopped || report.State == agents.Unable) && m.keeper.settle(ctx, key) {
		report, late = m.call(ctx, found.Agent, op.Action, call)
	}
	outcome, reason = m.conclude(ctx, s, op, report, late)
	if s.refused != nil && outcome == cluster.Failed && !s.started() {
		outcome, reason = cluster.Unable, s.refused.Error()
	}
	outcome, reason = m.weigh(op, outcome, reason)
	if outcome == cluster.Failed && call.Lifetime != nil {
		if _, err := call.Lifetime(); err != nil {
			outcome = cluster.Late // it had to be armed, and there was no right to it any more
		}
	}

	switch outcome {
	case cluster.Running, cluster.Soft, cluster.Unmonitored:
		if op.Action == cluster.Probe && outcome == cluster.Soft {
			outcome = cluster.Running // what a probe asks is whether it is here
		}
		if holds {
			m.keeper.keep(key, op.Group, op.Resource, holder, op.Action == cluster.Start)
		}
		if waits && outcome != cluster.Unmonitored {
			m.watch(key, waiter, call)
		}
	case cluster.Stopped:
		if op.Action == cluster.Probe {
			m.keeper.release(key)
		}
	}
	return outcome, reason
}

// without is the end of an operation whose agent is not on this node, or is one that does not
// take the definition. It may come with the file system of an earlier resource: then the
// resource does not run as long as that does not.
func (m *Manager) without(ctx context.Context, c *agents.Call, action cluster.Action, err error) (cluster.Outcome, string) {
	switch {
	case action == cluster.Stop || m.o.Registry.Lacks(ctx, c) != "":
		return cluster.Unable, err.Error()
	case action == cluster.Start:
		return cluster.Failed, fmt.Sprintf("start on %s: %v", m.o.Node, err)
	}
	return cluster.Stopped, err.Error()
}

// call calls the agent. An agent that panics has failed; of one that does not
// return the channel of its late answer comes back.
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

// invoke calls the agent. Where the node lacks what the resource needs nothing is started,
// and what does not run here could not either.
func invoke(ctx context.Context, a agents.Agent, action cluster.Action, c *agents.Call) agents.Report {
	switch action {
	case cluster.Start:
		if why := agents.Lacks(ctx, a, c); why != "" {
			return agents.Report{State: agents.Unable, Reason: why}
		}
		return a.Start(ctx, c)
	case cluster.Stop:
		return a.Stop(ctx, c)
	case cluster.Probe, cluster.Monitor:
		report := a.Monitor(ctx, c)
		if report.State == agents.Failed && (c.Probe || c.Idle) || report.State == agents.Stopped && c.Idle {
			if why := agents.Lacks(ctx, a, c); why != "" {
				return agents.Report{State: agents.Unable, Reason: why}
			}
		}
		return report
	}
	return agents.Fail("unknown action %q", action)
}

// linger is how long what a probe or monitor has left running is waited for.
const linger = time.Second

// conclude brings the operation's scope to its end and says what the whole
// came to. After a good start what it has left running stays. After anything
// else nothing does: a failed start's programs are killed, a stop's are waited
// for until the deadline, a monitor's for a second.
func (m *Manager) conclude(ctx context.Context, s *scope, op cluster.Operation, report agents.Report, late <-chan agents.Report) (cluster.Outcome, string) {
	outcome := map[agents.State]cluster.Outcome{
		agents.Running: cluster.Running, agents.Stopped: cluster.Stopped, agents.Failed: cluster.Failed,
		agents.Soft: cluster.Soft, agents.Unmonitored: cluster.Unmonitored, agents.Contested: cluster.Contested,
		agents.Unfinished: cluster.Unfinished, agents.Unable: cluster.Unable,
	}[report.State]
	reason := report.Reason
	if late == nil && outcome == "" {
		outcome, reason = cluster.Failed, fmt.Sprintf("the agent answered with the unknown state %q", report.State)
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
		wait := ctx
		if op.Action != cluster.Stop {
			var cancel context.CancelFunc
			wait, cancel = context.WithTimeout(ctx, linger)
			defer cancel()
		}
		var killed []process.Process
		killed, err = s.drained(wait)
		if len(killed) > 0 {
			m.o.Log.Warn("killed what an operation had left running", "action", op.Action, "group", op.Group, "resource", op.Resource.Name, "processes", describe(killed))
			if op.Action == cluster.Stop {
				outcome, reason = cluster.Failed, fmt.Sprintf("the stop left running until its timeout, and killed then: %s", describe(killed))
			}
		}
	}
	if err != nil || late != nil {
		// The record stays: a successor has to end it.
		m.remember(agents.Key(op.Group, op.Resource.Name), remnant{scope: s.processes(), record: s.record, returned: late})
	} else {
		s.close()
	}
	var left *stubborn
	switch {
	case errors.As(err, &left):
		return cluster.Unfinished, strings.TrimPrefix(reason+"; "+left.Error(), "; ")
	case err != nil:
		return cluster.Unfinished, strings.TrimPrefix(reason+"; cannot tell whether all it started has ended: "+err.Error(), "; ")
	}
	return outcome, reason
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
			m.o.Log.Warn("cannot watch a resource; it is still monitored", "group", call.Group, "resource", call.Resource.Name, "error", err)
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

// EndPredecessor ends what operations of a daemon that was killed have left
// running. Nothing may be probed before: an orphan could still start it. The
// error names what could not be ended; operations of such a resource are
// Unfinished until it has been.
func (m *Manager) EndPredecessor(ctx context.Context) error {
	dir := filepath.Join(m.o.Dir, "operations")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("end the previous daemon's operations: %w", err)
	}
	var errs []error
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !strings.HasSuffix(path, ".json") {
			os.Remove(path) // half a record: nothing had been started yet, or the older one is beside it
			continue
		}
		r, err := readRecord(path)
		if err == nil && r.Boot == m.o.Boot {
			m.o.Log.Warn("ending an operation of the previous daemon", "action", r.Action, "group", r.Group, "resource", r.Resource)
			// The number of a session whose leader has ended can be another's by now.
			r.Processes = slices.DeleteFunc(r.Processes, process.ID.Ended)
			if err = context.Cause(ctx); err == nil { // without time left it is only remembered
				err = kill(r.scope())
			}
			if err != nil {
				m.remember(agents.Key(r.Group, r.Resource), remnant{scope: r.scope(), record: path})
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("end the previous daemon's operation in %s: %w", path, err))
			continue
		}
		if err := os.Remove(path); err != nil {
			errs = append(errs, fmt.Errorf("end the previous daemon's operation: %w", err))
		}
	}
	return errors.Join(errs...)
}
