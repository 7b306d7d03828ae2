package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

var addr = netip.MustParseAddr

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func minute() (time.Duration, error) { return time.Minute, nil }

// cable returns a view of a node with the interface v0.
func cable(t testing.TB) (*View, netlink.Link) {
	t.Helper()
	namespace.Need(t)
	namespace.Connect(t, "v0", []string{"10.9.0.1/16", "2001:db8::1/64"}, namespace.NewHost(t), "v1", nil)
	l, err := netlink.LinkByName("v0")
	must(t, err)
	v, err := Open()
	must(t, err)
	t.Cleanup(v.Close)
	return v, l
}

func host(ip netip.Addr, l netlink.Link) Address {
	return Address{IP: ip, Bits: ip.BitLen(), Index: l.Attrs().Index, Flags: unix.IFA_F_NOPREFIXROUTE}
}

func nth(first string, n int) netip.Addr {
	b := addr(first).AsSlice()
	b[len(b)-2], b[len(b)-1] = b[len(b)-2]+byte(n>>8), byte(n)
	return parseIP(b)
}

func foreign(a netip.Addr) *netlink.Addr { return &netlink.Addr{IPNet: netlink.NewIPNet(a.AsSlice())} }

// record returns a function that lists the changes since its last call.
func record(t *testing.T, v *View, wanted func(Change) bool) func() []Change {
	var heard []Change // guarded by v.reading
	t.Cleanup(v.Subscribe(func(c Change) {
		if wanted(c) {
			heard = append(heard, c)
		}
	}))
	return func() (all []Change) {
		v.reading.Lock()
		defer v.reading.Unlock()
		must(t, v.catchUp())
		all, heard = heard, nil
		return all
	}
}

func TestUnchanged(t *testing.T) {
	v, l := cable(t)
	must(t, netlink.LinkSetDown(l), v.Sync())
	before := v.Interface(l.Attrs().Index)
	if !v.Unchanged(before) {
		t.Error("it counts as changed")
	}
	must(t, netlink.LinkSetUp(l), netlink.LinkSetDown(l))
	if v.Unchanged(before) {
		t.Error("it was up in between, and counts as unchanged")
	}
}

func TestInterfaces(t *testing.T) {
	v, l := cable(t)
	index := l.Attrs().Index
	must(t, netlink.LinkAddAltName(l, "uplink"), v.Sync())
	if i := v.InterfaceByName("uplink"); i == nil || i != v.InterfaceByName("v0") || i != v.Interface(index) ||
		!i.Up() || i.MAC.String() != l.Attrs().HardwareAddr.String() {
		t.Fatalf("by its alternative name: %+v", i)
	}
	if bridge := (&netlink.Bridge{Name: "br0"}); netlink.LinkAdd(bridge) == nil {
		must(t, netlink.LinkSetMaster(l, bridge), netlink.LinkSetNoMaster(l), v.Sync())
		if v.InterfaceByName("uplink") == nil {
			t.Error("it is gone since it has left a bridge")
		}
		must(t, netlink.LinkDel(bridge))
	}
	must(t, netlink.LinkSetDown(l), netlink.LinkSetName(l, "wan"), v.Sync())
	if i := v.InterfaceByName("wan"); v.InterfaceByName("v0") != nil || i == nil || i.Index != index || i.Up() {
		t.Fatalf("renamed: %+v", i)
	}
	must(t, netlink.LinkDel(l), v.Sync())
	if v.InterfaceByName("wan") != nil || v.InterfaceByName("uplink") != nil || v.Interface(index) != nil ||
		len(v.Addresses())+len(v.Covering(addr("10.9.0.7"))) > 0 {
		t.Fatalf("removed, and there are %+v with %+v", v.Interfaces(), v.Addresses())
	}
	namespace.Connect(t, "wan", []string{"10.9.0.1/24"}, namespace.NewHost(t), "v1", nil)
	must(t, v.Sync())
	if i, own := v.InterfaceByName("wan"), v.Covering(addr("10.9.0.7")); i == nil || i.Index == index || len(own) != 1 || own[0].Index != i.Index {
		t.Fatalf("made again: %+v with %+v", i, own)
	}
}

func TestFollowsWithoutSync(t *testing.T) {
	v, l := cable(t)
	heard := make(chan struct{})
	defer v.Subscribe(func(c Change) {
		if c.Prefix.Addr() == addr("10.9.0.7") && !c.Own && len(v.Find(c.Prefix.Addr())) == 1 {
			close(heard)
		}
	})()
	must(t, netlink.AddrAdd(l, foreign(addr("10.9.0.7"))))
	select {
	case <-heard:
	case <-time.After(time.Minute):
		t.Fatal("no change was reported")
	}
}

func TestLostEvents(t *testing.T) {
	v, l := cable(t)
	v.events.SetQueueSize(0)
	losses := record(t, v, func(c Change) bool { return c.Kind == Anything })
	func() {
		v.reading.Lock()
		defer v.reading.Unlock()
		for i := range 100 {
			must(t, netlink.AddrAdd(l, foreign(nth("10.9.1.0", i))))
		}
		// The queue still has the event that added this one.
		must(t, netlink.AddrDel(l, foreign(addr("10.9.1.0"))), netlink.LinkAddAltName(l, "uplink"))
	}()
	if len(losses()) == 0 {
		t.Error("the subscriber was not told")
	}
	for i := range 100 {
		if got := v.Find(nth("10.9.1.0", i)); len(got) != min(i, 1) {
			t.Errorf("address %d: %+v", i, got)
		}
	}
	must(t, netlink.AddrDel(l, foreign(addr("10.9.1.1"))), v.Sync())
	if v.InterfaceByName("uplink") == nil || len(v.Find(addr("10.9.1.1"))) > 0 {
		t.Error("it has missed a change during the loss, or one after it")
	}
}

// TestChangesTogether: each caller gets the result of its own change, and sees it in the view.
func TestChangesTogether(t *testing.T) {
	v, l := cable(t)
	others := record(t, v, func(c Change) bool { return c.Prefix.IsSingleIP() && !c.Own })
	late := errors.New("too late")
	var all sync.WaitGroup
	for i := range 300 {
		all.Go(func() {
			a, lifetime, want := host(nth([]string{"10.9.1.0", "2001:db8::100"}[i%2], i), l), minute, error(nil)
			switch i % 5 {
			case 0:
				a.Index, want = 9999, unix.ENODEV
			case 1:
				lifetime, want = func() (time.Duration, error) { return 0, late }, late
			}
			if err := v.AddAddress(a, lifetime); !errors.Is(err, want) || (len(v.Find(a.IP)) == 1) != (want == nil) {
				t.Errorf("add %s: %v, want %v; the view has %+v", a.IP, err, want, v.Find(a.IP))
			}
			if err := v.RemoveAddress(a); err != nil || len(v.Find(a.IP)) > 0 {
				t.Errorf("remove %s: %v; the view has %+v", a.IP, err, v.Find(a.IP))
			}
		})
	}
	all.Wait()
	if got := others(); len(got) > 0 {
		t.Errorf("its own changes count as those of others: %+v", got)
	}
}

func TestRenew(t *testing.T) {
	for _, ip := range []netip.Addr{addr("10.9.0.100"), addr("2001:db8::100")} {
		t.Run(ip.String(), func(t *testing.T) {
			v, l := cable(t)
			list := []Address{host(ip, l)}
			fail := func(_ int, err error) { t.Error(err) }
			must(t, v.AddAddress(list[0], minute))
			time.Sleep(30 * time.Millisecond) // the kernel's time stamps count hundredths of a second

			func() {
				v.reading.Lock()
				defer v.reading.Unlock()
				if n := testing.AllocsPerRun(20, func() { v.Renew(list, minute, fail) }); n > 0 {
					t.Errorf("%v allocations", n)
				}
				events := 0
				for list, _ := v.events.Receive(); list != nil; list, _ = v.events.Receive() {
					for _, m := range list {
						if m.Header.Type == unix.RTM_NEWADDR && parseAddress(m.Data).IP == ip {
							events++
						}
					}
				}
				if events > 1 { // that of the new IPv6 address may be late
					t.Errorf("%d events", events)
				}
			}()

			// It vanishes just before a renewal, which brings it back.
			must(t, netlink.AddrDel(l, foreign(ip)), v.Sync())
			v.Renew(list, minute, fail)
			for end := time.Now().Add(time.Minute); len(v.Find(ip)) == 0; time.Sleep(time.Millisecond) {
				if time.Now().After(end) {
					t.Fatal("the view does not have it")
				}
			}

			var failed []int
			v.Renew([]Address{list[0], {IP: ip, Index: 9999}, list[0]}, minute, func(i int, _ error) { failed = append(failed, i) })
			if !slices.Equal(failed, []int{1}) {
				t.Errorf("failed: %v", failed)
			}
		})
	}
}

func TestRoutes(t *testing.T) {
	for _, c := range []struct{ own, gateway, to, inside string }{
		{"10.9.0.1", "10.9.0.2", "192.0.2.0/24", "192.0.2.7"}, {"2001:db8::1", "2001:db8::2", "2001:db8:7::/48", "2001:db8:7::7"},
	} {
		t.Run(c.own, func(t *testing.T) {
			v, l := cable(t)
			to, index := netip.MustParsePrefix(c.to), l.Attrs().Index
			heard := record(t, v, func(c Change) bool { return c.Kind == RouteChanged && c.Prefix == to })
			if r, found, err := v.RouteTo(Flow{To: addr(c.inside)}); found || err != nil {
				t.Fatalf("without a route: %+v, %v", r, err)
			}
			own := Route{To: to, Via: addr(c.gateway), Index: index, Table: unix.RT_TABLE_MAIN, Metric: 7, Protocol: Protocol, Type: unix.RTN_UNICAST}
			for _, want := range []bool{true, false} {
				if added, err := v.AddRoute(own); added != want || err != nil {
					t.Fatalf("added: %t, %v", added, err)
				}
			}
			r, _, err := v.RouteTo(Flow{To: addr(c.inside), From: addr(c.own)})
			if r.Dead = false; r != own || err != nil { // the carrier may be late
				t.Fatalf("got %+v, %v", r, err)
			}
			must(t, v.RemoveRoute(own), v.RemoveRoute(own))
			if got := heard(); len(got) > 0 {
				t.Errorf("it hears itself: %+v", got)
			}

			_, dst, _ := net.ParseCIDR(c.to)
			for events, routes := range map[int][]netlink.Route{
				0: {{Gw: net.ParseIP(c.gateway)}, {Protocol: unix.RTPROT_BGP}},
				2: {{}, {Protocol: unix.RTPROT_RA}, {Gw: net.ParseIP(c.gateway), Protocol: Protocol}},
			} {
				for _, r := range routes {
					r.Dst, r.LinkIndex = dst, index
					must(t, netlink.RouteAdd(&r))
					if r.Protocol != Protocol {
						must(t, v.RemoveRoute(Route{To: to, Via: parseIP(r.Gw).Unmap(), Index: index})) // not its own
					}
					must(t, netlink.RouteDel(&r))
					if got := heard(); len(got) != events {
						t.Errorf("%v: %+v, want %d events", r, got, events)
					}
				}
			}
		})
	}
}

// TestRouteShapes asks for default routes, a gateway of the other family, and several next hops.
func TestRouteShapes(t *testing.T) {
	v, l := cable(t)
	index := l.Attrs().Index
	gateway := net.ParseIP("10.9.0.2")
	for _, c := range []struct {
		route   netlink.Route
		to, via string
	}{
		{netlink.Route{Gw: gateway}, "0.0.0.0/0", "10.9.0.2"},
		{netlink.Route{Gw: net.ParseIP("2001:db8::2")}, "::/0", "2001:db8::2"},
		{
			netlink.Route{LinkIndex: index, Via: &netlink.Via{AddrFamily: unix.AF_INET6, Addr: net.ParseIP("2001:db8::2")}},
			"192.0.2.0/25", "2001:db8::2",
		},
		{
			netlink.Route{MultiPath: []*netlink.NexthopInfo{{Gw: gateway}, {Gw: net.ParseIP("10.9.0.3")}}},
			"192.0.2.128/25", "10.9.0.2",
		},
	} {
		to := netip.MustParsePrefix(c.to)
		c.route.Dst = ipNet(to.Addr(), to.Bits())
		must(t, netlink.RouteAdd(&c.route))
		target := to.Addr().Next()
		if to.Bits() == 0 {
			target = flipFirstByte(target)
		}
		r, _, err := v.RouteTo(Flow{To: target})
		must(t, err, netlink.RouteDel(&c.route))
		if r.To != to || r.Index != index || r.Via != addr(c.via) && !r.Dead { // the carrier may be late
			t.Errorf("the route to %s: %+v", to, r)
		}
	}
}

func flipFirstByte(a netip.Addr) netip.Addr {
	b := a.AsSlice()
	b[0] ^= 0x30
	return parseIP(b)
}

// TestAddressFields checks that an address keeps its fields through AddAddress and Renew, and can be removed.
func TestAddressFields(t *testing.T) {
	v, l := cable(t)
	index := l.Attrs().Index
	for _, a := range []Address{
		{IP: addr("10.8.0.1"), Bits: 24, Index: index, Label: "v0"},
		{IP: addr("10.8.1.1"), Bits: 32, Index: index, Label: "v0:web", Broadcast: addr("10.8.1.255"), Scope: unix.RT_SCOPE_HOST},
		{IP: addr("10.8.2.1"), Bits: 30, Index: index, Label: "v0", Peer: addr("10.8.3.1")},
	} {
		must(t, v.AddAddress(a, minute))
		v.Renew([]Address{a}, minute, func(_ int, err error) { t.Error(err) })
		kernel, err := v.dumpTables()
		must(t, err)
		if got := kernel.addresses[a.IP]; !slices.Equal(got, []Address{a}) {
			t.Errorf("got %+v, want %+v", got, a)
		}
		a.Label = "renamed"
		must(t, v.RemoveAddress(a))
		kernel, err = v.dumpTables()
		if got := kernel.addresses[a.IP]; len(got) > 0 || err != nil {
			t.Errorf("after its removal: %+v, %v", got, err)
		}
	}
}

// BenchmarkRenewByLibrary is BenchmarkRenew with a request of package netlink for each address.
func BenchmarkRenewByLibrary(b *testing.B) {
	v, l := cable(b)
	var list []Address
	for i := range 1000 {
		list = append(list, host(nth("10.9.1.0", i), l))
		must(b, v.AddAddress(list[i], minute))
	}
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	must(b, err)
	defer h.Close()
	b.ReportAllocs()
	for b.Loop() {
		for _, a := range list {
			request := netlink.Addr{IPNet: ipNet(a.IP, a.Bits), Flags: int(a.Flags), ValidLft: 60, PreferedLft: 60}
			must(b, h.AddrReplace(l, &request))
		}
	}
}

// BenchmarkRenew measures one renewal of all addresses. Nearly all of it is the kernel's time.
func BenchmarkRenew(b *testing.B) {
	for _, first := range []string{"10.9.1.0", "2001:db8::100"} {
		for _, n := range []int{1, 250, 1000} {
			b.Run(fmt.Sprint(first, "/", n), func(b *testing.B) {
				v, l := cable(b)
				var list []Address
				for i := range n {
					list = append(list, host(nth(first, i), l))
					must(b, v.AddAddress(list[i], minute))
				}
				var before, after unix.Rusage
				must(b, unix.Getrusage(unix.RUSAGE_SELF, &before))
				for b.Loop() {
					v.Renew(list, minute, func(_ int, err error) { b.Error(err) })
				}
				must(b, unix.Getrusage(unix.RUSAGE_SELF, &after))
				b.ReportMetric(float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano())/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

func TestMainRoutes(t *testing.T) {
	v, l := cable(t)
	for _, r := range []netlink.Route{
		{Dst: ipNet(addr("10.1.0.0"), 16), Protocol: unix.RTPROT_STATIC, Src: addr("10.9.0.1").AsSlice()},
		{Dst: ipNet(addr("10.2.0.0"), 16), Protocol: unix.RTPROT_BGP},
		{Dst: ipNet(addr("10.4.0.0"), 16), Protocol: unix.RTPROT_STATIC},
		{Dst: ipNet(addr("10.3.0.0"), 16), Protocol: unix.RTPROT_STATIC, Table: 100},
	} {
		r.LinkIndex = l.Attrs().Index
		must(t, netlink.RouteAdd(&r))
	}
	routes, err := MainRoutesFrom(unix.RTPROT_STATIC, []netip.Addr{addr("10.9.0.1")})
	must(t, err)
	if len(routes) != 1 || routes[0].To.String() != "10.1.0.0/16" || routes[0].Source != addr("10.9.0.1") {
		t.Errorf("the static routes are %+v", routes)
	}
	if with, without := v.InterfaceTo(addr("10.2.0.7")), v.InterfaceTo(addr("10.3.0.7")); with != "v0" || without != "" {
		t.Errorf("the interface is %q with a route, and %q without", with, without)
	}
}
