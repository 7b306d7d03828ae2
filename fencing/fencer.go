// Package fencing makes sure that a node is off: it carries out the core's
// Fence with the fence agents of the ClusterLabs project (fence_ipmilan,
// fence_apc, …), programs that get name=value lines on their standard input,
// and it monitors the devices.
//
// The package makes no decisions. Fencing succeeds only if, for every device of one level, "off" succeeds and "status"
// then confirms that the target is off. Anything else is a failure, especially a timeout. A device is not called
// if its settings could reach the wrong machine, or if it has reported the target as off while the target was online.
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
	"haven/internal/diag"
	"haven/internal/process"
)

// Options configures a Fencer. Node, Runner, Deliver and Now are required.
type Options struct {
	Node    string               // this node
	Runner  process.Runner       // runs the agents' programs
	Deliver func(protocol.Event) // takes FenceResult and FenceHealth; never blocks
	Now     func() clock.Instant // reads the clocks
	// Notify notifies the operator of a target that could not be switched on again; no event covers that. If Notify is
	// nil, the failure is only logged.
	Notify func(node, text string, output diag.Output)
	Log    *slog.Logger
	// IsOnline reports whether a node answers a request that is sent during the call, and is not being fenced. It must
	// return within seconds, and is called concurrently. If IsOnline is nil, no node counts as online.
	IsOnline func(ctx context.Context, node string) bool
	// StateDir is a directory for the Fencer alone, which is made when needed. It keeps which devices have reported an
	// online node as off. If StateDir is empty, that is forgotten with the Fencer.
	StateDir string

	Dirs          []string      // where agents are; see Programs.Dirs
	RetryInterval time.Duration // between retries of an action; default 1 s
	FirstCheck    time.Duration // the first check of a device is within this time of Configure; default 5 s
}

// Fencer fences nodes and monitors the fence devices. It is safe for
// concurrent use. Only Close blocks.
type Fencer struct {
	options  Options
	programs *Programs
	distrust *distrust
	ctx      context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	devices  []config.FenceDevice          // of the newest Configure
	queues   map[string]*targetQueue       // by target
	cancels  map[uint64]context.CancelFunc // of the attempts without a result, by ID
	monitors map[string]*monitor
	inUse    map[string]int // number of attempts using each device, by name
}

// targetQueue serialises the fencing attempts for one target.
type targetQueue struct {
	turn          chan struct{}      // holds a token while no attempt runs
	waiting       int                // attempts waiting for their turn
	cancelPowerOn context.CancelFunc // nil unless the target is being switched on again
}

// New makes a Fencer. It does nothing before Configure or Fence.
func New(o Options) *Fencer {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Notify == nil {
		o.Notify = func(string, string, diag.Output) {}
	}
	if o.IsOnline == nil {
		o.IsOnline = func(context.Context, string) bool { return false }
	}
	if o.RetryInterval <= 0 {
		o.RetryInterval = time.Second
	}
	if o.FirstCheck <= 0 {
		o.FirstCheck = 5 * time.Second
	}
	f := &Fencer{
		options: o, programs: &Programs{Runner: o.Runner, Dirs: o.Dirs},
		queues: map[string]*targetQueue{}, monitors: map[string]*monitor{}, inUse: map[string]int{},
		cancels: map[uint64]context.CancelFunc{}, distrust: loadDistrust(o.StateDir, o.Log),
	}
	f.ctx, f.stop = context.WithCancel(context.Background())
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
func (f *Fencer) Fence(e protocol.Fence) {
	ctx, cancel := context.WithCancel(f.ctx)
	f.mu.Lock()
	f.cancels[e.ID] = cancel
	f.mu.Unlock()
	f.start(func() { f.fence(ctx, e) })
}

// Cancel kills the agent of the attempt with that ID, and calls no further device. A command that a device has accepted
// may still take effect. Devices that have switched the target off switch the target on again, as after a success. The
// FenceResult is still delivered. An unknown ID is ignored.
func (f *Fencer) Cancel(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if cancel := f.cancels[id]; cancel != nil {
		cancel()
		delete(f.cancels, id)
	}
}

func (f *Fencer) fence(ctx context.Context, e protocol.Fence) {
	queue := f.lockTarget(e.Target)
	if queue == nil {
		return // closing
	}
	defer func() { queue.turn <- struct{}{} }()
	a := &attempt{fencer: f, fence: e}
	began := time.Now()
	off, reason := a.powerOff(ctx)
	if f.ctx.Err() != nil {
		return // closing
	}
	cancelled := !off && ctx.Err() != nil
	f.Cancel(e.ID) // releases the context; with the result, the ID is free again
	level := slog.LevelWarn
	if cancelled {
		reason = diag.Message{Cause: "cancelled"}
	} else if !off {
		level = slog.LevelError
	}
	f.options.Log.Log(context.Background(), level, "fencing finished", "target", e.Target, "why",
		e.Reason, "off", off, "reason", reason.String(), "took", time.Since(began).Round(time.Millisecond))
	f.options.Deliver(protocol.FenceResult{ID: e.ID, Off: off, Reason: reason.Cause, Output: reason.Output})
	if off || cancelled {
		f.restorePower(a, queue)
	}
}

// restorePower switches a fenced target on again, unless another attempt for that target is waiting.
func (f *Fencer) restorePower(a *attempt, queue *targetQueue) {
	e := a.fence
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.mu.Lock()
	queue.cancelPowerOn = cancel
	if queue.waiting > 0 {
		cancel()
	}
	f.mu.Unlock()
	err := a.powerOn(ctx)
	f.mu.Lock()
	queue.cancelPowerOn = nil
	f.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		text := strings.ReplaceAll(err.Error(), "\n", "; ")
		f.options.Log.Error("a fenced node could not be powered on again", "target", e.Target, "error", text)
		f.options.Notify(e.Target, e.Target+" was fenced and could not be powered on again; power it on manually", diag.Output(text))
	}
}

// lockTarget waits until no other attempt runs for the target. It returns nil if
// the Fencer closes.
func (f *Fencer) lockTarget(target string) *targetQueue {
	f.mu.Lock()
	queue := f.queues[target]
	if queue == nil {
		queue = &targetQueue{turn: make(chan struct{}, 1)}
		queue.turn <- struct{}{}
		f.queues[target] = queue
	}
	queue.waiting++
	if queue.cancelPowerOn != nil {
		queue.cancelPowerOn()
	}
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		queue.waiting--
		f.mu.Unlock()
	}()
	select {
	case <-queue.turn:
		return queue
	case <-f.ctx.Done():
		return nil
	}
}

// reserveDevice reserves a device for fencing until release is called, because some
// devices serve one caller at a time. It cancels a running health check and
// blocks new ones.
func (f *Fencer) reserveDevice(device string) (release func()) {
	f.mu.Lock()
	f.inUse[device]++
	var ended <-chan struct{}
	if m := f.monitors[device]; m != nil && m.interrupt != nil {
		m.interrupt()
		ended = m.ended
	}
	f.mu.Unlock()
	if ended != nil {
		timer := time.NewTimer(interruptTimeout)
		defer timer.Stop()
		select {
		case <-ended:
		case <-timer.C:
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

// interruptTimeout is how long reserveDevice waits for a cancelled check to end.
const interruptTimeout = 3 * time.Second

// targetsOnlySelf reports whether a device can fence only this node.
func (f *Fencer) targetsOnlySelf(d config.FenceDevice) bool {
	return len(d.Targets) == 1 && d.Targets[0] == f.options.Node
}
