package fencing

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

func configuration(devices ...config.FenceDevice) config.Cluster {
	return config.Cluster{Fencing: devices}
}

func TestHealth(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(call) answer { return answer{took: 3 * time.Second} }
		began := time.Now()
		s.Configure(configuration(device("a", 1, "n1")))
		first := <-s.health
		if want := (protocol.FenceHealth{Device: "a", Target: "n1", OK: true, Took: 3 * time.Second}); first != want {
			t.Errorf("got %+v, want %+v", first, want)
		}
		if waited := time.Since(began); waited > 8*time.Second {
			t.Errorf("the first check ended after %s", waited)
		}
		<-s.health
		<-s.health
		for i, c := range s.seen() {
			if c.action != "status" || c.words["plug"] != "n1" {
				t.Errorf("asked %q, want the status of n1", c.lines)
			}
			if i > 0 && c.at.Sub(s.seen()[i-1].at) != time.Minute {
				t.Errorf("the next check after %s", c.at.Sub(s.seen()[i-1].at))
			}
		}
	})
}

// Exit code 2 means that the target is off. Unless the target is online, the device is healthy.
func TestHealthOff(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(call) answer { return answer{exit: 2} }
		s.Configure(configuration(device("a", 1, "n1")))
		if h := <-s.health; !h.OK {
			t.Errorf("got %+v", h)
		}
	})
}

// Each target other than this node is checked, and has a result of its own.
func TestHealthOfEachTarget(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.words["plug"] == "99" {
				return answer{exit: 1, out: "no such outlet"}
			}
			return answer{}
		}
		d := device("a", 1, "n0", "n1", "n2")
		d.Ports, d.Retries = map[string]string{"n1": "99", "n2": "9"}, 0
		s.Configure(configuration(d))
		if h := <-s.health; h.Target != "n1" || h.OK || h.Output != "no such outlet" {
			t.Errorf("got %+v", h)
		}
		if h := <-s.health; h.Target != "n2" || !h.OK {
			t.Errorf("got %+v", h)
		}
		s.wantCalls("fence_a status n1", "fence_a status n2")
	})
}

// The agents for clouds fail to give the power state of a machine that is starting or stopping.
func TestTargetInTransition(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		var unknown, online atomic.Bool
		s.Online = func(string) bool { return online.Load() }
		s.Do = func(c call) answer {
			if c.action == "status" && unknown.Load() {
				return answer{exit: 1}
			}
			return answer{}
		}
		s.Configure(configuration(device("a", 1, "n1")))
		<-s.health
		unknown.Store(true)
		if h := <-s.health; !h.OK {
			t.Errorf("while n1 is away: %+v", h)
		}
		online.Store(true)
		if h := <-s.health; h.OK {
			t.Errorf("while n1 is online: %+v", h)
		}
	})
}

func TestHealthFails(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		var calls atomic.Int32
		s.Do = func(call) answer {
			n := calls.Add(1)
			if n <= 2 { // within the retries
				return answer{exit: 1}
			}
			if n == 4 {
				return answer{hang: true}
			}
			if n > 4 {
				return answer{exit: 1, out: "no route"}
			}
			return answer{}
		}
		d := device("a", 1, "n1")
		d.Timeout = 30 * time.Second
		s.Configure(configuration(d))
		if h := <-s.health; !h.OK || calls.Load() != 3 {
			t.Errorf("got %+v after %d calls", h, calls.Load())
		}
		if h := <-s.health; h.OK || calls.Load() != 4 || h.Took != 30*time.Second || !strings.Contains(h.Reason, "timed out after 30s") {
			t.Errorf("got %+v after %d calls", h, calls.Load())
		}
		if h := <-s.health; h.OK || calls.Load() != 7 || h.Reason != "status of n1 failed with exit code 1" || h.Output != "no route" {
			t.Errorf("got %+v after %d calls", h, calls.Load())
		}
	})
	bubble(t, func(t *testing.T, s *fakeAgents) {
		d := device("a", 1, "n1")
		d.Agent = "fence_nowhere"
		s.Configure(configuration(d))
		if h := <-s.health; h.OK || !strings.Contains(h.Reason, "there is no fence agent fence_nowhere") {
			t.Errorf("got %+v", h)
		}
	})
}

func TestWhichDevicesAreChecked(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Configure(configuration(
			device("a", 1, "n0"), // fences only this node, so other nodes check it
			device("b", 1, "n0", "n1"),
			config.FenceDevice{Name: "m", Agent: config.FenceManual, Targets: []string{"n1"}},
			config.FenceDevice{Name: "w", Agent: config.FenceWatchdog, Targets: []string{"n1"}},
		))
		s.quiet()
		for len(s.health) > 0 {
			if h := <-s.health; h.Device != "b" {
				t.Errorf("got %+v", h)
			}
		}
		if n := len(s.asked()); n != 10 {
			t.Errorf("%d checks in ten minutes", n)
		}
	})
}

// An unchanged device keeps its check schedule, a changed device is checked soon, and a
// removed device is no longer checked.
func TestConfigure(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		count := func() map[string]int {
			n := map[string]int{}
			for len(s.health) > 0 {
				h := <-s.health
				n[h.Device]++
			}
			return n
		}
		same, changed, gone := device("a", 1, "n1"), device("b", 1, "n1"), device("c", 1, "n1")
		s.Configure(configuration(same, changed, gone))
		time.Sleep(30 * time.Second)
		synctest.Wait()
		if n := count(); n["a"] != 1 || n["b"] != 1 || n["c"] != 1 {
			t.Errorf("initial checks: %v", n)
		}
		same.Line = 77
		changed.Params = map[string]string{"ip": "10.0.0.2"}
		s.Configure(configuration(same, changed))
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if n := count(); n["a"] != 0 || n["b"] != 1 || n["c"] != 0 {
			t.Errorf("checks after the change: %v", n)
		}
		if last := s.seen()[len(s.seen())-1]; last.words["ip"] != "10.0.0.2" {
			t.Errorf("asked %q", last.lines)
		}
		s.Configure(configuration())
		s.quiet()
		if n := count(); len(n) != 0 {
			t.Errorf("checks after removing all devices: %v", n)
		}
	})
}

// Fencing cancels a running check of its device, and no check starts until it is done.
func TestFencingPreemptsHealthCheck(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			switch c.action {
			case "status":
				if len(s.seen()) == 1 {
					return answer{hang: true}
				}
			case "off":
				return answer{took: 59 * time.Second}
			}
			return s.power(c)
		}
		d := device("a", 1, "n1")
		d.Action, d.MonitorInterval = "off", 5*time.Second
		s.power(call{agent: "fence_a", action: "off", words: map[string]string{"nodename": "n1"}})
		s.Configure(configuration(d))
		time.Sleep(6 * time.Second)
		if got := s.asked(); !slices.Equal(got, []string{"fence_a status n1"}) {
			t.Fatalf("asked %q", got)
		}
		began := time.Now()
		wantResult(t, s.fenceNode("n1", d), true)
		if took := time.Since(began); took != 59*time.Second || s.busiest() != 1 {
			t.Errorf("took %s, %d programs at a time", took, s.busiest())
		}
		s.wantCalls("fence_a status n1", "fence_a off n1", "fence_a status n1")
		if len(s.health) > 0 {
			t.Errorf("the interrupted check gave %+v", <-s.health)
		}
	})
}
