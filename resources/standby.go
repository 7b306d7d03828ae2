package resources

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// standbyTimeout limits one Standby or Retire call.
const standbyTimeout = 10 * time.Second

// standbyResource is a resource that may have standby settings on this node.
type standbyResource struct {
	Group    string          `json:"group"`
	Resource config.Resource `json:"resource"`
}

// standbys tracks when standby work is allowed: the resource is known to be stopped, and no
// operation has begun since.
type standbys struct {
	mu    sync.Mutex
	known map[string]standbyState // by resource; no entry means unknown
	// idle is signalled when a resource becomes known as stopped, and after a network change.
	idle chan struct{}
}

type standbyState struct {
	operations int  // in progress
	stopped    bool // according to the last operation
	running    bool
	missed     bool // an operation interrupted or blocked a standby call
	// Set while a standby call is running.
	cancel context.CancelFunc
	ended  chan struct{}
}

func newStandbys() *standbys {
	return &standbys{known: map[string]standbyState{}, idle: make(chan struct{}, 1)}
}

// begin records the start of an operation and cancels a running standby call. The returned
// channel, if not nil, is closed when that call has returned.
func (s *standbys) begin(key string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.known[key]
	x.operations++
	if x.cancel != nil {
		x.missed = true
		x.cancel()
	}
	s.known[key] = x
	return x.ended
}

var errStandbyTimeout = diag.New("the agent's standby call has not returned")

// end records an operation's outcome. A failed probe or monitor leaves the state unknown.
func (s *standbys) end(key string, action api.Action, outcome api.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.known[key]
	x.operations--
	before := x.stopped && !x.missed
	switch outcome {
	case api.Stopped, api.Undetectable:
		x.stopped = true
		x.running = false
	case api.Running, api.Soft, api.Unmonitored:
		x.stopped = false
		x.running = true
	default:
		x.stopped = false
		x.running = x.running || action == api.Start || action == api.Stop
	}

	// Periodic monitors of a stopped resource must not wake the loop.
	newlyStopped := x.stopped && !before
	if newlyStopped {
		x.missed = false
	}
	s.known[key] = x
	if newlyStopped {
		s.wake()
	}
}

// wake triggers a pass of the standby loop.
func (s *standbys) wake() { wakeUp(s.idle) }

// enter begins a standby call. It returns nil if that is not allowed now.
func (s *standbys) enter(ctx context.Context, key string, permits func(standbyState) bool) (inner context.Context, leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.known[key]
	if x.operations > 0 || x.ended != nil {
		// Retry when the operation ends: a periodic retry could collide every time.
		x.missed = true
		s.known[key] = x
		return nil, nil
	}
	if !permits(x) {
		return nil, nil
	}

	inner, cancel := context.WithTimeout(ctx, standbyTimeout)
	x.cancel = cancel
	x.ended = make(chan struct{})
	s.known[key] = x
	return inner, func() {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		x := s.known[key]
		close(x.ended)
		x.cancel = nil
		x.ended = nil
		s.known[key] = x
	}
}

// standBy calls agents.Standby for a resource. It does nothing and returns false unless the
// resource is known to be stopped and has no operation in progress. A new operation cancels
// the call.
func (m *Manager) standBy(ctx context.Context, group string, r config.Resource) (done bool, err error) {
	return m.callStandby(ctx, standbyResource{group, r}, func(x standbyState) bool { return x.stopped },
		func(ctx context.Context, a agents.Standby, c *agents.Call) error {
			if err := m.recordStandby(c.Key(), standbyResource{group, r}); err != nil {
				return err
			}
			return a.Standby(ctx, c)
		})
}

// retire undoes standBy, including that of the previous daemon, for a resource that was
// changed or removed. done is false while the resource runs or has an operation in progress.
func (m *Manager) retire(ctx context.Context, s standbyResource) (done bool, err error) {
	notRunning := func(x standbyState) bool { return !x.running }
	return m.callStandby(ctx, s, notRunning, func(ctx context.Context, a agents.Standby, c *agents.Call) error {
		if err := a.Retire(ctx, c); err != nil {
			return err
		}
		if err := m.standbyFile(c.Key()).Remove(); err != nil {
			return diag.Errorf("remove standby record: %w", err)
		}
		return nil
	})
}

func (m *Manager) callStandby(ctx context.Context, s standbyResource, permits func(standbyState) bool,
	do func(context.Context, agents.Standby, *agents.Call) error) (bool, error) {
	found, err := m.options.Registry.Find(s.Resource.Agent)
	if err != nil {
		return false, err
	}
	a := agents.StandbyOf(found.Agent, s.Resource)
	if a == nil {
		return false, nil
	}

	call := &agents.Call{
		Group: s.Group, Resource: s.Resource, Permit: m.permitOf(s.Resource),
		Runner: transientRunner{Programs{Purpose: "standby"}}, Log: m.options.Log,
	}
	ctx, leave := m.standbys.enter(ctx, call.Key(), permits)
	if ctx == nil {
		return false, nil
	}
	defer leave()
	err = do(ctx, a, call)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return false, err // an operation has interrupted the call
	}
	return true, err
}

func (m *Manager) standbyFile(key string) nodefile.File {
	return runFile(filepath.Join(m.options.Dir, "standby", key+".json"))
}

// recordStandby records a standby resource, so that the next daemon can retire it.
func (m *Manager) recordStandby(key string, s standbyResource) error {
	b, err := json.Marshal(s)
	if err != nil {
		return diag.Errorf("write standby record: %w", err)
	}
	file := m.standbyFile(key)
	if old, err := file.Read(); err == nil && string(old) == string(b) {
		return nil
	}
	if err := file.Write(b); err != nil {
		return diag.Errorf("write standby record: %w", err)
	}
	return nil
}

// readStandbyRecords returns the standby resources recorded since boot and not yet retired, sorted.
// The error names unreadable records; the others are still returned.
func (m *Manager) readStandbyRecords() (all []standbyResource, err error) {
	all, err = readRunFiles[standbyResource](filepath.Join(m.options.Dir, "standby"))
	if err != nil {
		err = diag.Errorf("read standby record: %w", err)
	}
	slices.SortFunc(all, func(a, b standbyResource) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Resource.Name, b.Resource.Name))
	})
	return all, err
}
