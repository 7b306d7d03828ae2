package database

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/process"
)

const (
	stopped  = replication.RoleStopped
	primary  = replication.RolePrimary
	detached = replication.RoleDetached
)

var (
	n2         = []string{"n2"}
	leadInSync = replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), WaitFor: n2, InSync: n2}
	leadAlone  = replication.Task{Duty: replication.Lead, Primary: replication.On("n1")}
	afterN1    = replication.Task{Duty: replication.Detach, Primary: replication.On("n1"), InSync: n2}
	afterN2    = replication.Task{Duty: replication.Detach, Primary: replication.On("n2"), InSync: []string{"n1"}}
	followN2   = replication.Task{Duty: replication.Follow, Primary: replication.On("n2"), Identity: "one"}
)

func TestDefinitions(t *testing.T) {
	a := newFake(t, stopped).agent
	for line, want := range map[string]string{
		"fake":                             "synchronous",
		"fake.service::replication=strict": "strict",
		"fake::replication=asynchronous::max_lag=3s": "asynchronous",
		"other::dialect=fake":                        "synchronous",
		"":                                           "needs the server's systemd unit",
		"other":                                      "cannot determine the server type",
		"fake::dialect=x":                            "expected one of fake",
		"fake::other":                                "expected one unit",
		"fake::lag=3s":                               `no parameter "lag"`,
		"fake::replication=sync":                     "expected synchronous",
		"redis-server@6380":                          "remove primary::redis-server@6380 from the line, let Sentinel promote",
		"valkey-server":                              "how-to/redis.md",
		"cache::dialect=redis":                       "how-to/redis.md",
		"fake::max_lag=3s":                           "needs replication=asynchronous",
		"fake::replication=asynchronous::max_lag=1s": "at least 2s",
	} {
		r := config.Resource{Agent: config.DatabaseAgent, Args: strings.Split(line, "::")}
		if err := a.Check(r); err == nil && string(a.Metadata(r).Replication) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %q, %v; want %q", line, a.Metadata(r).Replication, err, want)
		}
	}
}

func TestOnlyTheChosenServerIsPromoted(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.assign(afterN2)
		if r := f.report(); r.Index != f.index || r.Position.Offset != 7 {
			f.t.Errorf("answer: %+v", r)
		}
		f.operate(f.agent.Start, agents.CheckHealth, agents.Failed)
		f.assign(leadInSync)
		if r := f.report(); r.Index != 0 {
			f.t.Errorf("before the start: %+v", r)
		}
		f.operate(f.agent.Start, agents.CheckHealth, agents.Running)
		f.pass(joinTimeout / 2)
		if r := f.report(); r.Index != 0 {
			f.t.Errorf("its replica has had no time to connect: %+v", r)
		}
		f.pass(joinTimeout)
		if r := f.report(); r.Index != f.index || r.Role != primary {
			f.t.Errorf("after the start: %+v", r)
		}
		f.did("detach; promote [n2]; wait for [n2]")
	})
	play(t, stopped, func(f *fake) {
		f.assign(leadInSync)
		f.operate(f.agent.Start, agents.CheckHealth, agents.Failed)
		f.did("")
	})
}

func TestStopIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*fake)
		calls string
		want  agents.Outcome
	}{
		"in order":          {func(*fake) {}, "demote [n2]", agents.Stopped},
		"it refuses":        {func(f *fake) { f.errs["Demote"] = errors.New("no") }, "demote [n2]; kill", agents.Stopped},
		"it hangs":          {func(f *fake) { f.hangs["Demote"] = true }, "demote [n2]; kill", agents.Stopped},
		"its disk is dead":  {func(f *fake) { f.silent, f.errs["kill"] = true, systemd.ErrLingers }, "demote [n2]; kill", agents.Stopped},
		"systemd is silent": {func(f *fake) { f.silent, f.errs["kill"] = true, errors.New("no") }, "demote [n2]; kill", agents.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, primary, func(f *fake) {
				f.assign(leadInSync)
				f.did("wait for [n2]")
				f.set(func() { c.fault(f) })
				if took := f.operate(f.agent.Stop, agents.CheckHealth, c.want); c.want == agents.Stopped && took > 15*time.Second {
					f.t.Errorf("it took %v", took)
				}
				f.agent.Close()
				f.operated(c.calls)
			})
		})
	}
}

// A primary without replicas would be recorded as alone, and then could not be replaced.
func TestAServerThatHasStoppedLeadingIsNotAlone(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.replicas = []Replica{{Node: "n2"}}
		f.assign(leadInSync)
		f.set(func() { f.role, f.replicas = detached, nil })
		f.pass(time.Minute)
		for _, r := range f.reports {
			if r.Index != 0 && (len(r.Replicas) == 0 || !r.Replicas[0].KeepsUp) {
				f.t.Errorf("%+v", r)
			}
		}
	})
}

func TestProbe(t *testing.T) {
	for role, want := range map[replication.Role]agents.Outcome{stopped: agents.Stopped, replication.RoleReplica: agents.Stopped, primary: agents.Running} {
		play(t, role, func(f *fake) {
			f.operate(f.agent.Monitor, agents.Probe, want)
			if role == stopped {
				return
			}
			f.set(func() { f.silent = true })
			f.operate(f.agent.Monitor, agents.Probe, agents.Running) // nobody has seen its role
			f.set(func() { f.silent = false })
			f.assign(replication.Task{})
			f.set(func() { f.silent = true })
			f.newDaemon(f.agent.Dir)
			f.operate(f.agent.Monitor, agents.Probe, want)
		})
	}
}

func TestABrokenPromotionIsUndone(t *testing.T) {
	play(t, detached, func(f *fake) {
		f.errs["Promote"] = context.Canceled
		f.assign(leadAlone)
		f.operate(f.agent.Start, agents.CheckHealth, agents.Failed)
		f.operate(f.agent.Monitor, agents.Probe, agents.Failed)
		f.operate(f.agent.Stop, agents.CheckHealth, agents.Stopped)
		f.operate(f.agent.Monitor, agents.Probe, agents.Stopped)
		f.operated("promote []; demote []")
	})
}

// child starts a process, and returns when it is in one of the states.
func child(t *testing.T, script, states string) int {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	for {
		p, err := process.Read(cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		if strings.IndexByte(states, p.State) >= 0 && (p.Command == "sleep" || !strings.Contains(script, "sleep")) {
			return p.PID
		}
		time.Sleep(time.Millisecond)
	}
}

func TestBusyIsNotDead(t *testing.T) {
	for name, c := range map[string]struct {
		script, state string
		fault         func(*fake)
		task          replication.Task
		want          agents.Outcome
	}{
		"healthy":            {"exec sleep 600", "S", func(*fake) {}, leadInSync, agents.Running},
		"no free connection": {"exec sleep 600", "S", func(f *fake) { f.errs["Observe"] = ErrBusy }, leadInSync, agents.Soft},
		"it refuses us":      {"exec sleep 600", "S", func(f *fake) { f.errs["Observe"] = syscall.EACCES }, leadInSync, agents.Soft},
		"load":               {"while :; do :; done", "R", func(f *fake) { f.silent = true }, leadInSync, agents.Soft},
		"deadlock":           {"exec sleep 600", "S", func(f *fake) { f.silent = true }, leadInSync, agents.Failed},
		"suspended":          {"kill -STOP $$", "T", func(f *fake) { f.hangs["Observe"] = true }, leadAlone, agents.Failed},
		"recovering":         {"exec sleep 600", "S", func(f *fake) { f.errs["Observe"] = ErrStarting }, leadInSync, agents.Failed},
		"recovering, alone":  {"exec sleep 600", "S", func(f *fake) { f.errs["Observe"] = ErrStarting }, leadAlone, agents.Soft},
		"full disk":          {"exec sleep 600", "S", func(f *fake) { f.dirs = append(f.dirs, "/proc") }, leadInSync, agents.Failed},
		"full disk, alone":   {"exec sleep 600", "S", func(f *fake) { f.dirs = append(f.dirs, "/proc") }, leadAlone, agents.Soft},
		"dead disk": {"exec sleep 600", "S", func(f *fake) {
			f.deadDisk = make(chan struct{})
			f.t.Cleanup(func() { close(f.deadDisk) })
		}, leadInSync, agents.Soft}, // the cluster decides, after storage_timeout
		"ended": {"exec sleep 600", "S", func(f *fake) { f.role = stopped }, leadAlone, agents.Stopped},
	} {
		t.Run(name, func(t *testing.T) {
			pid := child(t, c.script, c.state)
			play(t, primary, func(f *fake) {
				f.pid = pid
				c.fault(f)
				f.assign(c.task)
				if took := f.operate(f.agent.Monitor, agents.CheckHealth, c.want); took > 10*time.Second {
					f.t.Errorf("it took %v", took)
				}
			})
		})
	}
}

func TestAFormerPrimaryAnswers(t *testing.T) {
	play(t, stopped, func(f *fake) { // it has crashed, and is replaced
		f.assign(afterN1)
		if r := f.report(); r.Index != f.index || r.Position.Known {
			f.t.Errorf("%+v", r)
		}
		f.pass(supersedeDelay / 2)
		f.assign(followN2)
		f.did("boot true; follow 10.0.0.2")
	})
	play(t, stopped, func(f *fake) { // nobody replaces it
		f.assign(afterN1)
		f.pass(supersedeDelay)
		f.did("boot false; detach")
		if r := f.report(); r.Index != f.index || !r.Position.Known {
			f.t.Errorf("%+v", r)
		}
	})
	play(t, primary, func(f *fake) { // it is stopped in order
		f.operate(f.agent.Stop, agents.CheckHealth, agents.Stopped)
		f.role = stopped
		f.assign(afterN1)
		f.did("demote []; boot false; detach")
	})
}

func TestNoPosition(t *testing.T) {
	for name, fault := range map[string]func(*fake){
		"incomplete": func(f *fake) { f.errs["Detach"] = ErrIncomplete },
		"growing":    func(f *fake) { f.errs["Detach"] = ErrStarting },
		"hung":       func(f *fake) { f.hangs["Detach"] = true },
		"no start":   func(f *fake) { f.role, f.errs["Boot"] = stopped, errors.New("no") },
		"full disk":  func(f *fake) { f.dirs = append(f.dirs, "/proc") },
		"half a copy": func(f *fake) {
			_ = os.WriteFile(filepath.Join(f.agent.Dir, "fake.unfinished"), []byte(`{"Role": "copying"}`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, replication.RoleReplica, func(f *fake) {
				fault(f)
				f.assign(afterN2)
				f.pass(reportTimeout + time.Second)
				if r := f.report(); r.Index != f.index || r.Position.Known {
					f.t.Errorf("%+v", r)
				}
			})
		})
	}
}

func TestFollow(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.errs["Follow"] = errors.New("no route")
		f.assign(followN2)
		f.pass(minBackoff)
		f.set(func() { f.errs["Follow"] = nil })
		f.pass(time.Minute)
		f.did("demote []; follow 10.0.0.2; follow 10.1.0.2")
		if len(f.reports) > 4 || f.report().Role != replication.RoleReplica {
			f.t.Errorf("%+v", f.reports)
		}

		f.set(func() { f.role, f.errs["Boot"] = stopped, errors.New("no") })
		f.pass(10 * time.Minute)
		if boots := len(f.calls); boots < 5 || boots > 20 || f.report().Error == "" {
			f.t.Errorf("%d boots, %+v", boots, f.report())
		}
	})
	play(t, detached, func(f *fake) {
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2"), Identity: "another"})
		if f.did(""); f.report().Fix != "haven database copy db" {
			f.t.Errorf("%+v", f.report())
		}
	})
}

func TestPrepare(t *testing.T) {
	f := newFake(t, primary)
	old, made := filepath.Join(f.agent.Dir, "old.conf"), filepath.Join(f.agent.Dir, "conf.d", "new.conf")
	if err := os.WriteFile(old, []byte("a = 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.settings = []Setting{{Reason: "b", File: old, Line: "b = 2"}, {Reason: "c", File: made, Line: "c = 3", Restart: true}, {Reason: "ask a person"}}
	g := &twoLinks.Groups[0]
	if got := agentstest.Warnings(t, f.agent, twoLinks, g, 0); len(got) != 2 || !strings.Contains(got[1], "add `b = 2` to "+old+" (b); ") {
		t.Errorf("%q", got)
	}
	fresh := []Setting{{Reason: "a", File: "x", Line: "a"}, {Reason: "b", File: "x", Line: "b"}, {Reason: "c", File: "y", Line: "c", Replace: true}}
	if got := strings.Join(describeFixes(fresh), "; "); got != "add `a`, `b` to x; make `c` the only line of y" {
		t.Error(got)
	}
	preview, err := f.agent.PreviewPrepare(t.Context(), twoLinks, g)
	if text, _ := os.ReadFile(old); err != nil || !preview.Restart || len(preview.Written) != 2 || string(text) != "a = 1" {
		t.Errorf("preview: %+v, %v: %q", preview, err, text)
	}
	for _, first := range []bool{true, false} {
		p, err := f.agent.Prepare(t.Context(), twoLinks, g)
		if text, _ := os.ReadFile(old); err != nil || p.Restart != first || len(p.Manual) != 1 || string(text) != "a = 1\nb = 2\n" {
			t.Errorf("%+v, %v: %q", p, err, text)
		}
	}
}
