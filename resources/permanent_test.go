package resources_test

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// set orders a lifetime for the group and waits until the kernel has it.
func (b *fixture) set(kind protocol.Lifetime) {
	b.t.Helper()
	b.SetLifetime("web", kind)
	select {
	case got := <-b.lifetimes:
		if got != (protocol.LifetimeSet{Group: "web", Lifetime: kind}) {
			b.t.Fatalf("got %+v, want %q for web", got, kind)
		}
	case <-time.After(10 * time.Second):
		b.t.Fatalf("no answer to the lifetime %q", kind)
	}
}

// lasts is the address's lifetime in the kernel in seconds, 0 without it, and
// whether that is for ever.
func lasts(t *testing.T) (seconds int, forever bool) {
	t.Helper()
	x := find(t, "10.9.0.100")
	if x == nil {
		return 0, false
	}
	return x.ValidLft, uint32(x.ValidLft) == 1<<32-1
}

// TestPermanent: an address under maintenance outlives the daemon, and the next
// daemon adopts it and finally restores its lifetime.
func TestPermanent(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(3 * time.Second))
	b.want(api.Running, api.Start, vip)
	b.set(protocol.LifetimeForever)
	if s, forever := lasts(t); !forever {
		t.Fatalf("lifetime of %d s; it has been told as permanent", s)
	}
	b.want(api.Running, api.Monitor, vip)
	b.Close()
	never(t, 4500*time.Millisecond, func() bool { return !present(t) })

	b.Manager = b.manager(slow)
	t.Cleanup(b.Close)
	b.set(protocol.LifetimeForever) // nothing is managed yet: immediate
	gone := make(chan bool, 1)
	stop := make(chan bool)
	go func() {
		seen := false
		for {
			select {
			case <-stop:
				gone <- seen
				return
			default:
				_, forever := lasts(t)
				seen = seen || !forever
			}
		}
	}()
	b.want(api.Running, api.Probe, vip)
	b.SetNodeLease(now().Add(3 * time.Second))
	b.want(api.Running, api.Monitor, vip)
	<-time.After(700 * time.Millisecond)
	close(stop)
	if <-gone {
		t.Error("it was not for ever all the time while the next daemon took it over")
	}
	b.SetNodeLease(now().Add(3 * time.Second))
	b.set(protocol.LifetimeNodeLease)
	if s, forever := lasts(t); forever || s < 1 || s > 2 {
		t.Errorf("lifetime of %d s after the end of the maintenance, with 3 s left", s)
	}
	until(t, 5*time.Second, "gone with the right to it", func() bool { return !present(t) })
}

// TestPermanentIsNotTouched: an operator may remove an address during maintenance, and add it on another node. So only a
// start brings it back.
func TestPermanentIsNotTouched(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	b.set(protocol.LifetimeForever)
	remove(t)
	b.SetNodeLease(now().Add(2 * time.Hour))
	never(t, 1200*time.Millisecond, func() bool { return present(t) })
	b.want(api.Stopped, api.Monitor, vip)
	b.set(protocol.LifetimeNodeLease)
	b.want(api.Stopped, api.Monitor, vip)
	never(t, 1200*time.Millisecond, func() bool { return present(t) })
	b.want(api.Running, api.Start, vip)
}

// TestNewAddressHasTheGroupsLifetime.
func TestNewAddressHasTheGroupsLifetime(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(3 * time.Second))
	b.set(protocol.LifetimeForever)
	b.want(api.Running, api.Start, vip)
	if s, forever := lasts(t); !forever {
		t.Errorf("lifetime of %d s", s)
	}
	b.want(api.Stopped, api.Stop, vip)
	if present(t) {
		t.Error("still there after its stop")
	}
}

// TestLifetimeOfTheDaemon: an address kept without a right to it stays as long as
// the daemon lives, and goes soon after.
func TestLifetimeOfTheDaemon(t *testing.T) {
	b := lab(t, slow)
	leaseEnd := now().Add(1500 * time.Millisecond)
	b.SetNodeLease(leaseEnd)
	b.want(api.Running, api.Start, vip)
	b.set(protocol.LifetimeDaemon)
	never(t, 5*time.Second, func() bool { return !present(t) })
	if !now().Reached(leaseEnd) {
		t.Fatal("the right to it has not lapsed")
	}
	if s, _ := lasts(t); s < 1 || s > 3 {
		t.Errorf("lifetime of %d s", s)
	}
	remove(t)
	until(t, 10*time.Second, "put back", func() bool { return present(t) })
	// A start that relies on the lease is refused. A restart without a lease has no deadline.
	b.want(api.Running, api.Start, vip)
	start := protocol.Operation{Action: api.Start, Resource: vip, Before: now().Add(time.Minute)}
	if res := b.do(start); res.Outcome != api.Late || !strings.Contains(message(res), "has expired") {
		t.Errorf("started after the lease expiry: %s (%s)", res.Outcome, res.Reason)
	}
	b.Close()
	until(t, 4500*time.Millisecond, "taken by the kernel after 1.2 times 3 s at most", func() bool { return !present(t) })
}
