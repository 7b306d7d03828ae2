package resources

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"haven/agents"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/network"
)

func TestLifetimeRule(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		left  time.Duration
		short bool
		want  time.Duration // 0: nothing may be armed
	}{
		{left: -ms}, {left: 0}, {left: 0, short: true}, {left: -ms, short: true},
		{left: 1199 * ms}, {left: 1200 * ms, want: time.Second},
		{left: 1 * ms, short: true, want: time.Second}, {left: 1199 * ms, short: true, want: time.Second},
		{left: 2399 * ms, want: time.Second}, {left: 2400 * ms, want: 2 * time.Second},
		{left: 4 * time.Second, want: 3 * time.Second}, {left: 60 * time.Second, want: 50 * time.Second},
		{left: 1 << 62, want: (1<<31 - 1) * time.Second},
	} {
		got, err := lifetime(c.left, c.short)
		if got != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("%s left, short %t: %s, %v; want %s", c.left, c.short, got, err, c.want)
		}
	}
}

// TestLeaseIsNeverOverrun renews or not at random times, with wake-ups that
// come late, and follows the kernel's rule: an address never outlives a long
// right, and never ends while the right is renewed often enough.
func TestLeaseIsNeverOverrun(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		instant := clock.Instant{Boot: time.Hour, Raw: time.Hour}
		k := newRenewer(Options{Now: func() clock.Instant { return instant }, Grace: 3600 * time.Millisecond})
		right := time.Duration(rapid.IntRange(2400, 40000).Draw(t, "right ms")) * time.Millisecond
		var gone time.Duration // the latest moment at which the kernel removes it
		var sure time.Duration // the earliest
		k.setLease(instant.Add(right))
		leaseEnd := instant.Boot + right
		renewals := rapid.IntRange(0, 10).Draw(t, "renewals")
		for instant.Boot < leaseEnd {
			life, err := k.lifetime()
			if err == nil {
				gone, sure = instant.Boot+life*6/5, instant.Boot+life
				if gone > leaseEnd {
					t.Fatalf("armed %s with %s left", life, leaseEnd-instant.Boot)
				}
			}
			late := time.Duration(rapid.IntRange(0, 90).Draw(t, "late ms")) * time.Millisecond
			next := instant.Boot + renewalDelay(leaseEnd-instant.Boot, k.short) + late
			if sure < min(next, leaseEnd-minExpiry/3) && leaseEnd-instant.Boot > minExpiry {
				t.Fatalf("may be gone at %s before the next arming, %s before the lease expiry", sure-instant.Boot, leaseEnd-sure)
			}
			instant = clock.Instant{Boot: next, Raw: next}
			if renewals > 0 && instant.Boot < leaseEnd && rapid.Bool().Draw(t, "renew") {
				renewals--
				k.setLease(instant.Add(right))
				leaseEnd = instant.Boot + right
			}
		}
		if leaseEnd-gone > 150*time.Millisecond {
			t.Fatalf("the last arming ends %s before the lease expiry", leaseEnd-gone)
		}
	})
}

func TestLeaseUsesTheFasterClock(t *testing.T) {
	instant := clock.Instant{Boot: time.Hour, Raw: 2 * time.Hour}
	k := newRenewer(Options{Now: func() clock.Instant { return instant }, Grace: 3600 * time.Millisecond})
	if _, err := k.lifetime(); err == nil {
		t.Error("a lease before the first SetNodeLease")
	}
	k.setLease(instant.Add(12 * time.Second))
	instant.Boot += 6 * time.Second // a suspend: the other instant stood still
	if got, err := k.lifetime(); got != 5*time.Second || err != nil {
		t.Errorf("got %s, %v, want 5 s", got, err)
	}
	instant.Raw += 9 * time.Second
	if got, err := k.lifetime(); got != 2*time.Second || err != nil {
		t.Errorf("got %s, %v, want 2 s", got, err)
	}
	k.setLease(Forever)
	if got, err := k.lifetime(); got != network.Forever || err != nil {
		t.Errorf("got %s, %v, want for ever", got, err)
	}
}

// TestShortLeases checks when a second may be armed although less is left.
func TestShortLeases(t *testing.T) {
	instant := clock.Instant{Boot: time.Hour, Raw: time.Hour}
	for _, c := range []struct {
		grace, right time.Duration
		short        bool
	}{
		{400 * time.Millisecond, 400 * time.Millisecond, true},
		{3 * time.Second, 3 * time.Second, false},
		{3600 * time.Millisecond, 2200 * time.Millisecond, false}, // a late echo: the lease must expire all the same
		{0, 400 * time.Millisecond, true},
		{0, 4 * time.Second, false},
	} {
		k := newRenewer(Options{Now: func() clock.Instant { return instant }, Grace: c.grace})
		k.setLease(instant.Add(c.right))
		if k.short != c.short {
			t.Errorf("grace %s, right %s: short is %t", c.grace, c.right, k.short)
		}
		// The timing changes. The lease that is there must not cost the addresses.
		if k.setGrace(4 * time.Second); k.short != c.short {
			t.Errorf("grace %s, right %s: a longer grace counts before its first lease", c.grace, c.right)
		}
		if k.setLease(instant.Add(5 * time.Second)); k.short {
			t.Errorf("grace %s, right %s: still short with a long lease", c.grace, c.right)
		}
		if k.setGrace(time.Second); !k.short {
			t.Errorf("grace %s, right %s: a shorter grace does not count at once", c.grace, c.right)
		}
	}
}

// fakeExpiring records its calls and can be slow.
type fakeExpiring struct {
	before func()
	armed  []time.Duration
	began  time.Time
}

func (f *fakeExpiring) Arm(_ context.Context, list []config.Resource, lifetime agents.Lifetime, _ bool) []agents.Armed {
	life, err := lifetime()
	if f.before != nil {
		f.before()
	}
	if err == nil {
		f.armed = append(f.armed, life)
	}
	return make([]agents.Armed, len(list))
}

func (*fakeExpiring) Watch(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return ctx.Err()
}

func (*fakeExpiring) Announce(context.Context, ...config.Resource) error { return nil }

// TestRenewalsFollowTime: neither fast heartbeats nor new addresses make the others be renewed more often.
func TestRenewalsFollowTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		instant := func() clock.Instant { d := time.Hour + time.Since(began); return clock.Instant{Boot: d, Raw: d} }
		k := newRenewer(Options{Now: instant, Grace: 400 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		first, later := &fakeExpiring{}, &fakeExpiring{}
		k.setLease(instant().Add(400 * time.Millisecond))
		k.add("web+ip", "web", config.Resource{Name: "ip"}, first, true)
		go k.run(t.Context())
		for i := range 30 {
			time.Sleep(30 * time.Millisecond)
			k.setLease(instant().Add(400 * time.Millisecond))
			k.add(string(rune('a'+i)), "more", config.Resource{}, later, true)
		}
		synctest.Wait()
		if len(first.armed) != 4 || len(later.armed) < 30 {
			t.Errorf("in 0.9 s the first was armed %d times, want 4; the 30 others %d times", len(first.armed), len(later.armed))
		}
	})
}

// TestPausedWhileArming pauses the machine between deciding what may be
// armed and passing it to the kernel.
func TestPausedWhileArming(t *testing.T) {
	for _, c := range []struct {
		pause time.Duration
		want  []time.Duration
	}{
		{0, []time.Duration{5 * time.Second}},
		{2 * time.Second, []time.Duration{5 * time.Second, 3 * time.Second}},
		{time.Minute, []time.Duration{5 * time.Second, time.Second}},
	} {
		instant := clock.Instant{Boot: time.Hour, Raw: time.Hour}
		k := newRenewer(Options{Now: func() clock.Instant { return instant }, Grace: 3600 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		k.setLease(instant.Add(6 * time.Second))
		h := &fakeExpiring{}
		h.before = func() { instant = instant.Add(c.pause); h.before = nil }
		k.add("web+ip", "web", config.Resource{Name: "ip"}, h, true)
		k.runDue(t.Context())
		if !slices.Equal(h.armed, c.want) {
			t.Errorf("paused for %s: armed %v, want %v", c.pause, h.armed, c.want)
		}
	}
}
