package needs

import (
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

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

// fixture is a node whose units the test controls, in fake time.
type fixture struct {
	*testing.T
	began time.Time

	mu      sync.Mutex
	config  *config.Cluster
	changed chan struct{}
	states  map[string]string // units that do not run, and their states
	asked   map[string]int
	events  []string
	last    protocol.Checked
}

func play(t *testing.T, test func(s *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		s := &fixture{T: t, began: time.Now(), changed: make(chan struct{}), states: map[string]string{}, asked: map[string]int{}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			Run(ctx, Options{Node: "n1", Deliver: s.deliver, Active: s.active, Now: s.now, Log: slog.New(slog.DiscardHandler)}, s)
		}()
		test(s)
		cancel()
		<-ended
	})
}

func (s *fixture) Config() (*config.Cluster, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.config, ""
}

func (s *fixture) now() clock.Instant { return clock.Instant{}.Add(time.Hour + time.Since(s.began)) }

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

// TestServiceOnAllNodes: the check of a unit that is started with it gets a moment before its first failure counts. A later
// failure tells the core when the check has last passed.
func TestServiceOnAllNodes(t *testing.T) {
	play(t, func(s *fixture) {
		web := unitCheck("web", "nginx")
		web.Everywhere, web.Rise = "nginx", 1
		s.set(func() { s.config, s.states["nginx"] = clusterOf(web), "nginx is activating" })
		time.Sleep(1450 * time.Millisecond)
		s.set(func() { s.states["nginx"] = "" })
		time.Sleep(10 * time.Second)
		s.expect("1.5s web true ")

		hungAt := s.now()
		s.set(func() { s.states["nginx"] = "nginx hangs" })
		time.Sleep(10 * time.Second)
		s.set(func() {
			if age := hungAt.Longest(s.last.Passed); s.last.OK || age < 0 || age > web.Interval {
				t.Errorf("%+v: the check has last passed %v before the hang", s.last, age)
			}
		})
	})
}
