package needs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

// fixture is a node whose units the test controls, in fake time.
type fixture struct {
	*testing.T
	began time.Time

	mu       sync.Mutex
	config   *config.Cluster
	attended bool
	stopping bool
	changed  chan struct{}
	states   map[string]string // units that do not run, and their states
	asked    map[string]int
	events   []string
	kept     []string
	restarts int
	owner    string // of each group
	frozen   bool
	excluded bool // each group is down, because no node may run it

	standby  placement.ReasonCode // what placement says of n2; empty: it is ready
	peer     api.CheckStatus      // the check on n2
	examined api.InstanceState    // what systemd shows of a unit whose check fails
	failed   func(diag.Message)   // of the unit that is kept running
	last     protocol.Checked

	warmingUp string // a unit that has just been restarted
}

func play(t *testing.T, test func(s *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		s := &fixture{T: t, began: time.Now(), changed: make(chan struct{}), states: map[string]string{}, asked: map[string]int{}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			Run(ctx, Options{
				Node: "n1", Deliver: s.deliver, Active: s.active, KeepRunning: s.keep, RestartUnlessNew: s.restart, Status: s.status,
				Examine: s.examine, Log: slog.New(slog.DiscardHandler),
			}, s)
		}()
		test(s)
		cancel()
		<-ended
		if len(s.kept) > 0 {
			t.Errorf("kept after the end: %v", s.kept)
		}
	})
}

func (s *fixture) Config() (*config.Cluster, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.config, ""
}

func (s *fixture) InMaintenanceOrStandby() bool { s.mu.Lock(); defer s.mu.Unlock(); return s.attended }

func (s *fixture) IsStoppingResources() bool { s.mu.Lock(); defer s.mu.Unlock(); return s.stopping }

func (s *fixture) Frozen(string) bool { s.mu.Lock(); defer s.mu.Unlock(); return s.frozen }

func (s *fixture) restart(context.Context, string, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restarts++
}

func (s *fixture) status() *api.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := api.CheckStatus{Name: "web", Node: "n1", Since: time.Hour.Milliseconds()}
	s.peer.Name, s.peer.Node = "web", "n2"
	status := &api.Status{Quorum: true, Checks: []api.CheckStatus{own, s.peer}}
	for _, g := range s.config.Groups {
		group := api.GroupStatus{Name: g.Name, Owner: s.owner, State: api.GroupRunning, Wanted: true}
		group.Why = []api.Reason{{Node: "n2", Code: cmp.Or(s.standby, placement.ReasonReady)}}
		if s.excluded {
			group.State, group.Why = api.GroupStopped, []api.Reason{{Node: "n1", Code: placement.ReasonStrict}}
		}
		status.Groups = append(status.Groups, group)
	}
	return status
}

func (s *fixture) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// set makes a change and lets it take effect.
func (s *fixture) set(f func()) {
	s.mu.Lock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	synctest.Wait()
}

func (s *fixture) deliver(ev protocol.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := ev.(protocol.Checked)
	s.last = c
	s.events = append(s.events, fmt.Sprintf("%s %s %v %s", time.Since(s.began), c.Check, c.OK, c.Output))
}

func (s *fixture) active(_ context.Context, unit string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked[unit]++
	if state := s.states[unit]; state != "" {
		return errors.New(strings.ReplaceAll(state, "#", fmt.Sprint(s.asked[unit])))
	}
	return nil
}

func (s *fixture) examine(_ context.Context, unit string, _ time.Duration) (api.InstanceState, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if unit == s.warmingUp {
		return api.InstanceRestarting, ""
	}
	return s.examined, ""
}

func (s *fixture) keep(ctx context.Context, unit string, failed func(diag.Message)) {
	s.mu.Lock()
	s.failed = failed
	s.kept = append(s.kept, unit)
	s.mu.Unlock()
	<-ctx.Done()
	s.mu.Lock()
	s.kept = slices.DeleteFunc(s.kept, func(u string) bool { return u == unit })
	s.mu.Unlock()
}

// expect compares the new reports with the expected ones, in any order.
func (s *fixture) expect(want ...string) {
	s.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.Sort(s.events)
	slices.Sort(want)
	if !slices.Equal(s.events, want) {
		s.Errorf("told %q, want %q", s.events, want)
	}
	s.events = nil
}

// clusterOf is a configuration in which each check is needed by a group of n1 and n2.
func clusterOf(checks ...config.ServiceCheck) *config.Cluster {
	c := &config.Cluster{Checks: checks}
	for _, each := range checks {
		c.Groups = append(c.Groups, config.Group{Name: each.Name, Nodes: []string{"n1", "n2"}, Needs: []config.Need{{Check: each.Name}}})
	}
	return c
}

func unitCheck(name, unit string) config.ServiceCheck {
	return config.ServiceCheck{
		Name: name, Subject: unit,
		Type: config.CheckUnit, Interval: time.Second, Timeout: time.Second, Fall: 2, Rise: 3,
	}
}

func TestChecks(t *testing.T) {
	play(t, func(s *fixture) {
		s.expect() // there is no configuration yet
		s.states["db"] = "db is activating"
		other := clusterOf(unitCheck("elsewhere", "x"))
		other.Groups[0].Nodes = []string{"n2", "n3"}
		c := clusterOf(unitCheck("web", "haproxy"), unitCheck("db", "db"))
		c.Checks, c.Groups = append(c.Checks, other.Checks...), append(c.Groups, other.Groups...)
		s.set(func() { s.config = c })
		s.expect("0s web true ") // one good probe is enough
		time.Sleep(time.Second)
		s.expect("500ms db false db is activating") // two failed ones, soon one after the other
		s.set(func() { s.states["db"] = "" })
		time.Sleep(10*time.Second + 100*time.Millisecond)
		s.expect("3.618033988s db true ") // the third good one of its schedule
		s.set(func() { s.states["web"], s.states["haproxy"] = "", "haproxy is failed" })
		time.Sleep(2 * time.Second)
		s.expect("13s web false haproxy is failed")
		if s.asked["x"] > 0 {
			t.Error("a check of other nodes runs here")
		}
	})
}

// TestReasons: a new reason is reported, but one that keeps changing only now and then.
func TestReasons(t *testing.T) {
	play(t, func(s *fixture) {
		s.states["db"] = "#"
		db := unitCheck("db", "db")
		db.Interval = 700 * time.Millisecond
		s.set(func() { s.config = clusterOf(db) })
		time.Sleep(10 * time.Second)
		s.expect("500ms db false 2", "3s db false 6", "6s db false 10", "9s db false 14")
		s.set(func() { s.states["db"] = "down" })
		time.Sleep(10 * time.Second)
		s.expect("12s db false down")
	})
}

// TestNewConfiguration: a check's state survives a configuration change and is reported again.
func TestNewConfiguration(t *testing.T) {
	play(t, func(s *fixture) {
		s.set(func() { s.config = clusterOf(unitCheck("web", "haproxy"), unitCheck("db", "db")) })
		s.expect("0s web true ", "0s db true ")
		time.Sleep(time.Minute)
		s.set(func() { s.states["haproxy"] = "down" })
		slow := unitCheck("web", "haproxy")
		slow.Interval = 10 * time.Second
		s.set(func() { s.config = clusterOf(slow) })
		s.expect("1m0s web true ")
		var asked, later int
		s.set(func() { asked = s.asked["db"] })
		time.Sleep(20 * time.Second)
		s.expect("1m10s web false down")
		if s.set(func() { later = s.asked["db"] }); later != asked {
			t.Error("a check that has left runs on")
		}
		s.set(func() { s.config = &config.Cluster{} })
		time.Sleep(20 * time.Second)
		s.expect()
	})
}

// TestEverywhere: units are kept running unless an operator is working on the node.
func TestEverywhere(t *testing.T) {
	play(t, func(s *fixture) {
		kept := func(want ...string) {
			t.Helper()
			synctest.Wait()
			s.mu.Lock()
			defer s.mu.Unlock()
			slices.Sort(s.kept)
			if !slices.Equal(s.kept, want) {
				t.Errorf("kept %q, want %q", s.kept, want)
			}
		}
		web, again, db := unitCheck("web", "haproxy"), unitCheck("again", "haproxy"), unitCheck("db", "mariadb")
		web.Everywhere, again.Everywhere = "haproxy", "haproxy"
		s.set(func() { s.config, s.attended = clusterOf(web, again, db), true })
		kept()
		s.set(func() { s.attended = false })
		kept("haproxy")
		db.Everywhere = "mariadb"
		s.set(func() { s.config = clusterOf(web, db) })
		kept("haproxy", "mariadb")
		s.set(func() { s.attended = true })
		kept()
		s.set(func() { s.attended = false })
		s.set(func() { s.config = clusterOf(db) })
		kept("mariadb")
	})
}

func TestOnlyANewUnitWaitsForStops(t *testing.T) {
	play(t, func(s *fixture) {
		check := unitCheck("web", "nginx")
		check.Everywhere = "nginx"
		c := &config.Cluster{Nodes: []config.Node{{Name: "n1"}}, Checks: []config.ServiceCheck{check}}
		for _, step := range []struct{ stopping, kept bool }{{true, false}, {false, true}, {true, true}} {
			s.set(func() { s.config, s.stopping = c, step.stopping })
			if kept := len(s.kept) > 0; kept != step.kept {
				t.Errorf("%+v: kept %v", step, s.kept)
			}
		}
	})
}

// clusterWithService is a configuration whose group web has nginx on all nodes.
func clusterWithService() *config.Cluster {
	check := unitCheck("web", "nginx")
	check.Everywhere = "nginx"
	c := clusterOf(check)
	c.Groups[0].Everywhere = []string{"web"}
	return c
}

func TestHungInstanceIsRestartedOnceAfterTheAddressHasLeft(t *testing.T) {
	play(t, func(s *fixture) {
		after := func(what string, change func(), want int) {
			s.set(change)
			time.Sleep(time.Minute)
			s.set(func() {
				if s.restarts != want {
					t.Errorf("%s: %d restarts in all, want %d", what, s.restarts, want)
				}
			})
		}
		after("it has never passed its check", func() { s.config, s.owner, s.states["nginx"] = clusterWithService(), "n2", "hung" }, 0)
		after("it passes", func() { s.owner, s.states["nginx"] = "n1", "" }, 0)
		after("it fails beside the address", func() { s.states["nginx"] = "hung" }, 0)
		after("the group is in maintenance", func() { s.owner, s.frozen = "n2", true }, 0)
		after("the address has left", func() { s.frozen = false }, 1)
		after("it keeps failing", func() {}, 1)
		after("it passes again", func() { s.states["nginx"] = "" }, 1)
		after("it fails again", func() { s.states["nginx"] = "hung" }, 2)
		after("it passes beside the address", func() { s.owner, s.states["nginx"] = "n1", "" }, 2)
		after("a strict check fails on all nodes", func() { s.owner, s.excluded, s.states["nginx"] = "", true, "hung" }, 3)
	})
}

func TestMaintenanceOfAGroupLeavesItsServiceAlone(t *testing.T) {
	play(t, func(s *fixture) {
		for _, frozen := range []bool{false, true, false} {
			s.set(func() { s.config, s.frozen = clusterWithService(), frozen })
			s.set(func() {
				if isKept := len(s.kept) > 0; isKept == frozen {
					t.Errorf("in maintenance: %v; kept running: %v", frozen, s.kept)
				}
			})
		}
	})
}

func TestHungOwnerIsRestartedIfNoOtherNodeCanTakeOver(t *testing.T) {
	failing := func(state api.InstanceState, since time.Duration) api.CheckStatus {
		return api.CheckStatus{State: api.CheckFailed, Instance: state, Since: since.Milliseconds()}
	}
	for name, c := range map[string]struct {
		standby placement.ReasonCode
		peer    api.CheckStatus
		want    int
	}{
		"the standby is off":           {standby: placement.ReasonSilent, want: 1},
		"its unit cannot start":        {placement.ReasonNeeds, failing(api.InstanceDown, time.Hour), 1},
		"it has long been unhealthy":   {placement.ReasonNeeds, failing(api.InstanceUnhealthy, time.Minute), 1},
		"it fails another check":       {placement.ReasonNeeds, api.CheckStatus{State: api.CheckOK}, 1},
		"it has the same fault":        {placement.ReasonNeeds, failing(api.InstanceUnhealthy, time.Hour), 0},
		"its unit is restarting":       {placement.ReasonNeeds, failing(api.InstanceRestarting, time.Minute), 0},
		"the move waits for its check": {standby: placement.ReasonCheckPending},
	} {
		play(t, func(s *fixture) {
			s.set(func() { s.config, s.owner, s.standby, s.peer = clusterWithService(), "n1", c.standby, c.peer })
			s.set(func() { s.states["nginx"] = "hung" })
			time.Sleep(time.Minute)
			s.set(func() {
				if s.restarts != c.want {
					t.Errorf("%s: %d restarts, want %d", name, s.restarts, c.want)
				}
			})
		})
	}
}

func TestFailuresOfAnInstance(t *testing.T) {
	play(t, func(s *fixture) {
		after := func(what string, change func(), state api.InstanceState, failure int64) {
			t.Helper()
			s.set(change)
			time.Sleep(10 * time.Second)
			s.set(func() {
				if s.last.Instance != state || s.last.Failure.Number != failure {
					t.Errorf("%s: %+v, want the state %q and failure %d", what, s.last, state, failure)
				}
			})
		}
		fails := func(state api.InstanceState) func() { return func() { s.states["nginx"], s.examined = "fails", state } }
		passes := func() { s.states["nginx"] = "" }
		after("it runs", func() { s.config, s.owner = clusterWithService(), "n1" }, "", 0)
		after("a restart by hand", fails(api.InstanceRestarting), api.InstanceRestarting, 0)
		after("it is back", passes, "", 0)
		after("it hangs", fails(api.InstanceUnhealthy), api.InstanceUnhealthy, 1)
		after("a restart for that", fails(api.InstanceRestarting), api.InstanceUnhealthy, 1)
		s.failed(diag.Message{Cause: "its start has failed"})
		after("the restart fails", func() {}, api.InstanceDown, 1)
		after("it is repaired", passes, "", 1)
		s.failed(diag.Message{Cause: "it has crashed"})
		after("a crash between two probes", func() {}, "", 2)
		time.Sleep(failureReportTime)
		after("the node is in maintenance", func() { s.attended = true }, "", 0)
		after("it hangs there", fails(api.InstanceUnhealthy), api.InstanceUnhealthy, 0)
	})
}

func TestRestartOfTheApplicationIsNoFailureOfTheWebServer(t *testing.T) {
	play(t, func(s *fixture) {
		after := func(what string, change func(), state api.InstanceState, failures int) {
			t.Helper()
			s.set(change)
			time.Sleep(30 * time.Second)
			s.set(func() {
				if s.last.Instance != state || s.last.Failure.Number != int64(failures) || s.restarts != failures {
					t.Errorf("%s: %+v after %d restarts", what, s.last, s.restarts)
				}
			})
		}
		c := clusterWithService()
		app := unitCheck("app", "tomcat")
		app.Everywhere = "tomcat"
		c.Checks = append(c.Checks, app)
		c.Groups[0].Needs = append(c.Groups[0].Needs, config.Need{Check: "app"})
		c.Groups[0].Everywhere = []string{"app", "web"}
		after("both run", func() { s.config, s.owner, s.examined = c, "n2", api.InstanceUnhealthy }, "", 0)
		after("the application warms up", func() { s.states["nginx"], s.warmingUp = "502", "tomcat" }, api.InstanceRestarting, 0)
		after("its time is over", func() { s.warmingUp = "" }, api.InstanceUnhealthy, 1)
	})
}
