package address

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/test/support/machine"
	"haven/test/support/namespace"
)

// recheck arms an address as after a change of the node, and returns what was fixed.
func recheck(t *testing.T, a *Agent, word string) string {
	t.Helper()
	armed := a.Arm(t.Context(), []config.Resource{call(word).Resource}, lasting(time.Minute), true)[0]
	if armed.Err != nil {
		t.Fatal(armed.Err)
	}
	return armed.Fixed
}

func unconfigure(t *testing.T, link, address string) {
	t.Helper()
	l, err := netlink.LinkByName(link)
	if err != nil {
		t.Fatal(err)
	}
	x, err := netlink.ParseAddr(address)
	if err == nil {
		err = netlink.AddrDel(l, x)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// source returns the source address that the node would use to reach another.
func source(t *testing.T, to string) string {
	t.Helper()
	routes, err := netlink.RouteGet(net.ParseIP(to))
	if err != nil {
		t.Fatal(err)
	}
	return routes[0].Src.String()
}

// TestOwnAddressComesAndGoes, as with DHCP: the virtual address is reached all the time, and
// is the source of the node's own connections only while there is no other.
func TestOwnAddressComesAndGoes(t *testing.T) {
	for _, family := range []struct{ own, ip, client, bits string }{
		{"10.9.0.1", "10.9.0.100", "10.9.0.2", "/24"}, {"2001:db8::1", "2001:db8::100", "2001:db8::2", "/64"},
	} {
		for _, word := range []string{"IP", "IPBITS", "IPBITS/v0", "IP//v0"} {
			for _, first := range []bool{true, false} {
				word := strings.NewReplacer("IP", family.ip, "BITS", family.bits).Replace(word)
				if !first && !strings.Contains(word, family.bits+"/v0") {
					continue // without its own address the node does not know where it belongs
				}
				t.Run(fmt.Sprintf("%s/own first %t", strings.ReplaceAll(word, "/", "_"), first), func(t *testing.T) {
					var before []string
					if first {
						before = []string{family.own + family.bits}
					}
					h := cable(t, before, []string{family.client + family.bits})
					a := New()
					start(t, a, word)
					for range 2 {
						if first {
							unconfigure(t, "v0", family.own+family.bits)
							recheck(t, a, word)
						}
						reach(t, h, family.ip)
						if got := source(t, family.client); got != family.ip {
							t.Errorf("the node speaks from %s", got)
						}
						first = true
						namespace.Configure(t, "v0", []string{family.own + family.bits})
						if got := source(t, family.client); got != family.own {
							t.Errorf("the node speaks from %s at once", got)
						}
						if fixed := recheck(t, a, word); fixed != "" {
							t.Errorf("repaired though nothing was wrong: %s", fixed)
						}
						reach(t, h, family.ip)
						if got := source(t, family.client); got != family.own {
							t.Errorf("the node speaks from %s", got)
						}
					}
					stop(t, a, word)
					for _, r := range mainRoutes(t) {
						if r.Protocol == network.Protocol {
							t.Errorf("a route is left: %v", r)
						}
					}
				})
			}
		}
	}
}

// TestNarrowRouteBesideAWiderNet: the node's own address comes later and has a larger net. A
// route to the smaller one would take precedence over its own.
func TestNarrowRouteBesideAWiderNet(t *testing.T) {
	cable(t, nil, nil)
	a := New()
	start(t, a, "10.9.0.100/24/v0")
	namespace.Configure(t, "v0", []string{"10.9.0.1/16"})
	recheck(t, a, "10.9.0.100/24/v0")
	if got := source(t, "10.9.0.2"); got != "10.9.0.1" {
		t.Errorf("the node speaks from %s", got)
	}
}

// TestNetMoves to a bridge over the interface that it was on: the address follows.
func TestNetMoves(t *testing.T) {
	for _, family := range []struct{ own, ip, client string }{
		{"10.9.0.1/24", "10.9.0.100", "10.9.0.2/24"}, {"2001:db8::1/64", "2001:db8::100", "2001:db8::2/64"},
	} {
		t.Run(family.ip, func(t *testing.T) {
			h := cable(t, []string{family.own}, []string{family.client})
			a := New()
			start(t, a, family.ip)
			before := addresses(t, "v0")
			port, _ := netlink.LinkByName("v0")
			bridge := &netlink.Bridge{Name: "br0"}
			if err := netlink.LinkAdd(bridge); err != nil {
				machine.Skip(t, machine.Kernel, "no bridges here: ", err)
			}
			t.Cleanup(func() { _ = netlink.LinkDel(bridge) })
			if err := netlink.LinkSetMaster(port, bridge); err != nil {
				t.Fatal(err)
			}
			if fixed := recheck(t, a, family.ip); fixed != "" {
				t.Errorf("its net is still there, and %s", fixed)
			}
			if err := netlink.LinkSetUp(bridge); err != nil {
				t.Fatal(err)
			}
			unconfigure(t, "v0", family.own)
			recheck(t, a, family.ip) // for a moment no interface has its net
			namespace.Configure(t, "br0", []string{family.own})
			if fixed := recheck(t, a, family.ip); fixed != "its subnet has moved to interface br0" {
				t.Errorf("repaired: %q", fixed)
			}
			wantAddresses(t, "v0")
			wantAddresses(t, "br0", before...)
			reach(t, h, family.ip)
			want(t, agents.Running, a.Monitor(t.Context(), call(family.ip)), "")
			stop(t, a, family.ip)
			for _, r := range mainRoutes(t) {
				if r.Protocol == network.Protocol {
					t.Errorf("a route is left: %v", r)
				}
			}
		})
	}
}

// TestDefaultRouteIsNoNet: the interface of its net is down, and the default route leads
// elsewhere. There it would be of no use.
func TestDefaultRouteIsNoNet(t *testing.T) {
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "w0", []string{"10.8.0.1/24"}, h, "w1", nil)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24"}, h, "v1", nil)
	l, _ := netlink.LinkByName("w0")
	if err := netlink.RouteAdd(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: net.ParseIP("10.8.0.254")}); err != nil {
		t.Fatal(err)
	}
	a, word := New(), "10.9.0.100/24"
	want(t, agents.Stopped, a.Monitor(t.Context(), call(word)), "")
	v, _ := netlink.LinkByName("v0")
	if err := netlink.LinkSetDown(v); err != nil {
		t.Fatal(err)
	}
	want(t, agents.Unable, a.Start(t.Context(), call(word)), "interface v0 is down")
	want(t, agents.Unable, a.Monitor(t.Context(), call(word)), "interface v0 is down")
	if err := netlink.LinkSetUp(v); err != nil {
		t.Fatal(err)
	}
	start(t, a, word)
	wantAddresses(t, "v0", "10.9.0.1/24", "10.9.0.100/32")
}

// TestAnotherHardwareAddress: the change must be announced to the neighbours.
func TestAnotherHardwareAddress(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	a := New()
	start(t, a, "10.9.0.100/24")
	l, _ := netlink.LinkByName("v0")
	other, _ := net.ParseMAC("02:00:00:00:00:07")
	if err := netlink.LinkSetHardwareAddr(l, other); err != nil {
		t.Fatal(err)
	}
	if fixed := recheck(t, a, "10.9.0.100/24"); fixed != "the MAC address of interface v0 has changed" {
		t.Errorf("repaired: %q", fixed)
	}
	if fixed := recheck(t, a, "10.9.0.100/24"); fixed != "" {
		t.Errorf("repaired again: %q", fixed)
	}
}

// TestWatchReportsChanges what an address depends on, and ignores a mere renewal of its lifetime.
func TestWatchReportsChanges(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	a := New()
	start(t, a, "10.9.0.100/24")
	hints := make(chan bool, 1000)
	go func() { _ = a.Watch(t.Context(), func() { hints <- true }) }()
	hear := func(what string) {
		t.Helper()
		select {
		case <-hints:
		case <-time.After(10 * time.Second):
			t.Fatalf("%s was not noticed", what)
		}
	}
	quiet := func() {
		for {
			select {
			case <-hints:
			case <-time.After(100 * time.Millisecond):
				return
			}
		}
	}
	hear("the beginning")
	quiet()
	for range 3 {
		recheck(t, a, "10.9.0.100/24")
	}
	select {
	case <-hints:
		t.Error("it hears itself")
	case <-time.After(100 * time.Millisecond):
	}
	l, _ := netlink.LinkByName("v0")
	route := &netlink.Route{LinkIndex: l.Attrs().Index, Scope: unix.RT_SCOPE_LINK, Dst: &net.IPNet{IP: net.IPv4(10, 7, 0, 0), Mask: net.CIDRMask(24, 32)}}
	for _, c := range []struct {
		what string
		do   func() error
	}{
		{"an interface that goes down", func() error { return netlink.LinkSetDown(l) }},
		{"one that comes up", func() error { return netlink.LinkSetUp(l) }},
		{"a new route", func() error { return netlink.RouteAdd(route) }},
		{"one that goes", func() error { return netlink.RouteDel(route) }},
	} {
		if err := c.do(); err != nil {
			t.Fatal(err)
		}
		hear(c.what)
		quiet()
	}
}

// TestLacks: an interface that does not exist is most likely mistyped; one that is down is not.
func TestLacks(t *testing.T) {
	cable(t, nil, nil)
	l, _ := netlink.LinkByName("v0")
	if err := netlink.LinkSetDown(l); err != nil {
		t.Fatal(err)
	}
	for word, want := range map[string]string{"10.9.0.100": "", "10.9.0.100/24": "", "10.9.0.100/24/v0": "",
		"10.9.0.100/24/vo": "interface vo does not exist"} {
		if got := agents.WhatIsMissing(t.Context(), New(), call(word)); got != want {
			t.Errorf("%s lacks %q, want %q", word, got, want)
		}
	}
}
