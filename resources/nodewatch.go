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

// Virtual IPs have no monitor interval. The Manager remembers the last monitor result of each one, and asks
// the agent again after each network change. The core is told only of groups whose result has changed, so
// an unrelated change costs it nothing.

// debounce is how long further changes are collected after one is handled, because a network
// change is a dozen events. While changes continue, as on a container host, it doubles up to
// maxDebounce.
const (
	debounce    = 50 * time.Millisecond
	maxDebounce = time.Second
)

// secondLook is the delay after which addresses are restored a second time, at the start of a burst of changes.
// Another address manager that shuts down removes them one by one.
const secondLook = 3 * time.Millisecond

// nodeWatch tracks the agents and addresses that network changes may affect.
type nodeWatch struct {
	changes atomic.Uint64 // number of changes so far
	heard   chan struct{} // a change is still to be handled

	// Manager.mu guards these.
	watched map[agents.Expiring]bool
	answers map[string]*answer // by resource; none while an operation runs, or after a Suspect
}

// answer is the result of the last monitor of an address.
type answer struct {
	agent   agents.Agent
	call    agents.Call
	outcome api.Outcome
	reason  string
}

// changed records a change of the network.
func (w *nodeWatch) changed() {
	w.changes.Add(1)
	wakeUp(w.heard)
}

// wakeUp leaves a token for the goroutine that reads c, which holds one. It never blocks.
func wakeUp(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watchAddress is called when an operation on an address begins; the returned function must be called with
// its result. It starts the agent's Watch, unless that is already running.
func (m *Manager) watchAddress(a agents.Agent, action api.Action, c *agents.Call) (ended func(api.Outcome, string)) {
	w := &m.nodeWatch
	key := c.Key()
	call := *c
	before := w.changes.Load()

	m.mu.Lock()
	defer m.mu.Unlock()
	delete(w.answers, key)
	if e := a.(agents.Expiring); !w.watched[e] && m.base.Err() == nil {
		w.watched[e] = true
		m.work.Go(func() { m.watchNode(e) })
	}

	return func(outcome api.Outcome, reason string) {
		if action != api.Monitor {
			return // the core follows it with a monitor
		}
		m.mu.Lock()
		w.answers[key] = &answer{a, call, outcome, reason}
		m.mu.Unlock()
		if w.changes.Load() != before {
			wakeUp(w.heard) // the answer may be older than that change
		}
	}
}

// watchNode runs the agent's Watch until the Manager is closed. While it fails, each try counts as a change.
func (m *Manager) watchNode(e agents.Expiring) {
	for {
		err := e.Watch(m.base, m.nodeWatch.changed)
		if m.base.Err() != nil {
			return
		}
		m.o.Log.Warn("cannot watch for network changes; their effects on resources will be detected later", "error", err)
		m.nodeWatch.changed()
		_ = process.Pause(m.base, 5*time.Second)
	}
}

// handleChanges rechecks all that a network change may affect, until the Manager is closed. However
// many addresses and changes there are, it sleeps for most of the time.
func (m *Manager) handleChanges() {
	pause := debounce
	for {
		select {
		case <-m.nodeWatch.heard:
		case <-m.base.Done():
			return
		}

		began := time.Now()
		m.renewer.changed()
		m.standbys.wake()
		m.askAgain()
		if pause == debounce {
			err := process.Pause(m.base, secondLook)
			if err == nil && len(m.nodeWatch.heard) > 0 {
				m.renewer.changed()
			}
		}

		_ = process.Pause(m.base, max(pause, 4*(time.Since(began)-secondLook)))
		pause = min(2*pause, maxDebounce)
		if len(m.nodeWatch.heard) == 0 {
			pause = debounce
		}
	}
}

// askAgain delivers one Suspect for each group with an address whose monitor would now end differently.
func (m *Manager) askAgain() {
	m.mu.Lock()
	answers := maps.Clone(m.nodeWatch.answers)
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(m.base, defaultTimeout)
	defer cancel()

	suspected := map[string]bool{}
	for _, x := range answers {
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
	maps.DeleteFunc(m.nodeWatch.answers, func(_ string, x *answer) bool { return suspected[x.call.Group] })
	m.mu.Unlock()
	for group := range suspected {
		m.o.Deliver(protocol.Suspect{Group: group})
	}
}
