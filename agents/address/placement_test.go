package address

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/test/support/machine"
	"haven/test/support/namespace"
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func linkNamed(t *testing.T, name string) netlink.Link {
	t.Helper()
	l, err := netlink.LinkByName(name)
	succeed(t, err)
	return l
}

func subnet(text string) *net.IPNet {
	_, n, _ := net.ParseCIDR(text)
	return n
}

func wantOwnRoutes(t *testing.T, n int) {
	t.Helper()
	if own := slices.DeleteFunc(mainRoutes(t), func(r netlink.Route) bool { return r.Protocol != network.Protocol }); len(own) != n {
		t.Fatalf("Haven's routes: %v, want %d", own, n)
	}
}

func TestAlternativeName(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	succeed(t, netlink.LinkAddAltName(linkNamed(t, "v0"), "uplink"))
	word := "10.9.0.100/24/uplink"
	start(t, New(), word)
	want(t, agents.Running, New().Monitor(t.Context(), call(word)), "")
	stop(t, New(), word)
	wantAddresses(t, "v0", "10.9.0.1/24")
}

// TestRenamedInterface: the address keeps running, and its stop finds it.
func TestRenamedInterface(t *testing.T) {
	for _, word := range []string{"10.9.0.100/24", "10.9.0.100/24/v0"} {
		t.Run(word, func(t *testing.T) {
			cable(t, []string{"10.9.0.1/24"}, nil)
			a, l := New(), linkNamed(t, "v0")
			t.Cleanup(func() { _ = netlink.LinkDel(l) })
			start(t, a, word)
			succeed(t, netlink.LinkSetDown(l), netlink.LinkSetName(l, "wan"), netlink.LinkSetUp(l))
			if fixed := recheck(t, a, word); fixed != "" {
				t.Errorf("repaired: %s", fixed)
			}
			eventually(t, func() bool { return a.Monitor(t.Context(), call(word)).Outcome == agents.Running })
			stop(t, a, word)
			wantAddresses(t, "wan", "10.9.0.1/24")
		})
	}
}

func TestInterfaceMadeAgain(t *testing.T) {
	for _, word := range []string{"10.9.0.100", "10.9.0.100/24/v0"} {
		t.Run(word, func(t *testing.T) {
			cable(t, []string{"10.9.0.1/24"}, nil)
			a := New()
			start(t, a, word)
			succeed(t, netlink.LinkDel(linkNamed(t, "v0")))
			want(t, agents.Unable, a.Monitor(t.Context(), call(word)), "interface v0 does not exist")
			h := cable(t, nil, []string{"10.9.0.2/24"})
			recheck(t, a, word)
			reach(t, h, "10.9.0.100")
		})
	}
}

// TestPolicyRouting: the subnet's route is in another table. The address gets a route only if the rule leaves it out.
func TestPolicyRouting(t *testing.T) {
	for from, routes := range map[string]int{"10.9.0.0/24": 0, "10.9.0.1/32": 1} {
		t.Run(from, func(t *testing.T) {
			h := cable(t, []string{"10.9.0.1/24"}, []string{"10.9.0.2/24"})
			namespace.Connect(t, "w0", []string{"10.8.0.1/24"}, namespace.NewHost(t), "w1", nil)
			rule := netlink.NewRule()
			rule.Src, rule.Table = subnet(from), 100
			if err := netlink.RuleAdd(rule); err != nil {
				machine.Skip(t, machine.Kernel, "no policy routing here: ", err)
			}
			t.Cleanup(func() { _ = netlink.RuleDel(rule) })
			route := netlink.Route{LinkIndex: linkNamed(t, "v0").Attrs().Index, Dst: subnet("10.9.0.0/24"), Scope: netlink.SCOPE_LINK}
			moved := route
			moved.Table = 100
			succeed(t, netlink.RouteDel(&route), netlink.RouteAdd(&moved), netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP("10.8.0.254")}))
			a := New()
			start(t, a, "10.9.0.100/24")
			recheck(t, a, "10.9.0.100/24")
			wantAddresses(t, "v0", "10.9.0.1/24", "10.9.0.100/32")
			wantOwnRoutes(t, routes)
			reach(t, h, "10.9.0.100")
		})
	}
}

// TestRouteWithoutAnAddress: a connected route is enough to find the interface.
func TestRouteWithoutAnAddress(t *testing.T) {
	for ip, to := range map[string]string{"10.9.0.100": "10.9.0.0/24", "2001:db8::100": "2001:db8::/64"} {
		t.Run(ip, func(t *testing.T) {
			cable(t, nil, nil)
			route := &netlink.Route{LinkIndex: linkNamed(t, "v0").Attrs().Index, Dst: subnet(to)}
			succeed(t, netlink.RouteAdd(route))
			a := New()
			start(t, a, ip)
			wantOwnRoutes(t, 0)
			succeed(t, netlink.RouteDel(route))
			recheck(t, a, ip)
			wantOwnRoutes(t, 1)
			stop(t, New(), ip) // the next daemon
			wantOwnRoutes(t, 0)
		})
	}
}

func TestLinkLocalOnTwoInterfaces(t *testing.T) {
	namespace.Connect(t, "w0", nil, cable(t, nil, nil), "w1", nil)
	a := New()
	start(t, a, "fe80::1/64/v0")
	want(t, agents.Stopped, a.Monitor(t.Context(), call("fe80::1/64/w0")), "")
	start(t, a, "fe80::1/64/w0")
	stop(t, a, "fe80::1/64/v0")
	want(t, agents.Stopped, a.Monitor(t.Context(), call("fe80::1/64/v0")), "")
	eventually(t, func() bool { return a.Monitor(t.Context(), call("fe80::1/64/w0")).Outcome == agents.Running })
}

// TestManyTogether starts, renews and stops addresses that have no subnet on the node.
func TestManyTogether(t *testing.T) {
	cable(t, nil, nil)
	a := New()
	var list []config.Resource
	for i := range 120 {
		list = append(list, call(fmt.Sprintf("10.9.0.%d/24/v0", i+1)).Resource, call(fmt.Sprintf("2001:db8::%d/64/v0", i+1)).Resource)
	}
	each := func(operation func(c *agents.Call) agents.Report, outcome agents.Outcome) {
		var all sync.WaitGroup
		for _, r := range list {
			all.Go(func() {
				if got := operation(call(r.Args[0])); got.Outcome != outcome {
					t.Errorf("%s: %+v", r.Args[0], got)
				}
			})
		}
		all.Wait()
	}
	each(func(c *agents.Call) agents.Report { return a.Start(t.Context(), c) }, agents.Running)
	wantOwnRoutes(t, 121)
	for _, recheck := range []bool{false, true} {
		for i, armed := range a.Arm(t.Context(), list, lasting(time.Minute), recheck) {
			if armed != (agents.Armed{}) {
				t.Errorf("%s: %+v", list[i].Args[0], armed)
			}
		}
	}
	each(func(c *agents.Call) agents.Report { return a.Stop(t.Context(), c) }, agents.Stopped)
	wantAddresses(t, "v0")
	wantOwnRoutes(t, 0)
}

func TestPredictStart(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	for word, expected := range map[string]string{
		"10.9.0.100/24":    "",
		"10.9.9.100/24/v0": "",
		"10.9.9.100/24":    "no interface of this node has a connected route to it; specify the interface: 10.9.9.100/24/eth0",
		"10.9.0.255/24":    "it is the broadcast address of 10.9.0.0/24",
		"10.9.0.0":         "it is the network address of 10.9.0.0/24",
	} {
		if got := New().predictStart(call(word)); got != expected {
			t.Errorf("%s: %q, want %q", word, got, expected)
		}
	}
	c := call("10.9.9.100/24")
	c.Earlier = []config.Resource{{Name: "tunnel", Agent: "systemd:wg-quick@wg0"}}
	if got := New().predictStart(c); got != "" {
		t.Errorf("after a resource that may create the subnet: %s", got)
	}
}
