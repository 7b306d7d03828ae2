package director

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/ipvs/ipvstest"
	"haven/agents/ipvs/director/status"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/network"
	"haven/problem"
)

// fixture is one node's directors on a table in memory, with servers whose health
// the test decides.
type fixture struct {
	*Directors
	t      *testing.T
	kernel *ipvstest.Kernel
	dir    string

	mu      sync.Mutex
	health  map[string]checks.Health // by server
	targets map[string]string        // key → server
	present map[netip.Addr]bool
	events  []Event
	ran     []string
	delays  int
	settles int
	stop    func()
}

func newFixture(t *testing.T) *fixture {
	s := &fixture{t: t, kernel: &ipvstest.Kernel{}, dir: t.TempDir(), health: map[string]checks.Health{}, present: map[netip.Addr]bool{}}
	s.boot()
	return s
}

// boot starts a daemon on the table and run directory that the previous daemon left.
func (s *fixture) boot() {
	s.targets = map[string]string{}
	d, err := New(Options{
		Table: ipvs.New(s.kernel), Checker: s, Dir: s.dir,
		Notify: func(e Event) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.events = append(s.events, e)
		},
		Run: func(_ context.Context, argv []string) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.ran = append(s.ran, strings.Join(argv, " "))
			return nil
		},
		Interface: func() (string, error) { return "eth0", nil },
		Tune:      func() { s.settles++ },
		Present: func() (func(netip.Addr) bool, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			found := map[netip.Addr]bool{}
			for a := range s.present {
				found[a] = true
			}
			return func(a netip.Addr) bool { return found[a] }, nil
		},
		DelayConnections: func() (func(), error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.delays++
			return func() { s.mu.Lock(); s.delays--; s.mu.Unlock() }, nil
		},
		Open: func(path string) (File, error) {
			text, err := os.ReadFile(path)
			if err != nil {
				return File{}, err
			}
			if strings.Contains(string(text), "wrong") {
				place := problem.Place{File: path, Line: 2, Excerpt: "wrong", Column: 1}
				return File{}, problem.List{{Place: place, Headline: "wrong", Fix: "right, so:\nright"}, {Place: place, Headline: "also wrong"}}
			}
			return File{Directors: []config.Director{pair("10.0.0.100:80", strings.Fields(string(text))...)},
				Autoreload: true, MaintenanceDir: filepath.Join(filepath.Dir(path), "maintenance"),
				InMaintenance: func(_ config.Director, s config.RealServer, files []string) bool {
					return slices.Contains(files, s.Address.Addr().String())
				}}, nil
		},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.Directors = d
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); d.Run(ctx) }()
	s.stop = func() { cancel(); <-done; synctest.Wait() }
}

func (s *fixture) Set(targets []checks.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range targets {
		s.targets[t.Key()] = t.Server.String()
	}
}

func (s *fixture) Health(key string) (checks.Health, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h, ok := s.health[s.targets[key]]
	return h, ok
}

// is sets the health of servers and waits for the directors to react.
func (s *fixture) is(up bool, servers ...string) {
	s.mu.Lock()
	for _, x := range servers {
		h := checks.Health{Known: true, Up: up, Weight: -1}
		if !up {
			h.Reason = "connection refused"
			h.Cause = h.Reason
		}
		s.health[x] = h
	}
	s.mu.Unlock()
	s.Changed()
	synctest.Wait()
}

func (s *fixture) has(addresses ...string) {
	s.mu.Lock()
	s.present = map[netip.Addr]bool{}
	for _, a := range addresses {
		s.present[netip.MustParseAddr(a)] = true
	}
	s.mu.Unlock()
}

// delaying reports whether new connections are made to wait.
func (s *fixture) delaying() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.delays > 0
}

// table returns the kernel's table, one line per service: "tcp 10.0.0.100:80 21:1 22:0".
func (s *fixture) table() string {
	var lines []string
	for _, x := range s.kernel.Services() {
		line := x.Virtual.String()
		servers := slices.Clone(x.Servers)
		slices.SortFunc(servers, func(a, b ipvs.Server) int { return a.Address.Compare(b.Address) })
		for _, r := range servers {
			a := r.Address.Addr().String()
			line += fmt.Sprintf(" %s:%d", a[strings.LastIndexAny(a, ".:")+1:], r.Weight)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (s *fixture) want(table string) {
	s.t.Helper()
	if got := s.table(); got != table {
		s.t.Fatalf("the table is\n%s\nwant\n%s", got, table)
	}
}

func (s *fixture) start() {
	s.t.Helper()
	if _, err := s.Start(s.t.Context(), idOf("web", "ipvs")); err != nil {
		s.t.Fatal(err)
	}
}

// kinds returns the kinds of the events reported while active, and clears all events.
func (s *fixture) kinds() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kinds []string
	for _, e := range s.events {
		if e.Active {
			kinds = append(kinds, string(e.Kind))
		}
	}
	s.events = nil
	return strings.Join(kinds, " ")
}

// pair is a director of servers with check type tcp: pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22*2").
func pair(virtual string, servers ...string) config.Director {
	d := config.Director{
		Name: "www", Virtual: []config.Virtual{{Protocol: "tcp", Address: netip.MustParseAddrPort(virtual)}}, Scheduler: "rr", Quorum: 1,
		Check: config.HealthCheck{Type: config.CheckTCP, Interval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1},
	}
	for _, x := range servers {
		address, weight, weighed := strings.Cut(x, "*")
		r := config.RealServer{Address: netip.AddrPortFrom(netip.MustParseAddr(address), 0), Forward: config.ForwardRoute, Weight: 1}
		if weighed {
			_, _ = fmt.Sscan(weight, &r.Weight)
		}
		d.Servers = append(d.Servers, r)
	}
	return d
}

func web(d config.Director) []Unit {
	return []Unit{{Group: "web", Resource: "ipvs", Directors: []config.Director{d}}}
}

const a, b, sorry = "10.0.0.21:80", "10.0.0.22:80", "10.0.0.77:80"

// play runs a scenario in fake time.
func play(t *testing.T, story func(t *testing.T, s *fixture)) {
	_, _ = network.Current() // its reader waits for the kernel, which would stop fake time
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t)
		defer func() { s.stop() }()
		story(t, s)
	})
}

func TestOnlyProvenServersComeIntoTheTable(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22*2")))
		synctest.Wait()
		s.want("") // a standby has no table
		s.start()
		s.want("tcp 10.0.0.100:80")
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:1")
		s.is(true, b)
		s.want("tcp 10.0.0.100:80 21:1 22:2")
		s.is(false, a)
		s.want("tcp 10.0.0.100:80 22:2")
		if got := s.kinds(); got != "server-up server-up server-down" {
			t.Fatal(got)
		}
	})
}

func TestTimeoutsAreSetWithTheTable(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Timeouts = config.IdleTimeouts{TCP: time.Hour}
		s.Configure(web(d))
		s.start()
		if got := s.kernel.Timeouts(); got != d.Timeouts {
			t.Fatal(got)
		}
	})
}

func TestStandbyKnowsTheServersBeforeItTakesOver(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a)
		s.is(false, b)
		if got := s.kinds(); got != "" {
			t.Fatal("a standby reported events: ", got)
		}
		s.start()
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

// A standby has no table, so it must not report its fallback as in use.
func TestStandbyDoesNotUseItsFallback(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Fallback = &config.RealServer{Address: netip.MustParseAddrPort("10.0.0.77:0"), Forward: config.ForwardRoute, Weight: 1}
		s.Configure(web(d))
		s.is(false, a)
		if v := s.Status()[0].Services[0]; v.FallbackInUse || !v.QuorumLost {
			t.Fatalf("on standby: %+v", v)
		}
		s.start()
		if v := s.Status()[0].Services[0]; !v.FallbackInUse {
			t.Fatalf("active: %+v", v)
		}
	})
}

func TestTableIsThereBeforeTheAddress(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.Preinstall(t.Context(), "web")
		s.want("tcp 10.0.0.100:80 21:1")
		s.Preinstall(t.Context(), "other")
		time.Sleep(preinstallTimeout + time.Second)
		synctest.Wait()
		s.want("") // the start never came
	})
}

func TestTableStaysUntilTheAddressHasGone(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1")
		if s.delays != 1 {
			t.Fatal("new connections do not wait")
		}
		s.has()
		time.Sleep(2 * lingerPollInterval)
		synctest.Wait()
		s.want("")
		if s.delays != 0 {
			t.Fatal("new connections wait for ever")
		}
	})
}

func TestTwoDirectorsOfAGroupWaitOnce(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		two := pair("10.0.0.100:443", "10.0.0.21")
		two.Name = "tls"
		s.Configure(append(web(pair("10.0.0.100:80", "10.0.0.21")), Unit{Group: "web", Resource: "ipvs-2", Directors: []config.Director{two}}))
		s.start()
		if _, err := s.Start(t.Context(), idOf("web", "ipvs-2")); err != nil {
			t.Fatal(err)
		}
		s.has("10.0.0.100")
		for _, resource := range []string{"ipvs-2", "ipvs"} {
			if err := s.Stop(t.Context(), idOf("web", resource)); err != nil {
				t.Fatal(err)
			}
			if s.delays != 1 {
				t.Fatal("new connections wait ", s.delays, " times")
			}
		}
		s.has()
		time.Sleep(2 * lingerPollInterval)
		synctest.Wait()
		s.want("")
		if s.delays != 0 {
			t.Fatal("new connections wait for ever")
		}
	})
}

// Two resources can define the same service, for example if one reads its own file. The
// first resource's definition applies until that resource stops.
func TestTheSameServiceTwice(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		other := pair("10.0.0.100:80", "10.0.0.22")
		other.Name = "old"
		s.Configure(append(web(pair("10.0.0.100:80", "10.0.0.21")), Unit{Group: "web", Resource: "ldirectord", Directors: []config.Director{other}}))
		s.is(true, a, b)
		s.start()
		reason, err := s.Start(t.Context(), idOf("web", "ldirectord"))
		if err != nil {
			t.Fatal(err)
		}
		const shadowWarning = "tcp 10.0.0.100:80 is already defined by director www of group web, " +
			"so this definition has no effect: remove one of the two"
		if reason != shadowWarning {
			t.Errorf("Start returned %q", reason)
		}
		s.want("tcp 10.0.0.100:80 21:1")
		if st := s.Status(); st[0].Error != "" || st[1].Error != shadowWarning {
			t.Errorf("troubles %q and %q", st[0].Error, st[1].Error)
		}
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lingerTimeout + time.Second)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 22:1")
		if st := s.Status(); st[1].Error != "" {
			t.Errorf("trouble %q", st[1].Error)
		}
	})
}

func TestTableLeavesThoughTheAddressStays(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lingerTimeout + time.Second)
		synctest.Wait()
		s.want("")
		if s.delays != 0 {
			t.Fatal("new connections wait for ever")
		}
	})
}

func TestFallbackServesWhileAllServersAreDown(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		d.Fallback = &config.RealServer{Address: netip.MustParseAddrPort("10.0.0.77:0"), Forward: config.ForwardRoute, Weight: 1}
		d.Hooks.Fallback = []string{"/bin/fallback"}
		s.Configure(web(d))
		s.start()
		s.want("tcp 10.0.0.100:80") // nothing is known yet: no reason to fall back
		s.is(true, a)
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 21:1")
		s.is(false, a)
		s.want("tcp 10.0.0.100:80 77:1")
		s.is(true, b)
		s.want("tcp 10.0.0.100:80 22:1")
		if got := s.kinds(); got != "server-up server-down server-down quorum-down fallback-in server-up quorum-up fallback-out" {
			t.Fatal(got)
		}
		if got := strings.Join(s.ran, "\n"); got != "/bin/fallback start 10.0.0.100:80 tcp\n/bin/fallback stop 10.0.0.100:80 tcp" {
			t.Fatal(got)
		}
	})
}

func TestFallbackServesWhenNothingIsHeardOfTheServers(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Fallback = &config.RealServer{Address: netip.MustParseAddrPort("10.0.0.77:0"), Forward: config.ForwardRoute, Weight: 1}
		s.Configure(web(d))
		s.start()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 77:1")
	})
}

func TestQuiescentServersKeepTheirConnections(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22*2")
		d.Quiescent = true
		s.Configure(web(d))
		s.is(true, a, b)
		s.start()
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 21:1 22:0")
		s.is(true, b)
		s.want("tcp 10.0.0.100:80 21:1 22:2")
	})
}

func TestQuorumWithHysteresis(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21*2", "10.0.0.22*2", "10.0.0.23*2")
		d.Quorum, d.Hysteresis = 4, 1
		d.Fallback = &config.RealServer{Address: netip.MustParseAddrPort("10.0.0.77:0"), Forward: config.ForwardRoute, Weight: 1}
		s.Configure(web(d))
		s.is(true, a, b, "10.0.0.23:80")
		s.start()
		s.is(false, a)
		s.want("tcp 10.0.0.100:80 22:2 23:2") // 4 of 4
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 77:1") // 2 < 4 - 1
		s.is(true, b)
		s.want("tcp 10.0.0.100:80 77:1") // 4 < 4 + 1
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:2 22:2 23:2")
	})
}

func TestSlowStart(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21*100", "10.0.0.22*100")
		d.SlowStart = 10 * time.Second
		s.Configure(web(d))
		s.is(true, a, b)
		s.start()
		s.want("tcp 10.0.0.100:80 21:100 22:100") // no slow start at first
		s.is(false, b)
		s.is(true, b)
		s.want("tcp 10.0.0.100:80 21:100 22:10")
		time.Sleep(5 * time.Second)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:100 22:60")
		time.Sleep(6 * time.Second)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:100 22:100")
	})
}

func TestDrainAndDisable(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.SetOverrides(api.ServerOverrides{{Server: a, Want: api.RequestDrain}})
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:0 22:1")
		s.SetOverrides(api.ServerOverrides{{Director: "www", Server: a, Want: api.RequestDisable}})
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 22:1")
		s.SetOverrides(nil)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
	})
}

func TestOutsideChangesAreUndoneAndReported(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.kinds()
		foreign := ipvs.Service{Protocol: "udp", Address: netip.MustParseAddrPort("10.0.0.9:53"), Scheduler: "rr"}
		s.kernel.Set(foreign) // ipvsadm --clear, then a foreign service is added
		time.Sleep(reconcileInterval + time.Second)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1 22:1\nudp 10.0.0.9:53")
		if got := s.kinds(); got != "drift" {
			t.Fatal(got)
		}
		if st := s.Status(); st[0].Repaired == 0 || st[0].Drift == "" {
			t.Fatalf("%+v", st[0])
		}
	})
}

func TestForeignServicesAreLeftAlone(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		foreign := ipvs.Service{Protocol: "udp", Address: netip.MustParseAddrPort("10.0.0.9:53"), Scheduler: "rr"}
		s.kernel.Set(foreign)
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("udp 10.0.0.9:53")
	})
}

func TestRestartedDaemonAdoptsTheTable(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.stop()
		s.health = map[string]checks.Health{} // the next daemon knows nothing yet
		s.boot()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true)
		if err != nil || !running {
			t.Fatal(running, err)
		}
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 21:1")
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

func TestRenamedGroupKeepsItsTable(t *testing.T) {
	for _, restart := range []bool{false, true} {
		play(t, func(t *testing.T, s *fixture) {
			units := web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22"))
			s.Configure(units)
			s.is(true, a, b)
			s.start()
			if restart {
				s.stop()
				s.boot()
			}

			id := idOf("web", "ipvs")
			renamed := units[0]
			renamed.Group, renamed.Resource, renamed.ID = "www", "ipvs-2", id
			s.Configure([]Unit{renamed})
			time.Sleep(time.Minute) // the probe is late
			s.want("tcp 10.0.0.100:80 21:1 22:1")
			if running, warning, err := s.Monitor(t.Context(), id, true); !running || warning != "" || err != nil {
				t.Fatal(running, warning, err)
			}
			if all := s.Status(); len(all) != 1 || all[0].Group != "www" || all[0].Resource != "ipvs-2" {
				t.Errorf("the status is %+v", all)
			}

			if err := s.Stop(t.Context(), id); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			s.want("")
		})
	}
}

func TestRestartedDaemonTakesOutWhatIsNoLongerConfigured(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.stop()
		s.boot()
		s.Configure(nil)
		synctest.Wait()
		s.want("")
	})
}

func TestProbeOfANodeWithoutIPVS(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.kernel.Unload(&ipvs.MissingError{})
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true)
		if running || err != nil {
			t.Fatal(running, err)
		}
		if _, err := s.Start(t.Context(), idOf("web", "ipvs")); err == nil {
			t.Fatal("started without IPVS")
		}
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal("stop of a director that never started: ", err)
		}
	})
}

func TestChangedConfigurationKeepsWhatStays(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.kernel.Calls() // discard the calls so far
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21*5", "10.0.0.22", "10.0.0.23")))
		s.is(true, "10.0.0.23:80")
		s.want("tcp 10.0.0.100:80 21:5 22:1 23:1")
		for _, call := range s.kernel.Calls() {
			if strings.Contains(call, "delete") || strings.Contains(call, "10.0.0.22") {
				t.Fatal("a call deletes an entry or touches the unchanged server: ", call)
			}
		}
	})
}

func TestEverywhere(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Everywhere = true
		s.Configure(web(d))
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:1")
		if st := s.Status(); st[0].Role != status.RoleEverywhere {
			t.Fatal(st[0].Role)
		}
		s.start()
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

func TestSyncFollowsTheGroup(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Sync = &config.ConnectionSync{ID: 7}
		s.Configure(web(d))
		synctest.Wait()
		daemons := func() string {
			got, err := s.kernel.Daemons(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return got.String()
		}
		if got := daemons(); got != "no master; backup interface eth0, id 7" {
			t.Fatal(got)
		}
		s.start()
		if got := daemons(); got != "master interface eth0, id 7; no backup" {
			t.Fatal(got)
		}
		s.stop()
		s.boot()
		s.Configure(nil) // the previous daemon started the sync daemon
		synctest.Wait()
		if got := daemons(); got != "no master; no backup" {
			t.Fatal(got)
		}
	})
}

// TestSyncAgent: LVSSyncDaemonSwap synchronises the connections of a table that Haven does not keep.
func TestSyncAgent(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		c := config.Cluster{Name: "office", Groups: []config.Group{{Name: "web", Nodes: []string{"n1"},
			Resources: []config.Resource{{Name: "ipvs", Agent: "LVSSyncDaemonSwap", Args: []string{"master", "eth1"}}}}}}
		s.Configure(Units(&c, "n1", nil))
		want := func(role string) {
			t.Helper()
			synctest.Wait()
			got, err := s.kernel.Daemons(t.Context())
			if st := s.Status(); err != nil || !strings.Contains(got.String(), role+" interface eth1") || st[0].Sync.State != role {
				t.Fatalf("want %s: %v, %v, %+v", role, got, err, st)
			}
		}
		want("backup")
		s.start()
		want("master")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		want("backup")
	})
}

func TestFileIsFollowed(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		path := filepath.Join(t.TempDir(), "www.cf")
		write := func(text string, age time.Duration) {
			t.Helper()
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, time.Time{}, time.Unix(1e9, 0).Add(age)); err != nil {
				t.Fatal(err)
			}
		}
		sample := func() { time.Sleep(reconcileInterval + time.Second); synctest.Wait() }
		write("10.0.0.21", 0)
		s.Configure([]Unit{{Group: "web", Resource: "ipvs", File: path}})
		s.start()
		s.is(true, a, b)
		s.want("tcp 10.0.0.100:80 21:1")
		write("10.0.0.21 10.0.0.22", time.Second)
		sample()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		s.kinds()
		write("wrong", 2*time.Second)
		sample()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		if got := s.kinds(); got != "file-refused" {
			t.Fatal(got)
		}
		// Alerts, the log and status need one line. It names the command for the details.
		want := path + ":2: wrong (and 1 more error; haven configure verify shows how to fix it); the previous version stays active"
		if got := string(s.Status()[0].Output); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		sample()
		if got := s.kinds(); got != "" {
			t.Fatal("reported again: ", got)
		}
		if err := os.Rename(path, path+".away"); err != nil {
			t.Fatal(err)
		}
		sample()
		if got, want := string(s.Status()[0].Output), path+": no such file or directory; the previous version stays active"; got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		if got := s.kinds(); got != "file-refused" {
			t.Fatal(got)
		}
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		if err := os.MkdirAll(filepath.Join(filepath.Dir(path), "maintenance"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), "maintenance", "10.0.0.22"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		sample()
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

func TestWeightThatACheckAsksFor(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.start()
		s.mu.Lock()
		s.health[a] = checks.Health{Known: true, Up: true, Weight: 42}
		s.mu.Unlock()
		s.Changed()
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:42")
	})
}

func TestHooks(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Hooks.ServerUp, d.Hooks.ServerDown = []string{"/up", "x"}, []string{"/down"}
		s.Configure(web(d))
		s.start()
		s.is(true, a)
		s.is(false, a)
		if got := strings.Join(s.ran, "\n"); got != "/up x www tcp 10.0.0.100:80 10.0.0.21:80\n/down www tcp 10.0.0.100:80 10.0.0.21:80" {
			t.Fatal(got)
		}
	})
}

// TestTableOfAnotherManager: its servers keep their weights until their health is known.
func TestTableOfAnotherManager(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.stop()
		s.health, s.dir = map[string]checks.Health{}, t.TempDir() // no record says whose table that is
		s.boot()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		s.start()
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

func idOf(group, resource string) config.ResourceID {
	return config.ResourceID{Group: group, Name: resource}
}
