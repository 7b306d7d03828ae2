package watchdog

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/clock"
)

// device is an open watchdog. The feeder calls feed and setTimeout from one goroutine; close is called after that
// goroutine has ended.
type device interface {
	String() string // identity and path, for the log
	// setTimeout asks for a timeout and feeds. The device may choose a different
	// timeout.
	setTimeout(time.Duration) error
	timeout() (time.Duration, error)
	feed() error
	// close releases the device. Without disarm, closing feeds the device, which keeps counting.
	close(disarm bool) error
}

// errGone means that the device has vanished and will not reset the machine.
var errGone = errors.New("the watchdog has disappeared")

// errAboutToReset means that an inherited device has less than minTimeout left.
var errAboutToReset = errors.New("it was not fed for too long and is about to reset this node")

// errExpiring is errAboutToReset after Open has set the shortest timeout; see Mark.Expiring.
var errExpiring = fmt.Errorf("%w", errAboutToReset)

// Options configures Open. Timeout may be zero, Inherited, IsVirtual, Log and Lost nil.
type Options struct {
	Device  string        // path; see the package's description
	Timeout time.Duration // the requested timeout, which most devices round up to seconds; zero keeps the device's own
	// Inherited is the mark of the previous daemon, if that daemon left the watchdog armed. Device and Timeout are then
	// ignored: the other nodes rely on what that daemon announced. Opening the device feeds it, even if Until has
	// passed. In that case the timeout is shortened to keep the original reset time, unless Feed is called first.
	Inherited *Mark
	IsVirtual func() bool // whether the kernel runs in a virtual machine
	Now       func() clock.Instant
	Log       *slog.Logger
	// Lost is called, at most once and from the feeder, when the device has
	// vanished: the machine is not guarded any more.
	Lost func(error)
}

// Watchdog is an armed watchdog. Its methods may be called from any goroutine.
type Watchdog struct {
	options Options
	device  device
	timeout time.Duration
	gradual bool // the timeout is lowered step by step after the deadline; see countDown

	mu      sync.Mutex
	until   clock.Instant
	request timeoutRequest // zero unless Hasten or Starve has been called, and the feeder has yet to act on that
	wake    chan struct{}

	stop  sync.Once
	quit  chan struct{}
	ended chan struct{}

	// Used only by the feeder.
	expired bool          // the device is no longer fed
	setting time.Duration // the device's present timeout, which is shorter than timeout when a reset is near
	failed  bool          // the newest feed failed
}

// timeoutRequest asks for a last feed with the given timeout. Setting a timeout feeds the device, so the request lapses with the deadline.
type timeoutRequest struct {
	timeout time.Duration
	until   clock.Instant
}

// longOverdue is the number of timeouts after which no inherited device can still be counting, even one that takes twice
// its timeout and was closed at the last moment. Somebody has stopped such a device, and opening it would cause a reset.
const longOverdue = 4

// Open opens the device, sets the timeout, reads the timeout back and feeds once. From then on the watchdog has to be
// fed: see Feed. A busy device is retried for a second, because the previous daemon may still be exiting. If Open fails
// after the countdown has begun, it stops the countdown again, unless the watchdog was inherited.
func Open(o Options) (*Watchdog, error) {
	var d device
	var err error
	if m := o.Inherited; m != nil {
		o.Device = m.Device
		o.Timeout = 0
		if m.Expiring || m.overdue(o.Now()) > longOverdue*m.Timeout {
			return nil, fmt.Errorf("open the watchdog %s: %w", m.Device, errAboutToReset)
		}
	}
	for tries := 0; ; tries++ {
		d, err = openPath(&o)
		if !errors.Is(err, unix.EBUSY) || tries == 50 {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err != nil {
		return nil, fmt.Errorf("open the watchdog: %w", err)
	}
	return start(o, d)
}

func start(o Options, d device) (*Watchdog, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	w := &Watchdog{
		options: o,
		device:  d,
		gradual: isGradual(d),
		wake:    make(chan struct{}, 1),
		quit:    make(chan struct{}),
		ended:   make(chan struct{}),
		expired: true,
	}
	if o.Timeout > 0 {
		if err := d.setTimeout(o.Timeout); err != nil {
			// The device still has a timeout, which is read back and announced.
			o.Log.Warn("the watchdog rejected the requested timeout", "watchdog", d.String(), "asked", o.Timeout, "error", err)
		}
	}
	var err error
	w.timeout, err = d.timeout()
	if err == nil && w.timeout <= 0 {
		err = errors.New("its timeout is not known")
	}
	if err == nil {
		err = d.feed()
	}
	if err != nil {
		return nil, fmt.Errorf("arm the watchdog %s: %w", d, errors.Join(err, d.close(o.Inherited == nil)))
	}
	w.setting = w.timeout
	if o.Inherited != nil {
		if err := w.inherit(o.Inherited); err != nil {
			return nil, fmt.Errorf("open the watchdog %s: %w", d, errors.Join(err, d.close(false)))
		}
	}
	go w.run()
	return w, nil
}

// inherit restores the time of the reset, which both the death of the previous daemon and opening the device have
// postponed. It fails if that time has come.
func (w *Watchdog) inherit(m *Mark) error {
	w.timeout = max(w.timeout, m.Timeout) // the previous daemon may have shortened the device's timeout
	over := m.overdue(w.options.Now())
	if over <= 0 {
		return nil
	}
	w.shortenTimeout(over)
	if w.timeout-over < minTimeout {
		return errExpiring
	}
	return nil
}

// isGradual reports whether countDown is safe with a device.
func isGradual(d device) bool {
	h, ok := d.(*hardware)
	return !ok || takesShorterTimeouts(h.identity)
}

// String returns the device's identity and path.
func (w *Watchdog) String() string { return w.device.String() }

// kernelDevice returns the kernel's watchdog, or the zero value and false for a socket.
func (w *Watchdog) kernelDevice() (hardware, bool) {
	if h, ok := w.device.(*hardware); ok {
		return *h, true
	}
	return hardware{}, false
}

// Timeout returns the timeout as read back from the device. The node is not reset while it is fed more often than that.
func (w *Watchdog) Timeout() time.Duration { return w.timeout }

// ResetTime returns how long after the newest feed the watchdog has surely reset the machine. With some drivers that is
// longer than Timeout.
func (w *Watchdog) ResetTime() time.Duration {
	h, _ := w.kernelDevice()
	return resetTime(h.identity, w.timeout)
}

// Feed feeds at once, and from then on about every quarter of the timeout
// until either clock reaches the deadline. Each call replaces the deadline,
// even with an earlier one. It never waits for the device.
func (w *Watchdog) Feed(until clock.Instant) {
	w.mu.Lock()
	w.until = until
	w.mu.Unlock()
	w.wakeFeeder()
}

func (w *Watchdog) wakeFeeder() {
	select {
	case w.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Hasten feeds for the last time, with a shorter timeout. If the deadline has passed already, if the device refuses the
// timeout, or if the present timeout is even shorter, Hasten only ends the feeding. It never waits for the device.
func (w *Watchdog) Hasten(timeout time.Duration) {
	now := w.options.Now()
	w.mu.Lock()
	w.request = timeoutRequest{timeout: timeout, until: w.until}
	w.until = now
	w.mu.Unlock()
	w.wakeFeeder()
}

// Starve feeds for the last time, and then leaves the device alone until the next Feed, as a daemon that hangs would.
// It never waits for the device.
func (w *Watchdog) Starve() {
	w.mu.Lock()
	w.request = timeoutRequest{timeout: w.timeout, until: w.until}
	w.until = clock.Instant{}
	w.mu.Unlock()
	w.wakeFeeder()
}

// Disarm stops the countdown and closes the device. Feeding stops even if
// Disarm fails.
func (w *Watchdog) Disarm() error { return w.close(true) }

// Abandon stops feeding and leaves the device counting, as the death of the
// daemon does.
func (w *Watchdog) Abandon() error { return w.close(false) }

func (w *Watchdog) close(disarm bool) (err error) {
	w.stop.Do(func() {
		close(w.quit)
		<-w.ended
		if err = w.device.close(disarm); err != nil {
			err = fmt.Errorf("close the watchdog %s: %w", w.device, err)
		}
	})
	return err
}

// run feeds, on a thread of its own with the process's priority. It allocates
// nothing once it runs.
func (w *Watchdog) run() {
	defer close(w.ended)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	inheritPriority()
	timer := time.NewTimer(w.timeout / 4)
	defer timer.Stop()
	for {
		select {
		case <-w.quit:
			return
		case <-w.wake:
		case <-timer.C:
		}
		w.hastenIfAsked()
		if !w.feedIfAllowed() {
			return
		}
		timer.Reset(w.nextTurn())
	}
}

// deadline returns the time until which the device may be fed, or zero if there is none.
func (w *Watchdog) deadline() clock.Instant {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.until
}

// nextTurn returns the time until the next feed, or the next step of countDown.
func (w *Watchdog) nextTurn() time.Duration {
	interval := w.timeout / 4
	until := w.deadline()
	if until.IsZero() {
		return interval
	}
	late := w.options.Now().Longest(until)
	if late < 0 {
		return min(interval, -late)
	}
	return minTimeout - late%minTimeout
}

// countDown lowers the device's timeout in each second after the deadline, so that the death of this process cannot
// postpone the reset: closing the device feeds it, but only with the time that remains. The reset comes up to a second
// before the deadline plus the timeout.
func (w *Watchdog) countDown(until clock.Instant) {
	if !w.gradual || until.IsZero() {
		return
	}
	late := w.options.Now().Longest(until)
	remaining := w.timeout - late.Truncate(minTimeout) - minTimeout
	if remaining < minTimeout || remaining >= w.setting {
		return
	}
	if err := w.device.setTimeout(remaining); err == nil { // a driver that refuses so short a timeout keeps counting
		w.setting = remaining
		w.correctLateStep(until, late)
	}
}

// correctLateStep handles a pause between reading the clocks and a step of countDown, which feeds the device.
func (w *Watchdog) correctLateStep(until clock.Instant, planned time.Duration) {
	if late := w.options.Now().Longest(until); late > planned+minTimeout {
		w.shortenTimeout(late)
	}
}

// inheritPriority copies the main thread's scheduling attributes to this
// thread, which may have been created before the process raised its priority
// (sched(7)).
func inheritPriority() {
	if a, err := unix.SchedGetAttr(os.Getpid(), 0); err == nil {
		_ = unix.SchedSetAttr(0, a, 0) // best effort: needs privileges
	}
}

// hastenIfAsked is the feeder's part of Hasten and Starve.
func (w *Watchdog) hastenIfAsked() {
	w.mu.Lock()
	r := w.request
	w.request = timeoutRequest{}
	w.mu.Unlock()
	if r.timeout == 0 || r.timeout > w.timeout || w.options.Now().Reached(r.until) {
		return
	}
	if err := w.device.setTimeout(r.timeout); err != nil {
		w.options.Log.Warn("the watchdog rejected a shorter timeout, so the reset takes longer", "watchdog", w.device.String(), "error", err)
		return
	}
	w.setting = r.timeout
	w.options.Log.Warn("the watchdog is about to reset this node", "watchdog", w.device.String(), "timeout", r.timeout)
}

// feedIfAllowed feeds unless the deadline has passed. It returns false if the device has vanished.
func (w *Watchdog) feedIfAllowed() bool {
	until := w.deadline()
	if w.options.Now().Reached(until) {
		if !w.expired {
			w.expired = true
			w.options.Log.Warn("the watchdog is no longer being fed: it will reset this node unless feeding resumes",
				"watchdog", w.device.String(), "timeout", w.timeout)
		}
		w.countDown(until)
		return true
	}
	if w.expired {
		w.expired = false
		w.options.Log.Info("the watchdog is being fed", "watchdog", w.device.String(), "timeout", w.timeout)
	}
	var err error
	if w.setting == w.timeout {
		err = w.device.feed()
	} else if err = w.device.setTimeout(w.timeout); err == nil { // which feeds as well
		w.setting = w.timeout
	}
	if errors.Is(err, errGone) {
		w.options.Log.Error("the watchdog has disappeared: this node will not be reset if Haven hangs", "watchdog", w.device.String(), "error", err)
		if w.options.Lost != nil {
			w.options.Lost(err)
		}
		return false
	}
	if err != nil && !w.failed {
		w.options.Log.Error("cannot feed the watchdog: it will reset this node unless feeding resumes",
			"watchdog", w.device.String(), "timeout", w.timeout, "error", err)
	}
	w.failed = err != nil
	if err == nil {
		w.correctLateFeed(until)
	}
	return true
}

// correctLateFeed handles a pause between reading the clocks and feeding, which made
// the feed too late. It keeps the reset at the time that it would have had without
// that feed.
func (w *Watchdog) correctLateFeed(until clock.Instant) {
	late := w.options.Now().Longest(until)
	if late < 0 {
		return
	}
	if w.deadline() != until {
		return // the pending wake-up handles the new deadline
	}
	w.shortenTimeout(late)
}

// shortenTimeout shortens the timeout to compensate for a late feed. The next allowed feed restores the full timeout.
// Some drivers refuse the shortest timeouts, such as iTCO_wdt those below 3 s, and then get the shortest that they take.
func (w *Watchdog) shortenTimeout(late time.Duration) {
	var err error
	for remaining := max((w.timeout - late).Truncate(minTimeout), minTimeout); remaining < w.setting; remaining += minTimeout {
		if err = w.device.setTimeout(remaining); err == nil {
			w.setting = remaining
			return
		}
	}
	if err != nil {
		w.options.Log.Error("the watchdog was fed too late and its timeout cannot be shortened", "watchdog", w.device.String(), "late", late, "error", err)
	}
}

// minTimeout is the least timeout that the kernel's interface can express, and its unit.
const minTimeout = time.Second
