package checks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/config"
)

// fixture simulates servers that are probed in fake time.
type fixture struct {
	mu      sync.Mutex
	began   time.Time
	play    func(ctx context.Context, server netip.AddrPort, n int) Result // result of the n-th full probe
	probes  map[netip.AddrPort][]time.Duration                             // start times of full probes
	now     int                                                            // probes running
	most    int
	overlap bool
	under   map[netip.AddrPort]bool
	changes []string
	slow    time.Duration // how long Changed takes
}

func newFixture(play func(ctx context.Context, server netip.AddrPort, n int) Result) *fixture {
	return &fixture{
		began: time.Now(), play: play, probes: map[netip.AddrPort][]time.Duration{},
		under: map[netip.AddrPort]bool{},
	}
}

func (s *fixture) prepare(t Target, _ Options) (Probe, error) {
	return ProbeFunc(func(ctx context.Context) Result {
		s.mu.Lock()
		s.overlap = s.overlap || s.under[t.Server]
		s.under[t.Server] = true
		n := len(s.probes[t.Server])
		s.probes[t.Server] = append(s.probes[t.Server], time.Since(s.began))
		s.now++
		s.most = max(s.most, s.now)
		s.mu.Unlock()
		v := s.play(ctx, t.Server, n)
		s.mu.Lock()
		s.now--
		s.under[t.Server] = false
		s.mu.Unlock()
		return v
	}), nil
}

func (s *fixture) changed(key string, h Health) {
	time.Sleep(s.slow)
	s.mu.Lock()
	defer s.mu.Unlock()
	word := "down"
	if h.Up {
		word = "up"
	}
	if h.Weight != NoWeight {
		word += fmt.Sprintf(" weight %d", h.Weight)
	}
	s.changes = append(s.changes, fmt.Sprintf("%s %s", time.Since(s.began), word))
}

func (s *fixture) engine(o Options) *Engine {
	o.Changed = s.changed
	return newEngine(o, s.prepare)
}

// pass advances fake time and waits until all goroutines are idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// aCheck returns a default check for the fixture, modified by change.
func aCheck(change func(*config.HealthCheck)) config.HealthCheck {
	c := config.HealthCheck{Type: config.CheckSMTP, Interval: 2 * time.Second, Timeout: 3 * time.Second, Fall: 1, Rise: 1}
	if change != nil {
		change(&c)
	}
	return c
}

func aTarget(n int, c config.HealthCheck) Target {
	return Target{Server: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(n / 250), byte(n % 250)}), 25), Check: c}
}

func targetsOf(n int, c config.HealthCheck) []Target {
	var targets []Target
	for i := range n {
		targets = append(targets, aTarget(i, c))
	}
	return targets
}

// results plays a script for one server: + passes, - fails. The last result repeats.
func results(script string) func(context.Context, netip.AddrPort, int) Result {
	return func(_ context.Context, _ netip.AddrPort, n int) Result {
		if script[min(n, len(script)-1)] == '+' {
			return passed()
		}
		return failed("refused")
	}
}

func TestStates(t *testing.T) {
	for _, test := range []struct {
		name, script string
		check        func(*config.HealthCheck)
		changes      []string
	}{
		{"up at the first success, down at the first failure", "+-+", nil, []string{"0s up", "2s down", "4s up"}},
		{"an initial down is reported", "-", nil, []string{"0s down"}},
		{"fall", "+--+---+", func(c *config.HealthCheck) { c.Fall = 3 }, []string{"0s up", "12s down", "14s up"}},
		{"fall applies to a new target", "--+", func(c *config.HealthCheck) { c.Fall = 3 }, []string{"4s up"}},
		{"rise", "-++-+++-", func(c *config.HealthCheck) { c.Rise = 3 }, []string{"0s down", "12s up", "14s down"}},
		{"a failed probe is retried, then counts", "+---+",
			func(c *config.HealthCheck) { c.Retry, c.RetryDelay = 2, 100*time.Millisecond }, []string{"0s up", "2.2s down", "4s up"}},
		{"a successful retry cancels the failure", "+-+--+--+",
			func(c *config.HealthCheck) { c.Retry, c.RetryDelay = 2, 100*time.Millisecond }, []string{"0s up"}},
		{"no retries for a server that is down", "--+",
			func(c *config.HealthCheck) { c.Retry, c.RetryDelay = 5, 100*time.Millisecond }, []string{"0s down", "4s up"}},
		{"retries and fall", "+----+", func(c *config.HealthCheck) { c.Fall, c.Retry, c.RetryDelay = 2, 1, 300*time.Millisecond },
			[]string{"0s up", "4.3s down", "6s up"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFixture(results(test.script))
				e := s.engine(Options{})
				defer e.Close()
				target := aTarget(1, aCheck(test.check))
				if _, known := e.Health(target.Key()); known {
					t.Error("a target is known before it is set")
				}
				s.mu.Lock() // the first probe waits
				e.Set([]Target{target})
				h, known := e.Health(target.Key())
				s.mu.Unlock()
				if !known || h.Up || h.Known || h.Weight != NoWeight {
					t.Errorf("before its first probe: %+v, %v", h, known)
				}
				pass(15 * time.Second)
				if !slices.Equal(s.changes, test.changes) {
					t.Errorf("%v, want %v", s.changes, test.changes)
				}
				h, _ = e.Health(target.Key())
				if last := test.changes[len(test.changes)-1]; !h.Known || h.Up != strings.HasSuffix(last, "up") {
					t.Errorf("%+v after %q", h, last)
				}
			})
		})
	}
}

func TestHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(_ context.Context, _ netip.AddrPort, n int) Result {
			time.Sleep(time.Duration(n+1) * 10 * time.Millisecond)
			switch n {
			case 0, 3:
				return passed()
			}
			return failed("the %d. failure", n)
		})
		e := s.engine(Options{})
		defer e.Close()
		target := aTarget(1, aCheck(func(c *config.HealthCheck) { c.Fall = 2 }))
		e.Set([]Target{target})
		up := s.began.Add(10 * time.Millisecond)
		down := s.began.Add(4*time.Second + 30*time.Millisecond)
		back := s.began.Add(6*time.Second + 40*time.Millisecond)
		for _, want := range []Health{
			{Known: true, Up: true, Since: up, Passed: s.began, Weight: NoWeight, Probes: 1},
			{Known: true, Up: true, Since: up, Passed: s.began, Weight: NoWeight, Probes: 2, Reason: "the 1. failure"},
			{Known: true, Since: down, Passed: s.began, Weight: NoWeight, Probes: 3, Reason: "the 2. failure"},
			{Known: true, Up: true, Since: back, Passed: s.began.Add(6 * time.Second), Weight: NoWeight, Probes: 4},
		} {
			want.Cause = want.Reason
			pass(time.Second)
			if h, _ := e.Health(target.Key()); h != want {
				t.Errorf("%+v, want %+v", h, want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestScheduleIsFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(_ context.Context, _ netip.AddrPort, n int) Result {
			time.Sleep(time.Duration(n%4) * 900 * time.Millisecond) // 0, 0.9, 1.8, 2.7 s
			return passed()
		})
		e := s.engine(Options{})
		defer e.Close()
		e.Set([]Target{aTarget(1, aCheck(nil))})
		pass(20*time.Second + time.Millisecond)
		want := []time.Duration{0, 2, 4, 6, 10, 12, 14, 16, 20}
		got := s.probes[aTarget(1, aCheck(nil)).Server]
		for i := range want {
			want[i] *= time.Second
		}
		if !slices.Equal(got, want) || s.overlap {
			t.Errorf("probed at %v, want %v (the probes at 8 s and 18 s are skipped); overlapping: %v", got, want, s.overlap)
		}
	})
}

// If the timeout equals the interval, a hanging server is down after Fall intervals. No
// probe is skipped on the way.
func TestHangingServerLosesNoInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(ctx context.Context, _ netip.AddrPort, n int) Result {
			if n < 2 {
				return passed()
			}
			<-ctx.Done()
			return failed("timed out")
		})
		e := s.engine(Options{})
		defer e.Close()
		target := aTarget(1, aCheck(func(c *config.HealthCheck) { c.Interval, c.Timeout, c.Fall = time.Second, time.Second, 3 }))
		e.Set([]Target{target})
		pass(10 * time.Second)
		if want := []string{"0s up", "5s down"}; !slices.Equal(s.changes, want) {
			t.Errorf("changes %q, want %q", s.changes, want)
		}
		// Once the server is down, a probe that times out skips the next slot.
		want := []time.Duration{0, 1, 2, 3, 4, 6, 8, 10}
		for i := range want {
			want[i] *= time.Second
		}
		if got := s.probes[target.Server]; !slices.Equal(got, want) {
			t.Errorf("probed at %v, want %v", got, want)
		}
	})
}

func TestSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, interval = 2000, 5 * time.Second
		s := newFixture(results("+"))
		e := s.engine(Options{})
		defer e.Close()
		e.Set(targetsOf(count, aCheck(func(c *config.HealthCheck) { c.Interval = interval })))
		pass(6 * interval)
		beats := make([]int, 6*interval/(100*time.Millisecond))
		for server, times := range s.probes {
			if times[0] > firstProbeWithin {
				t.Fatalf("%s was first probed after %s", server, times[0])
			}
			for i, at := range times {
				if at < time.Duration(len(beats))*100*time.Millisecond {
					beats[at/(100*time.Millisecond)]++
				}
				if i > 0 && at-times[i-1] > interval {
					t.Fatalf("%s was not probed for %s", server, at-times[i-1])
				}
				if i > 1 && at-times[i-1] != interval {
					t.Fatalf("%s was probed at %v: not every %s", server, times, interval)
				}
			}
		}
		fair := count / int(interval/(100*time.Millisecond))
		for i, n := range beats[interval/(100*time.Millisecond):] {
			if n < fair-3 || n > fair+3 {
				t.Errorf("%d probes in tenth %d of a second after the first interval, %d would be even", n, i, fair)
			}
		}
	})
}

func TestConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st state
		c := aCheck(func(c *config.HealthCheck) { c.Connects, c.Fall = 3, 2 })
		now := time.Now()
		var word []byte
		for _, ok := range "++++++---+++++" {
			d := st.nextDepth(c)
			kind := byte('W')
			if d == connectOnly {
				kind = 'c'
			}
			word = append(word, kind)
			v := passed()
			if ok == '-' {
				v = failed("no")
			}
			st.record(v, d, c, now, 0)
		}
		// One full probe (W), then three connect-only probes (c). After a failure, all
		// probes are full until one passes.
		if want := "WcccWccWWWcccW"; string(word) != want {
			t.Errorf("%s, want %s", word, want)
		}
	})
}

// A probe only connects where the full probe would make the same connection.
func TestConnectsNeedAConnectionToTheServer(t *testing.T) {
	for _, c := range []struct {
		check config.HealthCheck
		want  depth
	}{
		{config.HealthCheck{Type: config.CheckLDAPS}, connectOnly},
		{config.HealthCheck{Type: config.CheckSIP, Send: "tcp"}, connectOnly},
		{config.HealthCheck{Type: config.CheckSIP}, fullProbe},
		{config.HealthCheck{Type: config.CheckDNS}, fullProbe},
		{config.HealthCheck{Type: config.CheckRadius}, fullProbe},
		{config.HealthCheck{Type: config.CheckHTTP, Proxy: "10.0.0.8:3128"}, fullProbe},
	} {
		c.check.Connects = 3
		var st state
		st.record(passed(), fullProbe, c.check, time.Now(), 0)
		if got := st.nextDepth(c.check); got != c.want {
			t.Errorf("%+v: the depth is %d, want %d", c.check, got, c.want)
		}
	}
}

func TestConnectsUseTheSimpleProbe(t *testing.T) {
	l := listen(t, func(net.Conn) {})
	whole := 0
	third := make(chan struct{})
	e := newEngine(Options{}, func(Target, Options) (Probe, error) {
		return ProbeFunc(func(ctx context.Context) Result {
			if whole++; whole == 3 {
				close(third)
				<-ctx.Done() // so that the counters stand still
			}
			return passed()
		}), nil
	})
	defer e.Close()
	e.Set([]Target{{Server: l, Check: aCheck(func(c *config.HealthCheck) { c.Interval, c.Timeout, c.Connects = 10*time.Millisecond, time.Hour, 4 })}})
	<-third
	if s := e.Stats(); s.Probes != 11 || s.Failed != 0 {
		t.Errorf("the third full probe is probe %d (%d failed), want 11", s.Probes, s.Failed)
	}
}

func TestSetKeepsWhatStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(results("+"))
		e := s.engine(Options{})
		defer e.Close()
		all := targetsOf(20, aCheck(nil))
		e.Set(all)
		pass(5 * time.Second)
		kept, gone := all[7], all[8]
		before, _ := e.Health(kept.Key())
		e.Set(append([]Target{aTarget(100, aCheck(nil))}, kept, kept))
		if h, _ := e.Health(kept.Key()); h != before || !h.Up {
			t.Errorf("the health of the kept target is %+v, was %+v", h, before)
		}
		if _, known := e.Health(gone.Key()); known {
			t.Error("the removed target is still known")
		}
		s.mu.Lock() // the new target's probe may be running
		n := len(s.probes[gone.Server])
		s.mu.Unlock()
		pass(10 * time.Second)
		if len(s.probes[gone.Server]) != n {
			t.Error("the removed target is still probed")
		}
		times := s.probes[kept.Server]
		for i := 2; i < len(times); i++ {
			if times[i]-times[i-1] != 2*time.Second {
				t.Errorf("the kept target was probed at %v", times)
			}
		}
		if len(times) != 8 && len(times) != 9 {
			t.Errorf("the kept target was probed %d times in 15 s", len(times))
		}
		if got := e.Stats().Targets; got != 2 {
			t.Errorf("%d targets, want 2", got)
		}
	})
}

// Removing a target cancels its running probe, and the result is not reported.
func TestSetEndsProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := time.Duration(0)
		var s *fixture
		s = newFixture(func(ctx context.Context, _ netip.AddrPort, _ int) Result {
			<-ctx.Done()
			ended = time.Since(s.began)
			return failed("ended")
		})
		e := s.engine(Options{})
		defer e.Close()
		e.Set(targetsOf(1, aCheck(nil)))
		pass(time.Second)
		e.Set(nil)
		pass(10 * time.Second)
		if ended != time.Second || len(s.changes) > 0 {
			t.Errorf("the probe ended after %s, reported: %v", ended, s.changes)
		}
	})
}

// A server keeps its health if only the timing of its check changes.
func TestSetInherits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(results("+"))
		e := s.engine(Options{})
		defer e.Close()
		e.Set(targetsOf(1, aCheck(nil)))
		pass(time.Second)
		other := aTarget(0, aCheck(func(c *config.HealthCheck) { c.Interval, c.Fall, c.Retry = 7*time.Second, 5, 2 }))
		e.Set([]Target{other})
		if h, _ := e.Health(other.Key()); !h.Up || !h.Known {
			t.Errorf("after a change of timing the health is %+v, want up", h)
		}
		asked := aTarget(0, aCheck(func(c *config.HealthCheck) { c.Expect = "something else" }))
		e.Set([]Target{asked})
		if h, _ := e.Health(asked.Key()); h.Up || h.Known {
			t.Errorf("after a change of Expect the health is %+v, want no result", h)
		}
	})
}

func TestAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(ctx context.Context, _ netip.AddrPort, _ int) Result {
			<-ctx.Done()
			return failed("timed out")
		})
		e := s.engine(Options{MaxConcurrent: 4})
		defer e.Close()
		targets := targetsOf(20, aCheck(nil))
		e.Set(targets)
		pass(2 * time.Second)
		if st := e.Stats(); st.Running != 4 || st.Waiting != 16 {
			t.Errorf("%d probes under way and %d waiting, want 4 and 16", st.Running, st.Waiting)
		}
		e.Set(targets[10:]) // removes some waiting targets
		pass(18 * time.Second)
		if s.most != 4 || s.overlap {
			t.Errorf("%d probes were under way at once, want 4", s.most)
		}
		for _, target := range targets[10:] {
			if h, _ := e.Health(target.Key()); !h.Known || h.Up || h.Probes == 0 {
				t.Errorf("%s was not probed and marked down: %+v", target.Server, h)
			}
		}
	})
}

// Hanging exec checks delay only other exec checks.
func TestProgramsHaveTheirOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(ctx context.Context, server netip.AddrPort, _ int) Result {
			if server.Addr().As4()[3] < 10 {
				<-ctx.Done()
				return failed("late")
			}
			return passed()
		})
		e := s.engine(Options{MaxConcurrent: 1, MaxConcurrentPrograms: 1})
		defer e.Close()
		targets := targetsOf(20, aCheck(nil))
		for i := range 10 {
			targets[i].Check.Type, targets[i].Check.Command = config.CheckExec, []string{"/bin/true"}
		}
		e.Set(targets)
		pass(2 * time.Second)
		for _, target := range targets[10:] {
			if h, _ := e.Health(target.Key()); !h.Up {
				t.Errorf("%s was held up: %+v", target.Server, h)
			}
		}
		if s.most != 2 {
			t.Errorf("%d probes at once, want one of each lane", s.most)
		}
	})
}

// A slow Changed callback delays only the probes of the server that changed.
func TestChangedIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(_ context.Context, server netip.AddrPort, n int) Result {
			if server.Addr().As4()[3] == 0 && n%2 == 1 {
				return failed("every other time")
			}
			return passed()
		})
		s.slow = 3 * time.Second
		e := s.engine(Options{})
		defer e.Close()
		flaps, steady := aTarget(0, aCheck(nil)), aTarget(1, aCheck(nil))
		e.Set([]Target{flaps, steady})
		pass(30 * time.Second)
		s.mu.Lock() // Changed may be running
		defer s.mu.Unlock()
		if n := len(s.probes[steady.Server]); n < 13 {
			t.Errorf("the steady server was probed %d times", n)
		}
		// Every change is reported, in order.
		var words []string
		for i, c := range s.changes {
			if strings.HasSuffix(c, "down") || i < 2 || strings.HasSuffix(s.changes[i-1], "down") {
				words = append(words, c)
			}
		}
		if len(words) != len(s.changes) || len(words) < 7 {
			t.Errorf("reported %v", s.changes)
		}
	})
}

func TestChangedMaySet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e *Engine
		s := newFixture(results("+"))
		calls := 0
		e = newEngine(Options{Changed: func(key string, h Health) {
			calls++
			if known, _ := e.Health(key); known != h {
				t.Errorf("reported %+v, Health returns %+v", h, known)
			}
			e.Set(nil)
			e.Retry(key)
		}}, s.prepare)
		defer e.Close()
		e.Set(targetsOf(5, aCheck(nil)))
		pass(time.Minute)
		if calls != 1 || e.Stats().Targets != 0 {
			t.Errorf("reported %d times, %d targets left", calls, e.Stats().Targets)
		}
	})
}

func TestWeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		weights := []int{NoWeight, 5, 5, 0, NoWeight}
		s := newFixture(func(_ context.Context, _ netip.AddrPort, n int) Result {
			return Result{OK: true, Weight: weights[min(n, len(weights)-1)]}
		})
		e := s.engine(Options{})
		defer e.Close()
		e.Set(targetsOf(1, aCheck(nil)))
		pass(15 * time.Second)
		if want := []string{"0s up", "2s up weight 5", "6s up weight 0", "8s up"}; !slices.Equal(s.changes, want) {
			t.Errorf("%v, want %v", s.changes, want)
		}
	})
}

func TestRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(_ context.Context, _ netip.AddrPort, n int) Result {
			if n == 2 {
				time.Sleep(500 * time.Millisecond)
			}
			return passed()
		})
		e := s.engine(Options{})
		defer e.Close()
		target := aTarget(1, aCheck(func(c *config.HealthCheck) { c.Interval = 10 * time.Second }))
		e.Set([]Target{target})
		pass(3 * time.Second)
		if !e.Retry(target.Key()) || e.Retry("nobody") {
			t.Error("Retry must return true for a known target and false for an unknown one")
		}
		pass(7*time.Second + 100*time.Millisecond)
		e.Retry(target.Key()) // during a probe
		pass(12 * time.Second)
		want := []time.Duration{0, 3 * time.Second, 10 * time.Second, 10500 * time.Millisecond, 20 * time.Second}
		if got := s.probes[target.Server]; !slices.Equal(got, want) {
			t.Errorf("probed at %v, want %v", got, want)
		}
	})
}

// With Eager, a new target gets its first state quickly, then follows the normal schedule.
func TestEager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(_ context.Context, server netip.AddrPort, n int) Result {
			switch {
			case server.Addr().As4()[3] == 1 && n < 4:
				return failed("connection refused")
			case n == 0:
				time.Sleep(100 * time.Millisecond)
			}
			return Result{OK: true, Reason: "well", Weight: NoWeight}
		})
		e := s.engine(Options{Eager: true})
		defer e.Close()
		check := aCheck(func(c *config.HealthCheck) { c.Interval, c.Fall, c.Rise = 10*time.Second, 4, 2 })
		targets := targetsOf(3, check)
		e.Set(targets)
		pass(time.Minute)
		slices.Sort(s.changes)
		if want := []string{"100ms up", "100ms up", "16.180339887s up", "750ms down"}; !slices.Equal(s.changes, want) {
			t.Errorf("changes %q, want %q", s.changes, want)
		}
		if h, _ := e.Health(targets[0].Key()); h.Detail != "well" || h.Reason != "" {
			t.Errorf("%+v", h)
		}
	})
}

func TestProbePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(context.Context, netip.AddrPort, int) Result { panic("index out of range") })
		e := s.engine(Options{})
		defer e.Close()
		target := aTarget(1, aCheck(nil))
		e.Set([]Target{target})
		pass(time.Second)
		if h, _ := e.Health(target.Key()); !h.Known || h.Up || !strings.Contains(h.Reason, "index out of range") {
			t.Errorf("%+v", h)
		}
	})
}

func TestPrepareFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		e := newEngine(Options{}, func(Target, Options) (Probe, error) {
			if tries++; tries < 3 {
				return nil, errors.New("ca.pem cannot be read")
			}
			return ProbeFunc(func(context.Context) Result { return passed() }), nil
		})
		defer e.Close()
		target := aTarget(1, aCheck(nil))
		e.Set([]Target{target})
		pass(time.Second)
		if h, _ := e.Health(target.Key()); !h.Known || h.Up || !strings.Contains(h.Reason, "ca.pem cannot be read") {
			t.Errorf("%+v", h)
		}
		pass(10 * time.Second)
		if h, _ := e.Health(target.Key()); !h.Up || tries != 3 {
			t.Errorf("%+v after %d tries", h, tries)
		}
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(func(ctx context.Context, _ netip.AddrPort, _ int) Result {
			<-ctx.Done()
			return failed("ended")
		})
		e := s.engine(Options{MaxConcurrent: 3})
		e.Set(targetsOf(10, aCheck(nil)))
		pass(time.Second)
		e.Close()
		if since := time.Since(s.began); since != time.Second || s.now != 0 {
			t.Errorf("Close took until %s, %d probes are under way", since, s.now)
		}
		e.Close()
		e.Set(targetsOf(10, aCheck(nil)))
		if got := e.Stats(); got.Targets != 0 || got.Running != 0 || got.Waiting != 0 || len(s.changes) > 0 {
			t.Errorf("after Close: %+v, %v", got, s.changes)
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.targets) != 0 {
			t.Error("a closed engine takes targets")
		}
	})
}
