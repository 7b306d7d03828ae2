// Package fencing makes sure that a node is off: it carries out the core's
// Fence with the fence agents of the ClusterLabs project (fence_ipmilan,
// fence_apc, …), programs that get name=value lines on their standard input,
// and it monitors the devices.
//
// The package makes no decisions. Fencing succeeds only if, for every device
// of one level, "off" succeeds and "status" then confirms it. Anything else
// is a failure, especially a timeout.
package fencing

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/process"
)

// Options configures a Fencer. Node, Runner, Deliver and Now are required.
type Options struct {
	Node    string               // this node
	Runner  process.Runner       // runs the agents' programs
	Deliver func(protocol.Event) // takes FenceResult and FenceHealth; never blocks
	Now     func() clock.Instant // reads the clocks
	// Notify notifies the operator of a target that could not be switched on again;
	// no event covers that. Nil: it is only logged.
	Notify func(node, text string)
	Log    *slog.Logger

	Dirs       []string      // where agents are; see Programs.Dirs
	Pause      time.Duration // between retries of an action; default 1 s
	FirstCheck time.Duration // the first check of a device is within this time of Configure; default 5 s
}

// Fencer fences nodes and monitors the fence devices. It is safe for
// concurrent use. Only Close blocks.
type Fencer struct {
	o        Options
	programs *Programs
	base     context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	queues   map[string]*targetQueue // by target
	monitors map[string]*monitor
	inUse    map[string]int // number of attempts using each device, by name
}

// targetQueue serialises the fencing attempts for one target.
type targetQueue struct {
	turn    chan struct{}      // holds a token while no attempt runs
	waiting int                // attempts waiting for their turn
	restore context.CancelFunc // nil unless the target is being switched on again
}

// New makes a Fencer. It does nothing before Configure or Fence.
func New(o Options) *Fencer {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Notify == nil {
		o.Notify = func(string, string) {}
	}
	if o.Pause <= 0 {
		o.Pause = time.Second
	}
	if o.FirstCheck <= 0 {
		o.FirstCheck = 5 * time.Second
	}
	f := &Fencer{
		o: o, programs: &Programs{Runner: o.Runner, Dirs: o.Dirs},
		queues: map[string]*targetQueue{}, monitors: map[string]*monitor{}, inUse: map[string]int{},
	}
	f.base, f.stop = context.WithCancel(context.Background())
	return f
}

// Close cancels all work: nothing is delivered any more, and no program is
// left running.
func (f *Fencer) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.stop()
	f.work.Wait()
}

// start runs work unless the Fencer is closed.
func (f *Fencer) start(work func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.work.Go(work)
	}
}

// Fence starts fencing a node. The FenceResult is delivered exactly once,
// unless the Fencer is closed first. Attempts for one target run in sequence,
// those for different targets in parallel.
//
// The result is delivered as soon as the target is known to be off. If the
// devices' action is reboot, the target is switched on afterwards; a new
// attempt cancels that.
func (f *Fencer) Fence(e protocol.Fence) { f.start(func() { f.fence(e) }) }

func (f *Fencer) fence(e protocol.Fence) {
	l := f.enter(e.Target)
	if l == nil {
		return // closing
	}
	defer func() { l.turn <- struct{}{} }()
	s := &attempt{f: f, fence: e}
	began := time.Now()
	off, reason := s.off(f.base)
	if f.base.Err() != nil {
		return // closing
	}
	level := slog.LevelWarn
	if !off {
		level = slog.LevelError
	}
	f.o.Log.Log(context.Background(), level, "fencing ended", "target", e.Target, "why",
		e.Why, "off", off, "reason", reason, "took", time.Since(began).Round(time.Millisecond))
	f.o.Deliver(protocol.FenceResult{ID: e.ID, Off: off, Reason: reason})
	if off {
		f.restorePower(s, l)
	}
}

// restorePower switches a fenced target on again, unless another attempt wants it off.
func (f *Fencer) restorePower(s *attempt, l *targetQueue) {
	e := s.fence
	ctx, cancel := context.WithCancel(f.base)
	defer cancel()
	f.mu.Lock()
	l.restore = cancel
	if l.waiting > 0 {
		cancel()
	}
	f.mu.Unlock()
	err := s.on(ctx)
	f.mu.Lock()
	l.restore = nil
	f.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		text := strings.ReplaceAll(err.Error(), "\n", "; ")
		f.o.Log.Error("a fenced node could not be switched on again", "target", e.Target, "error", text)
		f.o.Notify(e.Target, e.Target+" has been fenced and could not be switched on again: "+text+"; switch it on by hand")
	}
}

// enter waits until no other attempt runs for the target. It returns nil if
// the Fencer closes.
func (f *Fencer) enter(target string) *targetQueue {
	f.mu.Lock()
	l := f.queues[target]
	if l == nil {
		l = &targetQueue{turn: make(chan struct{}, 1)}
		l.turn <- struct{}{}
		f.queues[target] = l
	}
	l.waiting++
	if l.restore != nil {
		l.restore()
	}
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		l.waiting--
		f.mu.Unlock()
	}()
	select {
	case <-l.turn:
		return l
	case <-f.base.Done():
		return nil
	}
}

// claim reserves a device for fencing until release is called, because some
// devices serve one caller at a time. It cancels a running health check and
// blocks new ones.
func (f *Fencer) claim(device string) (release func()) {
	f.mu.Lock()
	f.inUse[device]++
	var ended <-chan struct{}
	if m := f.monitors[device]; m != nil && m.interrupt != nil {
		m.interrupt()
		ended = m.ended
	}
	f.mu.Unlock()
	if ended != nil {
		late := time.NewTimer(interruptTime)
		defer late.Stop()
		select {
		case <-ended:
		case <-late.C:
		}
	}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.inUse[device]--
		if f.inUse[device] == 0 {
			delete(f.inUse, device)
		}
	}
}

// interruptTime is how long claim waits for a cancelled check to end.
const interruptTime = 3 * time.Second

// onlyTarget reports whether a device can fence only this node.
func (f *Fencer) onlyTarget(d config.FenceDevice) bool {
	return len(d.Targets) == 1 && d.Targets[0] == f.o.Node
}
