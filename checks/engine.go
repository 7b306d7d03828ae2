package checks

import (
	"container/heap"
	"context"
	"log/slog"
	"math"
	"runtime/debug"
	"sync"
	"time"

	"haven/config"
)

const (
	// firstProbeWithin is the time within which new targets get their first probe.
	firstProbeWithin = time.Second
	// firstProbeRate limits first probes per second. More would leave thousands of probes
	// waiting for the CPU on a busy machine.
	firstProbeRate = 4000
)

// Engine probes a set of targets. Its methods may be called from any goroutine.
type Engine struct {
	options Options
	prepare func(Target, Options) (Probe, error)
	ctx     context.Context
	stop    context.CancelFunc
	wake    chan struct{} // the head of the queue has changed
	changed chan struct{} // there are changes to report
	running sync.WaitGroup

	mu           sync.Mutex
	targets      map[string]*target
	due          queue
	network      limiter
	program      limiter
	unreported   []*target             // targets with an unreported change, in order; each at most once
	offsetCounts map[time.Duration]int // how many offsets have been assigned, per interval
	stats        Stats
}

// target is the state of one Target. The engine's lock guards it, except for
// the probes, which belong to the probing goroutine.
type target struct {
	Target
	key   string
	state state
	full  Probe // nil: not prepared yet

	due      time.Time // when it is probed next
	nextSlot time.Time // its next regular slot
	index    int       // in the queue; -1: it is not there
	cancel   context.CancelFunc
	busy     bool // it is being probed, or waits for a slot in its limiter
	removed  bool
	retry    bool // Retry was called while it was not queued
}

// limiter limits the concurrent probes of one kind.
type limiter struct {
	slots   int
	taken   int
	waiting []*target // in the order they were due
}

// New returns an engine without targets. Call Close when done.
func New(o Options) *Engine { return newEngine(o, Prepare) }

func newEngine(o Options, prepare func(Target, Options) (Probe, error)) *Engine {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.MaxConcurrent <= 0 {
		o.MaxConcurrent = defaultMaxConcurrent()
	}
	if o.MaxConcurrentPrograms <= 0 {
		o.MaxConcurrentPrograms = 32
	}

	e := &Engine{
		options:      o,
		prepare:      prepare,
		wake:         make(chan struct{}, 1),
		changed:      make(chan struct{}, 1),
		targets:      map[string]*target{},
		network:      limiter{slots: o.MaxConcurrent},
		program:      limiter{slots: o.MaxConcurrentPrograms},
		offsetCounts: map[time.Duration]int{},
	}
	e.ctx, e.stop = context.WithCancel(context.Background())
	e.running.Go(e.schedule)
	e.running.Go(e.report)
	return e
}

// Close ends all probes and waits for them. It also waits for
// Options.Changed, so do not call it from there.
func (e *Engine) Close() {
	e.stop()
	e.running.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range e.targets {
		t.closeProbes()
	}
	e.targets = map[string]*target{}
	e.stats.Targets = 0
	e.network = limiter{}
	e.program = limiter{}
}

// Set replaces the targets. Equal targets count once. An existing target
// keeps its state and schedule. A removed one is dropped at once, with the
// result of any running probe. New targets are probed within a second, at
// most 4,000 a second, and then at their interval. A target whose check
// changes only in times and counts inherits the health of the one it
// replaces.
func (e *Engine) Set(targets []Target) {
	keys := make([]string, len(targets))
	for i, t := range targets {
		keys[i] = t.Key()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx.Err() != nil {
		return
	}

	wanted := make(map[string]bool, len(keys))
	for _, k := range keys {
		wanted[k] = true
	}
	removed := map[string]Health{}
	for k, t := range e.targets {
		if !wanted[k] {
			e.remove(t)
			removed[t.Target.keyWithoutTiming()] = t.state.health
		}
	}

	now := time.Now()
	within := max(firstProbeWithin, time.Duration(len(wanted)-len(e.targets))*time.Second/firstProbeRate)
	for i, k := range keys {
		if e.targets[k] != nil {
			continue
		}
		t := &target{Target: targets[i], key: k, index: -1}
		t.state.health = Health{Since: now, Weight: NoWeight}
		if e.options.AssumeUp {
			t.state.health.Known = true
			t.state.health.Up = true
			t.state.health.Passed = now
		}
		if len(removed) > 0 {
			if h, ok := removed[t.Target.keyWithoutTiming()]; ok {
				t.state.health = h
			}
		}
		e.targets[k] = t
		e.pickOffset(t, now, within)
	}
	e.stats.Targets = len(e.targets)
	e.wakeUp()
}

// pickOffset picks a new target's offset within its interval. Multiples of the golden ratio
// spread the offsets evenly as targets come and go.
func (e *Engine) pickOffset(t *target, now time.Time, within time.Duration) {
	interval := t.interval()
	n := e.offsetCounts[interval]
	e.offsetCounts[interval] = n + 1
	_, part := math.Modf(float64(n) * (math.Phi - 1))
	if e.options.Eager {
		within = 0
	}
	t.nextSlot = now.Add(time.Duration(part * float64(interval)))
	t.due = now.Add(time.Duration(part * float64(min(interval, within))))
	heap.Push(&e.due, t)
}

func (e *Engine) remove(t *target) {
	delete(e.targets, t.key)
	t.removed = true
	if t.index >= 0 {
		heap.Remove(&e.due, t.index)
	}
	if t.cancel != nil {
		t.cancel()
	}
	if !t.busy {
		t.closeProbes()
	}
}

// Health returns the health of the target with that Target.Key, and whether
// it exists.
func (e *Engine) Health(key string) (Health, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.targets[key]
	if t == nil {
		return Health{Weight: NoWeight}, false
	}
	return t.state.health, true
}

// Retry probes a target at once, or right after its running probe. Its
// schedule is unchanged. Retry reports whether the target exists.
func (e *Engine) Retry(key string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.targets[key]
	switch {
	case t == nil:
		return false
	case t.index >= 0:
		t.due = time.Now()
		heap.Fix(&e.due, t.index)
		e.wakeUp()
	default:
		t.retry = true
	}
	return true
}

// Stats holds an engine's counters since New.
type Stats struct {
	Targets int
	Running int    // probes in progress
	Waiting int    // probes that are due but wait for a slot
	Probes  uint64 // probes started, including retries
	Failed  uint64
}

// Stats returns the engine's counters.
func (e *Engine) Stats() Stats {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.stats
	s.Running = e.network.taken + e.program.taken
	s.Waiting = len(e.network.waiting) + len(e.program.waiting)
	return s
}

func (e *Engine) wakeUp() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// schedule starts the probes that are due.
func (e *Engine) schedule() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		e.mu.Lock()
		now := time.Now()
		wait := time.Hour
		for len(e.due) > 0 {
			wait = e.due[0].due.Sub(now)
			if wait > 0 {
				break
			}
			e.admit(heap.Pop(&e.due).(*target))
			wait = time.Hour
		}
		e.mu.Unlock()
		timer.Reset(wait)
		select {
		case <-e.ctx.Done():
			return
		case <-timer.C:
		case <-e.wake:
		}
	}
}

func (e *Engine) limiterOf(t *target) *limiter {
	if t.Check.Type == config.CheckExec {
		return &e.program
	}
	return &e.network
}

// admit starts a probe, or queues it until its limiter has a free slot.
func (e *Engine) admit(t *target) {
	t.busy = true
	l := e.limiterOf(t)
	if l.taken >= l.slots {
		l.waiting = append(l.waiting, t)
		return
	}
	l.taken++
	e.startProbe(t)
}

// startProbe starts a probe that has a slot. It does nothing once the engine is
// closed, because Close is waiting for the goroutines.
func (e *Engine) startProbe(t *target) {
	if e.ctx.Err() != nil {
		return
	}
	e.stats.Probes++
	began := time.Now()
	if e.options.Began != nil {
		e.options.Began(max(began.Sub(t.due), 0))
	}
	ctx, cancel := context.WithDeadline(e.ctx, began.Add(t.timeout()))
	t.cancel = cancel
	e.running.Go(func() { e.probe(ctx, t, began) })
}

// probe runs one probe, records its result and schedules the next one.
func (e *Engine) probe(ctx context.Context, t *target, began time.Time) {
	result := e.runProbe(ctx, t)
	e.mu.Lock()
	defer e.mu.Unlock()
	t.cancel()
	t.cancel = nil
	t.busy = false
	e.releaseSlot(e.limiterOf(t))
	if t.removed || e.ctx.Err() != nil {
		t.closeProbes()
		return
	}
	if !result.OK {
		e.stats.Failed++
	}

	now := time.Now()
	check := t.Check
	undecided := e.options.Eager && !t.state.health.Known
	if undecided {
		check.Rise = 1
	}
	changed, retry := t.state.record(result, check, now, now.Sub(began))

	for !t.nextSlot.After(now) {
		t.nextSlot = t.nextSlot.Add((now.Sub(t.nextSlot)/t.interval() + 1) * t.interval())
	}
	mayHang := t.state.health.Up && t.state.failures > 0 && now.Sub(began) >= t.interval()
	switch {
	case retry:
		t.due = now.Add(max(t.Check.RetryDelay, 0))
	case undecided && !changed:
		t.due = now.Add(firstProbeWithin / time.Duration(max(check.Fall, 1)))
	case t.retry, mayHang:
		// Do not wait another interval to confirm that it hangs.
		t.due = now
	default:
		t.due = t.nextSlot
	}
	t.retry = false

	if changed {
		// Probe it again only after the change is reported, so a slow callback
		// builds no backlog.
		e.unreported = append(e.unreported, t)
		select {
		case e.changed <- struct{}{}:
		default:
		}
		return
	}
	e.enqueue(t)
}

// runProbe runs one probe. A library may panic on a malformed answer; that fails
// the probe instead of crashing the daemon.
func (e *Engine) runProbe(ctx context.Context, t *target) (result Result) {
	defer func() {
		if r := recover(); r != nil {
			e.options.Log.Error("a check panicked on the server's answer; the probe counts as failed",
				"check", t.Check.Type, "server", t.Server, "panic", r, "stack", string(debug.Stack()))
			result = failed("the check itself crashed: %v", r)
		}
	}()
	p := &t.full
	prepare := e.prepare
	if *p == nil {
		prepared, err := prepareTarget(t.Target, e.options, prepare)
		if err != nil {
			return failed("the check cannot be set up: %v", err) // retried next time: a missing file may appear
		}
		*p = prepared
	}
	result, _ = runAttempt(ctx, *p)
	return result
}

// enqueue puts a target back into the queue.
func (e *Engine) enqueue(t *target) {
	heap.Push(&e.due, t)
	if t.index == 0 {
		e.wakeUp()
	}
}

// releaseSlot passes the slot of a finished probe to the next one.
func (e *Engine) releaseSlot(l *limiter) {
	for len(l.waiting) > 0 {
		t := l.waiting[0]
		l.waiting[0] = nil
		l.waiting = l.waiting[1:]
		if t.removed {
			t.busy = false
			t.closeProbes()
			continue
		}
		e.startProbe(t)
		return
	}
	l.waiting = nil
	l.taken--
}

// report calls Changed, one change after the other.
func (e *Engine) report() {
	for {
		select {
		case <-e.ctx.Done():
			return
		case <-e.changed:
		}
		for {
			e.mu.Lock()
			if len(e.unreported) == 0 || e.ctx.Err() != nil {
				e.unreported = nil
				e.mu.Unlock()
				break
			}
			t := e.unreported[0]
			e.unreported = e.unreported[1:]
			key := t.key
			health := t.state.health
			gone := t.removed
			e.mu.Unlock()
			if gone {
				continue
			}
			if e.options.Changed != nil {
				e.options.Changed(key, health)
			}
			e.mu.Lock()
			if !t.removed {
				if t.retry {
					t.due = time.Now()
					t.retry = false
				}
				e.enqueue(t)
			}
			e.mu.Unlock()
		}
	}
}

// interval returns the target's interval, or the default.
func (t *target) interval() time.Duration {
	if t.Check.Interval <= 0 {
		return config.DefaultCheckInterval
	}
	return t.Check.Interval
}

func (t *target) timeout() time.Duration {
	if t.Check.Timeout <= 0 {
		return config.DefaultCheckTimeout
	}
	return t.Check.Timeout
}

func (t *target) closeProbes() {
	closeProbe(t.full)
}

// keyWithoutTiming returns the target's key without its times and counts.
func (t Target) keyWithoutTiming() string {
	c := &t.Check
	c.Interval = 0
	c.Timeout = 0
	c.Fall = 0
	c.Rise = 0
	c.Retry = 0
	c.RetryDelay = 0
	return t.Key()
}

// queue is a heap of targets by when they are due.
type queue []*target

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *queue) Push(x any) {
	t := x.(*target)
	t.index = len(*q)
	*q = append(*q, t)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	t := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	t.index = -1
	return t
}
