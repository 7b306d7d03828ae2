package resources_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/problem"
	"haven/resources"
	"haven/test/support/namespace"
)

// useUpDescriptors leaves this process no free descriptor until release is called.
func useUpDescriptors(t *testing.T) (release func()) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Error(err)
	}
	release = func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) }
	t.Cleanup(release)
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: limit.Max}); err != nil {
		t.Error(err)
	}
	return release
}

// TestServiceHoldsNoThread: the runtime ends the daemon if it needs another thread in a shortage of processes.
func TestServiceHoldsNoThread(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "exec sleep 600")
	b.want(api.Running, api.Start, r)
	defer b.want(api.Stopped, api.Stop, r)
	stacks := make([]byte, 4<<20)
	until(t, 10*time.Second, "no system call that waits for the service", func() bool {
		return !slices.ContainsFunc(strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n"), func(s string) bool {
			return strings.Contains(s, "[syscall") && strings.Contains(s, "(*scope).Spawn")
		})
	})
}

// reporting is an agent whose stop is a function.
type reporting struct {
	agents.Agent
	stop func() agents.Report
}

func (*reporting) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{Name: "reporting"}
}

func (*reporting) Check(config.Resource) error { return nil }

func (a *reporting) Stop(context.Context, *agents.Call) agents.Report { return a.stop() }

func (a *reporting) register(o *resources.Options) {
	o.Registry = agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}})
}

// TestShortageHidden: descriptors run out during a stop, and the agent takes that for "stopped". The
// stop has no result, nor has the next, which calls no agent. The shortage is reported with its end.
func TestShortageHidden(t *testing.T) {
	var release func()
	a := &reporting{stop: func() agents.Report {
		if release == nil {
			release = useUpDescriptors(t)
		}
		return agents.Report{Outcome: agents.Stopped}
	}}
	problems := make(chan []problem.Problem, 8)
	shortages := make(chan protocol.ShortageChanged, 8)
	b := newFixture(t, a.register, func(o *resources.Options) {
		o.ReportShortage = func(found ...problem.Problem) { problems <- found }
		deliver := o.Deliver
		o.Deliver = func(ev protocol.Event) {
			if s, ok := ev.(protocol.ShortageChanged); ok {
				shortages <- s
			}
			deliver(ev)
		}
	})
	r := config.Resource{Name: "r", Agent: "reporting"}
	b.want(api.NoResult, api.Stop, r)
	b.want(api.NoResult, api.Start, r)
	if s, found := <-shortages, <-problems; !s.Short || !strings.Contains(found[0].Fix, ": prlimit --pid ") {
		t.Errorf("%+v, %+v", s, found)
	}
	release()
	b.want(api.Stopped, api.Stop, r)
	go b.WatchShortages(t.Context())
	select {
	case s := <-shortages:
		if s != (protocol.ShortageChanged{}) {
			t.Errorf("%+v", s)
		}
	case <-time.After(time.Minute):
		t.Error("the shortage does not end")
	}
}

// TestShortageOfOneResource: a shortage that the node does not share is tried again, but not for ever.
func TestShortageOfOneResource(t *testing.T) {
	a := &reporting{stop: func() agents.Report { return agents.Missing("stop: %w", unix.ENOSPC) }}
	b := newFixture(t, a.register)
	r := config.Resource{Name: "r", Agent: "reporting"}
	for range 5 {
		b.want(api.NoResult, api.Stop, r)
	}
	b.want(api.Failed, api.Stop, r)
}

// TestNoRoomInRun: with a full /run a start cannot be recorded, so it does not begin. Stops go on.
func TestNoRoomInRun(t *testing.T) {
	namespace.Need(t)
	b := newFixture(t)
	if err := unix.Mount("none", b.dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(b.dir, unix.MNT_DETACH)
	r := b.script("svc", "#!/bin/sh\ncase $1 in start) touch DIR/up;; stop) rm -f DIR/up;; status) [ -e DIR/up ] && echo running || echo stopped;; esac\n")
	b.want(api.Running, api.Start, r)
	filler := filepath.Join(b.dir, "filler")
	_ = os.WriteFile(filler, make([]byte, 1<<20), 0o600) // fails when it is full
	b.want(api.Running, api.Monitor, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.NoResult, api.Start, r)
	os.Remove(filler)
	b.want(api.Running, api.Start, r)
}
