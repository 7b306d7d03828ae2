package resources_test

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"haven/agents"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/resources"
	"haven/test/support/machine"
	"haven/test/support/namespace"
)

// service is a check whose result a test sets, and an agent whose resource an administrator can restart.
type service struct {
	result    atomic.Pointer[checks.Result]
	probes    atomic.Int64
	runs      atomic.Bool
	restarted atomic.Pointer[time.Time]
}

var (
	good = checks.Result{OK: true}
	bad  = checks.Result{Reason: "it hangs"}
)

func (*service) Metadata(config.Resource) agents.Metadata { return agents.Metadata{Name: "service"} }

func (*service) Check(config.Resource) error { return nil }

func (s *service) Start(ctx context.Context, c *agents.Call) agents.Report {
	s.runs.Store(true)
	return s.Monitor(ctx, c)
}

func (s *service) Stop(ctx context.Context, c *agents.Call) agents.Report {
	s.runs.Store(false)
	return s.Monitor(ctx, c)
}

func (s *service) Monitor(context.Context, *agents.Call) agents.Report {
	if s.runs.Load() {
		return agents.Report{Outcome: agents.Running}
	}
	return agents.Report{Outcome: agents.Stopped}
}

func (s *service) ChangedWithin(_ context.Context, d time.Duration) bool {
	at := s.restarted.Load()
	return at != nil && time.Since(*at) < d
}

func (s *service) IsRestarting(context.Context) bool { return false }

func (s *service) options(o *resources.Options) {
	o.Registry = agents.NewRegistry(agents.Options{Natives: []agents.Agent{s}})
	o.CheckTypes = map[config.CheckType]checks.Constructor{config.CheckFile: func(checks.Target, checks.Options) (checks.Probe, error) {
		return checks.ProbeFunc(func(context.Context) checks.Result {
			s.probes.Add(1)
			return *s.result.Load()
		}), nil
	}}
	deliver := o.Deliver
	o.Deliver = func(e protocol.Event) {
		if _, ok := e.(protocol.MonitorNow); !ok {
			deliver(e)
		}
	}
}

// set changes the result, and waits until the engine has taken it.
func (s *service) set(t *testing.T, r checks.Result) {
	t.Helper()
	s.result.Store(&r)
	before := s.probes.Load()
	until(t, 10*time.Second, "two probes", func() bool { return s.probes.Load() >= before+2 })
}

func checkOf(kind config.CheckType) *config.ResourceCheck {
	return &config.ResourceCheck{Type: kind, Interval: 20 * time.Millisecond, Timeout: 5 * time.Second, Fall: 1, Rise: 1}
}

func newService(t *testing.T, first checks.Result) (*fixture, *service, config.Resource) {
	s := &service{}
	s.result.Store(&first)
	return newFixture(t, s.options), s, config.Resource{Name: "svc", Agent: "service", StartTimeout: time.Minute, Check: checkOf(config.CheckFile)}
}

func TestStartWaitsForCheck(t *testing.T) {
	b, s, r := newService(t, bad)
	_, done := b.begin(protocol.Operation{Action: api.Start, Resource: r})
	s.set(t, bad)
	if len(done) > 0 {
		t.Fatalf("the start has ended before its check passed: %+v", <-done)
	}
	s.set(t, good)
	if res := <-done; res.Outcome != api.Running {
		t.Fatalf("%+v", res)
	}
	b.want(api.Running, api.Probe, r)
	b.want(api.Stopped, api.Stop, r)

	s.result.Store(&bad)
	if res := b.do(protocol.Operation{Action: api.Start, Resource: r, Timeout: time.Second}); res.Outcome != api.Unhealthy ||
		!strings.Contains(message(res), bad.Reason) {
		t.Errorf("%+v", res)
	}
	b.want(api.Stopped, api.Stop, r)

	// A service that exits need not be waited for.
	_, done = b.begin(protocol.Operation{Action: api.Start, Resource: r, Timeout: time.Hour})
	s.set(t, bad)
	s.runs.Store(false)
	if res := <-done; res.Outcome != api.Failed {
		t.Errorf("%+v", res)
	}
}

// TestStartWithFailingCheck: the service keeps running, and the next daemon does not take its check for passed.
func TestStartWithFailingCheck(t *testing.T) {
	b, s, r := newService(t, bad)
	start := protocol.Operation{Action: api.Start, Resource: r, Timeout: time.Hour, CheckWait: 50 * time.Millisecond}
	if res := b.do(start); res.Outcome != api.Unhealthy || !s.runs.Load() {
		t.Fatalf("%+v", res)
	}
	b.Close()
	b.Manager = b.manager(s.options)
	defer b.Close()
	b.want(api.Running, api.Probe, r)
	monitor := protocol.Operation{Action: api.Monitor, Resource: r, CheckFailing: true}
	if res := b.do(monitor); res.Outcome != api.Unhealthy {
		t.Errorf("%+v", res)
	}
	s.set(t, good)
	if res := b.do(monitor); res.Outcome != api.Running {
		t.Errorf("%+v", res)
	}

	// A good start says how long the check took to pass.
	b.want(api.Stopped, api.Stop, r)
	if res := b.do(protocol.Operation{Action: api.Start, Resource: r}); res.Outcome != api.Running || res.Warmup <= 0 {
		t.Errorf("%+v", res)
	}
}

// TestCheckNeverDecidesPresence: only the agent says whether a resource is here.
func TestCheckNeverDecidesPresence(t *testing.T) {
	b, s, r := newService(t, good) // as if another machine answered
	b.want(api.Stopped, api.Probe, r)
	b.want(api.Stopped, api.Monitor, r)
	b.want(api.Running, api.Start, r)
	s.set(t, bad)
	b.want(api.Unhealthy, api.Monitor, r)
	b.want(api.Running, api.Probe, r)

	// After a probe, as in a new daemon, a monitor starts the check.
	b.do(protocol.Operation{Action: api.Monitor, Resource: r})
	s.set(t, bad)
	b.want(api.Unhealthy, api.Monitor, r)
	s.result.Store(&good)
	b.want(api.Running, api.Monitor, r) // a failure that was reported is not repeated without a new probe

	b.want(api.Stopped, api.Stop, r)
	before := s.probes.Load()
	time.Sleep(5 * r.Check.Interval)
	if s.probes.Load() != before {
		t.Error("a stopped resource is still checked")
	}
}

// TestStartCutOffBeforeCheck: the next daemon does not take such a start for complete.
func TestStartCutOffBeforeCheck(t *testing.T) {
	b, s, r := newService(t, bad)
	b.begin(protocol.Operation{Action: api.Start, Resource: r})
	s.set(t, bad)
	b.Close()
	b.Manager = b.manager(s.options)
	defer b.Close()
	b.want(api.Failed, api.Probe, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Stopped, api.Probe, r)
}

func TestCheckOfResourceWithoutStatus(t *testing.T) {
	b, s, r := newService(t, good)
	monitor := protocol.Operation{Action: api.Monitor, Resource: r, NoStatus: true}
	if res := b.do(monitor); res.Outcome != api.Unmonitored {
		t.Errorf("%+v", res)
	}
	s.set(t, bad)
	if res := b.do(monitor); res.Outcome != api.Failed {
		t.Errorf("%+v", res)
	}
	monitor.Resource.Check = nil
	if res := b.do(monitor); res.Outcome != api.Unmonitored {
		t.Errorf("after the check was removed: %+v", res)
	}
}

func TestCheckAfterRestartByHand(t *testing.T) {
	b, s, r := newService(t, good)
	b.want(api.Running, api.Start, r)
	s.set(t, bad)
	s.restarted.Store(new(time.Now()))
	b.want(api.Restarting, api.Monitor, r)
	short := r
	short.StartTimeout = time.Millisecond
	b.want(api.Unhealthy, api.Monitor, short)

	// Once the check has passed, the restart excuses nothing.
	s.set(t, good)
	b.want(api.Running, api.Monitor, r)
	s.set(t, bad)
	b.want(api.Unhealthy, api.Monitor, r)
}

func TestCheckThatCannotBegin(t *testing.T) {
	b, s, r := newService(t, good)
	b.want(api.Running, api.Start, r)
	s.set(t, checks.Result{Unable: true, Reason: syscall.EMFILE.Error()})
	b.want(api.Soft, api.Monitor, r)
	s.set(t, good)
	b.want(api.Running, api.Monitor, r)
}

// TestCheckThatLacksAFile: no failover counts on such a node, and a service that runs there is left alone.
func TestCheckThatLacksAFile(t *testing.T) {
	b, s, r := newService(t, good)
	script := r
	script.Check = checkOf(config.CheckExec)
	script.Check.Command = []string{"/usr/local/bin/no-such-check"}
	if why := b.MissingPrerequisite(t.Context(), config.Group{Resources: []config.Resource{script}}); !strings.Contains(why, "no-such-check") {
		t.Errorf("the node lacks %q", why)
	}

	r.Check.PasswordFile, r.Check.Rise = filepath.Join(b.dir, "password"), 3
	if err := os.WriteFile(r.Check.PasswordFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if why := b.MissingPrerequisite(t.Context(), config.Group{Resources: []config.Resource{r}}); why != "" {
		t.Errorf("the node lacks %q", why)
	}
	b.want(api.Running, api.Start, r)
	os.Remove(r.Check.PasswordFile)
	s.set(t, bad)
	b.want(api.Soft, api.Monitor, r)
	if err := os.WriteFile(r.Check.PasswordFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.result.Store(&good)
	b.want(api.Running, api.Monitor, r)
}

// TestCheckFindsItsService: a service may listen on its group's address, or only on 127.0.0.1.
func TestCheckFindsItsService(t *testing.T) {
	namespace.Need(t)
	namespace.Configure(t, "lo", nil)
	for _, c := range []struct {
		listens, address string
		passes           bool
	}{
		{"127.0.0.7", "127.0.0.7", true},
		{"127.0.0.1", "127.0.0.7", true},
		{"127.0.0.1", "192.0.2.7", true}, // the address was not found on this node
		{"127.0.0.8", "127.0.0.7", false},
	} {
		l, err := net.Listen("tcp", c.listens+":0")
		if err != nil {
			t.Fatal(err)
		}
		b, _, r := newService(t, good)
		r.Check = checkOf(config.CheckTCP)
		r.Check.Port = l.Addr().(*net.TCPAddr).Port
		earlier := []config.Resource{{Agent: "IPaddr2", Args: []string{c.address}}}
		if err := b.TestCheck(t.Context(), protocol.Operation{Action: api.Monitor, Resource: r, Earlier: earlier}); (err == nil) != c.passes {
			t.Errorf("%+v: %v", c, err)
		}
		l.Close()
	}
}

// TestHungCommand: a command check notices a failure by itself, and a stopped process does not delay the stop.
func TestHungCommand(t *testing.T) {
	machine.Require(t, machine.SecondUser) // a check changes its user
	b := newFixture(t)
	r := b.command("command", "trap 'touch DIR/clean; exit' TERM; echo $$ >> DIR/pids; while :; do sleep 0.1; done")
	r.StopTimeout = 20 * time.Second
	r.Check = checkOf(config.CheckExec)
	r.Check.Command, r.Check.User = []string{"/bin/sh", "-c", "test -s " + filepath.Join(b.dir, "pids")}, "root"
	b.want(api.Running, api.Start, r)
	<-b.suspects // it has passed
	syscall.Kill(b.pid("pids"), syscall.SIGSTOP)
	os.Remove(filepath.Join(b.dir, "pids"))
	until(t, 10*time.Second, "a failed monitor", func() bool {
		<-b.suspects
		return b.do(protocol.Operation{Action: api.Monitor, Resource: r}).Outcome == api.Unhealthy
	})
	b.want(api.Stopped, api.Stop, r)
	if _, err := os.Stat(filepath.Join(b.dir, "clean")); err != nil {
		t.Error("it was killed instead of handling SIGTERM")
	}
}

// A local address would also be the source, and no ping leaves the machine from 127.0.0.1.
func TestPingOfOtherHostsIsNotLocal(t *testing.T) {
	ping := config.HealthCheck{Type: config.CheckPing, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
	target := resources.CheckTarget(protocol.Operation{Resource: config.Resource{Check: &config.ResourceCheck{HealthCheck: ping}}})
	if len(target.Local) > 0 {
		t.Errorf("it probes %v", target.Local)
	}
}
