package fencing

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

func TestFence(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		d := device("a", 1, "n1")
		d.Ports = map[string]string{"n1": "17"}
		d.Params = map[string]string{"ip": "10.0.0.1", "Action": "x"}
		wantResult(t, s.fenceNode("n1", d), true, "powered off by a")
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_a on n1")
		want := []string{"ip=10.0.0.1", "nodename=n1", "plug=17", "action=off"}
		if got := s.seen()[0].lines; !slices.Equal(got, want) {
			t.Errorf("sent %q, want %q", got, want)
		}
		if len(s.notifications()) > 0 {
			t.Errorf("reported %q", s.notifications())
		}
	})
}

func TestFenceWithoutSwitchingOn(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		d := device("a", 1, "n1")
		d.Action = "off"
		wantResult(t, s.fenceNode("n1", d), true)
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1")
	})
}

// Parameters must not override the action. Agents use the last line with a given name, and
// reboot if they get no action.
func TestParametersCannotChangeTheAction(t *testing.T) {
	for _, params := range []map[string]string{
		{"action": "status"}, {"option": "on"}, {"x": "1\naction=on"}, {"y\naction": "on"}, {"z=": "1"},
	} {
		r, err := newRequest(config.FenceDevice{Params: params}, nil, "off", "n1")
		if err != nil {
			continue // refused
		}
		lines := strings.Split(strings.TrimSpace(r.text), "\n")
		if lines[len(lines)-1] != "action=off" || strings.Count(r.text, "action=") != 1 || strings.Contains(r.text, "option") {
			t.Errorf("%q gives %q", params, r.text)
		}
	}
}

// A successful "off" is not enough: "status" must confirm it.
func TestStatusMustConfirmOff(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		polls := 0
		s.Do = func(c call) answer {
			if c.action == "status" {
				if polls++; polls > 5 {
					return answer{exit: 2}
				}
			}
			return answer{}
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true)
		if polls != 6 {
			t.Errorf("%d polls", polls)
		}
	})
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(call) answer { return answer{} } // status always reports on
		began := time.Now()
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), false, "a (fence_a)", "still powered on", "timed out after 1m0s")
		if took := time.Since(began); took != 60*time.Second {
			t.Errorf("took %s", took)
		}
		s.quiet()
		if slices.Contains(s.asked(), "fence_a on n1") {
			t.Error("switched on after fencing failed")
		}
	})
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.action == "status" {
				return answer{exit: 1, out: "no route to host"}
			}
			return answer{}
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), false, "status did not confirm it",
			"status failed with exit code 1", "no route to host", "was powered off by a")
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_a status n1", "fence_a status n1")
	})
}

// A timeout in "off" or "status" is a failure, and the next level is tried at once.
func TestTimeOutIsNoSuccess(t *testing.T) {
	for _, hangs := range []string{"off", "status"} {
		bubble(t, func(t *testing.T, s *fakeAgents) {
			s.Do = func(c call) answer {
				if c.action == hangs {
					return answer{hang: true}
				}
				return s.power(c)
			}
			began := time.Now()
			wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), false, hangs, "timed out after 1m0s")
			if took := time.Since(began); took != 60*time.Second {
				t.Errorf("%s hangs: took %s", hangs, took)
			}
		})
		bubble(t, func(t *testing.T, s *fakeAgents) {
			s.Do = func(c call) answer {
				if c.agent == "fence_a" && c.action == hangs {
					return answer{hang: true}
				}
				return s.power(c)
			}
			began := time.Now()
			wantResult(t, s.fenceNode("n1", device("b", 2, "n1"), device("a", 1, "n1")), true, "by b")
			if took := time.Since(began); took != 60*time.Second {
				t.Errorf("%s hangs: took %s", hangs, took)
			}
			s.quiet()
		})
	}
}

func TestRetries(t *testing.T) {
	for fails := range 5 {
		bubble(t, func(t *testing.T, s *fakeAgents) {
			n := 0
			s.Do = func(c call) answer {
				if c.action == "off" {
					if n++; n <= fails {
						return answer{
							exit: 1,
							out:  "2026-01-01 10:00:00,123 ERROR: Failed: Unable to connect/login to fencing device\n\n\nPlease use '-h' for usage\n",
						}
					}
				}
				return s.power(c)
			}
			r := s.fenceNode("n1", device("a", 1, "n1"))
			if fails <= 2 {
				wantResult(t, r, true)
			} else {
				wantResult(t, r, false, "a (fence_a): off failed with exit code 1: Failed: Unable to connect/login to fencing device")
				if output := string(r.Output); output == "" || strings.Contains(output, "usage") || strings.Contains(output, "2026") {
					t.Errorf("reason %q", r.Reason)
				}
			}
			if want := min(fails+1, 3); n != want {
				t.Errorf("%d failures: called %d times, want %d", fails, n, want)
			}
			s.quiet()
		})
	}
}

// All power supplies must be off before any is switched on again.
func TestTwoPowerSupplies(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1"), device("b", 1, "n1")), true, "a and b")
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_b off n1", "fence_b status n1", "fence_a on n1", "fence_b on n1")
	})
	// Switching off only one supply is a failure.
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.agent == "fence_b" {
				return answer{exit: 1, out: "broken"}
			}
			return s.power(c)
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1"), device("b", 1, "n1")), false,
			"b (fence_b): off failed", "broken", "was powered off by a, which will not power it on again")
		s.quiet()
		if slices.Contains(s.asked(), "fence_a on n1") {
			t.Error("switched on after fencing failed")
		}
	})
	// Level 2 succeeds. The supply that level 1 switched off is switched on again too.
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.agent == "fence_b" {
				return answer{exit: 1}
			}
			return s.power(c)
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1"), device("b", 1, "n1"), device("c", 2, "n1")), true, "by c")
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_b off n1", "fence_b off n1", "fence_b off n1",
			"fence_c off n1", "fence_c status n1", "fence_a on n1", "fence_c on n1")
	})
}

// A failure to switch the node on again is reported, but the node counts as fenced.
func TestFailureToSwitchOnIsReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.action == "on" {
				return answer{exit: 1, out: "fuse"}
			}
			return s.power(c)
		}
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true)
		s.quiet()
		if len(s.notifications()) != 1 || !strings.Contains(s.notifications()[0], "n1") || !strings.Contains(s.notifications()[0], "fuse") {
			t.Errorf("reported %q", s.notifications())
		}
	})
}

// Failover must not wait until the fenced node is switched on again.
func TestResultDoesNotWaitForSwitchingOn(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.action == "on" {
				return answer{took: 40 * time.Second}
			}
			return s.power(c)
		}
		began := time.Now()
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true)
		if took := time.Since(began); took > 0 {
			t.Errorf("took %s", took)
		}
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_a on n1")
	})
}

func TestNativeAgents(t *testing.T) {
	manual := config.FenceDevice{Name: "operator", Agent: config.FenceManual, Level: 1}
	watchdog := config.FenceDevice{Name: "wd", Agent: config.FenceWatchdog, Level: 1}
	bubble(t, func(t *testing.T, s *fakeAgents) {
		wantResult(t, s.fenceNode("n1", manual), false, "haven node confirm-fenced n1")
		wantResult(t, s.fenceNode("n1", watchdog), false, "is handled by the cluster, not by a fence agent")
		// A level that cannot succeed switches nothing off.
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1"), manual), false, "haven node confirm-fenced n1")
		s.wantCalls()
		wantResult(t, s.fenceNode("n1", manual, device("a", 2, "n1")), true, "by a")
		s.quiet()
	})
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(call) answer { return answer{exit: 1, out: "broken"} }
		manual.Level = 9
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1"), manual), false, "broken", "exit code 1; operator is waiting", "haven node confirm-fenced n1")
	})
}

func TestNothingIsCalled(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		wantResult(t, s.fenceNode("n1"), false, "no fence device for n1")
		wantResult(t, s.fenceNode("n0", device("a", 1, "n0")), false, "does not fence itself")
		missing := device("a", 1, "n1")
		missing.Agent = "fence_nowhere"
		wantResult(t, s.fenceNode("n1", missing), false, "there is no fence agent fence_nowhere in "+s.dir, "fence-agents")
		for _, name := range []string{"reboot", "../fence_a", "fence_", "fence_a b", "fence_/x"} {
			missing.Agent = name
			wantResult(t, s.fenceNode("n1", missing), false, "not the name of a fence agent")
		}
		for _, d := range []time.Duration{0, -time.Second} {
			s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: []config.FenceDevice{device("a", 1, "n1")}, Before: s.now.Add(d)})
			wantResult(t, <-s.results, false, "not started in time")
		}
		s.wantCalls()
		s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: []config.FenceDevice{device("a", 1, "n1")}, Before: s.now.Add(time.Second)})
		wantResult(t, <-s.results, true)
		s.quiet()
	})
}

// Attempts on one target run one at a time. Different targets are fenced in parallel.
func TestOneAttemptPerTarget(t *testing.T) {
	slow := func(s *fakeAgents) func(c call) answer {
		return func(c call) answer {
			a := s.power(c)
			a.took = 10 * time.Second
			return a
		}
	}
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = slow(s)
		d := device("a", 1, "n1", "n2")
		d.Action = "off"
		began := time.Now()
		for i := range 3 {
			s.Fence(protocol.Fence{ID: uint64(i), Target: "n1", Devices: []config.FenceDevice{d}})
		}
		for range 3 {
			wantResult(t, <-s.results, true)
		}
		if s.busiest() != 1 || time.Since(began) != 60*time.Second {
			t.Errorf("%d programs at a time, took %s", s.busiest(), time.Since(began))
		}
	})
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = slow(s)
		d := device("a", 1, "n1", "n2", "n3")
		d.Action = "off"
		began := time.Now()
		for i, target := range d.Targets {
			s.Fence(protocol.Fence{ID: uint64(i), Target: target, Devices: []config.FenceDevice{d}})
		}
		for range 3 {
			wantResult(t, <-s.results, true)
		}
		if s.busiest() != 3 || time.Since(began) != 20*time.Second {
			t.Errorf("%d programs at a time, took %s", s.busiest(), time.Since(began))
		}
	})
	// A second attempt does not wait until the target is on again.
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.action == "on" {
				return answer{hang: true}
			}
			return s.power(c)
		}
		began := time.Now()
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true)
		time.Sleep(time.Second)
		wantResult(t, s.fenceNode("n1", device("a", 1, "n1")), true)
		if took := time.Since(began); took != time.Second || s.busiest() != 1 {
			t.Errorf("took %s, %d programs at a time", took, s.busiest())
		}
		s.quiet()
		if len(s.notifications()) != 1 {
			t.Errorf("reported %q, want one report: an interrupted switch-on is not a failure", s.notifications())
		}
	})
}

// A cancelled attempt tries no further level, and restores the power supply that it has cut.
func TestCancel(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer {
			if c.agent == "fence_b" {
				return answer{hang: true}
			}
			return s.power(c)
		}
		devices := []config.FenceDevice{device("a", 1, "n1"), device("b", 1, "n1"), device("c", 2, "n1")}
		s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: devices})
		synctest.Wait()
		s.Cancel(2) // not this one
		synctest.Wait()
		if len(s.results) > 0 {
			t.Fatalf("another ID has ended the attempt: %+v", <-s.results)
		}
		s.Cancel(1)
		wantResult(t, <-s.results, false, "cancelled")
		s.quiet()
		s.wantCalls("fence_a off n1", "fence_a status n1", "fence_b off n1", "fence_a on n1")
	})
}

func TestCloseEndsAttempts(t *testing.T) {
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(call) answer { return answer{hang: true} }
		s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: []config.FenceDevice{device("a", 1, "n1")}})
		s.Fence(protocol.Fence{ID: 2, Target: "n1", Devices: []config.FenceDevice{device("a", 1, "n1")}})
		synctest.Wait()
		s.Close()
		s.Fence(protocol.Fence{ID: 3, Target: "n1", Devices: []config.FenceDevice{device("a", 1, "n1")}})
		s.Configure(config.Cluster{Fencing: []config.FenceDevice{device("a", 1, "n1")}})
		synctest.Wait()
		if len(s.results) > 0 || len(s.health) > 0 || s.busy() > 0 {
			t.Errorf("%d results, %d running", len(s.results), s.busy())
		}
	})
}

// The metadata decides whether the agent gets "plug" or "port". Without metadata it gets
// both.
func TestPlugNames(t *testing.T) {
	tests := []struct{ metadata, want string }{
		{plainMetadata, "nodename=n1 plug=5"},
		{strings.NewReplacer(`name="plug"`, `name="x"`, `deprecated="1"`, "").Replace(plainMetadata), "nodename=n1 port=5"},
		{strings.NewReplacer(`name="plug"`, `name="x"`, `name="port"`, `name="y"`).Replace(plainMetadata), "nodename=n1"},
		{"no XML", "nodename=n1 port=5 plug=5"},
	}
	for _, test := range tests {
		bubble(t, func(t *testing.T, s *fakeAgents) {
			s.Describe = func(string) string { return test.metadata }
			d := device("a", 1, "n1")
			d.Action, d.Ports = "off", map[string]string{"n1": "5", "n2": "6"}
			wantResult(t, s.fenceNode("n1", d), true)
			if got := strings.Join(s.seen()[0].lines, " "); got != test.want+" action=off" {
				t.Errorf("sent %q, want %q", got, test.want)
			}
		})
	}
}

func TestFileParameters(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := file("good", "s3cret = \"x\"\n", 0o600)
	bubble(t, func(t *testing.T, s *fakeAgents) {
		s.Do = func(c call) answer { return answer{exit: 1, out: "login with " + c.words["password"] + " failed"} }
		d := device("a", 1, "n1")
		d.Retries = 0
		d.Params = map[string]string{"password_file": good, "identity_file": "/does/not/exist"}
		r := s.fenceNode("n1", d)
		wantResult(t, r, false, "login with *** failed")
		want := []string{"identity_file=/does/not/exist", `password=s3cret = "x"`, "nodename=n1", "plug=n1", "action=off"}
		if got := s.seen()[0].lines; !slices.Equal(got, want) {
			t.Errorf("sent %q, want %q", got, want)
		}
	})
	for what, path := range map[string]string{
		"mode 0644":            file("others", "x", 0o644),
		"mode 0604":            file("world", "x", 0o604),
		"mode 0620":            file("written", "x", 0o620),
		"empty":                file("empty", "\n", 0o600),
		"more than one":        file("lines", "x\naction=on\n", 0o600),
		"longer than":          file("long", strings.Repeat("x", 5000), 0o600),
		"no such":              filepath.Join(dir, "missing"),
		"not a regular":        dir,
		"path must be absolut": "relative",
	} {
		bubble(t, func(t *testing.T, s *fakeAgents) {
			d := device("a", 1, "n1")
			d.Params = map[string]string{"password_file": path}
			d.Retries = 0
			r := s.fenceNode("n1", d)
			wantResult(t, r, false, "password_file", what)
			s.wantCalls()
		})
	}
}

func TestPasswordIsNotInTheProcessList(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, params := range []map[string]string{{"password": "s3cret"}, {"password_file": file}} {
		bubble(t, func(t *testing.T, s *fakeAgents) {
			d := device("a", 1, "n1")
			d.Params = params
			s.fenceNode("n1", d)
			if calls := s.seen(); len(calls) == 0 || calls[0].words["password"] != "s3cret" {
				t.Errorf("%v: the password is not on standard input", params)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if visible := strings.Join(s.visible, " "); strings.Contains(visible, "s3cret") {
				t.Errorf("%v: ps shows %q", params, visible)
			}
		})
	}
}
