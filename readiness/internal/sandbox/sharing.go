package sandbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/internal/process"
)

// ErrCrowded ends a sandbox when several of them together use too much memory. A later attempt may succeed.
var ErrCrowded = errors.New("other rehearsals are using the memory")

// machineMemory is the budget of all sandboxes of this process.
var machineMemory = memoryBudget{measure: availableMemory}

// memoryBudget lets overlapping sandboxes together take half of the memory that was available before the first sandbox
// started. It is safe for concurrent use.
type memoryBudget struct {
	measure func() (available uint64, err error)

	mu     sync.Mutex
	shares []*memoryShare // the oldest first
}

// memoryShare is the part of one sandbox in a memoryBudget.
type memoryShare struct {
	budget           *memoryBudget
	available, limit uint64 // bytes; the same for all shares
}

// join waits until at least half of the budget is free. The caller must release the share.
func (b *memoryBudget) join(ctx context.Context) (*memoryShare, error) {
	for {
		available, err := b.measure()
		if err != nil {
			return nil, err
		}
		if share := b.tryJoin(available); share != nil {
			return share, nil
		}
		if err := process.Pause(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

func (b *memoryBudget) tryJoin(available uint64) *memoryShare {
	b.mu.Lock()
	defer b.mu.Unlock()
	share := memoryShare{budget: b, available: available, limit: min(available/2, maxMemory)}
	if len(b.shares) > 0 {
		share = *b.shares[0]
	}
	if available+share.limit/2 < share.available {
		return nil
	}
	b.shares = append(b.shares, &share)
	return &share
}

func (m *memoryShare) release() {
	m.budget.mu.Lock()
	defer m.budget.mu.Unlock()
	m.budget.shares = slices.DeleteFunc(m.budget.shares, func(other *memoryShare) bool { return other == m })
}

// watch returns an error when the machine has lost too much memory, or nil when ctx ends. The limit of a control group
// is not enough: a machine may lack systemd or the memory controller, and its own services may want the memory back.
func (m *memoryShare) watch(ctx context.Context) error {
	for process.Pause(ctx, memoryInterval) == nil {
		available, err := m.budget.measure()
		if err != nil {
			return err
		}
		if err := m.check(available); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error if the sandbox must end. The younger sandboxes end first, so that the oldest can use the whole
// budget.
func (m *memoryShare) check(available uint64) error {
	m.budget.mu.Lock()
	defer m.budget.mu.Unlock()
	isYounger := slices.Index(m.budget.shares, m) > 0
	switch {
	case isYounger && available+m.limit/4*3 < m.available:
		return ErrCrowded
	case available+m.limit < m.available && len(m.budget.shares) > 1:
		return ErrCrowded // a younger sandbox may have taken the memory
	case available+m.limit < m.available:
		return fmt.Errorf("the sandbox has reached its memory limit of %d MiB", m.limit>>20)
	}
	return nil
}

// A sandbox counts as idle when idleSamples looks at its processes, one each idleInterval, have found none of them busy.
const (
	idleSamples  = 3
	idleInterval = 250 * time.Millisecond
)

// notifyIdle calls onIdle when a supervisor and its descendants are idle or gone, unless ctx ends first.
func notifyIdle(ctx context.Context, pid int, onIdle func()) {
	supervisor, err := process.Read(pid)
	if err != nil {
		return
	}
	scope := process.Scope{Known: []process.ID{supervisor.ID}, Since: supervisor.Start}
	isBusy := func(p process.Process) bool { return process.IsBusy(p.PID) }
	for samples := 0; samples < idleSamples; {
		if process.Pause(ctx, idleInterval) != nil {
			return
		}
		members, err := scope.Members()
		if err == nil && !slices.ContainsFunc(members, isBusy) {
			samples++
		}
	}
	onIdle()
}
