package fencing

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func alwaysOff(c call) answer {
	if c.action == "status" {
		return answer{exit: exitOff}
	}
	return answer{}
}

// A device that reports an online node as off is not called for that node any more, even after the node has gone
// silent and the daemon has restarted. The next level takes over.
func TestOffForAnOnlineNode(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		var online atomic.Bool
		online.Store(true)
		s.Online = func(string) bool { return online.Load() }
		s.Do = func(c call) answer {
			if c.words["plug"] == "old-copy" {
				return alwaysOff(c)
			}
			return s.power(c)
		}
		wrong := device("a", 1, "n1")
		wrong.Ports = map[string]string{"n1": "old-copy"}
		s.Configure(configuration(wrong))
		if h := <-s.health; h.OK || !strings.Contains(h.Reason, "n1 as powered off while n1 was online") || !strings.Contains(h.Fix, `"old-copy"`) {
			t.Errorf("got %+v", h)
		}

		online.Store(false)
		s.restart()
		wrong.Timeout = time.Hour // no correction
		s.Configure(configuration(wrong))
		if h := <-s.health; h.OK || !h.Refused {
			t.Errorf("after a restart: %+v", h)
		}
		wantResult(t, s.fenceNode("n1", wrong), false, "not used, because it has reported n1 as powered off")
		wantResult(t, s.fenceNode("n1", wrong, device("b", 2, "n1")), true, "powered off by b")
		s.quiet()
		for _, c := range s.seen() {
			if c.agent == "fence_a" && c.action != "status" {
				t.Errorf("called %s", c)
			}
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true, "powered off by a") // with the right port
	})
}

// The distrust ends when the device reports the node as on, but only while the node is online: somebody may have started
// the wrong machine.
func TestDistrustEnds(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		var online, on atomic.Bool
		online.Store(true)
		s.Online = func(string) bool { return online.Load() }
		s.Do = func(c call) answer {
			if on.Load() {
				return s.power(c)
			}
			return alwaysOff(c)
		}
		d := device("a", 1, "n1")
		s.Configure(configuration(d))
		<-s.health
		online.Store(false)
		on.Store(true)
		if h := <-s.health; h.OK {
			t.Errorf("while n1 is away: %+v", h)
		}
		online.Store(true)
		if h := <-s.health; !h.OK {
			t.Errorf("while n1 is online: %+v", h)
		}
		s.restart()
		wantResult(t, s.fenceNode("n1", d), true)
	})
}

// A node that boots or dies during a check raises no alarm.
func TestPowerChangesDuringCheck(t *testing.T) {
	for name, test := range map[string]struct {
		exits  []int  // of the successive calls
		online []bool // at the successive requests
	}{
		"has just died":      {[]int{exitOff}, []bool{false}},
		"has just booted":    {[]int{exitOff, exitOK}, []bool{true, true}},
		"boots and is reset": {[]int{exitOff, exitOff}, []bool{true, false}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *fakeAgents) {
				var requests atomic.Int32
				s.Online = func(string) bool { return test.online[min(int(requests.Add(1)), len(test.online))-1] }
				s.Do = func(call) answer { return answer{exit: test.exits[min(len(s.seen()), len(test.exits))-1]} }
				s.Configure(configuration(device("a", 1, "n1")))
				for range 3 {
					if h := <-s.health; !h.OK {
						t.Errorf("got %+v", h)
					}
				}
			})
		})
	}
}

// A target that is off is checked again as soon as it comes online, and not only after the interval.
func TestTargetComesOnline(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		var online atomic.Bool
		s.Online = func(string) bool { return online.Load() }
		s.Do = alwaysOff
		s.Configure(configuration(device("a", 1, "n1")))
		<-s.health
		online.Store(true)
		began := time.Now()
		if h := <-s.health; h.OK || time.Since(began) > 5*time.Second {
			t.Errorf("got %+v after %s", h, time.Since(began))
		}
	})
}

// Each of a target's outlets is switched, confirmed and checked by a call of its own.
func TestSeveralOutlets(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Describe = func(string) string {
			return strings.Replace(plainMetadata, `name="password"`, `name="plug_separator"`, 1)
		}
		s.Online = func(string) bool { return true }
		s.Do = func(c call) answer {
			if c.words["plug"] == "7" {
				return alwaysOff(c)
			}
			return answer{} // outlet 3 stays on
		}
		d := device("a", 1, "n1")
		d.Ports = map[string]string{"n1": "3, 7"}
		wantResult(t, s.fenceNode("n1", d), false, "still powered on")
		if c := s.seen(); c[0].words["plug"] != "3" || c[1].words["plug"] != "7" || c[1].action != "off" {
			t.Errorf("asked %q and %q", c[0].lines, c[1].lines)
		}
		s.Configure(configuration(d))
		if h := <-s.health; h.OK {
			t.Errorf("with one outlet off: %+v", h)
		}
	})
}

// A copied table makes both devices unusable, and its correction ends that within seconds.
func TestTwoDevicesForOneOutlet(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		first, second := device("a", 1, "n1"), device("a", 1, "n0")
		second.Name = "copy"
		first.Ports, second.Ports = map[string]string{"n1": "3"}, map[string]string{"n0": "3"}
		s.Configure(configuration(first, second))
		if h := <-s.health; !h.Refused || h.Fix == "" {
			t.Errorf("got %+v", h)
		}
		wantResult(t, s.fenceNode("n1", first), false, `the same machine for n1 as the device "copy" does for n0`)
		s.wantCalls()

		second.Ports = map[string]string{"n0": "4"}
		s.Configure(configuration(first, second))
		began := time.Now()
		if h := <-s.health; !h.OK || time.Since(began) > 5*time.Second {
			t.Errorf("got %+v after %s", h, time.Since(began))
		}
	})
}
