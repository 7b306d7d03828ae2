package needs

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/checks"
	"haven/cluster/protocol"
	"haven/config"
	"haven/test/support/namespace"
)

// says returns the result of a check of the node itself; empty: all is well.
func says(t *testing.T, kind config.CheckType, subject string) string {
	t.Helper()
	target := checks.Target{Check: config.HealthCheck{Type: kind}, Subject: subject}
	p, err := checks.Prepare(target, checks.Options{Types: NodeTypes(nil)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	v := p.Probe(ctx)
	if v.OK != (v.Reason == "") {
		t.Errorf("%+v", v)
	}
	return v.Reason
}

func expect(t *testing.T, kind config.CheckType, subject, want string) {
	t.Helper()
	if got := says(t, kind, subject); got != want {
		t.Errorf("%s %s: %q, want %q", kind, subject, got, want)
	}
}

func TestProcess(t *testing.T) {
	// Its name is longer than what the kernel keeps of it.
	program := filepath.Join(t.TempDir(), "havens-patient-sleeper")
	sleep, err := exec.LookPath("sleep")
	if err == nil {
		var b []byte
		if b, err = os.ReadFile(sleep); err == nil {
			err = os.WriteFile(program, b, 0o755)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(program)
	expect(t, config.CheckProcess, name, "process havens-patient-sleeper is not running")
	cmd := exec.Command(program, "600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	expect(t, config.CheckProcess, name, "")
	expect(t, config.CheckProcess, program, "")
	expect(t, config.CheckProcess, "havens-patient", "process havens-patient is not running")
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	expect(t, config.CheckProcess, program, "") // as after an update
	cmd.Process.Kill()
	// It has not been reaped: it is a zombie from now on.
	for end := time.Now().Add(10 * time.Second); says(t, config.CheckProcess, name) == ""; {
		if time.Now().After(end) {
			t.Fatal("a process that has ended still runs")
		}
	}
	expect(t, config.CheckProcess, program, "process "+program+" is not running")
}

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ok")
	expect(t, config.CheckFile, path, "there is no "+path)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, config.CheckFile, path, "")
}

func TestInterfaceAndRoute(t *testing.T) {
	namespace.Need(t)
	namespace.Configure(t, "lo", nil)
	expect(t, config.CheckInterface, "lo", "")
	expect(t, config.CheckInterface, "cable", "interface cable does not exist")
	expect(t, config.CheckRoute, "default", "there is no route to 0.0.0.0/0")
	far := namespace.NewHost(t)
	namespace.Connect(t, "cable", []string{"10.77.1.1/24", "fd77::1/64"}, far, "cable", nil)
	// set changes the link or the far end of the cable.
	set := func(f func(netlink.Link) error) {
		t.Helper()
		l, err := netlink.LinkByName("cable")
		if err == nil {
			err = f(l)
		}
		if err != nil {
			t.Error(err)
		}
	}
	// The kernel takes a moment to find out about a carrier.
	soon := func(kind config.CheckType, subject, want string) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); says(t, kind, subject) != want && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		expect(t, kind, subject, want)
	}
	soon(config.CheckInterface, "cable", "")
	expect(t, config.CheckRoute, "10.77.1.0/24", "")
	expect(t, config.CheckRoute, "fd77::/64", "")
	expect(t, config.CheckRoute, "10.77.0.0/16", "there is no route to 10.77.0.0/16")
	_, everything, _ := net.ParseCIDR("0.0.0.0/0")
	set(func(l netlink.Link) error {
		return netlink.RouteAdd(&netlink.Route{LinkIndex: l.Attrs().Index, Dst: everything, Gw: net.IPv4(10, 77, 1, 2)})
	})
	expect(t, config.CheckRoute, "default", "")
	expect(t, config.CheckRoute, "10.77.0.0/16", "there is no route to 10.77.0.0/16")
	for _, step := range []struct {
		add  string
		kind int
		want string
	}{
		{"10.8.0.0/17", unix.RTN_UNICAST, "there is no route to 10.8.0.0/16"},
		{"10.8.128.0/17", unix.RTN_UNICAST, ""}, // nothing is left for the route itself
		{"10.8.0.0/18", unix.RTN_BLACKHOLE, "there is no route to 10.8.0.0/16"},
		{"10.9.0.0/17", unix.RTN_BLACKHOLE, "there is no route to 10.9.0.0/16"},
		{"10.9.128.0/18", unix.RTN_UNICAST, "there is no route to 10.9.0.0/16"},
		{"10.9.0.0/16", unix.RTN_UNICAST, ""},
		{"10.10.0.0/16", unix.RTN_UNREACHABLE, "there is no route to 10.10.0.0/16"},
	} {
		_, to, _ := net.ParseCIDR(step.add)
		set(func(l netlink.Link) error {
			r := &netlink.Route{Dst: to, Type: step.kind}
			if step.kind == unix.RTN_UNICAST {
				r.LinkIndex = l.Attrs().Index
			}
			return netlink.RouteAdd(r)
		})
		expect(t, config.CheckRoute, fmt.Sprintf("10.%d.0.0/16", to.IP[1]), step.want)
	}
	set(func(l netlink.Link) error { return netlink.LinkAddAltName(l, "enp0s19") })
	expect(t, config.CheckInterface, "enp0s19", "")

	far.Do(func() { set(netlink.LinkSetDown) })
	soon(config.CheckInterface, "cable", "interface cable has no carrier")
	soon(config.CheckRoute, "default", "the route to 0.0.0.0/0 is unusable: its link is down")
	set(netlink.LinkSetDown)
	expect(t, config.CheckInterface, "cable", "interface cable is down")
}

// TestQuestionHangs: an unanswered query times out, and no second one is sent.
func TestQuestionHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		hangs := make(chan error)
		q := &nodeProbe{description: "file /srv/ok", query: func(context.Context) error { asked++; return <-hangs }}
		probe := func() string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			reason := q.Probe(ctx).Reason
			synctest.Wait()
			return fmt.Sprint(reason, " ", asked)
		}
		for range 3 {
			if got := probe(); got != "file /srv/ok: timed out 1" {
				t.Error(got)
			}
		}
		hangs <- nil
		synctest.Wait()
		time.AfterFunc(time.Millisecond, func() { hangs <- fmt.Errorf("gone") })
		if got := probe(); got != "gone 2" { // not the late answer
			t.Error(got)
		}
	})
}

// A daemon-reload keeps systemd from answering, while its units keep working.
func TestSilentSystemdIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}
		probe, _ := NodeTypes(silent)[config.CheckUnit](checks.Target{Subject: "nginx"}, checks.Options{})
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if result := probe.Probe(ctx); !result.Unable || result.Reason != "unit nginx: timed out" {
				t.Errorf("got %+v", result)
			}
			cancel()
		}
	})
}

// next returns the next report.
func next(t *testing.T, events <-chan protocol.Event) protocol.Checked {
	t.Helper()
	select {
	case ev := <-events:
		return ev.(protocol.Checked)
	case <-time.After(10 * time.Second):
		t.Fatal("nothing is told")
		return protocol.Checked{}
	}
}

// TestRealServerAndInterface: checks of the network go to this machine, and an interface that
// loses its carrier is noticed long before its next probe.
func TestRealServerAndInterface(t *testing.T) {
	namespace.Need(t)
	namespace.Configure(t, "lo", nil)
	namespace.Connect(t, "cable", nil, namespace.NewHost(t), "cable", nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	slow := config.HealthCheck{
		Type: config.CheckTCP, Port: l.Addr().(*net.TCPAddr).Port, Interval: 100 * time.Millisecond,
		Timeout: time.Second, Fall: 1, Rise: 1,
	}
	web := config.ServiceCheck{Name: "web", HealthCheck: slow}
	slow.Type, slow.Port, slow.Interval = config.CheckInterface, 0, time.Hour
	cable := config.ServiceCheck{Name: "cable", HealthCheck: slow, Subject: "cable"}
	events := make(chan protocol.Event, 10)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	s := &fixture{config: clusterOf(web, cable), changed: make(chan struct{})}
	go func() {
		defer close(ended)
		Run(ctx, Options{Node: "n1", Deliver: func(ev protocol.Event) { events <- ev }, Log: slog.New(slog.DiscardHandler)}, s)
	}()
	defer func() { cancel(); <-ended }()
	if a, b := next(t, events), next(t, events); !a.OK || !b.OK || a.Check == b.Check {
		t.Fatalf("%+v, %+v", a, b)
	}
	l.Close()
	if c := next(t, events); c.Check != "web" || c.OK || !strings.Contains(c.Reason, "refused") {
		t.Errorf("%+v", c)
	}
	link, err := netlink.LinkByName("cable")
	if err == nil {
		err = netlink.LinkSetDown(link)
	}
	if err != nil {
		t.Fatal(err)
	}
	if c := next(t, events); c.Check != "cable" || c.OK || c.Reason != "interface cable is down" {
		t.Errorf("%+v", c)
	}
}
