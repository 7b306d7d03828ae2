package watchdog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock/sysclock"
	"haven/test/lab"
	"haven/test/support/machine"
)

// The tests in this file run a minimal daemon on a lab node. The node's watchdog kills all
// its processes.

const feederVariable = "HAVEN_TEST_FEEDER"

func TestMain(m *testing.M) {
	if path := os.Getenv(feederVariable); path != "" {
		os.Exit(feeder(path))
	}
	lab.Main(m.Run)
}

// feeder opens the watchdog and feeds it for the duration in $FOR. On SIGTERM it disarms
// the watchdog and exits.
func feeder(path string) int {
	stop, done := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer done()
	o := Options{Device: path, Timeout: time.Second, Now: sysclock.Now, Log: slog.New(slog.NewTextHandler(os.Stdout, nil))}
	if os.Getenv("INHERITED") != "" {
		o.Inherited = &Mark{Device: path, Timeout: time.Second}
	}
	w, err := Open(o)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	span, err := time.ParseDuration(os.Getenv("FOR"))
	if err != nil {
		fmt.Println(err)
		return 1
	}
	w.Feed(sysclock.Now().Add(span))
	fmt.Println("armed", w.Timeout())
	<-stop.Done()
	if err := w.Disarm(); err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("disarmed")
	return 0
}

// node returns a lab node whose watchdog has a default timeout of 1.5 s.
func node(t *testing.T) *lab.Node {
	t.Helper()
	machine.Require(t, machine.Namespaces)
	l, err := lab.New(lab.Topology{Nodes: []lab.NodeSpec{{Name: "n1", Watchdog: 1500 * time.Millisecond}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l.Node("n1")
}

// feed starts a feeder and waits until it has armed the watchdog.
func feed(t *testing.T, n *lab.Node, name, span string, env ...string) *lab.Process {
	t.Helper()
	self, err := filepath.EvalSymlinks("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	p, err := n.Start(lab.Command{Name: name, Path: self, Env: append([]string{feederVariable + "=" + n.Watchdog(), "FOR=" + span}, env...)})
	if err != nil {
		t.Fatal(err)
	}
	said(t, p, "armed 1s")
	return p
}

func said(t *testing.T, p *lab.Process, what string) {
	t.Helper()
	if err := lab.Eventually(10*time.Second, func() error {
		b, err := os.ReadFile(p.Log)
		if err != nil || strings.Contains(string(b), what) {
			return err
		}
		return fmt.Errorf("the feeder has not logged %q:\n%s", what, b)
	}); err != nil {
		t.Fatal(err)
	}
}

func reset(t *testing.T, n *lab.Node, within time.Duration) time.Time {
	t.Helper()
	select {
	case at := <-n.Resets():
		if n.PID() != 0 {
			t.Error("the node is still on")
		}
		return at
	case <-time.After(within):
		t.Fatalf("no reset within %s", within)
		return time.Time{}
	}
}

func noReset(t *testing.T, n *lab.Node, span time.Duration) {
	t.Helper()
	select {
	case <-n.Resets():
		t.Fatal("the node was reset")
	case <-time.After(span):
	}
}

func TestNodeIsResetAfterUntil(t *testing.T) {
	n := node(t)
	began := time.Now()
	p := feed(t, n, "feeder", "2500ms")
	at := reset(t, n, 10*time.Second)
	if took := at.Sub(began); took < 3*time.Second { // the last feed is between 2.25 s and 2.5 s
		t.Errorf("reset after %s: it was not fed", took)
	}
	if p.Running() {
		t.Error("the daemon has survived the reset")
	}
	if err := n.PowerOn(); err != nil {
		t.Fatal(err)
	}
	if counting, _ := n.WatchdogState(); counting {
		t.Error("the watchdog is armed after a boot, before it was opened")
	}
}

func TestKilledDaemonLeavesItCounting(t *testing.T) {
	n := node(t)
	p := feed(t, n, "feeder", "1h")
	noReset(t, n, 2500*time.Millisecond)
	p.Kill()
	killed := time.Now()
	if took := reset(t, n, 20*time.Second).Sub(killed); took > 5*time.Second {
		t.Errorf("reset %s after the daemon's death, its timeout is 1 s", took)
	}
}

func TestPausedNodeIsReset(t *testing.T) {
	n := node(t)
	feed(t, n, "feeder", "1h")
	if err := n.Pause(); err != nil {
		t.Fatal(err)
	}
	reset(t, n, 5*time.Second)
}

func TestSuccessorTakesItOver(t *testing.T) {
	n := node(t)
	p := feed(t, n, "feeder", "1h")
	p.Kill()
	next := feed(t, n, "next", "1h", "INHERITED=1")
	noReset(t, n, 2500*time.Millisecond)
	// Only one daemon may have the watchdog open.
	if _, err := Open(Options{Device: n.Watchdog(), Now: sysclock.Now}); err == nil || !strings.Contains(err.Error(), "another daemon is connected") {
		t.Errorf("opened twice: %v", err)
	}
	if err := next.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := next.Wait(5 * time.Second); err != nil {
		t.Fatal(err)
	}
	noReset(t, n, 2500*time.Millisecond)
	if counting, fed := n.WatchdogState(); counting || fed == 0 {
		t.Errorf("counting %t, fed %d times", counting, fed)
	}
}

func TestProgramBehindTheSocketEnds(t *testing.T) {
	n := node(t)
	lost := make(chan error, 1)
	w, err := Open(Options{Device: n.Watchdog(), Now: sysclock.Now, Lost: func(err error) { lost <- err }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Abandon() }()
	if w.Timeout() != 1500*time.Millisecond {
		t.Errorf("announces %s, its own timeout is 1.5 s", w.Timeout())
	}
	s := w.device.(*socket)
	if allocs := testing.AllocsPerRun(100, func() { _ = s.feed() }); allocs != 0 {
		t.Errorf("%v allocations per feed", allocs)
	}
	n.PowerCut() // also ends the node's watchdog
	w.Feed(sysclock.Now().Add(time.Hour))
	select {
	case <-lost:
	case <-time.After(3 * time.Second):
		t.Fatal("Lost was not called")
	}
}

// A watchdog that appears after Arm has failed is armed. The core has never fed it, so it must not outlive the daemon.
func TestGuardRetries(t *testing.T) {
	n := node(t)
	armed := make(chan protocol.WatchdogArmed, 1)
	asked := make(chan chan bool)
	dir := t.TempDir()
	g := NewGuard(GuardOptions{
		Mark: dir + "/mark", Boot: "b1", Now: sysclock.Now, Log: slog.New(slog.DiscardHandler),
		Deliver: func(e protocol.Event) { armed <- e.(protocol.WatchdogArmed) },
		Enabled: func() bool {
			answer := make(chan bool)
			asked <- answer
			return <-answer
		},
	})
	g.Start()
	g.Arm(config.Watchdog{Device: dir + "/late", Timeout: time.Minute})
	if a := <-armed; a.Reason == "" {
		t.Fatalf("a missing device was armed: %+v", a)
	}
	if err := os.Symlink(n.Watchdog(), dir+"/late"); err != nil {
		t.Fatal(err)
	}

	<-asked <- false
	answer := <-asked
	if counting, _ := n.WatchdogState(); counting {
		t.Fatal("a watchdog that is no longer configured was armed")
	}
	answer <- true
	if a := <-armed; a.Timeout != time.Minute {
		t.Fatalf("%+v", a)
	}

	g.Close(t.Context())
	if err := n.AwaitDisarmed(); err != nil {
		t.Error(err)
	}
}

// Closing a Guard without Disarm leaves the watchdog armed. The next Guard takes it over.
func TestGuardTakesOver(t *testing.T) {
	n := node(t)
	armed := make(chan protocol.WatchdogArmed, 1)
	mark := t.TempDir() + "/mark"
	guard := func() *Guard {
		return NewGuard(GuardOptions{
			Mark: mark, Boot: "b1", Now: sysclock.Now, Log: slog.New(slog.DiscardHandler),
			Deliver: func(e protocol.Event) { armed <- e.(protocol.WatchdogArmed) },
		})
	}
	first := guard()
	if first.Inherited() {
		t.Error("the first Guard reports an inherited watchdog")
	}
	first.Start()
	first.Arm(config.Watchdog{Device: n.Watchdog(), Timeout: time.Second})
	if a := <-armed; a.Timeout != time.Second {
		t.Fatalf("%+v", a)
	}
	first.Feed(sysclock.Now().Add(time.Hour))
	first.Close(t.Context())
	if counting, _ := n.WatchdogState(); !counting {
		t.Error("Close disarmed the watchdog without Disarm")
	}

	second := guard()
	if !second.Inherited() {
		t.Error("the second Guard did not inherit the watchdog")
	}
	second.Start()
	noReset(t, n, 2500*time.Millisecond) // the first Guard's one-hour deadline still applies
	second.Disarm()
	second.Close(t.Context())
	if guard().Inherited() {
		t.Error("the next Guard inherits a watchdog after Disarm")
	}
	if err := n.AwaitDisarmed(); err != nil {
		t.Error(err)
	}
}

// The lab's watchdog is fed by the end of a connection, as a device is by a close.
func TestCloseFeeds(t *testing.T) {
	n := node(t)
	const timeout = 2 * time.Second
	w, err := Open(Options{Device: n.Watchdog(), Timeout: timeout, Now: sysclock.Now})
	if err != nil {
		t.Fatal(err)
	}
	noReset(t, n, timeout/4)
	closed := time.Now()
	if err := w.Abandon(); err != nil {
		t.Fatal(err)
	}
	if took := reset(t, n, 10*time.Second).Sub(closed); took < timeout {
		t.Errorf("reset %s after the close, and the timeout is %s", took, timeout)
	}
}
