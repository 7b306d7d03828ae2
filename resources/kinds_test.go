package resources

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/network"
)

// held is an agent whose resources have a lifetime.
type held struct {
	*fakeAgent
	*fakeExpiring
}

// TestLifetimeWaitsForStarts: an address that is just being started with a
// lifetime that was right when the start began has to have the new one before
// the change is reported.
func TestLifetimeWaitsForStarts(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := &fakeExpiring{began: time.Now()}
		var got time.Duration
		a := held{&fakeAgent{start: func(_ context.Context, c *agents.Call) agents.Report {
			got, _ = c.Lifetime()
			time.Sleep(2 * time.Second)
			return agents.Report{Outcome: agents.Running}
		}}, h}
		events := make(chan protocol.Event, 8)
		clock := func() clock.Instant { d := time.Hour + time.Since(h.began); return clock.Instant{Boot: d, Raw: d} }
		m := New(Options{Node: "n1", Boot: "b", Dir: dir, Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}}),
			Now: clock, Deliver: func(e protocol.Event) { events <- e }, Log: slog.New(slog.DiscardHandler)})
		defer m.Close()
		m.SetNodeLease(clock().Add(12 * time.Second))
		m.Run(op(1, api.Start))
		time.Sleep(time.Second)
		m.SetLifetime("g", protocol.LifetimeForever)
		m.SetLifetime("other", protocol.LifetimeForever) // has nothing here
		if e := <-events; e != (protocol.LifetimeSet{Group: "other", Lifetime: protocol.LifetimeForever}) || time.Since(h.began) != time.Second {
			t.Errorf("got %+v after %s", e, time.Since(h.began))
		}
		for range 2 { // in either order
			switch e := (<-events).(type) {
			case protocol.Result:
				if e.Outcome != api.Running || got != 10*time.Second {
					t.Errorf("got %+v; started with %s", e, got)
				}
			default:
				if e != (protocol.LifetimeSet{Group: "g", Lifetime: protocol.LifetimeForever}) || time.Since(h.began) != 2*time.Second {
					t.Errorf("got %+v after %s", e, time.Since(h.began))
				}
			}
		}
		if n := len(h.armed); n == 0 || h.armed[n-1] != network.Forever {
			t.Errorf("armed %v", h.armed)
		}
	})
}

// TestLifetimeOfAFailedArming is reported only when the kernel has accepted it.
func TestLifetimeOfAFailedArming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		events := make(chan protocol.Event, 8)
		h := &failingExpiring{began: began, until: began.Add(3 * time.Second)}
		k := newRenewer(Options{Now: func() clock.Instant { d := time.Hour + time.Since(began); return clock.Instant{Boot: d, Raw: d} },
			Log: slog.New(slog.DiscardHandler), Deliver: func(e protocol.Event) { events <- e }})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		k.add("web+ip", "web", config.Resource{Name: "ip"}, h, true)
		k.setKind("web", protocol.LifetimeForever)
		k.run(ctx)
		if e := <-events; e != (protocol.MonitorNow{Group: "web", Resource: "ip"}) {
			t.Errorf("got %+v", e)
		}
		if e := <-events; e != (protocol.LifetimeSet{Group: "web", Lifetime: protocol.LifetimeForever}) {
			t.Errorf("got %+v", e)
		}
		if h.took < 3*time.Second || h.took > 3500*time.Millisecond || len(events) != 0 {
			t.Errorf("taken after %s, %d further events", h.took, len(events))
		}
	})
}

// failingExpiring fails for a while.
type failingExpiring struct {
	fakeExpiring
	until time.Time
	took  time.Duration
}

func (f *failingExpiring) Arm(ctx context.Context, list []config.Resource, life agents.Lifetime, recheck bool) []agents.Armed {
	if time.Now().Before(f.until) {
		return []agents.Armed{{Err: context.DeadlineExceeded}}
	}
	f.took = time.Since(f.began)
	return f.fakeExpiring.Arm(ctx, list, life, recheck)
}

// An address gets the lifetime kind of its new group with that group's first probe, which may be that of a slow script.
func TestAddressChangesItsGroupBeforeItsOwnProbe(t *testing.T) {
	moved := config.Resource{Name: "ip", ID: config.ResourceID{Group: "web", Name: "ip"}}
	probe := protocol.Operation{Action: api.Probe, Group: "www", Resource: config.Resource{Name: "slow"}, Later: []config.Resource{moved}}
	for _, c := range []struct {
		name     string
		from, to protocol.Lifetime
		want     time.Duration // the last lifetime that was armed after the probe had begun; zero: none
	}{
		{"under the lease", protocol.LifetimeNodeLease, protocol.LifetimeNodeLease, time.Second},
		{"into maintenance", protocol.LifetimeNodeLease, protocol.LifetimeForever, network.Forever},
		{"into a group that needs the lease", protocol.LifetimeDaemon, protocol.LifetimeNodeLease, time.Second},
		{"into a group that needs no lease", protocol.LifetimeNodeLease, protocol.LifetimeDaemon, daemonLifetime},
		{"within maintenance, where it may have been removed by hand", protocol.LifetimeForever, protocol.LifetimeForever, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			now := func() clock.Instant { d := time.Hour + time.Since(began); return clock.Instant{Boot: d, Raw: d} }
			h := &fakeExpiring{}
			k := newRenewer(Options{Now: now, Grace: 2 * time.Second, Log: slog.New(slog.DiscardHandler), Deliver: func(e protocol.Event) {
				if _, ok := e.(protocol.MonitorNow); ok {
					t.Errorf("%s: the lifetime has run out", c.name)
				}
			}})
			pass := func(d time.Duration) {
				for range d / time.Second {
					k.setLease(now().Add(2 * time.Second))
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					k.run(ctx)
					cancel()
				}
			}
			k.setKind("web", c.from)
			k.add("web+ip", "web", config.Resource{Name: "ip"}, h, true)
			pass(time.Second)

			h.armed = []time.Duration{0}
			k.setLine(probe)
			k.setKind("www", c.to)
			pass(time.Minute)
			if got := h.armed[len(h.armed)-1]; got != c.want {
				t.Errorf("%s: the lifetime is %s, want %s", c.name, got, c.want)
			}
		})
	}
}
