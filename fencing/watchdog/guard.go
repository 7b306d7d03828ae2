package watchdog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/process"
)

// GuardOptions configures a Guard. All fields are required.
type GuardOptions struct {
	Mark     string               // path of the Mark file
	Boot     string               // boot id
	Deliver  func(protocol.Event) // takes WatchdogArmed; it must not wait
	Now      func() clock.Instant
	Log      *slog.Logger
	Programs process.Runner // runs udevadm, modprobe and systemd-detect-virt
	Enabled  func() bool    // whether the active configuration has a watchdog; a failed Arm is retried only then
}

// Guard carries out the core's watchdog effects. Opening and closing a device
// can be slow, so they run in sequence in a goroutine. The device is fed
// meanwhile.
type Guard struct {
	options   GuardOptions
	inherited bool
	isVirtual func() bool // runs a program at its first call

	work  chan func() // a nil function ends the goroutine
	ended chan struct{}

	// Used only by the goroutine.
	armed *Mark // the armed watchdog, possibly inherited from the previous daemon
	retry retry // zero unless the last Arm has failed

	mu       sync.Mutex
	until    clock.Instant
	recorded clock.Instant // the deadline written to the mark, or queued to be written
	watchdog *Watchdog
}

// retry is the next attempt to arm the watchdog. The cause of a failure often passes: at boot, a busy machine is slow to
// load the driver, or another program still holds the device.
type retry struct {
	setting config.Watchdog
	delay   time.Duration
	due     <-chan time.Time
}

// The delay of a retry doubles between these limits.
const (
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

func newRetry(setting config.Watchdog, delay time.Duration) retry {
	return retry{setting: setting, delay: delay, due: time.After(delay)}
}

// NewGuard makes a Guard. It touches no device before Start.
func NewGuard(o GuardOptions) *Guard {
	mark, err := readMark(o.Mark, o.Boot)
	if err != nil { // opening a device on suspicion could arm one that nobody has asked for
		o.Log.Warn("cannot read the watchdog's marker file: a watchdog that is still armed is fed only if the configuration names it", "error", err)
	}
	return &Guard{
		options: o, inherited: mark != nil, armed: mark,
		isVirtual: sync.OnceValue(func() bool { return isVirtual("/", o.Programs) }),
		work:      make(chan func(), 64), ended: make(chan struct{}),
	}
}

// Inherited reports whether the previous daemon of this boot has left a
// watchdog armed.
func (g *Guard) Inherited() bool { return g.inherited }

// Start takes over a watchdog that the previous daemon left armed, then
// processes Arm and Disarm. It does not block. The death of that daemon has fed the device, so call Start before
// anything that may hang.
func (g *Guard) Start() {
	go func() {
		defer close(g.ended)
		g.takeOver()
		for {
			select {
			case f := <-g.work:
				if f == nil {
					return
				}
				f()
			case <-g.retry.due:
				g.retryArm()
			}
		}
	}()
}

// current returns the armed watchdog, or nil.
func (g *Guard) current() *Watchdog {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.watchdog
}

func (g *Guard) setCurrent(w *Watchdog) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watchdog = w
	if w != nil && !g.until.IsZero() {
		w.Feed(g.until) // a Feed arrived while the device was being opened
	}
}

// Arm opens the watchdog and delivers WatchdogArmed. An open watchdog is left unchanged: other nodes rely on its
// timeout. After a failure the Guard keeps trying, at least once a minute, and delivers a later success too.
func (g *Guard) Arm(c config.Watchdog) {
	g.work <- func() {
		if err := g.arm(c); err != nil {
			g.retry = newRetry(c, minRetryDelay)
			g.options.Deliver(protocol.WatchdogArmed{Reason: err.Error(), OnlyUnreliable: errors.Is(err, errMayNeverReset)})
		}
	}
}

func (g *Guard) retryArm() {
	g.retry = newRetry(g.retry.setting, min(2*g.retry.delay, maxRetryDelay))
	if g.options.Enabled() {
		_ = g.arm(g.retry.setting) // Arm has reported the failure
	}
}

// arm delivers only a success, which also ends the retries.
func (g *Guard) arm(c config.Watchdog) error {
	g.releaseIfUnreliable()
	w := g.current()
	if w == nil {
		var err error
		w, err = g.openConfigured(c)
		if err != nil {
			return err
		}
	}
	g.retry = retry{}
	h, inKernel := w.kernelDevice()
	armed := protocol.WatchdogArmed{Timeout: w.ResetTime(), Softdog: isSoftdog(h.identity), Pausable: inKernel && g.isVirtual()}
	if w.Timeout() != w.ResetTime() {
		armed.Earliest = w.Timeout()
	}
	g.options.Deliver(armed)
	return nil
}

// releaseIfUnreliable disarms an inherited watchdog that may never reset the node, so that another one is chosen. Version
// 0.5.0 has armed such devices.
func (g *Guard) releaseIfUnreliable() {
	w := g.current()
	if w == nil {
		return
	}
	if h, inKernel := w.kernelDevice(); inKernel && !h.noWayOut && mayNeverReset(h.identity, g.isVirtual) {
		g.disarm()
	}
}

// takeOver opens the watchdog that the previous daemon left armed, and feeds
// it until that daemon's deadline.
func (g *Guard) takeOver() {
	m := g.armed
	if m == nil {
		return
	}
	until := m.Until
	w, err := g.openDevice(config.Watchdog{})
	if err != nil {
		g.options.Log.Error("cannot take over the watchdog that the previous daemon left armed", "error", err)
		return // the core calls Arm again
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.until.IsZero() {
		w.Feed(until)
	}
}

// openConfigured opens the configured device. If a watchdog is required, the default device stands for the best one that
// this machine has or can load. There is no choice if the previous daemon has left a watchdog counting.
func (g *Guard) openConfigured(c config.Watchdog) (*Watchdog, error) {
	if g.armed != nil {
		return g.openDevice(c)
	}
	open := func(device string) (*Watchdog, error) {
		c.Device = device
		return g.openDevice(c)
	}
	f := finder{root: "/", programs: g.options.Programs, log: g.options.Log, open: open}
	if c.Mode == config.WatchdogRequired && c.Device == config.DefaultWatchdog {
		return f.openBest()
	}
	return f.openOrReplace(c.Device)
}

func (g *Guard) openDevice(c config.Watchdog) (*Watchdog, error) {
	o := Options{
		Device: c.Device, Timeout: c.Timeout, Inherited: g.armed, IsVirtual: g.isVirtual,
		Now: g.options.Now, Log: g.options.Log, Lost: g.deviceLost,
	}
	m := g.armed
	if m == nil {
		if c.Device == "" {
			return nil, errors.New("no device is configured")
		}
		m = &Mark{Boot: g.options.Boot, Device: c.Device}
		if err := m.Write(g.options.Mark); err != nil {
			return nil, err
		}
	}
	w, err := Open(o)
	if err != nil {
		if g.armed == nil {
			err = errors.Join(err, removeMark(g.options.Mark))
		}
		if errors.Is(err, errExpiring) {
			m.Expiring = true
			g.recordDeadline(m.Until)
		}
		return nil, err
	}
	g.options.Log.Info("the watchdog is armed", "watchdog", w.String(), "timeout", w.Timeout(), "resets_within", w.ResetTime(),
		"asked", c.Timeout, "inherited", g.armed != nil)
	g.armed = m
	m.Timeout = w.Timeout()
	g.recordDeadline(m.Until)
	g.setCurrent(w)
	return w, nil
}

// recordDeadline records the feeding deadline for the next daemon.
func (g *Guard) recordDeadline(until clock.Instant) {
	if g.armed == nil {
		return
	}
	g.armed.Until = until
	if err := g.armed.Write(g.options.Mark); err != nil {
		g.options.Log.Warn("cannot update the watchdog's marker file: a restarted daemon may let the watchdog reset this node", "error", err)
	}
}

// deviceLost is called by the feeder, just before it ends, when the device has
// vanished.
func (g *Guard) deviceLost(err error) {
	f := func() {
		if w := g.current(); w != nil {
			g.setCurrent(nil)
			_ = w.Abandon()
			g.clearMark()
		}
		g.options.Deliver(protocol.WatchdogArmed{Reason: err.Error()})
	}
	select {
	case g.work <- f:
	case <-g.ended:
	}
}

func (g *Guard) clearMark() {
	g.armed = nil
	if err := removeMark(g.options.Mark); err != nil {
		g.options.Log.Warn("cannot remove the watchdog's marker file: the next daemon will assume that the watchdog is armed", "error", err)
	}
}

// markWriteTimeout is how long Feed waits for the mark. The run directory is in memory, so a write takes far less.
const markWriteTimeout = 100 * time.Millisecond

// Feed sets the deadline until which the watchdog may be fed. If the deadline is earlier than before, Feed waits up to
// markWriteTimeout for the mark to be written, because the other nodes are about to rely on the new deadline, and the
// next daemon begins with the deadline in the mark. Otherwise Feed never blocks.
func (g *Guard) Feed(until clock.Instant) {
	recorded := g.setDeadline(until)
	if recorded == nil {
		return
	}
	select {
	case <-recorded:
	case <-time.After(markWriteTimeout):
		g.options.Log.Warn("a restarted daemon may feed the watchdog for too long: the marker file has not been written yet; check its file system",
			"mark", g.options.Mark)
	}
}

// Reset ends the feeding, and lets the watchdog reset the machine after config.ShortWatchdogTimeout if its own timeout
// is longer. That leaves time to hand over the cluster's coordination, and to write the journal. Reset waits as Feed does.
func (g *Guard) Reset() {
	if w := g.current(); w != nil {
		w.Hasten(config.ShortWatchdogTimeout)
	}
	g.Feed(g.options.Now())
}

// Starve ends the feeding until the next Feed, and leaves the device's timeout as it is.
func (g *Guard) Starve() {
	w := g.current()
	if w == nil {
		return
	}
	w.Starve()
	now := g.options.Now()
	g.mu.Lock()
	g.recorded = now
	g.mu.Unlock()
	g.work <- func() { g.recordDeadline(now) }
}

// setDeadline does the work of Feed. For an earlier deadline it returns a channel that is closed after the write.
func (g *Guard) setDeadline(until clock.Instant) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.until = until
	if g.watchdog == nil {
		return nil
	}
	g.watchdog.Feed(until)
	earlier := until.Boot < g.recorded.Boot || until.Raw < g.recorded.Raw
	if !earlier && until.Shortest(g.recorded) <= g.watchdog.Timeout()/8 {
		return nil // an older mark only makes a restarted daemon more careful
	}
	if len(g.work) >= cap(g.work)/2 {
		return nil // the goroutine is busy, so the next Feed writes the mark; a full queue would block Disarm
	}
	recorded := make(chan struct{})
	g.work <- func() {
		g.recordDeadline(until)
		close(recorded)
	}
	g.recorded = until
	if !earlier {
		return nil
	}
	return recorded
}

// Disarm stops and closes the watchdog. If that fails, the watchdog keeps counting, and the next daemon takes it over.
func (g *Guard) Disarm() { g.work <- g.disarm }

func (g *Guard) disarm() {
	g.retry = retry{}
	w := g.current()
	if w == nil {
		return
	}
	g.setCurrent(nil)
	if err := w.Disarm(); err != nil {
		g.options.Log.Error("the watchdog will reset this node unless havend is restarted in time", "timeout", w.Timeout(), "error", err)
		return // still armed: keep the mark for the next daemon
	}
	g.clearMark()
	g.options.Log.Info("the watchdog is disarmed", "watchdog", w.String())
}

// isUnused reports whether no core of this boot has learned of an armed watchdog, so that no node relies on one.
func (g *Guard) isUnused() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.inherited && g.until.IsZero()
}

// Close finishes the queued work, or gives up when the context ends. A
// watchdog that the core has used and not disarmed stays armed.
func (g *Guard) Close(ctx context.Context) {
	if g.isUnused() {
		g.Disarm() // the watchdog may have been armed just as the core ended
	}
	select {
	case g.work <- nil:
	case <-ctx.Done():
		return
	}
	select {
	case <-g.ended:
	case <-ctx.Done():
		return
	}
	if w := g.current(); w != nil {
		g.options.Log.Warn("the watchdog stays armed: it will reset this node unless havend is restarted in time",
			"watchdog", w.String(), "timeout", w.Timeout())
		_ = w.Abandon()
	}
}
