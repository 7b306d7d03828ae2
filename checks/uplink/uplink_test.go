package uplink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"haven/checks"
	"haven/cluster/protocol"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

// fakeNetwork is a fake network whose hosts can be up or down.
type fakeNetwork struct {
	mu       sync.Mutex
	up       map[string]bool
	delay    time.Duration
	err      error
	sent     int
	reported []protocol.Pinged
	at       []time.Duration
	began    time.Time
}

func (w *fakeNetwork) slow(delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delay = delay
}

func (w *fakeNetwork) pings() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent
}

func (w *fakeNetwork) set(host string, up bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.up[host] = up
}

func (w *fakeNetwork) ping(ctx context.Context, to netip.Addr) error {
	w.mu.Lock()
	w.sent++
	err := w.err
	var reply <-chan time.Time
	if w.up[to.String()] {
		reply = time.After(w.delay)
	}
	w.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case <-reply:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// in runs a test in a synctest bubble. All hosts start down.
func in(t *testing.T, f func(w *fakeNetwork, p *Monitor)) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{up: map[string]bool{}, delay: 10 * time.Millisecond, began: time.Now()}
		p := New(Options{
			Deliver: func(e protocol.Pinged) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.reported, w.at = append(w.reported, e), append(w.at, time.Since(w.began))
			},
			ping: w.ping,
		})
		defer p.Close()
		f(w, p)
	})
}

// want checks the results reported since the last call, and their times in whole seconds
// since the start of the test.
func (w *fakeNetwork) want(t *testing.T, oks []bool, seconds []int) {
	t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	var got []bool
	var at []int
	for i, e := range w.reported {
		got, at = append(got, e.OK), append(at, int(w.at[i]/time.Second))
	}
	if !slices.Equal(got, oks) || !slices.Equal(at, seconds) {
		t.Errorf("reported %v at %v s, want %v at %v s", got, at, oks, seconds)
	}
	w.reported, w.at = nil, nil
}

func TestOneThatAnswersIsEnough(t *testing.T) {
	in(t, func(w *fakeNetwork, p *Monitor) {
		w.set("10.0.0.2", true)
		p.Configure([]string{"10.0.0.1", "10.0.0.2"})
		time.Sleep(30500 * time.Millisecond)
		w.want(t, []bool{true}, []int{0})
		w.set("10.0.0.1", true)
		w.set("10.0.0.2", false)
		time.Sleep(30 * time.Second)
		w.want(t, nil, nil)
		w.set("10.0.0.1", false) // at 60.5 s; the last reply came just after 60 s
		time.Sleep(10 * time.Second)
		w.want(t, []bool{false}, []int{67}) // detected at 62 s, reported 5 s later
	})
}

func TestNobodyAnswersFromTheStart(t *testing.T) {
	in(t, func(w *fakeNetwork, p *Monitor) {
		p.Configure([]string{"10.0.0.1", "fd00::1"})
		time.Sleep(20500 * time.Millisecond)
		w.mu.Lock()
		if len(w.reported) != 1 || w.reported[0].Reason != "no ping host is reachable: 10.0.0.1 (no answer), fd00::1 (no answer)" {
			t.Errorf("reported %+v", w.reported)
		}
		w.mu.Unlock()
		w.want(t, []bool{false}, []int{3})
		w.set("fd00::1", true)
		time.Sleep(20 * time.Second)
		w.want(t, []bool{true}, []int{26}) // replies start at 21 s
	})
}

// Short outages are not reported.
func TestFlapping(t *testing.T) {
	in(t, func(w *fakeNetwork, p *Monitor) {
		w.set("10.0.0.1", true)
		p.Configure([]string{"10.0.0.1"})
		time.Sleep(1500 * time.Millisecond)
		for range 10 {
			w.set("10.0.0.1", false)
			time.Sleep(4 * time.Second)
			w.set("10.0.0.1", true)
			time.Sleep(time.Second)
		}
		w.want(t, []bool{true}, []int{0})
		w.slow(900 * time.Millisecond) // a slow host still counts as up
		time.Sleep(30 * time.Second)
		w.slow(3 * time.Second)
		time.Sleep(30 * time.Second)
		w.want(t, nil, nil)
	})
}

func TestReconfigure(t *testing.T) {
	in(t, func(w *fakeNetwork, p *Monitor) {
		time.Sleep(9500 * time.Millisecond)
		if w.pings() != 0 {
			t.Error("pings were sent with no host configured")
		}
		w.set("10.0.0.1", true)
		p.Configure([]string{"10.0.0.1"})
		p.Configure([]string{"10.0.0.1"}) // the same hosts: probing does not restart
		time.Sleep(10 * time.Second)
		w.want(t, []bool{true}, []int{9})
		p.Configure([]string{"10.0.0.9"})
		time.Sleep(10 * time.Second) // from 19.5 s on
		w.want(t, []bool{false}, []int{22})
		p.Configure(nil)
		synctest.Wait()
		sent := w.pings()
		time.Sleep(10 * time.Second)
		w.want(t, nil, nil)
		if w.pings() != sent {
			t.Error("pings were sent with no host configured")
		}
	})
}

func TestNotAllowedToPing(t *testing.T) {
	in(t, func(w *fakeNetwork, p *Monitor) {
		w.mu.Lock()
		w.err = errors.New("operation not permitted")
		w.mu.Unlock()
		p.Configure([]string{"10.0.0.1"})
		time.Sleep(3500 * time.Millisecond)
		w.mu.Lock()
		if len(w.reported) != 1 || w.reported[0].OK || !strings.Contains(w.reported[0].Reason, "10.0.0.1 (operation not permitted)") {
			t.Errorf("reported %+v", w.reported)
		}
		w.err = nil
		w.up["10.0.0.1"] = true
		w.reported, w.at = nil, nil
		w.mu.Unlock()
		time.Sleep(20 * time.Second)
		w.want(t, []bool{true}, []int{9})
	})
}

// TestReal pings a host in another network namespace.
func TestReal(t *testing.T) {
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24", "fd09::1/64"}, h, "v1", []string{"10.9.0.2/24", "fd09::2/64"})
	for _, hosts := range [][]string{{"10.9.0.2"}, {"fd09::2"}, {"10.9.0.77", "fd09::2", "10.9.0.2"}} {
		reported := make(chan protocol.Pinged, 1)
		p := New(Options{Deliver: func(e protocol.Pinged) { reported <- e }})
		p.Configure(hosts)
		if e := next(t, reported); !e.OK {
			t.Errorf("%v: %s", hosts, e.Reason)
		}
		p.Close()
	}
	// One address is unused and the other has no route. Later the first one comes up.
	reported := make(chan protocol.Pinged, 1)
	p := New(Options{Deliver: func(e protocol.Pinged) { reported <- e }})
	defer p.Close()
	p.Configure([]string{"10.9.0.77", "10.200.0.1"})
	e := next(t, reported)
	if e.OK || !strings.Contains(e.Reason, "10.9.0.77 (no answer") ||
		!strings.Contains(e.Reason, "10.200.0.1 (") || !strings.Contains(e.Reason, "network is unreachable") {
		t.Errorf("reported %+v", e)
	}
	began := time.Now()
	h.Do(func() { namespace.Configure(t, "v1", []string{"10.9.0.77/24"}) })
	if e := next(t, reported); !e.OK || e.Reason != "ping host 10.9.0.77 is reachable" {
		t.Errorf("reported %+v", e)
	}
	if took := time.Since(began); took < dampening {
		t.Errorf("reported after %s", took)
	}
}

func next(t *testing.T, reported <-chan protocol.Pinged) protocol.Pinged {
	t.Helper()
	select {
	case e := <-reported:
		return e
	case <-time.After(20 * time.Second):
		t.Fatal("nothing reported within 20 s")
		return protocol.Pinged{}
	}
}

func TestEachSocketErrorIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := New(Options{
			Deliver: func(protocol.Pinged) {},
			Log:     slog.New(slog.NewTextHandler(&log, nil)),
			ping: func(_ context.Context, to netip.Addr) error {
				return fmt.Errorf("%w: IPv6 %t", checks.ErrPingSocket, to.Is6())
			},
		})
		m.Configure([]string{"10.0.0.1", "fd00::1"})
		time.Sleep(10 * time.Second)
		m.Close()
		synctest.Wait()

		if lines := strings.Count(log.String(), "\n"); lines != 2 {
			t.Errorf("%d lines in the log, want 2:\n%s", lines, log.String())
		}
	})
}

func TestShortageIsNoLostUplink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		m := New(Options{
			Deliver: func(e protocol.Pinged) {
				if !e.OK {
					t.Error(e.Reason)
				}
			},
			Log: slog.New(slog.DiscardHandler),
			ping: func(context.Context, netip.Addr) error {
				if time.Since(began) < time.Second {
					return nil
				}
				return fmt.Errorf("%w: %w", checks.ErrPingSocket, syscall.EMFILE)
			},
		})
		defer m.Close()
		m.Configure([]string{"10.0.0.1"})
		time.Sleep(time.Minute)
	})
}

// Without CAP_NET_RAW the kernel's ping socket is used. A link-local address has its interface as a zone.
func TestUnprivilegedPing(t *testing.T) {
	namespace.Need(t)
	namespace.Connect(t, "v2", []string{"10.9.1.1/24", "fe80::1/64"}, namespace.NewHost(t), "v3", []string{"10.9.1.2/24", "fe80::2/64"})
	if err := os.WriteFile("/proc/sys/net/ipv4/ping_group_range", []byte("0 0"), 0); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var pinging sync.WaitGroup
	pinging.Go(func() {
		runtime.LockOSThread() // capabilities are per thread, and this one ends with the goroutine
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			t.Error(err)
		}
		for _, host := range []string{"10.9.1.2", "fe80::2%v2"} {
			if err := checks.Ping(ctx, netip.MustParseAddr(host)); err != nil {
				t.Errorf("%s: %v", host, err)
			}
		}
	})
	pinging.Wait()
}
