// Package resources carries out the core's decisions about this node's resources. It runs
// agent operations, each with a deadline and a process scope that is cleaned up afterwards.
// It also renews the kernel lifetime of addresses and reports unexpected changes.
//
// The package never starts or stops a resource on its own. When a Manager is closed, all resources keep running for the
// next daemon to adopt.
//
// All that a Manager remembers about a resource is keyed by the resource's identity (config.ResourceID). When a group
// is renamed, merged or split, the core probes the running resources under their new group, and from then on their
// events carry the new names.
package resources

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Options configures a Manager. Log, ReportShortage, Grace, BeforeAddress, Detach, Script, CheckTypes, NoteFailure and
// Measure are optional.
type Options struct {
	Node     string
	Boot     string // boot ID; records of other boots are obsolete
	Registry *agents.Registry
	Dir      string // run directory, /run/haven; emptied by a boot
	// Deliver takes Result, MonitorNow, LifetimeSet, CopyReported, Inspected and ShortageChanged events. It is
	// called from many goroutines, and must not call back into the Manager.
	Deliver func(protocol.Event)
	// ReportShortage gets the problem when a shortage begins, and nothing when it ends. It must not block.
	ReportShortage func(...problem.Problem)
	Now            func() clock.Instant
	Log            *slog.Logger
	// Grace is the length of a new lease. Below 2.4 s an address may outlive the lease by
	// 1.2 s, which the core allows for. Zero: inferred from each SetNodeLease.
	Grace time.Duration
	// BeforeAddress is called before a group's address starts on this node, to set up anything that must exist before
	// clients can reach the address. The function should take a few milliseconds, and cannot prevent the start: it must
	// return when ctx ends, which is after half of the start's timeout.
	BeforeAddress func(ctx context.Context, group string)
	// Detach moves a process out of the daemon's systemd unit before it execs a long-lived
	// program, such as a service. The program starts even if Detach fails. group and resource are the
	// parts of the resource's identity.
	Detach func(ctx context.Context, group, resource string, pid int) error
	// Script wraps a script or an OCF agent for one operation, to track the systemd units that it starts.
	Script func(a agents.Agent, path string) agents.Agent
	// CheckTypes are the types of checks that inspect the node itself.
	CheckTypes map[config.CheckType]checks.Constructor
	// NoteFailure gets the kind of failure that an agent has reported, before the operation's Result is delivered. The
	// kind means nothing if the operation has succeeded.
	NoteFailure func(agents.FailureKind)
	// Measure gets the duration of each operation, after its Result has been delivered.
	Measure func(op protocol.Operation, outcome api.Outcome, took time.Duration)
}

// Manager runs operations. All methods are safe for concurrent use. Only Follow, WatchShortages
// and Close block.
type Manager struct {
	options      Options
	base         context.Context
	stop         context.CancelFunc
	renewer      *renewer
	installation installation
	work         sync.WaitGroup

	standbys        *standbys
	shortages       shortages
	inspectRequests chan string // groups for which an operation returned Unable

	view atomic.Pointer[View] // as given to Follow

	sample    atomic.Int64  // see SampleCopies
	sampleNow chan struct{} // signals a new sample number

	connections sync.Map      // replication.Connection by storage name; see PermitConnection
	keepNow     chan struct{} // signals a change of connections, or an urgent sample

	sampleIsUrgent atomic.Bool // the keepers must get the next sample at once

	mu            sync.Mutex
	networkWatch  networkWatch
	endClaimWatch context.CancelFunc // nil before the first WatchClaims
	cancels       map[uint64]context.CancelCauseFunc
	waits         map[string]*exitWatch // by resource
	checks        map[string]*check     // running health checks, by resource
	leftovers     map[string][]leftover // of operations that could not be ended, by resource
}

var errTimeout = diag.New("timed out")

// returnTimeout is how long an agent may take to return after its deadline.
const returnTimeout = killTimeout + 2*time.Second

// detachTimeout is how long a start waits for Detach.
const detachTimeout = 2 * time.Second

// defaultTimeout applies to an operation without a timeout.
const defaultTimeout = 20 * time.Second

// New returns a Manager. Call KillOrphans before the first Run.
func New(o Options) *Manager {
	if o.ReportShortage == nil {
		o.ReportShortage = func(...problem.Problem) {}
	}
	if o.Measure == nil {
		o.Measure = func(protocol.Operation, api.Outcome, time.Duration) {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{
		options:         o,
		standbys:        newStandbys(),
		shortages:       shortages{began: make(chan struct{}, 1), tries: map[string]int{}},
		inspectRequests: make(chan string, inspectQueueLength),
		sampleNow:       make(chan struct{}, 1),
		keepNow:         make(chan struct{}, 1),
		networkWatch: networkWatch{
			pending: make(chan struct{}, 1),
			watched: map[agents.Expiring]bool{},
			results: map[string]*monitorResult{},
		},
		cancels: map[uint64]context.CancelCauseFunc{},
		waits:   map[string]*exitWatch{},
		checks:  map[string]*check{},
	}
	m.base, m.stop = context.WithCancel(context.Background())
	m.renewer = newRenewer(o)

	m.work.Go(func() { m.renewer.run(m.base) })
	m.work.Go(func() { m.renewer.announcer.run(m.base) })
	m.work.Go(m.handleChanges)
	return m
}

// Run starts an operation in the background. Its Result is delivered exactly once, unless
// the Manager is closed first.
func (m *Manager) Run(op protocol.Operation) {
	if op.Timeout <= 0 {
		op.Timeout = defaultTimeout
	}
	ctx, cancel := context.WithCancelCause(m.base)
	m.mu.Lock()
	m.cancels[op.ID] = cancel
	m.mu.Unlock()

	if op.Action == api.Probe {
		m.renewer.setLine(op)
	}
	key := operationKey(op)
	standbyDone := m.standbys.begin(key)
	m.work.Go(func() {
		defer cancel(nil)
		limited, stop := withTimeout(ctx, op, m.options.Registry, m.hasOwnTimeout(ctx, op))
		defer stop()

		began := time.Now()
		outcome, reason := m.operateChecked(limited, op, standbyDone)
		selfFencing := checkSelfFencing(limited, &m.options, op, outcome)
		if outcome == api.NoResult {
			_ = process.Pause(ctx, shortageInterval) // the core repeats the operation at once
		}
		m.standbys.end(key, op.Action, outcome)
		m.mu.Lock()
		delete(m.cancels, op.ID)
		m.mu.Unlock()
		if m.base.Err() != nil {
			return // the Manager is closing
		}

		level := resultLevel(op, outcome, errors.Is(context.Cause(ctx), agents.ErrCancelled))
		m.options.Log.Log(context.Background(), level, "operation finished",
			"action", op.Action, "group", op.Group, "resource", op.Resource.Name,
			"outcome", outcome, "reason", reason.String(), "took", time.Since(began).Round(time.Millisecond))
		reason = reason.Or("see the output of its agent")
		m.options.Deliver(protocol.Result{
			ID: op.ID, Action: op.Action, Outcome: outcome, Reason: reason.Cause, Output: reason.Output,
			Recovering: recoveryOf(m.options.Registry, op, outcome), SelfFencing: selfFencing, Warmup: m.warmupOf(op),
		})
		if outcome == api.Unable {
			m.inspectNow(op.Group)
		}
		if op.Action == api.Start && outcome == api.Running && op.Resource.MonitorInterval > firstMonitorDelay {
			m.scheduleMonitor(firstMonitorDelay, op)
		}
		m.options.Measure(op, outcome, time.Since(began))
	})
}

// operationKey returns the key under which the Manager remembers the operation's resource. The key stays the same when
// the resource moves to another group.
func operationKey(op protocol.Operation) string { return agents.Key(op.Resource.IDIn(op.Group)) }

// recoveryOf returns what the clients of a resource must wait for, if an operation has left it running.
func recoveryOf(reg *agents.Registry, op protocol.Operation, outcome api.Outcome) string {
	if outcome != api.Running && outcome != api.Soft && outcome != api.Unhealthy {
		return ""
	}
	if a, ok := reg.Native(op.Resource.Agent).(agents.Recoverer); ok {
		return a.Recovery()
	}
	return ""
}

// hasOwnTimeout reports whether the operation starts or stops a systemd unit whose own timeout applies.
func (m *Manager) hasOwnTimeout(ctx context.Context, op protocol.Operation) bool {
	if !yieldsTimeout(op.Resource, op.Action) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, op.Timeout)
	defer cancel()
	found, err := m.findAgent(ctx, op)
	return err == nil && found.Kind == agents.Systemd
}

// yieldsTimeout reports whether the configuration leaves the timeout of an action to the resource, provided that the
// resource is a systemd unit.
func yieldsTimeout(r config.Resource, action api.Action) bool {
	return action == api.Start && r.OwnStartTimeout || action == api.Stop && r.OwnStopTimeout
}

// withTimeout limits an operation. In three cases the agent restarts the timeout, and the context has no deadline: while
// the promotion of a database applies its backlog, while a start reports progress, and while a unit is within its own
// timeout.
func withTimeout(ctx context.Context, op protocol.Operation, reg *agents.Registry, ownTimeout bool) (context.Context, context.CancelFunc) {
	if op.Action == api.Start && reportsProgress(reg, op.Resource) {
		return process.WithIdleTimeout(ctx, op.Timeout, diag.Errorf("%w after %s without progress", errTimeout, op.Timeout))
	}
	cause := diag.Errorf("%w after %s", errTimeout, op.Timeout)
	if ownTimeout {
		return process.WithIdleTimeout(ctx, op.Timeout, cause)
	}
	return context.WithTimeoutCause(ctx, op.Timeout, cause)
}

// reportsProgress reports whether the start of a resource restarts its timeout while it works.
func reportsProgress(reg *agents.Registry, r config.Resource) bool {
	if r.Address {
		return false // thousands of addresses may start at once, so skip the lookup
	}
	agent := reg.Native(r.Agent)
	return r.Replication != "" || agent != nil && agent.Metadata(r).ReportsProgress
}

// resultLevel returns the level at which the result of an operation is logged.
func resultLevel(op protocol.Operation, outcome api.Outcome, cancelled bool) slog.Level {
	obsolete := op.Watch || op.Action == api.Monitor && cancelled // the core ignores the failure of such an operation
	switch {
	case outcome == api.Unfinished, (outcome == api.Failed || outcome == api.Unhealthy) && !obsolete && !op.CheckFailing:
		return slog.LevelWarn
	case outcome == api.AddressInUse, outcome == api.NoResult:
		return slog.LevelDebug // these are retried often, and their cause is logged once
	case op.Action == api.Start, op.Action == api.Stop:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// firstMonitorDelay is the delay of the first monitor after a start. Many scripts report success
// for a service that exits at once.
const firstMonitorDelay = time.Second

// scheduleMonitor asks the core to monitor the resource after a delay.
func (m *Manager) scheduleMonitor(delay time.Duration, op protocol.Operation) {
	m.work.Go(func() {
		if process.Pause(m.base, delay) == nil {
			m.options.Deliver(protocol.MonitorNow{Group: op.Group, Resource: op.Resource.Name})
		}
	})
}

// Cancel kills everything an operation has started. Its Result is still delivered.
func (m *Manager) Cancel(id uint64) {
	m.mu.Lock()
	cancel := m.cancels[id]
	m.mu.Unlock()
	if cancel != nil {
		cancel(agents.ErrCancelled)
	}
}

// SetNodeLease sets the time until which this node may keep its addresses, or Forever. The Manager sets no lifetime
// beyond that time, and removes nothing when the time passes.
func (m *Manager) SetNodeLease(until clock.Instant) { m.renewer.setLease(until) }

// SetLifetime selects the kernel lifetime of a group's addresses: until the latest SetNodeLease (the default), while
// this daemon lives, or forever. LifetimeSet is delivered once all addresses have that lifetime, including those being
// started; at once if the group has no addresses.
//
// A permanent address is not restored if it is removed.
func (m *Manager) SetLifetime(group string, kind protocol.Lifetime) { m.renewer.setKind(group, kind) }

// SetGrace updates Options.Grace after a change of timing. It never blocks.
func (m *Manager) SetGrace(d time.Duration) { m.renewer.setGrace(d) }

// Announce announces the group's addresses again.
func (m *Manager) Announce(group string) { m.renewer.announcer.restartGroup(group) }

// Close shuts the Manager down and leaves all resources as they are. It kills running
// operations, so that an abandoned start cannot take effect later.
func (m *Manager) Close() {
	m.stop()
	m.work.Wait()
	for key := range m.checkedResources() {
		m.stopCheck(m.base, key)
	}
	m.work.Wait()
}

// exitWatch is a running call of an agents.Waiter.
type exitWatch struct {
	cancel   context.CancelFunc
	resource protocol.MonitorNow // as named by the last operation; Manager.mu guards it
}

// watch reports the unexpected exit of a running resource. It waits in the background.
func (m *Manager) watch(key string, w agents.Waiter, c *agents.Call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	resource := protocol.MonitorNow{Group: c.Group, Resource: c.Resource.Name}
	if running := m.waits[key]; running != nil {
		running.resource = resource
		return
	}
	if m.base.Err() != nil {
		return
	}

	ctx, cancel := context.WithCancel(m.base)
	watch := &exitWatch{cancel: cancel, resource: resource}
	m.waits[key] = watch
	call := &agents.Call{Group: c.Group, Resource: c.Resource, Log: m.options.Log}
	m.work.Go(func() {
		err := w.Wait(ctx, call)
		m.mu.Lock()
		exited := watch.resource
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
			m.options.Log.Warn("cannot watch for the exit of a resource; its next monitor will detect it",
				"group", exited.Group, "resource", exited.Resource, "error", err)
			return
		}
		m.options.Log.Info("a resource has exited: monitoring it now", "group", exited.Group, "resource", exited.Resource)
		m.options.Deliver(exited)
	})
}

func (m *Manager) unwatch(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if watch := m.waits[key]; watch != nil {
		watch.cancel()
		delete(m.waits, key)
	}
}
