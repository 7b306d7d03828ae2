package systemd

import (
	"context"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
)

// umbrella adds db.service. Its server is db@main.service; it also wants a unit of the machine, and
// two members that do not apply here.
func umbrella(w *fakeSystemd) (db, server, machine *unit) {
	server = w.put(&unit{ID: "db@main.service", SendSIGKILL: true})
	machine = w.put(&unit{ID: "network.service", Active: "failed"})
	w.put(&unit{ID: "masked.service", Load: "masked"})
	w.put(&unit{ID: "kerberos.service", StartAttempted: true, ConditionFailed: true})
	parts := []string{server.ID, "masked.service", "kerberos.service"}
	db = w.put(&unit{
		ID: "db.service", Dependencies: append([]string{machine.ID}, parts...), ConsistsOf: parts, After: []string{server.ID},
		start: func(w *fakeSystemd, u *unit, job uint32) {
			w.set(server, func(s *unit) { s.Active, s.StartAttempted = "activating", true })
			w.end(u, job, "done", "active")
			time.Sleep(2 * time.Second)
			w.set(server, func(s *unit) { s.Active = "active" })
		},
	})
	return db, server, machine
}

func takes(t *testing.T, op func(context.Context, *agents.Call) agents.Report, want agents.Outcome, least time.Duration) agents.Report {
	t.Helper()
	r, took := try(op)
	if r.Outcome != want || took < least {
		t.Errorf("%+v after %s, want %s after %s", r, took, want, least)
	}
	return r
}

func probe(a agents.Agent) func(context.Context, *agents.Call) agents.Report {
	return func(ctx context.Context, c *agents.Call) agents.Report {
		c.Purpose = agents.Probe
		return a.Monitor(ctx, c)
	}
}

func TestMembers(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		db, server, machine := umbrella(w)
		server.stop = func(w *fakeSystemd, u *unit, job uint32) {
			time.Sleep(3 * time.Second)
			w.end(u, job, "done", "inactive")
		}
		a := w.agent(t, "db")
		takes(t, probe(a), agents.Stopped, 0)
		takes(t, a.Start, agents.Running, 2*time.Second)
		takes(t, a.Monitor, agents.Running, 0)
		if !exists(a.units.dropIn(server.ID)) || exists(a.units.dropIn(machine.ID)) {
			t.Error("the member, and only it, needs a drop-in")
		}
		w.set(machine, func(u *unit) { u.Active = "active" })
		w.called()
		takes(t, a.Stop, agents.Stopped, 3*time.Second)
		if got := w.called(); got != "stop db.service, stop db@main.service" {
			t.Error(got)
		}

		// The server runs without its umbrella, and does not want to stop.
		w.set(server, func(u *unit) { u.Active, u.stop = "active", func(*fakeSystemd, *unit, uint32) {} })
		takes(t, probe(a), agents.Running, 0)
		takes(t, a.Monitor, agents.Failed, 0)
		takes(t, a.Stop, agents.Stopped, 7*time.Second)

		// The umbrella is active without its server.
		w.set(db, func(u *unit) { u.Active = "active" })
		if r := takes(t, a.Monitor, agents.Failed, 0); !strings.Contains(r.Reason, server.ID) {
			t.Error(r.Reason)
		}
		if a.units.Active(t.Context(), "db") == nil {
			t.Error("the check of the unit passes")
		}
		takes(t, func(ctx context.Context, c *agents.Call) agents.Report {
			c.Earlier = []config.Resource{{Agent: "systemd:db@main"}} // then it is that resource which fails
			return a.Monitor(ctx, c)
		}, agents.Running, 0)
	})
}

func TestMemberDoesNotStart(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		db, _, _ := umbrella(w)
		db.start = func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, "done", "active") }
		takes(t, w.agent(t, "db").Start, agents.Failed, 0)
		if got := w.called(); !strings.HasSuffix(got, "stop db.service") {
			t.Error(got)
		}
	})
}

// TestSocket: its service need not run, but stops after it, and is found without it.
func TestSocket(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		service := w.put(&unit{ID: "a.service", TriggeredBy: []string{"a.socket"}, After: []string{"a.socket"}})
		w.put(&unit{ID: "a.socket", Activates: []string{service.ID}})
		a := w.agent(t, "a.socket")
		takes(t, a.Start, agents.Running, 0)
		takes(t, a.Monitor, agents.Running, 0)
		w.set(service, func(u *unit) { u.Active = "failed" })
		takes(t, a.Monitor, agents.Failed, 0)
		w.set(service, func(u *unit) { u.Active = "active" })
		w.called()
		takes(t, a.Stop, agents.Stopped, 0)
		if got := w.called(); got != "stop a.socket, stop a.service" {
			t.Error(got)
		}
		w.set(service, func(u *unit) { u.Active = "active" })
		takes(t, probe(a), agents.Running, 0)
	})
}

// handOver is a script that starts and stops units.
type handOver struct {
	agents.Agent
	start, stop func()
}

func (h handOver) Start(context.Context, *agents.Call) agents.Report {
	h.start()
	return agents.Report{Outcome: agents.Running}
}

func (h handOver) Stop(context.Context, *agents.Call) agents.Report {
	h.stop()
	return agents.Report{Outcome: agents.Stopped}
}

// TestScriptHoldsItsUnits: whatever they are called, but not those that the machine starts meanwhile.
func TestScriptHoldsItsUnits(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		db, server, machine := umbrella(w)
		server.StartedBy, machine.StartedBy = []string{db.ID}, []string{"multi-user.target"}
		a := w.agent(t, "db").units.Script(handOver{
			start: func() {
				w.set(nil, func(*unit) { db.Active, server.Active, machine.Active = "active", "active", "active" })
			},
			stop: func() {
				w.set(nil, func(*unit) { db.Active, server.Active = "inactive", "deactivating" })
				time.AfterFunc(time.Second, func() { w.set(server, func(u *unit) { u.Active = "inactive" }) })
			},
		}, "/usr/lib/ocf/resource.d/own/database")
		takes(t, a.Start, agents.Running, 0)
		if got := w.called(); !strings.HasSuffix(got, "hold db.service db@main.service kerberos.service") {
			t.Error(got)
		}
		takes(t, a.Stop, agents.Stopped, time.Second)
		if got := w.called(); got != "stop haven-g:r:order.service" {
			t.Error(got)
		}
	})
}
