package watchdog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/clock"
	"haven/test/support/machine"
)

// fake is a watchdog device that records its feeds and timeouts.
type fake struct {
	mu      sync.Mutex
	has     time.Duration
	last    time.Time // of the last feed
	feeds   []time.Duration
	asked   []time.Duration
	closed  string
	began   time.Time
	round   func(time.Duration) time.Duration
	before  func() // called at the start of each feed
	feedErr error
}

func newFake() *fake {
	return &fake{has: 60 * time.Second, began: time.Now(), round: func(d time.Duration) time.Duration { return d }}
}

func (f *fake) String() string { return "fake" }

func (f *fake) setTimeout(d time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, d)
	f.has, f.last = f.round(d), time.Now()
	return nil
}

func (f *fake) timeout() (time.Duration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.has, nil
}

func (f *fake) feed() error {
	f.mu.Lock()
	before := f.before
	f.mu.Unlock()
	if before != nil {
		before()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.feedErr != nil {
		return f.feedErr
	}
	f.last = time.Now()
	f.feeds = append(f.feeds, time.Since(f.began))
	return nil
}

func (f *fake) close(disarm bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = map[bool]string{true: "disarmed", false: "left counting"}[disarm]
	f.last = time.Now() // as the kernel does
	return nil
}

// resetsAt returns the time of the reset if the device is not fed again.
func (f *fake) resetsAt() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last.Add(f.has).Sub(f.began)
}

// times returns the times of all feeds.
func (f *fake) times() []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.feeds)
}

// fakeClock returns a clock that follows time.Now, also in a synctest bubble.
func fakeClock(began time.Time) func() clock.Instant {
	return func() clock.Instant {
		d := time.Hour + time.Since(began)
		return clock.Instant{Boot: d, Raw: d}
	}
}

func TestFedUntilAndNoLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		w, err := start(Options{Timeout: 8 * time.Second, Now: now}, f)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // no deadline is set before the first Feed
		w.Feed(now().Add(30 * time.Second))
		time.Sleep(time.Minute)
		if at := f.resetsAt(); at > 39*time.Second || at < 37*time.Second {
			t.Errorf("would reset at %s; it was to be fed until 31 s, with a timeout of 8 s", at)
		}
		fed := f.times()
		for i, at := range fed[1:] {
			if gap := at - fed[i]; gap > 2*time.Second {
				t.Errorf("not fed for %s, a quarter of its timeout is 2 s: %v", gap, fed)
			}
		}
		// A new deadline resumes feeding, as after a clean stop.
		w.Feed(now().Add(10 * time.Second))
		synctest.Wait()
		if at := f.resetsAt(); at != time.Since(f.began)+8*time.Second { // restoring the timeout feeds too
			t.Errorf("not fed at once with the whole timeout: would reset at %s", at)
		}
		// The core may revoke the deadline at any time.
		w.Feed(now())
		n := len(f.times())
		time.Sleep(10 * time.Second)
		if len(f.times()) != n {
			t.Error("fed after the deadline was revoked")
		}
		if err := w.Disarm(); err != nil || f.closed != "disarmed" {
			t.Errorf("%v, %s", err, f.closed)
		}
	})
}

// Feeding stops when either clock passes the deadline: a suspend advances only one clock.
func TestEitherClockEnds(t *testing.T) {
	for name, ahead := range map[string]clock.Instant{"boot": {Boot: time.Minute}, "raw": {Raw: time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			now := fakeClock(f.began)
			var mu sync.Mutex
			var jump clock.Instant
			w, err := start(Options{Timeout: 8 * time.Second, Now: func() clock.Instant {
				mu.Lock()
				defer mu.Unlock()
				n := now()
				return clock.Instant{Boot: n.Boot + jump.Boot, Raw: n.Raw + jump.Raw}
			}}, f)
			if err != nil {
				t.Fatal(err)
			}
			w.Feed(now().Add(30 * time.Second))
			time.Sleep(5 * time.Second)
			mu.Lock()
			jump = ahead
			mu.Unlock()
			n := len(f.times())
			time.Sleep(20 * time.Second)
			if len(f.times()) != n {
				t.Errorf("%s: fed although one clock is past the deadline", name)
			}
			_ = w.Abandon()
		})
	}
}

// The driver's actual timeout is announced and used, not the requested one.
func TestRounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.round = func(time.Duration) time.Duration { return 4 * time.Second }
		now := fakeClock(f.began)
		w, err := start(Options{Timeout: 10 * time.Second, Now: now}, f)
		if err != nil || w.Timeout() != 4*time.Second {
			t.Fatalf("announces %s, %v; the driver has 4 s", w.Timeout(), err)
		}
		w.Feed(now().Add(time.Hour))
		time.Sleep(10500 * time.Millisecond)
		if n := len(f.times()); n != 12 { // twice at the start, then every second
			t.Errorf("fed %d times in 10.5 s: %v", n, f.times())
		}
		_ = w.Abandon()
		if f.closed != "left counting" {
			t.Error(f.closed)
		}
	})
}

// Other nodes rely on the timeout that the previous daemon announced, and on feeding
// having stopped at that daemon's deadline.
func TestInherited(t *testing.T) {
	const w0 = 60 * time.Second
	for _, c := range []struct {
		name     string
		until    time.Duration // from the start of the new daemon
		asked    []time.Duration
		resetsAt time.Duration
	}{
		{"still allowed", 5 * time.Second, nil, w0},
		{"no deadline", -time.Hour - 1, nil, w0},
		{"past it", -10500 * time.Millisecond, []time.Duration{49 * time.Second}, 49 * time.Second},
		{"long past it", -58900 * time.Millisecond, []time.Duration{time.Second}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			now := fakeClock(f.began)
			m := Mark{Device: "fake", Timeout: w0}
			if c.name != "no deadline" {
				m.Until = now().Add(c.until)
			}
			w, err := start(Options{Inherited: &m, Now: now}, f)
			if err != nil || w.Timeout() != w0 || !slices.Equal(f.asked, c.asked) || len(f.times()) != 1 {
				t.Errorf("%s: %v, announces %s, asked for %v, fed %v", c.name, err, w.Timeout(), f.asked, f.times())
			}
			if f.resetsAt() != c.resetsAt {
				t.Errorf("%s: would reset at %s, want %s", c.name, f.resetsAt(), c.resetsAt)
			}
			w.Feed(now().Add(time.Minute)) // a new deadline restores the full timeout
			time.Sleep(time.Second)
			if has, _ := f.timeout(); has != w0 {
				t.Errorf("%s: the timeout stays at %s", c.name, has)
			}
			_ = w.Abandon()
		})
	}
}

// The death of the previous daemon has fed the device, so even in the last second the next one must set the timeout.
func TestInheritedInTheLastSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		m := Mark{Device: "/dev/null", Timeout: time.Minute, Until: now().Add(-59500 * time.Millisecond)}
		_, err := start(Options{Inherited: &m, Now: now}, f)
		if !errors.Is(err, errExpiring) || f.resetsAt() != time.Second || f.closed != "left counting" {
			t.Errorf("%v; the device is %s, and would reset at %s", err, f.closed, f.resetsAt())
		}

		// /dev/null would cause another error if it were opened.
		m.Expiring = true
		if _, err := Open(Options{Inherited: &m, Now: now}); !errors.Is(err, errAboutToReset) {
			t.Errorf("a further daemon postpones the reset: %v", err)
		}
		m = Mark{Device: "/dev/null", Timeout: time.Minute, Until: now().Add(-30 * time.Minute)}
		if _, err := Open(Options{Inherited: &m, Now: now}); !errors.Is(err, errAboutToReset) {
			t.Errorf("a device that somebody has stopped long ago is started again: %v", err)
		}
	})
}

// The previous daemon has lowered the device's timeout. The next one must announce and restore the original.
func TestInheritedDuringTheCountdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.has = 7 * time.Second
		now := fakeClock(f.began)
		m := Mark{Device: "fake", Timeout: 10 * time.Second, Until: now().Add(-2500 * time.Millisecond)}
		w, err := start(Options{Inherited: &m, Now: now}, f)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = w.Abandon() }()
		w.Feed(now().Add(time.Minute))
		synctest.Wait()
		if has, _ := f.timeout(); has != m.Timeout || w.Timeout() != m.Timeout {
			t.Errorf("the device has %s, and %s is announced", has, w.Timeout())
		}
	})
}

func TestDeathDoesNotPostponeTheReset(t *testing.T) {
	const deadline, timeout = 300 * time.Millisecond, 5 * time.Second
	for death := 50 * time.Millisecond; death < deadline+timeout-time.Second; death += 200 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			now := fakeClock(f.began)
			w, err := start(Options{Timeout: timeout, Now: now}, f)
			if err != nil {
				t.Fatal(err)
			}
			w.Feed(now().Add(deadline))
			time.Sleep(death)
			_ = w.Abandon()
			if at := f.resetsAt(); at > deadline+timeout || at < deadline+timeout-time.Second {
				t.Errorf("after a death at %s, the reset is at %s", death, at)
			}
		})
	}
}

// A test must show what the device does when the daemon hangs, so nothing may lower the timeout.
func TestStarve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		w, err := start(Options{Timeout: 8 * time.Second, Now: now}, f)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = w.Abandon() }()
		w.Feed(now().Add(time.Hour))
		time.Sleep(3 * time.Second)
		w.Starve()
		time.Sleep(time.Minute)
		if has, _ := f.timeout(); has != 8*time.Second || f.resetsAt() != 11*time.Second {
			t.Errorf("the device has %s, and would reset at %s", has, f.resetsAt())
		}
	})
}

// The process is paused between the deadline check and the feed. The late feed must not
// delay the reset past the deadline plus the timeout.
func TestPausedBetweenCheckAndFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		w, err := start(Options{Timeout: 20 * time.Second, Now: now}, f)
		if err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		f.before = func() { time.Sleep(14 * time.Second) }
		f.mu.Unlock()
		w.Feed(now().Add(2 * time.Second))
		time.Sleep(15 * time.Second)
		if at := f.resetsAt(); at > 22*time.Second || at < 21*time.Second {
			t.Errorf("would reset at %s, want the last second of 2 s + 20 s", at)
		}
		// A new deadline before the reset restores the full timeout.
		f.mu.Lock()
		f.before = nil
		f.mu.Unlock()
		w.Feed(now().Add(time.Minute))
		time.Sleep(time.Second)
		if has, _ := f.timeout(); has != 20*time.Second {
			t.Errorf("the timeout stays at %s", has)
		}
		_ = w.Abandon()
	})
}

func TestVanishedDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		var log bytes.Buffer
		lost := make(chan error, 2)
		w, err := start(Options{Timeout: 4 * time.Second, Now: now, Log: slog.New(slog.NewTextHandler(&log, nil)), Lost: func(err error) { lost <- err }}, f)
		if err != nil {
			t.Fatal(err)
		}
		w.Feed(now().Add(time.Hour))
		time.Sleep(3 * time.Second)
		f.mu.Lock()
		f.feedErr = unix.EIO
		f.mu.Unlock()
		time.Sleep(3 * time.Second)
		f.mu.Lock()
		f.feedErr = nil // a transient error does not mean the device is lost
		f.mu.Unlock()
		time.Sleep(3 * time.Second)
		select {
		case err := <-lost:
			t.Fatal(err)
		default:
		}
		f.mu.Lock()
		f.feedErr = errGone
		f.mu.Unlock()
		if err := <-lost; !errors.Is(err, errGone) {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		if len(lost) != 0 {
			t.Error("Lost was called twice")
		}
		if n := strings.Count(log.String(), "cannot feed the watchdog"); n != 1 {
			t.Errorf("logged %d times:\n%s", n, &log)
		}
		_ = w.Abandon()
	})
}

func TestNothingIsAllocated(t *testing.T) {
	f := newFake()
	f.feeds = make([]time.Duration, 0, 10000)
	w := &Watchdog{options: Options{Now: fakeClock(f.began), Log: slog.New(slog.DiscardHandler)}, device: f, timeout: time.Second, wake: make(chan struct{}, 1)}
	until := w.options.Now().Add(time.Hour)
	if n := testing.AllocsPerRun(1000, func() { w.Feed(until); w.feedIfAllowed() }); n != 0 {
		t.Errorf("%v allocations per feed", n)
	}
}

func TestUnfitDrivers(t *testing.T) {
	const good = unix.WDIOF_KEEPALIVEPING | unix.WDIOF_MAGICCLOSE | unix.WDIOF_SETTIMEOUT
	for _, c := range []struct {
		options  uint32
		noWayOut bool
		want     string
	}{
		{good, false, ""}, {good, true, ""}, {good &^ unix.WDIOF_SETTIMEOUT, false, ""},
		{good &^ unix.WDIOF_MAGICCLOSE, false, "no magic close"}, {good &^ unix.WDIOF_MAGICCLOSE, true, ""},
		{good | unix.WDIOF_ALARMONLY, false, "only raises an alarm"}, {unix.WDIOF_MAGICCLOSE, false, "does not support keepalive pings"},
	} {
		if got := unsupportedReason(c.options, c.noWayOut); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("options %#x, nowayout %t: %q, want %q", c.options, c.noWayOut, got, c.want)
		}
	}
}

func TestWrongPaths(t *testing.T) {
	dir := t.TempDir()
	for path, want := range map[string]string{
		dir + "/none": dir + "/none does not exist: load this node's watchdog driver",
		"/dev/null":   "/dev/null is not a watchdog",
		dir:           "is neither a device nor a unix socket",
	} {
		if _, err := Open(Options{Device: path, Now: fakeClock(time.Now())}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", path, err, want)
		}
	}
}

func TestMark(t *testing.T) {
	path := t.TempDir() + "/watchdog"
	if got, err := readMark(path, "b1"); err != nil || got != nil {
		t.Error(got)
	}
	m := Mark{Boot: "b1", Device: "/dev/watchdog7", Timeout: 9 * time.Second, Until: clock.Instant{Boot: 1, Raw: 2, Wall: 3}}
	if err := m.Write(path); err != nil {
		t.Fatal(err)
	}
	if got, err := readMark(path, "b1"); err != nil || got == nil || *got != m {
		t.Error(got)
	}
	for _, boot := range []string{"b2", ""} {
		if got, err := readMark(path, boot); err != nil || got != nil {
			t.Errorf("boot %q: %v", boot, got)
		}
	}
	if err := os.Truncate(path, 10); err != nil {
		t.Fatal(err)
	}
	if got, err := readMark(path, "b1"); err == nil || got != nil {
		t.Errorf("a damaged mark gives %v, %v", got, err)
	}
	for range 2 {
		if err := removeMark(path); err != nil {
			t.Error(err)
		}
	}
	if got, err := readMark(path, "b1"); err != nil || got != nil {
		t.Error(got)
	}
}

// The feeder must run at the process's priority, even if its thread was created before the
// priority was raised.
func TestFeederIsAsUrgentAsTheProcess(t *testing.T) {
	machine.Require(t, machine.HighPriority)
	before, err := unix.SchedGetAttr(os.Getpid(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.SchedSetAttr(os.Getpid(), &unix.SchedAttr{Nice: -7}, 0); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.SchedSetAttr(os.Getpid(), before, 0) }()
	f := newFake()
	seen := make(chan *unix.SchedAttr, 1)
	w, err := start(Options{Now: fakeClock(f.began)}, f)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Abandon() }()
	f.mu.Lock()
	f.before = func() {
		a, _ := unix.SchedGetAttr(0, 0)
		select {
		case seen <- a:
		default:
		}
	}
	f.mu.Unlock()
	w.Feed(w.options.Now().Add(time.Hour))
	if a := <-seen; a == nil || a.Nice != -7 {
		t.Errorf("the feeder runs with %+v", a)
	}
}

// A shorter timeout feeds the device, so it must never move the reset beyond the time on which the other nodes rely.
func TestHasten(t *testing.T) {
	for name, c := range map[string]struct {
		timeout, hastenAt, resetsAt time.Duration
	}{
		"a long timeout is shortened":  {30 * time.Second, 2 * time.Second, 7 * time.Second},
		"a short timeout stays":        {4 * time.Second, 500 * time.Millisecond, 3500 * time.Millisecond},
		"the deadline has long passed": {30 * time.Second, 28 * time.Second, 32 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			now := fakeClock(f.began)
			w, err := start(Options{Timeout: c.timeout, Now: now}, f)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = w.Abandon() }()
			w.Feed(now().Add(3 * time.Second))
			time.Sleep(c.hastenAt)
			w.Hasten(5 * time.Second)
			time.Sleep(c.resetsAt - c.hastenAt)
			if at := f.resetsAt(); at != c.resetsAt {
				t.Errorf("%s: resets at %v, want %v", name, at, c.resetsAt)
			}
		})
	}
}
