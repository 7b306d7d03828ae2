package checks

import (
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
//
// Each target has a timer, and a goroutine only while its probe is due: the daemon locks its memory, and may have
// thousands of targets.
type Engine struct {
	options Options
	prepare func(Target, Options) (Probe, error)
	running sync.WaitGroup

	network   slots // for probes, except those of exec checks
	program   slots // for probes of exec checks
	reporting slots // a single slot, for the call of Options.Changed

	mu           sync.Mutex
	closed       bool
	targets      map[string]*target
	offsetCounts map[time.Duration]int // how many offsets have been assigned, per interval
	stats        Stats
}

// target is the state of one Target. The engine's lock guards the fields, except for the probes, which belong to the
// probing goroutine.
type target struct {
	Target
	key    string
	state  state
	probes [connectOnly + 1]Probe // by depth; each is prepared at its first use

	ctx    context.Context // ends when the target is removed
	cancel context.CancelFunc

	timer    *time.Timer // calls Engine.run, which sets the timer again before returning
	due      time.Time   // when the target is probed next
	nextSlot time.Time   // the target's next regular slot
	hurry    bool        // Retry was called during Engine.run
}

// slots limits concurrent work to its capacity. Goroutines that wait get their turn in order.
type slots chan struct{}

// take waits for a free slot. It returns false if the context ends first.
func (s slots) take(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s slots) release() { <-s }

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

	return &Engine{
		options:      o,
		prepare:      prepare,
		network:      make(slots, o.MaxConcurrent),
		program:      make(slots, o.MaxConcurrentPrograms),
		reporting:    make(slots, 1),
		targets:      map[string]*target{},
		offsetCounts: map[time.Duration]int{},
	}
}

// Close ends all probes and waits for them. It also waits for Options.Changed, so do not call Close from that callback.
func (e *Engine) Close() {
	e.mu.Lock()
	e.closed = true
	for _, t := range e.targets {
		e.remove(t)
	}
	e.mu.Unlock()
	e.running.Wait()
}

// Set replaces the targets. Equal targets count once. An existing target keeps its state and schedule. A removed target
// is dropped at once, with the result of any running probe. New targets are probed within a second, at most 4,000 a
// second, and then at their interval. A target whose check changes only in times and counts inherits the health of the
// replaced target.
func (e *Engine) Set(targets []Target) {
	keys := make([]string, len(targets))
	for i, t := range targets {
		keys[i] = t.Key()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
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
		t := &target{Target: targets[i], key: k}
		t.ctx, t.cancel = context.WithCancel(context.Background())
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
		t.timer = time.AfterFunc(time.Until(t.due), func() { e.run(t) })
	}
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
}

func (e *Engine) remove(t *target) {
	delete(e.targets, t.key)
	t.timer.Stop()
	t.cancel()
}

// Health returns the health of the target with that Target.Key, and whether the target exists.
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
	if t == nil {
		return false
	}
	wasIdle := t.timer.Stop()
	t.hurry = true
	if wasIdle {
		t.schedule()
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
	s.Targets = len(e.targets)
	s.Running = len(e.network) + len(e.program)
	return s
}

// run probes a target that is due, and schedules its next probe. It reports a change first, so a slow callback
// builds no backlog.
func (e *Engine) run(t *target) {
	e.mu.Lock()
	if t.ctx.Err() != nil {
		e.mu.Unlock()
		return // Close may be waiting already
	}
	e.running.Add(1)
	defer e.running.Done()
	e.stats.Waiting++
	e.mu.Unlock()

	changed := e.probe(t)
	if changed && e.options.Changed != nil {
		e.report(t)
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	if t.ctx.Err() == nil {
		t.schedule()
	}
}

// probe waits for a slot, runs one probe and records its result. It reports whether the health has changed.
func (e *Engine) probe(t *target) (changed bool) {
	limit := e.network
	if t.Check.Type == config.CheckExec {
		limit = e.program
	}
	hasSlot := limit.take(t.ctx) // false only for a removed target, which is not probed below
	if hasSlot {
		defer limit.release()
	}

	e.mu.Lock()
	e.stats.Waiting--
	if t.ctx.Err() != nil {
		e.mu.Unlock()
		return false
	}
	e.stats.Probes++
	d := t.state.nextDepth(t.Check)
	began := time.Now()
	if e.options.Began != nil {
		e.options.Began(max(began.Sub(t.due), 0))
	}
	e.mu.Unlock()

	ctx, cancel := context.WithTimeout(t.ctx, t.timeout())
	defer cancel()
	watch := watchForPause(t.timeout())
	result := e.runProbe(ctx, t, d)
	if paused := watch.end(); paused && !result.OK {
		return false // the failure may be this node's own; the target is still due, so it is probed again at once
	}
	return e.record(t, result, d, began)
}

// record applies the result of a probe, and sets when the next is due. It reports whether the health has changed.
func (e *Engine) record(t *target, result Result, d depth, began time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t.ctx.Err() != nil {
		return false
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
	changed, retry := t.state.record(result, d, check, now, now.Sub(began))

	for !t.nextSlot.After(now) {
		t.nextSlot = t.nextSlot.Add((now.Sub(t.nextSlot)/t.interval() + 1) * t.interval())
	}
	mayHang := t.state.health.Up && t.state.failures > 0 && now.Sub(began) >= t.interval()
	if retry || undecided && !changed {
		t.hurry = false // the pause is part of the verdict, so Retry must not skip it
	}
	switch {
	case retry:
		t.due = now.Add(max(t.Check.RetryDelay, 0))
	case undecided && !changed:
		t.due = now.Add(firstProbeWithin / time.Duration(max(check.Fall, 1)))
	case mayHang:
		// Do not wait another interval to confirm that the server hangs.
		t.due = now
	default:
		t.due = t.nextSlot
	}
	return changed
}

// runProbe runs one probe. A library may panic on a malformed answer; that fails
// the probe instead of crashing the daemon.
func (e *Engine) runProbe(ctx context.Context, t *target, d depth) (result Result) {
	defer func() {
		if r := recover(); r != nil {
			e.options.Log.Error("a check panicked on the server's answer; the probe counts as failed",
				"check", t.Check.Type, "server", t.Server, "panic", r, "stack", string(debug.Stack()))
			result = failed("the check itself crashed: %v", r)
		}
	}()
	if t.probes[d] == nil {
		prepare := e.prepare
		if d == connectOnly {
			prepare = prepareTCP
		}
		prepared, err := prepareTarget(t.Target, e.options, prepare)
		if err != nil {
			return failed("the check cannot be set up: %v", err) // retried next time: a missing file may appear
		}
		t.probes[d] = prepared
	}
	result, _ = runAttempt(ctx, t.probes[d])
	return result
}

// report calls Changed, unless the target is removed while other changes are being reported.
func (e *Engine) report(t *target) {
	if !e.reporting.take(t.ctx) {
		return
	}
	defer e.reporting.release()
	health, _ := e.Health(t.key)
	if t.ctx.Err() == nil {
		e.options.Changed(t.key, health)
	}
}

// schedule sets the timer for the next probe.
func (t *target) schedule() {
	if t.hurry {
		t.due = time.Now()
		t.hurry = false
	}
	t.timer.Reset(time.Until(t.due))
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

// keyWithoutTiming returns the target's key without its times and counts.
func (t Target) keyWithoutTiming() string {
	c := &t.Check
	c.Interval = 0
	c.Timeout = 0
	c.Fall = 0
	c.Rise = 0
	c.Retry = 0
	c.RetryDelay = 0
	c.Connects = 0
	return t.Key()
}
