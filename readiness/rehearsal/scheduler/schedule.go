package scheduler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A rehearsal spends most of its time waiting, especially if it fails. So a sandbox holds one of the few turns only
// while it is busy. Once the sandbox is idle, other groups are rehearsed at the same time.
const (
	maxTurns    = 2
	maxTurnTime = 20 * time.Second // limits the turn of a service that never becomes idle
	// maxSandboxes keeps the sandboxes' systemds well below the kernel's default limit on inotify instances.
	maxSandboxes = 10
	// A routine repeat begins only while there are fewer sandboxes than this, which leaves room for groups that change.
	maxRoutineSandboxes = 3
)

var (
	errNoTurn  = errors.New("havend is stopping, or busy with other rehearsals")
	errChanged = errors.New("its files have changed during the rehearsal")
)

// urgency orders the automatic rehearsals, beginning with the most urgent.
type urgency int

const (
	filesChanged urgency = iota // the group's own files have changed
	noEvidence                  // as after a boot, or the installation of any package
	routine
)

func (e *entry) urgency(boot string) urgency {
	t := e.Trial
	switch {
	case !t.At.IsZero() && ownPartOf(t.Stamp) != ownPartOf(e.current):
		return filesChanged
	case !t.holdsFor(e.current), t.Boot != boot, t.isUnjudged():
		return noEvidence
	}
	return routine
}

// schedule begins the next automatic rehearsal, if a turn is free.
func (s *Scheduler) schedule() {
	now := time.Now()
	next := s.nextDue(now)
	if next == nil || s.isInstalling() {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if next.job.isRunning() {
		return // somebody has just asked for a rehearsal
	}
	if next.spent.Before(now) {
		next.spent = now
	}
	next.spent = next.spent.Add(refillTime)
	s.begin(next, "")
	s.wakeUp() // another turn may be free
}

// nextDue returns the most urgent group that has waited longest, or nil if no rehearsal should begin now.
func (s *Scheduler) nextDue(now time.Time) *entry {
	status := s.options.Published.Status()
	boot := s.options.Boot
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.starting >= maxTurns || len(s.slots) == maxSandboxes || !status.Quorum {
		return nil
	}
	var due []*entry
	for _, g := range status.Groups {
		if e := s.groups[g.Name]; e != nil && e.isDue(now, boot) && standsBy(status, g, s.options.Node) {
			due = append(due, e)
		}
	}
	if len(due) == 0 {
		return nil
	}
	next := slices.MinFunc(due, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.urgency(boot), b.urgency(boot)), a.notBefore.Compare(b.notBefore))
	})
	if next.urgency(boot) == routine && (s.starting > 0 || len(s.slots) >= maxRoutineSandboxes) {
		return nil
	}
	return next
}

// isDue reports whether the group wants an automatic rehearsal.
func (e *entry) isDue(now time.Time, boot string) bool {
	isSettled := e.current != "" && (e.unsettled == 0 || e.unsettled >= maxUnsettled)
	isAllowed := !now.Before(e.notBefore) && e.spent.Sub(now) < burst*refillTime
	isPossible := e.cluster.Rehearse && e.canRehearse && !e.job.isRunning()
	return isPossible && isSettled && isAllowed && e.isOutdated(now, e.current, boot)
}

// cancelObsoleteJob ends an automatic rehearsal whose files have changed, so that the next rehearsal need not wait for
// timeouts. It spares a rehearsal that follows a postponed one, because files that keep changing must get a verdict
// too.
func (e *entry) cancelObsoleteJob() {
	if e.job.isRunning() && e.job.id == "" && e.job.stamp != e.current && e.postponed == "" {
		e.job.cancel(errChanged)
	}
}

// awaitTurn waits until a job that counts in s.starting may make its sandbox. The job calls yield when the sandbox is
// idle, and leave when the sandbox is gone.
func (s *Scheduler) awaitTurn(ctx context.Context) (yield, leave func(), err error) {
	started := func() {
		s.locked(func() { s.starting-- })
		s.wakeUp()
	}
	if !acquire(ctx, s.slots) {
		started()
		return nil, nil, errNoTurn
	}
	if !acquire(ctx, s.turns) {
		<-s.slots
		started()
		return nil, nil, errNoTurn
	}

	yield = sync.OnceFunc(func() {
		<-s.turns
		started()
	})
	limit := time.AfterFunc(maxTurnTime, yield)
	leave = func() {
		limit.Stop()
		yield()
		<-s.slots
		s.wakeUp()
	}
	return yield, leave, nil
}

// acquire adds an element to a semaphore. It returns false if ctx ends first.
func acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Scheduler) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
