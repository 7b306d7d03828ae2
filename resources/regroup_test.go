package resources_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/resources"
)

// moved returns a resource of the group web as the group www has it after a merge, which has also changed its name.
func moved(r config.Resource) config.Resource {
	r.ID = r.IDIn("web")
	r.Name += "-2"
	return r
}

// wantMoved runs an operation on a resource that has moved to the group www, and checks its outcome.
func (b *fixture) wantMoved(outcome api.Outcome, action api.Action, r config.Resource) {
	b.t.Helper()
	res := b.do(protocol.Operation{Action: action, Group: "www", Resource: moved(r), Uncontested: true})
	if res.Outcome != outcome {
		b.t.Fatalf("%s %s in its new group: got %s (%s), want %s\n%s", action, r.Name, res.Outcome, res.Reason, outcome, b.log)
	}
}

// wantSuspect waits until the core is asked to monitor a resource that has moved to the group www.
func (b *fixture) wantSuspect(r config.Resource) {
	b.t.Helper()
	select {
	case s := <-b.suspects:
		if want := (protocol.MonitorNow{Group: "www", Resource: moved(r).Name}); s != want {
			b.t.Errorf("got %+v, want %+v", s, want)
		}
	case <-time.After(10 * time.Second):
		b.t.Fatal("the failure was not noticed")
	}
}

// withPIDFile is a script that names its PID file after the variables that it gets. Its stop misses a worker.
const withPIDFile = `#!/bin/sh
file=DIR/$HAVEN_GROUP-$HAVEN_RESOURCE.pid
case $1 in
start) touch $file; sleep 600 & echo $! >>DIR/pids ;;
stop) rm -f $file ;;
status) if [ -e $file ]; then echo running; else echo stopped; exit 3; fi ;;
esac
`

func TestResourcesAreFoundAndStoppedInTheirNewGroup(t *testing.T) {
	for _, restart := range []bool{false, true} {
		b := newFixture(t)
		running := []config.Resource{
			b.command("command", "echo $$ >> DIR/pids; exec sleep 600"),
			b.script("daemon", withPIDFile),
			{Name: "Dummy", Agent: "Dummy"},
		}
		noStatus := b.script("firewall", withoutStatus)
		for _, r := range running {
			b.want(api.Running, api.Start, r)
		}
		b.want(api.Unmonitored, api.Start, noStatus)
		if restart {
			b.restart()
		}

		for _, r := range running {
			b.wantMoved(api.Running, api.Probe, r)
			b.wantMoved(api.Stopped, api.Stop, r)
			b.want(api.Stopped, api.Probe, r)
		}
		b.gone("pids", 2)
		b.wantMoved(api.Unmonitored, api.Probe, noStatus)
		b.wantMoved(api.Stopped, api.Stop, noStatus)
		b.want(api.Stopped, api.Probe, noStatus)
		if calls := strings.Join(b.lines("calls"), " "); calls != "start stop" {
			t.Errorf("the script was called for %s", calls)
		}
	}
}

func TestExitIsReportedUnderTheNewGroup(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "echo $$ >> DIR/pids; exec sleep 600")
	b.want(api.Running, api.Start, r)
	b.wantMoved(api.Running, api.Probe, r)
	if err := syscall.Kill(b.pid("pids"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	b.wantSuspect(r)
}

func TestCheckFollowsItsResourceToTheNewGroup(t *testing.T) {
	s := &service{}
	s.result.Store(&good)
	b := newFixture(t, func(o *resources.Options) {
		withSuspects := o.Deliver
		s.options(o)
		o.Deliver = withSuspects
	})
	r := config.Resource{Name: "svc", Agent: "service", StartTimeout: time.Minute, Check: checkOf(config.CheckFile)}
	b.want(api.Running, api.Start, r)
	b.wantMoved(api.Running, api.Probe, r)
	b.wantMoved(api.Running, api.Monitor, r)
	s.set(t, good)
	for len(b.suspects) > 0 { // the checks have come up
		<-b.suspects
	}
	s.set(t, bad)
	b.wantSuspect(r)

	b.wantMoved(api.Stopped, api.Stop, r)
	before := s.probes.Load()
	time.Sleep(5 * r.Check.Interval)
	if s.probes.Load() != before {
		t.Error("a stopped resource is still checked")
	}
}

func TestAddressIsRestoredAndStoppedInItsNewGroup(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	b.wantMoved(api.Running, api.Probe, vip)
	remove(t)
	until(t, 10*time.Second, "put back", func() bool { return present(t) })
	if s := <-b.suspects; s.Group != "www" || s.Resource != "ip-2" {
		t.Errorf("got %+v", s)
	}

	b.wantMoved(api.Stopped, api.Stop, vip)
	b.SetNodeLease(now().Add(2 * time.Hour))
	never(t, 700*time.Millisecond, func() bool { return present(t) })
}
