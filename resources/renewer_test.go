package resources_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/resources"
	"haven/test/support/namespace"
)

var vip = config.Resource{Name: "ip", Agent: "10.9.0.100/24"}

// lab is a Manager with a cable to another host.
func lab(t *testing.T, change ...func(*resources.Options)) *fixture {
	t.Helper()
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24", "2001:db8::1/64"}, h, "v1", []string{"10.9.0.2/24"})
	return newFixture(t, change...)
}

func present(t *testing.T) bool { return find(t, "10.9.0.100") != nil }

func remove(t *testing.T) {
	t.Helper()
	l, err := netlink.LinkByName("v0")
	if err != nil {
		t.Fatal(err)
	}
	x, _ := netlink.ParseAddr("10.9.0.100/32")
	if err := netlink.AddrDel(l, x); err != nil {
		t.Fatal(err)
	}
}

// slow sets a grace that suits long lifetimes.
func slow(o *resources.Options) { o.Grace = 3600 * time.Millisecond }

func TestAddressIsRestored(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	for range 3 {
		remove(t)
		until(t, 10*time.Second, "put back", func() bool { return present(t) })
	}
	if !strings.Contains(b.log.String(), "because=\"it had been removed\"") {
		t.Error("not logged")
	}
	b.want(api.Stopped, api.Stop, vip)
	// Stopped on purpose: nothing brings it back. A pass is forced to be sure of it.
	b.Announce("web")
	b.SetNodeLease(now().Add(2 * time.Hour))
	b.want(api.Stopped, api.Monitor, vip)
	never(t, 700*time.Millisecond, func() bool { return present(t) })
}

// never checks that a condition does not become true.
func never(t *testing.T, span time.Duration, bad func() bool) {
	t.Helper()
	for end := time.Now().Add(span); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		if bad() {
			t.Fatal("it happened")
		}
	}
}

func TestAddressCannotBeRestored(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	l, _ := netlink.LinkByName("v0")
	if err := netlink.LinkDel(l); err != nil {
		t.Fatal(err)
	}
	select {
	case s := <-b.suspects:
		if s != (protocol.MonitorNow{Group: "web", Resource: "ip"}) {
			t.Errorf("got %+v", s)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("no suspicion within ten seconds")
	}
	b.want(api.Unable, api.Monitor, vip)
}

// TestLeaseExpires gives no new deadline: the address stays almost until the lease expires,
// and never beyond it.
func TestLeaseExpires(t *testing.T) {
	b := lab(t, slow)
	span := 3500 * time.Millisecond
	deadline := now().Add(span)
	b.SetNodeLease(deadline)
	b.want(api.Running, api.Start, vip)
	until(t, span+500*time.Millisecond, "gone at the lease expiry", func() bool { return !present(t) }) // the kernel's worker is late on a busy machine
	early := deadline.Boot - now().Boot
	if early > time.Second { // a quarter of that on an idle machine
		t.Errorf("gone %s before the lease expiry", early)
	}
	res := b.do(protocol.Operation{Action: api.Start, Resource: vip})
	if res.Outcome != api.Late || !strings.Contains(message(res), "lease for virtual IPs") {
		t.Errorf("started after the lease expiry: %s (%s)", res.Outcome, res.Reason)
	}
	never(t, 300*time.Millisecond, func() bool { return present(t) })
	// A new right revives nothing: another node may have the address by now. The
	// core is notified and may start it.
	b.SetNodeLease(now().Add(time.Hour))
	select {
	case s := <-b.suspects:
		if s != (protocol.MonitorNow{Group: "web", Resource: "ip"}) {
			t.Errorf("got %+v", s)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("no suspicion within ten seconds")
	}
	never(t, 300*time.Millisecond, func() bool { return present(t) })
	b.want(api.Running, api.Start, vip)
}

// wantExpired waits until the kernel has removed the address, and checks that a monitor names the cause.
func (b *fixture) wantExpired(address config.Resource, ip, cause string) {
	b.t.Helper()
	until(b.t, 20*time.Second, "removed by the kernel", func() bool { return find(b.t, ip) == nil })
	if res := b.want(api.Expired, api.Monitor, address); !strings.Contains(message(res), cause) {
		b.t.Errorf("the cause is %q, want %q in it", res.Reason, cause)
	}
}

// TestExpiryByALateLease stops the clock in the lease's last second, so the address expires under a valid lease.
func TestExpiryByALateLease(t *testing.T) {
	for _, ip := range []string{"10.9.0.100", "2001:db8::100"} {
		t.Run(ip, func(t *testing.T) {
			instant := now()
			b := lab(t, slow, func(o *resources.Options) { o.Now = func() clock.Instant { return instant } })
			address := config.Resource{Name: "ip", Agent: ip, Address: true}
			b.SetNodeLease(instant.Add(2 * time.Second))
			b.want(api.Running, api.Start, address)
			b.StallRenewals(func() { b.SetNodeLease(instant.Add(time.Second)) })
			b.wantExpired(address, ip, "lease was not renewed in time")
			b.want(api.Late, api.Start, address)

			// The cause is still known under a new lease, and only a start restores the address.
			b.SetNodeLease(instant.Add(time.Hour))
			b.wantExpired(address, ip, "lease was not renewed in time")
			b.want(api.Stopped, api.Stop, address)
			b.want(api.Stopped, api.Monitor, address)
			b.want(api.Running, api.Start, address)
			b.want(api.Running, api.Monitor, address)
			if strings.Contains(b.log.String(), "external change") {
				t.Errorf("the log blames another program:\n%s", b.log)
			}
		})
	}
}

// TestExpiryByAStall blocks the renewals under a lease that stays valid.
func TestExpiryByAStall(t *testing.T) {
	instant := now()
	b := lab(t, slow, func(o *resources.Options) { o.Now = func() clock.Instant { return instant } })
	address := config.Resource{Name: "ip", Agent: "10.9.0.100/24", Address: true}
	b.SetNodeLease(instant.Add(2 * time.Second))
	b.want(api.Running, api.Start, address)
	b.StallRenewals(func() {
		until(t, 20*time.Second, "removed by the kernel", func() bool { return !present(t) })
	})
	b.wantExpired(address, "10.9.0.100", "daemon was stalled")
	never(t, 300*time.Millisecond, func() bool { return present(t) })
}

// TestShortLease is the fast profile: a right of less than 2.4 s is covered by
// one second, armed until the lease expires.
func TestShortLease(t *testing.T) {
	b := lab(t, func(o *resources.Options) { o.Grace = 400 * time.Millisecond })
	b.SetNodeLease(now().Add(400 * time.Millisecond))
	b.want(api.Running, api.Start, vip)
	last := now()
	for range 40 { // two seconds of heartbeats
		b.SetNodeLease(now().Add(400 * time.Millisecond))
		<-time.After(50 * time.Millisecond)
		gap := now().Longest(last)
		last = now()
		if !present(t) && gap < 400*time.Millisecond {
			t.Fatalf("gone while its right was renewed, %s after the last time\n%s", gap, b.log)
		}
	}
	leaseEnd := now().Add(350 * time.Millisecond)
	var seen time.Duration // when it was last seen, after the lease has expired
	until(t, 3*time.Second, "gone", func() bool {
		elapsed := now().Longest(leaseEnd)
		if !present(t) {
			return true
		}
		seen = elapsed
		return false
	})
	if seen > 1900*time.Millisecond { // 1.2 s, plus the kernel worker's delay on a busy machine
		t.Errorf("still there %s after the lease expiry", seen)
	}
}

// TestDaemonDies leaves an address to the kernel, and lets a successor adopt
// another without a gap.
func TestDaemonDies(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(3 * time.Second))
	b.want(api.Running, api.Start, vip)
	b.Close()
	next := b.manager(slow)
	defer next.Close()
	b.Manager = next
	b.SetNodeLease(now().Add(3 * time.Second)) // from the file of this boot
	b.want(api.Running, api.Probe, vip)
	for range 40 {
		b.SetNodeLease(now().Add(4 * time.Second))
		<-time.After(100 * time.Millisecond)
		if !present(t) {
			t.Fatal("gone while the successor held it")
		}
	}
	b.Close()
	until(t, 4500*time.Millisecond, "taken by the kernel", func() bool { return !present(t) })
}

func TestForever(t *testing.T) {
	b := lab(t)
	b.SetNodeLease(resources.Forever)
	b.want(api.Running, api.Start, vip)
	if x := find(t, "10.9.0.100"); x == nil || uint32(x.ValidLft) != 1<<32-1 {
		t.Errorf("got %+v, want it for ever", x)
	}
	b.SetNodeLease(now().Add(time.Hour))
	until(t, 10*time.Second, "a lifetime again", func() bool {
		x := find(t, "10.9.0.100")
		return x != nil && x.ValidLft > 2000 && x.ValidLft <= 3000
	})
}

// TestAnnouncedAgain counts gratuitous ARP requests on the other end of the cable.
func TestAnnouncedAgain(t *testing.T) {
	b := lab(t, slow)
	seen := listen(t, "v0")
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	within := func(what string, limit time.Duration, n int) {
		t.Helper()
		deadline := time.After(limit)
		for range n {
			select {
			case <-seen:
			case <-deadline:
				t.Fatalf("%s: not %d announcements within %s", what, n, limit)
			}
		}
	}
	within("start, and after 0.1 and 1 s", 10*time.Second, 3)
	b.Announce("web")
	within("on order", 10*time.Second, 3)
	remove(t)
	within("put back", 10*time.Second, 3)
}

func TestErrorsOfArm(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Second))
	res := b.do(protocol.Operation{Action: api.Start, Resource: vip})
	if res.Outcome != api.Late || !strings.Contains(message(res), "too soon to set a kernel address lifetime") {
		t.Errorf("got %s (%s)", res.Outcome, res.Reason)
	}
}

// TestMonitorAfterARemoval: a monitor at that very moment finds the address restored.
func TestMonitorAfterARemoval(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	for range 20 {
		remove(t)
		b.want(api.Running, api.Monitor, vip)
	}
}

// TestNetworkRestart removes the interface with all its addresses: the address is no longer
// managed, because another node may have it now. What comes back is reported at once.
func TestNetworkRestart(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip)
	l, _ := netlink.LinkByName("v0")
	own, _ := netlink.ParseAddr("10.9.0.1/24")
	for range 3 {
		err := errors.Join(netlink.LinkSetDown(l), netlink.AddrDel(l, own))
		if err != nil {
			t.Fatal(err)
		}
		until(t, 10*time.Second, "given up", func() bool { // it may just be renewed: a flush goes round too
			if present(t) {
				remove(t)
			}
			return b.do(protocol.Operation{Action: api.Monitor, Resource: vip}).Outcome == api.Unable
		})
		b.want(api.Unable, api.Start, vip)
		for len(b.suspects) > 0 {
			<-b.suspects
		}
		b.want(api.Unable, api.Monitor, vip) // as the core does after a start
		if err := errors.Join(netlink.AddrAdd(l, own), netlink.LinkSetUp(l)); err != nil {
			t.Fatal(err)
		}
		select {
		case s := <-b.suspects:
			if s.Group != "web" {
				t.Errorf("got %+v", s)
			}
		case <-time.After(time.Minute):
			t.Fatal("its interface is back, and nobody looks")
		}
		never(t, 300*time.Millisecond, func() bool { return present(t) })
		b.want(api.Stopped, api.Monitor, vip)
		b.want(api.Running, api.Start, vip)
	}
}
