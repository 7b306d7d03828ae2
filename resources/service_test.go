package resources_test

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
)

// forgetsWorkers is a script that knows only its master process. One worker has a session of its own, and one has no
// environment and ignores SIGTERM.
const forgetsWorkers = `#!/bin/sh
alive() { [ -s DIR/master ] && grep -qs '(sleep) [RSD]' /proc/$(cat DIR/master)/stat; }
case $1 in
start)
	sleep 1000 & echo $! > DIR/master
	: > DIR/workers
	setsid sh -c 'echo $$ >> DIR/workers; exec sleep 1000' &
	env -i sh -c 'trap "" TERM; echo $$ >> DIR/workers; exec sleep 1000' &
	until alive && [ $(wc -l < DIR/workers) = 2 ]; do sleep 0.01; done ;;
stop) if alive; then kill -KILL $(cat DIR/master); fi; while alive; do sleep 0.01; done ;;
status) if alive; then echo running; else echo stopped; fi ;;
esac
`

// processesIn returns the processes whose IDs a script has written to a file. They end with the test.
func processesIn(b *fixture, file string) (list []process.Process) {
	b.t.Helper()
	for _, word := range b.lines(file) {
		pid, _ := strconv.Atoi(word)
		p, err := process.Read(pid)
		if err != nil {
			b.t.Fatal(err)
		}
		b.t.Cleanup(func() { _ = p.Signal(syscall.SIGKILL) })
		list = append(list, p)
	}
	return list
}

func TestStopEndsWorkers(t *testing.T) {
	for _, test := range []struct {
		name                     string
		masterDies, daemonExited bool
	}{
		{name: "planned stop"},
		{name: "master killed", masterDies: true},
		{name: "master killed between two daemons", masterDies: true, daemonExited: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := newFixture(t)
			r := b.script("server", forgetsWorkers)
			b.want(api.Running, api.Start, r)
			master := processesIn(b, "master")[0]
			workers := processesIn(b, "workers")

			if test.masterDies {
				if err := master.Signal(syscall.SIGKILL); err != nil {
					t.Fatal(err)
				}
				until(t, 10*time.Second, "the master exits", master.Exited)
			}
			if test.daemonExited {
				b.Close()
				b.Manager = b.manager()
				t.Cleanup(b.Close)
				b.want(api.Failed, api.Probe, r)
			}

			result := b.do(protocol.Operation{Action: api.Stop, Resource: r, Timeout: 4 * time.Second})
			if result.Outcome != api.Stopped {
				t.Fatalf("stop: %s (%s)\n%s", result.Outcome, result.Reason, b.log)
			}
			for _, p := range workers {
				if !p.Exited() {
					t.Errorf("worker %s has survived the stop", p)
				}
			}
			b.want(api.Stopped, api.Probe, r)
		})
	}
}

func TestStopSparesOtherServices(t *testing.T) {
	b := newFixture(t)
	first := b.script("first", wellBehaved)
	second := b.script("second", forgetsWorkers)
	b.want(api.Running, api.Start, first)
	b.want(api.Running, api.Start, second)
	others := append(processesIn(b, "master"), processesIn(b, "workers")...)

	b.want(api.Stopped, api.Stop, first)
	for _, p := range others {
		if p.Exited() {
			t.Errorf("the stop of another resource has ended %s", p)
		}
	}
}

func TestKillEndsAllProcesses(t *testing.T) {
	b := newFixture(t)
	r := b.script("server", forgetsWorkers)
	b.want(api.Running, api.Start, r)
	processes := append(processesIn(b, "master"), processesIn(b, "workers")...)

	b.Kill("web", []config.Resource{r})
	for _, p := range processes {
		until(t, 10*time.Second, p.String()+" exits", p.Exited)
	}
	b.want(api.Stopped, api.Stop, r)
}
