package resources

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/process"
)

// Virtual IPs have no monitor interval. The Manager remembers the last monitor result of each address, and asks the
// agent again after each network change. The core is told only of groups whose result has changed, so an unrelated
// change costs the core nothing.

// debounce is how long further changes are collected after one is handled, because a network change is a dozen events.
// While changes continue, as on a container host, the time doubles up to maxDebounce.
const (
	debounce    = 50 * time.Millisecond
	maxDebounce = time.Second
)

// recheckDelay is the delay after which addresses are restored a second time, at the start of a burst of changes.
// Another address manager that shuts down removes the addresses one by one.
const recheckDelay = 3 * time.Millisecond

// networkWatch tracks the agents and addresses that network changes may affect.
type networkWatch struct {
	changes atomic.Uint64 // number of changes so far
	pending chan struct{} // a change is still to be handled

	// Manager.mu guards these.
	watched map[agents.Expiring]bool
	results map[string]*monitorResult // by resource; none while an operation runs, or after a MonitorNow
}

// monitorResult is the result of the last monitor of an address.
type monitorResult struct {
	agent   agents.Agent
	call    agents.Call
	outcome api.Outcome
	reason  string
}

// notify records a change of the network.
func (w *networkWatch) notify() {
	w.changes.Add(1)
	wakeUp(w.pending)
}

// wakeUp leaves a token for the goroutine that reads c, a channel with a capacity of one. It never blocks.
func wakeUp(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watchAddress is called when an operation on an address begins; the returned function must be called with its result.
// It starts the agent's Watch, unless Watch is already running.
func (m *Manager) watchAddress(a agents.Agent, action api.Action, c *agents.Call) (ended func(api.Outcome, string)) {
	w := &m.networkWatch
	key := c.Key()
	call := *c
	before := w.changes.Load()

	m.mu.Lock()
	defer m.mu.Unlock()
	delete(w.results, key)
	if e := a.(agents.Expiring); !w.watched[e] && m.base.Err() == nil {
		w.watched[e] = true
		m.work.Go(func() { m.watchNetwork(e) })
	}

	return func(outcome api.Outcome, reason string) {
		if action != api.Monitor {
			return // the core follows any other operation with a monitor
		}
		m.mu.Lock()
		w.results[key] = &monitorResult{a, call, outcome, reason}
		m.mu.Unlock()
		if w.changes.Load() != before {
			wakeUp(w.pending) // the answer may be older than that change
		}
	}
}

// watchNetwork runs the agent's Watch until the Manager is closed. While Watch fails, each try counts as a change.
func (m *Manager) watchNetwork(e agents.Expiring) {
	for {
		err := e.Watch(m.base, m.networkWatch.notify)
		if m.base.Err() != nil {
			return
		}
		m.options.Log.Warn("cannot watch for network changes; their effects on resources will be detected later",
			"error", err)
		m.networkWatch.notify()
		_ = process.Pause(m.base, 5*time.Second)
	}
}

// handleChanges rechecks all that a network change may affect, until the Manager is closed. However
// many addresses and changes there are, it sleeps for most of the time.
func (m *Manager) handleChanges() {
	pause := debounce
	for {
		select {
		case <-m.networkWatch.pending:
		case <-m.base.Done():
			return
		}

		began := time.Now()
		m.renewer.requestRecheck()
		m.standbys.wake()
		m.recheckAddresses()
		if pause == debounce {
			err := process.Pause(m.base, recheckDelay)
			if err == nil && len(m.networkWatch.pending) > 0 {
				m.renewer.requestRecheck()
			}
		}

		_ = process.Pause(m.base, max(pause, 4*(time.Since(began)-recheckDelay)))
		pause = min(2*pause, maxDebounce)
		if len(m.networkWatch.pending) == 0 {
			pause = debounce
		}
	}
}

// recheckAddresses delivers one MonitorNow for each group with an address whose monitor would now end differently.
func (m *Manager) recheckAddresses() {
	m.mu.Lock()
	results := maps.Clone(m.networkWatch.results)
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(m.base, defaultTimeout)
	defer cancel()

	suspected := map[string]bool{}
	for _, x := range results {
		if m.base.Err() != nil {
			return
		}
		if suspected[x.call.Group] {
			continue
		}
		call := x.call
		report, _ := m.call(ctx, x.agent, api.Monitor, &call)
		if api.Outcome(report.Outcome) != x.outcome || report.Reason != x.reason {
			suspected[call.Group] = true
		}
	}
	if len(suspected) == 0 {
		return
	}

	m.mu.Lock()
	maps.DeleteFunc(m.networkWatch.results, func(_ string, x *monitorResult) bool { return suspected[x.call.Group] })
	m.mu.Unlock()
	for group := range suspected {
		m.options.Deliver(protocol.MonitorNow{Group: group})
	}
}
