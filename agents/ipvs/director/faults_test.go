package director

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/problem"
)

// in returns a unit with the given group and resource name.
func in(group, resource string, d config.Director) Unit {
	return Unit{Group: group, Resource: resource, Directors: []config.Director{d}}
}

func fallback() *config.RealServer {
	return &config.RealServer{Address: netip.MustParseAddrPort("10.0.0.77:0"), Forward: config.ForwardRoute, Weight: 1}
}

// obstruct returns a setter for a hook that can fail or delay each change in the kernel.
// Call it before the directors touch the table.
func (s *fixture) obstruct() (set func(f func(call string, server netip.AddrPort) error)) {
	var now atomic.Pointer[func(string, netip.AddrPort) error]
	s.kernel.Before = func(call string, _ config.Virtual, server netip.AddrPort) error {
		if f := now.Load(); f != nil {
			return (*f)(call, server)
		}
		return nil
	}
	return func(f func(string, netip.AddrPort) error) {
		if f == nil {
			now.Store(nil)
			return
		}
		now.Store(&f)
	}
}

func TestMaintenanceKeepsManualChanges(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22", "10.0.0.23")))
		s.is(true, a, b, "10.0.0.23:80")
		s.start()
		s.kinds()
		s.SetFrozen(func(group string) bool { return group == "web" })
		byHand := s.kernel.Services()
		byHand[0].Scheduler = "wlc"
		byHand[0].Servers[0].Weight = 7
		s.kernel.Set(byHand...)
		pass()
		s.want("tcp 10.0.0.100:80 21:7 22:1 23:1")
		s.is(false, b) // a dead server is removed even in maintenance
		s.want("tcp 10.0.0.100:80 21:7 23:1")
		s.SetOverrides(api.ServerOverrides{{Server: "10.0.0.23:80", Want: api.RequestDrain}})
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:7 23:0")
		s.kernel.Set() // ipvsadm --clear
		pass()
		s.is(true, b)
		s.want("")
		if got := s.kinds(); got != "server-down server-up" {
			t.Fatal(got)
		}
		s.SetFrozen(nil)
		pass()
		s.want("tcp 10.0.0.100:80 21:1 22:1 23:0")
		if got := s.kinds(); got != "drift" {
			t.Fatal(got)
		}
		s.SetFrozen(func(string) bool { return true })
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("")
	})
}

func TestNewOwnerReportsExistingFailures(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		d.Fallback, d.Hooks.Fallback = fallback(), []string{"/bin/fallback"}
		s.Configure(web(d))
		s.is(true, a, b)
		s.is(false, a)
		s.is(false, b)
		if got := s.kinds(); got != "" {
			t.Fatal("reported on standby: ", got)
		}
		s.Preinstall(t.Context(), "web")
		s.start()
		synctest.Wait()
		if got := s.kinds(); got != "server-down server-down quorum-down fallback-in" {
			t.Fatal(got)
		}
		if _, err := s.Start(t.Context(), idOf("web", "ipvs")); err != nil { // again
			t.Fatal(err)
		}
		s.is(true, a)
		if got := s.kinds(); got != "server-up quorum-up fallback-out" {
			t.Fatal(got)
		}
		if got := strings.Join(s.ran, "\n"); got != "/bin/fallback start 10.0.0.100:80 tcp\n/bin/fallback stop 10.0.0.100:80 tcp" {
			t.Fatal(got)
		}
	})
}

func TestServersThatWereNeverUpAreReported(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		d.Hooks.QuorumDown, d.Hooks.QuorumUp = []string{"/down"}, []string{"/up"}
		s.Configure(web(d))
		s.start()
		s.is(false, a)
		if got := s.kinds(); got != "server-down" {
			t.Fatal("events while one server is unchecked: ", got)
		}
		s.is(false, b)
		pass()
		if got := s.kinds(); got != "server-down quorum-down" {
			t.Fatal(got)
		}
		s.is(true, a)
		if got := s.kinds(); got != "server-up quorum-up" {
			t.Fatal(got)
		}
		if got := strings.Join(s.ran, ", "); got != "/down www tcp 10.0.0.100:80, /up www tcp 10.0.0.100:80" {
			t.Fatal(got)
		}
	})
}

// A director without a group is never started. The node that has its address reports the
// events and runs the sync master.
func TestDirectorOfNoGroupIsWhereItsAddressIs(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Everywhere, d.Sync, d.Hooks.ServerDown = true, &config.ConnectionSync{ID: 7}, []string{"/down"}
		s.Configure([]Unit{in("", "www", d)})
		s.is(true, a)
		s.is(false, a)
		daemons := func(want string) {
			t.Helper()
			if got, err := s.kernel.Daemons(t.Context()); err != nil || got.String() != want {
				t.Fatal(got, err)
			}
		}
		daemons("no master; backup interface eth0, id 7")
		if got := s.kinds(); got != "" {
			t.Fatal("reported without the address: ", got)
		}
		s.has("10.0.0.100")
		pass()
		daemons("master interface eth0, id 7; backup interface eth0, id 7")
		if got := s.kinds(); got != "server-down quorum-down" {
			t.Fatal(got)
		}
		if got := strings.Join(s.ran, ", "); got != "/down www tcp 10.0.0.100:80 10.0.0.21:80" {
			t.Fatal(got)
		}
		s.has()
		pass()
		daemons("no master; backup interface eth0, id 7")
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:1")
		if got := s.kinds(); got != "" {
			t.Fatal("reported without the address: ", got)
		}
	})
}

func TestFallbackCommandWithoutAFallback(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Hooks.Fallback = []string{"/bin/fallback"}
		s.Configure(web(d))
		s.is(true, a)
		s.start()
		s.is(false, a)
		s.is(true, a)
		if got := strings.Join(s.ran, "\n"); got != "/bin/fallback start 10.0.0.100:80 tcp\n/bin/fallback stop 10.0.0.100:80 tcp" {
			t.Fatal(got)
		}
	})
}

func TestStopOfAStartThatFailedBeforeTheDirector(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.Preinstall(t.Context(), "web")
		s.has("10.0.0.100")
		for range 2 { // the stop is retried
			if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			s.want("tcp 10.0.0.100:80 21:1")
		}
		s.has()
		pass()
		s.want("")
	})
}

func TestFailedStartLeavesTheTableUntilTheAddressHasGone(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		refuse := s.obstruct()
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		s.Configure(web(d))
		s.is(true, a)
		s.Preinstall(t.Context(), "web")
		s.has("10.0.0.100")
		refuse(func(call string, _ netip.AddrPort) error {
			if call == "add server" {
				return errors.New("no")
			}
			return nil
		})
		s.is(true, b)
		if _, err := s.Start(t.Context(), idOf("web", "ipvs")); err == nil {
			t.Fatal("started without one of its servers")
		}
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1")
		s.has()
		pass()
		s.want("")
	})
}

func TestRequestsHoldForAServerThatIsTheFallbackToo(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.77")
		d.Fallback = fallback()
		s.Configure(web(d))
		s.is(true, a, sorry)
		s.start()
		s.SetOverrides(api.ServerOverrides{{Server: sorry, Want: api.RequestDrain}})
		s.is(false, a)
		s.want("tcp 10.0.0.100:80 77:0")
		s.SetOverrides(api.ServerOverrides{{Server: sorry, Want: api.RequestDisable}})
		synctest.Wait()
		s.want("tcp 10.0.0.100:80")
		s.SetOverrides(nil)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 77:1")
	})
}

func TestConfigurationIsFollowedInMaintenance(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		s.Configure(web(d))
		s.is(true, a, b)
		s.start()
		s.kinds()
		s.SetFrozen(func(string) bool { return true })
		d.Scheduler = "wlc"
		s.Configure(web(d))
		pass()
		if got := s.kernel.Services()[0].Scheduler; got != "wlc" {
			t.Fatal(got)
		}
		s.SetFrozen(nil)
		pass()
		if got := s.kinds(); got != "" {
			t.Fatal(got)
		}
	})
}

// pass waits long enough for the directors to check the table a few times.
func pass() { time.Sleep(3 * reconcileInterval); synctest.Wait() }

func TestTableStaysWhileAStopMakesNewConnectionsWait(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.has("10.0.0.100")
		ended := make(chan error, 1)
		go func() { ended <- s.Stop(t.Context(), idOf("web", "ipvs")) }()
		time.Sleep(handshakeGrace / 2)
		s.is(false, b) // triggers a table update
		s.want("tcp 10.0.0.100:80 21:1")
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		s.want("tcp 10.0.0.100:80 21:1")
	})
}

func TestTableWaitsForAGroupThatIsSlowToStop(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		units := web(pair("10.0.0.100:80", "10.0.0.21"))
		units[0].Addresses = []netip.Addr{netip.MustParseAddr("10.0.0.100")}
		s.Configure(units)
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		if !s.delaying() {
			t.Fatal("new connections do not wait")
		}
		time.Sleep(maxConnectionDelay + reconcileInterval)
		synctest.Wait()
		if s.delaying() {
			t.Fatal("new connections wait for a slow group")
		}
		time.Sleep(time.Minute) // a file system is slow to stop, before the address
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1")
		s.has()
		pass()
		s.want("")
	})
}

// The daemon exits just after a slow group has removed its address, before the next poll.
// It must clear the table on exit.
func TestTableDoesNotOutliveTheDaemonOfAStoppedGroup(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		units := web(pair("10.0.0.100:80", "10.0.0.21"))
		units[0].Addresses = []netip.Addr{netip.MustParseAddr("10.0.0.100")}
		s.Configure(units)
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1")
		s.has()
		s.stop()
		s.want("")
	})
}

func TestStopDoesNotDelayOtherServices(t *testing.T) {
	everywhere := pair("10.0.0.200:80", "10.0.0.22")
	everywhere.Everywhere = true
	for name, other := range map[string]func(s *fixture, own []Unit){
		"foreign": func(s *fixture, own []Unit) {
			s.Configure(own)
			s.kernel.Set(ipvs.Service{Virtual: pair("10.9.9.9:80").Virtual[0], Scheduler: "rr", Bits: 32})
		},
		"everywhere": func(s *fixture, own []Unit) { s.Configure(append(own, in("shop", "ipvs", everywhere))) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s *fixture) {
				other(s, web(pair("10.0.0.100:80", "10.0.0.21")))
				s.is(true, a)
				s.start()
				s.has("10.0.0.100")
				if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
					t.Fatal(err)
				}
				if s.delaying() {
					t.Fatal("new connections to other services wait")
				}
			})
		})
	}
}

func TestRemovedDirectorKeepsItsTableUntilStopped(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a, b)
		s.start()
		s.has("10.0.0.100")
		s.Configure(nil)
		pass()
		s.is(false, b) // health changes still apply until the stop
		s.want("tcp 10.0.0.100:80 21:1")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("tcp 10.0.0.100:80 21:1")
		s.has()
		pass()
		s.want("")
		if s.delays != 0 || len(s.Status()) != 0 {
			t.Fatal(s.delays, s.Status())
		}
		if running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), false); running || err != nil {
			t.Fatal(running, err)
		}
	})
}

func TestNewConnectionsDoNotWaitForEverWhenTheConfigurationChangesMeanwhile(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.Configure(nil)
		s.has()
		pass()
		s.want("")
		if s.delays != 0 {
			t.Fatal("new connections wait for ever")
		}
	})
}

func TestNewConnectionsDoNotWaitForAKernelThatHasStopped(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		refuse := s.obstruct()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		refuse(func(string, netip.AddrPort) error { return errors.New("no") })
		time.Sleep(lingerTimeout + 2*time.Second)
		synctest.Wait()
		if s.delays != 0 {
			t.Fatal("new connections wait for ever")
		}
		refuse(nil)
		pass()
		s.want("")
	})
}

func TestDirectorThatGoesToAnotherGroup(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		s.Configure(web(d))
		s.is(true, a)
		s.start()
		s.has("10.0.0.100")
		s.kinds()
		s.Configure([]Unit{in("shop", "ipvs", d)})
		pass()
		s.want("tcp 10.0.0.100:80 21:1")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Start(t.Context(), idOf("shop", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.has()
		pass()
		s.want("tcp 10.0.0.100:80 21:1")
		if err := s.Stop(t.Context(), idOf("shop", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("")
	})
}

func TestTableWaitsForASlowStartWhoseAddressIsThere(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.Preinstall(t.Context(), "web")
		s.has("10.0.0.100")
		time.Sleep(3 * preinstallTimeout) // a file system is checked between the address and the director
		synctest.Wait()
		s.want("tcp 10.0.0.100:80 21:1")
		s.has() // the start has failed
		pass()
		s.want("")
	})
}

func TestAddressesThatCannotBeListedCountAsHere(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.Directors.options.Present = func() (func(netip.Addr) bool, error) { return nil, errors.New("busy") }
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("tcp 10.0.0.100:80 21:1")
		time.Sleep(lingerTimeout + 2*time.Second)
		synctest.Wait()
		s.want("")
	})
}

func TestRestartedDaemonKeepsATableThatIsEverywhere(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		d.Everywhere = true
		s.Configure(web(d))
		s.is(true, a, b)
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		s.stop()
		s.health = map[string]checks.Health{}
		s.kernel.Calls()
		s.boot()
		s.Configure(web(d))
		pass()
		s.is(true, a, b)
		s.want("tcp 10.0.0.100:80 21:1 22:1")
		if calls := s.kernel.Calls(); len(calls) > 0 {
			t.Fatal("connections are cut: ", calls)
		}
	})
}

func TestRestartedDaemonKeepsDrainsAndWeights(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22", "10.0.0.23")
		s.Configure(web(d))
		s.is(true, a, b, "10.0.0.23:80")
		s.mu.Lock()
		s.health["10.0.0.23:80"] = checks.Health{Known: true, Up: true, Weight: 42}
		s.mu.Unlock()
		s.SetOverrides(api.ServerOverrides{{Server: b, Want: api.RequestDrain}})
		s.start()
		s.want("tcp 10.0.0.100:80 21:1 22:0 23:42")
		s.stop()
		s.health = map[string]checks.Health{}
		s.kinds()
		s.kernel.Calls()
		s.boot()
		s.Configure(web(d)) // the overrides come when the node has joined
		if running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true); err != nil || !running {
			t.Fatal(running, err)
		}
		pass()
		s.want("tcp 10.0.0.100:80 21:1 22:0 23:42")
		s.SetOverrides(api.ServerOverrides{{Server: b, Want: api.RequestDrain}})
		pass()
		s.is(true, a)
		if calls := s.kernel.Calls(); len(calls) > 0 {
			t.Fatal("connections are cut: ", calls)
		}
		if got := s.kinds(); got != "" {
			t.Fatal("servers that were already up are reported again: ", got)
		}
		s.is(false, a)
		if got := s.kinds(); got != "server-down" {
			t.Fatal(got)
		}
	})
}

func TestServersServeWhileAnotherCheckHasNotProvedThem(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22*2")
		d.Fallback = fallback()
		s.Configure(web(d))
		s.is(true, b)
		s.is(false, a)
		s.start()
		s.want("tcp 10.0.0.100:80 22:2")
		s.kinds()
		s.mu.Lock()
		s.health = map[string]checks.Health{} // nothing is known of the new targets
		s.mu.Unlock()
		d.Check.Type, d.Check.Path = config.CheckHTTP, "/new"
		s.Configure(web(d))
		pass()
		s.want("tcp 10.0.0.100:80 22:2")
		s.is(true, b)
		if got := s.kinds(); got != "" {
			t.Fatal(got)
		}
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 77:1")
	})
}

func TestServersThatAreUpServeUntilTheFallbackDoes(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
		d.Quorum, d.Fallback = 2, fallback()
		s.Configure(web(d))
		s.is(true, a)
		s.start()
		s.want("tcp 10.0.0.100:80 21:1") // b has no check result yet
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 77:1")
	})
}

func TestRestartReportsNothingForAFallbackThatIsAlsoAServer(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.77")
		d.Fallback = fallback()
		s.Configure(web(d))
		s.is(true, a, sorry)
		s.start()
		s.stop()
		s.kinds()
		s.boot()
		s.Configure(web(d))
		if running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true); err != nil || !running {
			t.Fatal(running, err)
		}
		pass()
		if got := s.kinds(); got != "" {
			t.Fatal(got)
		}
	})
}

func TestOwnChangesAreNoDrift(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		refuse := s.obstruct()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")))
		s.is(true, a)
		s.start()
		s.kinds()
		refuse(func(call string, server netip.AddrPort) error {
			if call == "add server" && server.String() == "10.0.0.23:80" {
				return errors.New("no")
			}
			return nil
		})
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21*5", "10.0.0.22", "10.0.0.23")))
		s.is(true, b, "10.0.0.23:80")
		pass()
		refuse(nil)
		pass()
		s.want("tcp 10.0.0.100:80 21:5 22:1 23:1")
		if got := s.kinds(); strings.Contains(got, "drift") {
			t.Fatal(got)
		}
	})
}

func TestForeignServiceOfAStandbyIsNotTakenForOurs(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		s.Configure([]Unit{in("web", "ipvs", d)})
		s.is(true, a)
		s.start()
		left := pair("10.0.0.9:80", "10.0.0.22")
		left.Leave = true
		foreign := ipvs.Service{Virtual: left.Virtual[0], Scheduler: "rr"}
		s.kernel.Set(append(s.kernel.Services(), foreign)...)
		s.Configure([]Unit{in("web", "ipvs", d), in("other", "ipvs", left)})
		pass()
		s.Configure([]Unit{in("web", "ipvs", d)})
		pass()
		s.want("tcp 10.0.0.100:80 21:1\ntcp 10.0.0.9:80")
	})
}

func TestRestartedDaemonKeepsTheTableOfAFileThatItCannotRead(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		path := filepath.Join(t.TempDir(), "www.cf")
		if err := os.WriteFile(path, []byte("10.0.0.21"), 0o600); err != nil {
			t.Fatal(err)
		}
		units := []Unit{{Group: "web", Resource: "ipvs", File: path}}
		s.Configure(units)
		s.start()
		s.is(true, a)
		s.want("tcp 10.0.0.100:80 21:1")
		s.stop()
		if err := os.WriteFile(path, []byte("wrong"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.boot()
		s.Configure(units)
		pass()
		s.want("tcp 10.0.0.100:80 21:1")
		if _, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true); err == nil {
			t.Fatal("Monitor does not report the unreadable file")
		}
		s.want("tcp 10.0.0.100:80 21:1")
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		s.want("")
	})
}

func TestFileIsReplacedWhileItIsRead(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		dir := t.TempDir()
		one, two := filepath.Join(dir, "one.cf"), filepath.Join(dir, "two.cf")
		for path, text := range map[string]string{one: "10.0.0.21", two: "10.0.0.22"} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		open := s.Directors.options.Open
		for _, next := range [][]Unit{{{Group: "web", Resource: "ipvs", File: two}}, web(pair("10.0.0.100:80", "10.0.0.22"))} {
			s.Directors.options.Open = func(path string) (File, error) {
				if path == one {
					s.Configure(next)
				}
				return open(path)
			}
			s.Configure([]Unit{{Group: "web", Resource: "ipvs", File: one}})
			pass()
			s.is(true, a, b)
			s.start()
			s.want("tcp 10.0.0.100:80 22:1")
		}
	})
}

func TestReloadIsNotLostWhileTheFileIsRead(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		path := filepath.Join(t.TempDir(), "www.cf")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Error(err)
			}
		}
		write("10.0.0.21")
		open := s.Directors.options.Open
		first := true
		s.Directors.options.Open = func(path string) (File, error) {
			f, err := open(path)
			f.Autoreload = false
			if first {
				first = false
				write("10.0.0.22")
				s.Reload()
			}
			return f, err
		}
		s.Configure([]Unit{{Group: "web", Resource: "ipvs", File: path}})
		pass()
		s.is(true, a, b)
		s.start()
		s.want("tcp 10.0.0.100:80 22:1")
	})
}

func TestTroubleEndsWhenTheDirectorStops(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.kernel.Unload(&ipvs.MissingError{Module: "ip_vs"})
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		if _, err := s.Start(t.Context(), idOf("web", "ipvs")); err == nil {
			t.Fatal("started without IPVS")
		}
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal(err)
		}
		pass()
		if got := s.kinds(); got != "trouble recovered" {
			t.Fatal(got)
		}
	})
}

func TestSettingsAreReappliedAfterIPVSReload(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		pass()
		s.kernel.Unload(&ipvs.MissingError{Module: "ip_vs"})
		pass()
		s.kernel.Load()
		pass()
		if s.want("tcp 10.0.0.100:80 21:1"); s.settles != 2 {
			t.Errorf("settings applied %d times, want 2", s.settles)
		}
	})
}

func TestStopWhereIPVSHasGone(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		s.kernel.Unload(&ipvs.MissingError{Module: "ip_vs"})
		if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
			t.Fatal("stop after IPVS was unloaded: ", err)
		}
		s.stop()
		s.boot()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		if running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true); running || err != nil {
			t.Fatal(running, err)
		}
	})
}

func TestSynchronisationGoesOnOverARestart(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		d := pair("10.0.0.100:80", "10.0.0.21")
		d.Sync = &config.ConnectionSync{ID: 7}
		s.Configure(web(d))
		s.start()
		s.stop()
		s.kernel.Calls()
		s.boot()
		s.Configure(web(d))
		pass()
		if running, _, err := s.Monitor(t.Context(), idOf("web", "ipvs"), true); err != nil || !running {
			t.Fatal(running, err)
		}
		for _, c := range s.kernel.Calls() {
			if strings.Contains(c, "daemon") {
				t.Fatal(c)
			}
		}
	})
}

func TestOperationsDoNotOutliveTheirDeadlineBehindASlowKernel(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		refuse := s.obstruct()
		s.Configure(web(pair("10.0.0.100:80", "10.0.0.21")))
		s.is(true, a)
		s.start()
		refuse(func(string, netip.AddrPort) error {
			time.Sleep(time.Minute)
			return errors.New("hung")
		})
		s.is(false, a) // the daemon now blocks in the kernel call
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		if err := s.Stop(ctx, idOf("web", "ipvs")); err == nil {
			t.Fatal("stopped, with the table in a kernel that has hung")
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Fatal(took)
		}
		if st := s.Status(); len(st) != 1 {
			t.Fatal(st)
		}
		refuse(nil)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		s.want("")
	})
}

// A director that the kernel does not support fails only its own group.
func TestWrongDirectorTakesDownNoOther(t *testing.T) {
	for name, everywhere := range map[string]bool{"of a group": false, "everywhere": true} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s *fixture) {
				s.kernel.Schedulers = []string{"rr"}
				wrong := pair("10.0.0.200:80", "10.0.0.31")
				wrong.Name, wrong.Scheduler, wrong.Everywhere = "shop", "mh", everywhere
				s.Configure(append(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")), in("shop", "ipvs", wrong)))
				s.is(true, a)
				s.start()
				s.Preinstall(t.Context(), "shop")
				if running, reason, err := s.Monitor(t.Context(), idOf("web", "ipvs"), false); !running || reason != "" || err != nil {
					t.Fatal(running, reason, err)
				}
				if _, err := s.Start(t.Context(), idOf("shop", "ipvs")); err == nil {
					t.Fatal("started without its scheduler")
				}
				s.start() // again
				s.is(true, b)
				s.want("tcp 10.0.0.100:80 21:1 22:1")
				s.Preinstall(t.Context(), "shop")
				for _, st := range s.Status() {
					if wrong := st.Name == "shop"; wrong != (st.Error != "") {
						t.Errorf("trouble of %s: %q", st.Name, st.Error)
					}
				}
				for _, group := range []string{"shop", "web"} {
					if err := s.Stop(t.Context(), idOf(group, "ipvs")); err != nil {
						t.Error("stop failed because of a service that was never added: ", err)
					}
				}
				s.want("")
			})
		})
	}
}

// named returns a unit that reads a file, and calls open before each read. open simulates
// failing or slow DNS.
func (s *fixture) named(open func() error) (units []Unit) {
	path := filepath.Join(s.t.TempDir(), "www.cf")
	if err := os.WriteFile(path, []byte("10.0.0.21 10.0.0.22"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	parse := s.Directors.options.Open
	s.Directors.options.Open = func(path string) (File, error) {
		if err := open(); err != nil {
			return File{}, problem.List{{File: path, Line: 2, Headline: err.Error()}}
		}
		return parse(path)
	}
	return []Unit{{Group: "web", Resource: "ipvs", File: path}}
}

func TestFileIsReadAgainOnceItsNamesAreKnown(t *testing.T) {
	for _, started := range []bool{true, false} {
		play(t, func(t *testing.T, s *fixture) {
			var dns atomic.Bool
			s.Configure(s.named(func() error {
				if !dns.Load() {
					return errors.New("the address of web1 is not known")
				}
				return nil
			}))
			s.is(true, a, b)
			if _, err := s.Start(t.Context(), idOf("web", "ipvs")); err == nil {
				t.Fatal("started without addresses")
			}
			time.Sleep(5 * fileRetryInterval)
			synctest.Wait()
			if n := len(s.events); n != 1 {
				t.Fatalf("reported %d times: %v", n, s.events)
			}
			dns.Store(true)
			if !started { // the read is retried without a Start
				time.Sleep(fileRetryInterval + reconcileInterval)
				synctest.Wait()
				if st := s.Status(); len(st) != 1 || st[0].Error != "" {
					t.Fatalf("%+v", st)
				}
			}
			s.start()
			synctest.Wait()
			s.is(true, a, b)
			s.want("tcp 10.0.0.100:80 21:1 22:1")
		})
	}
}

func TestSlowDNSDoesNotDelayRemovingADeadServer(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		answered := make(chan struct{})
		defer close(answered)
		units := s.named(func() error { <-answered; return nil })
		units[0].Group = "slow"
		s.Configure(append(web(pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")), units...))
		s.is(true, a, b)
		s.start()
		s.is(false, b)
		s.want("tcp 10.0.0.100:80 21:1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Start(ctx, idOf("slow", "ipvs")); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
	})
}

// listing is a Table that calls then once, after the first List.
type listing struct {
	Table
	then func()
}

func (l *listing) List(ctx context.Context) ([]ipvs.Service, error) {
	list, err := l.Table.List(ctx)
	if then := l.then; then != nil {
		l.then = nil
		then()
	}
	return list, err
}

func TestRestartedDaemonKeepsAServiceConfiguredDuringList(t *testing.T) {
	play(t, func(t *testing.T, s *fixture) {
		tls := pair("10.0.0.100:443", "10.0.0.21")
		tls.Everywhere = true
		units := append(web(pair("10.0.0.100:80", "10.0.0.21")), in("web", "ipvs-2", tls))
		s.Configure(units)
		s.is(true, a, "10.0.0.21:443")
		s.start()
		s.stop()
		s.health = map[string]checks.Health{}
		s.kernel.Calls()
		s.boot()
		s.Directors.options.Table = &listing{s.Directors.options.Table, func() { s.Configure(units) }}
		s.Configure(units[:1])
		pass()
		s.want("tcp 10.0.0.100:443 21:1\ntcp 10.0.0.100:80 21:1")
		if calls := s.kernel.Calls(); len(calls) > 0 {
			t.Fatal("connections are cut: ", calls)
		}
	})
}
