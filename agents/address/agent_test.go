package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

func lasting(d time.Duration) agents.Lifetime {
	return func() (time.Duration, error) { return d, nil }
}

func call(word string) *agents.Call {
	return &agents.Call{Group: "web", Resource: config.Resource{Name: "ip", Agent: "IPaddr2", Args: []string{word}},
		Uncontested: true, Lifetime: lasting(time.Minute), Log: slog.New(slog.DiscardHandler)}
}

func want(t *testing.T, state agents.Outcome, r agents.Report, reason string) {
	t.Helper()
	if r.Outcome != state || !strings.Contains(r.Reason, reason) {
		t.Fatalf("got %s (%s), want %s (%s)", r.Outcome, r.Reason, state, reason)
	}
}

func start(t *testing.T, a *Agent, word string) {
	t.Helper()
	want(t, agents.Running, a.Start(t.Context(), call(word)), "")
}

func stop(t *testing.T, a *Agent, word string) {
	t.Helper()
	want(t, agents.Stopped, a.Stop(t.Context(), call(word)), "")
}

// addresses lists an interface's addresses but link-local ones.
func addresses(t *testing.T, link string) []string {
	t.Helper()
	l, err := netlink.LinkByName(link)
	if err != nil {
		t.Fatal(err)
	}
	all, err := retryInterrupted(func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_ALL) })
	if err != nil {
		t.Fatal(err)
	}
	list := []string{}
	for _, x := range all {
		if !x.IP.IsLinkLocalUnicast() {
			list = append(list, x.IPNet.String())
		}
	}
	slices.Sort(list)
	return list
}

func wantAddresses(t *testing.T, link string, list ...string) {
	t.Helper()
	if got := addresses(t, link); !slices.Equal(got, list) {
		t.Fatalf("%s has %v, want %v", link, got, list)
	}
}

// reach connects from the host to a service on the address.
func reach(t *testing.T, h *namespace.Host, ip string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h.Do(func() {
		c, dialErr := net.DialTimeout("tcp", l.Addr().String(), time.Minute)
		if dialErr != nil {
			err = dialErr
			return
		}
		c.Close()
	})
	if err != nil {
		t.Fatalf("cannot reach %s: %v", ip, err)
	}
}

func cable(t *testing.T, mine, theirs []string) *namespace.Host {
	t.Helper()
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "v0", mine, h, "v1", theirs)
	return h
}

func TestStartAndStop(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "2001:db8::2/64"})
	for _, word := range []string{"10.9.0.100", "10.9.0.100/24", "10.9.0.100/24/v0", "10.9.0.100/24/v0:web/10.9.0.255", "10.9.0.100//v0",
		"2001:db8::100", "2001:db8::100/64", "2001:db8::100/64/v0", "2001:db8::100/128/v0"} {
		t.Run(strings.ReplaceAll(word, "/", "_"), func(t *testing.T) {
			a := New()
			before := addresses(t, "v0")
			want(t, agents.Stopped, a.Monitor(t.Context(), call(word)), "")
			start(t, a, word)
			start(t, a, word)
			want(t, agents.Running, a.Monitor(t.Context(), call(word)), "")
			head, _, _ := strings.Cut(word, "/")
			reach(t, h, head)
			if n := len(addresses(t, "v0")); n != len(before)+1 {
				t.Fatalf("v0 has %v, had %v", addresses(t, "v0"), before)
			}
			stop(t, a, word)
			stop(t, a, word)
			wantAddresses(t, "v0", before...)
			want(t, agents.Stopped, a.Monitor(t.Context(), call(word)), "")
			for _, r := range mainRoutes(t) {
				if r.Protocol == network.Protocol {
					t.Errorf("a route is left, or was added where none is needed: %v", r)
				}
			}
		})
	}
}

func mainRoutes(t *testing.T) []netlink.Route {
	t.Helper()
	all, err := retryInterrupted(func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestLabel(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	start(t, New(), "10.9.0.100/24/v0:web/10.9.0.255")
	l, _ := netlink.LinkByName("v0")
	all, err := netlink.AddrList(l, netlink.FAMILY_V4)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range all {
		if x.IP.String() == "10.9.0.100" {
			if x.Label != "v0:web" || x.Broadcast.String() != "10.9.0.255" {
				t.Errorf("got label %s, broadcast %s", x.Label, x.Broadcast)
			}
			return
		}
	}
	t.Error("not there")
}

// TestNeighboursInOneNet removes one of two addresses in a net: the other and
// the node's own stay, in every order of adding and removing.
func TestNeighboursInOneNet(t *testing.T) {
	for _, own := range []string{"before", "after", "none"} {
		for _, first := range []int{0, 1} {
			for _, family := range []string{"10.9.0.%d", "2001:db8::%d"} {
				t.Run(fmt.Sprintf("own %s/remove %d/%s", own, first, family), func(t *testing.T) {
					bits := "/24"
					if strings.Contains(family, ":") {
						bits = "/64"
					}
					mine, theirs := fmt.Sprintf(family, 1)+bits, fmt.Sprintf(family, 2)+bits
					var before []string
					if own == "before" {
						before = []string{mine}
					}
					h := cable(t, before, []string{theirs})
					a := New()
					ips := []string{fmt.Sprintf(family, 100), fmt.Sprintf(family, 101)}
					for _, ip := range ips {
						start(t, a, ip+bits+"/v0")
					}
					if own == "after" {
						namespace.Configure(t, "v0", []string{mine})
					}
					for _, ip := range ips {
						reach(t, h, ip)
					}
					stop(t, a, ips[first]+bits+"/v0")
					reach(t, h, ips[1-first])
					if own != "none" {
						reach(t, h, fmt.Sprintf(family, 1))
					}
					stop(t, a, ips[1-first]+bits+"/v0")
					if own == "none" {
						wantAddresses(t, "v0")
					} else {
						wantAddresses(t, "v0", mine)
						reach(t, h, fmt.Sprintf(family, 1))
					}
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

func TestInterfaceFromRoute(t *testing.T) {
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "w0", []string{"10.9.0.1/16"}, h, "w1", nil)
	namespace.Connect(t, "v0", []string{"10.9.7.1/24"}, h, "v1", nil)
	a := New()
	start(t, a, "10.9.7.100") // the more specific one
	wantAddresses(t, "v0", "10.9.7.1/24", "10.9.7.100/32")
	start(t, a, "10.9.8.100")
	wantAddresses(t, "w0", "10.9.0.1/16", "10.9.8.100/32")
	want(t, agents.Unable, a.Start(t.Context(), call("192.168.7.1/24")), "specify the interface: 192.168.7.1/24/eth0")
	want(t, agents.Unable, a.Start(t.Context(), call("192.168.7.1/24/eth7")), "interface eth7 does not exist")

	l, _ := netlink.LinkByName("v0")
	if err := netlink.RouteAdd(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: net.ParseIP("10.9.7.254")}); err != nil {
		t.Fatal(err)
	}
	want(t, agents.Unable, a.Start(t.Context(), call("192.168.7.1")), "has a connected route")
	start(t, a, "192.168.7.1/24") // a mask allows the default route
	wantAddresses(t, "v0", "10.9.7.1/24", "10.9.7.100/32", "192.168.7.1/32")
}

func TestElsewhereOnThisNode(t *testing.T) {
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "w0", []string{"10.8.0.100/24"}, h, "w1", nil)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24"}, h, "v1", nil)
	a := New()
	for _, word := range []string{"10.8.0.100/24/v0", "10.8.0.100/16/w0", "10.8.0.100/16"} {
		want(t, agents.Failed, a.Start(t.Context(), call(word)), "already has 10.8.0.100/24 on w0")
		want(t, agents.Failed, a.Monitor(t.Context(), call(word)), "has 10.8.0.100/24 on w0 instead")
		want(t, agents.Failed, a.Stop(t.Context(), call(word)), "so it was not removed")
	}
	wantAddresses(t, "w0", "10.8.0.100/24")
	// As written there, it is adopted as it is.
	want(t, agents.Running, a.Monitor(t.Context(), call("10.8.0.100/24")), "")
	start(t, a, "10.8.0.100/24/w0")
	wantAddresses(t, "w0", "10.8.0.100/24")
	stop(t, a, "10.8.0.100/24/w0")
	wantAddresses(t, "w0")
}

// TestLoopbackIsIgnored is the real server of a director: it has the
// address on lo, and that neither counts nor is removed.
func TestLoopbackIsIgnored(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	namespace.Configure(t, "lo", []string{"10.9.0.100/32"})
	t.Cleanup(func() {
		l, _ := netlink.LinkByName("lo")
		x, _ := netlink.ParseAddr("10.9.0.100/32")
		if err := netlink.AddrDel(l, x); err != nil {
			t.Fatal(err)
		}
	})
	a := New()
	want(t, agents.Stopped, a.Monitor(t.Context(), call("10.9.0.100")), "")
	start(t, a, "10.9.0.100")
	wantAddresses(t, "v0", "10.9.0.1/24", "10.9.0.100/32")
	stop(t, a, "10.9.0.100")
	wantAddresses(t, "v0", "10.9.0.1/24")
	if !slices.Contains(addresses(t, "lo"), "10.9.0.100/32") {
		t.Error("removed from lo")
	}
}

func TestDuplicate(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "10.9.0.100/24", "2001:db8::2/64", "2001:db8::100/64"})
	var mac string
	h.Do(func() {
		l, _ := netlink.LinkByName("v1")
		mac = l.Attrs().HardwareAddr.String()
	})
	for _, word := range []string{"10.9.0.100/24", "2001:db8::100/64"} {
		a, c := New(), call(word)
		c.Uncontested = false
		want(t, agents.Contested, a.Start(t.Context(), c), "duplicate address, in use by "+mac+" on v0")
		wantAddresses(t, "v0", "10.9.0.1/24", "2001:db8::1/64")
		start(t, a, word) // uncontested: not asked
		stop(t, a, word)
		c = call(strings.Replace(word, "100", "101", 1))
		c.Uncontested = false
		want(t, agents.Running, a.Start(t.Context(), c), "")
		stop(t, a, c.Resource.Args[0])
	}
}

// TestExpiredLease starts with a right that ends meanwhile: nothing is added.
func TestExpiredLease(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	c := call("10.9.0.100/24")
	c.Lifetime = func() (time.Duration, error) { return 0, errors.New("too late") }
	want(t, agents.Failed, New().Start(t.Context(), c), "too late")
	wantAddresses(t, "v0", "10.9.0.1/24")
}

func TestLinkDown(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24"}, nil)
	a := New()
	start(t, a, "10.9.0.100/24/v0")
	h.Do(func() {
		l, _ := netlink.LinkByName("v1")
		if err := netlink.LinkSetDown(l); err != nil {
			t.Fatal(err)
		}
	})
	eventually(t, func() bool {
		r := a.Monitor(t.Context(), call("10.9.0.100/24/v0"))
		return r.Outcome == agents.Soft && r.Reason == "interface v0 has no carrier"
	})
	start(t, a, "10.9.0.101/24/v0") // a cable may come back
	l, _ := netlink.LinkByName("v0")
	if err := netlink.LinkSetDown(l); err != nil {
		t.Fatal(err)
	}
	want(t, agents.Soft, a.Monitor(t.Context(), call("10.9.0.100/24/v0")), "interface v0 is down")
	want(t, agents.Unable, a.Start(t.Context(), call("10.9.0.102/24/v0")), "ip link set v0 up")
	want(t, agents.Unable, a.Monitor(t.Context(), call("10.9.0.102/24/v0")), "ip link set v0 up")
	stop(t, a, "10.9.0.100/24/v0")
}

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(5 * time.Millisecond) {
		late := time.Now().After(end) // before the check: a busy machine checks late
		if ok() {
			return
		}
		if late {
			t.Fatal("not within a minute")
		}
	}
}

// capture collects what the host's end of the cable sees.
func capture(t *testing.T, h *namespace.Host, protocol uint16, ok func(b []byte) bool) (count func() int) {
	t.Helper()
	var w *packetSocket
	var err error
	h.Do(func() { w, err = listenForReplies(protocol) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.close)
	n := 0
	return func() int {
		w.drain(func(_ int, _ net.HardwareAddr, b []byte) {
			if ok(b) {
				n++
			}
		})
		return n
	}
}

func TestAnnounce(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "2001:db8::2/64"})
	l, _ := netlink.LinkByName("v0")
	mac := l.Attrs().HardwareAddr
	gratuitous := func(operation byte) func([]byte) bool {
		return func(b []byte) bool {
			return len(b) >= 28 && b[7] == operation && net.IP(b[14:18]).String() == "10.9.0.100" && net.IP(b[24:28]).String() == "10.9.0.100" &&
				net.HardwareAddr(b[8:14]).String() == mac.String()
		}
	}
	requests := capture(t, h, unix.ETH_P_ARP, gratuitous(arpRequest))
	replies := capture(t, h, unix.ETH_P_ARP, gratuitous(arpReply))
	advertisements := capture(t, h, unix.ETH_P_IPV6, func(b []byte) bool {
		a, ok := parseAdvertisement(b)
		return ok && a == netip.MustParseAddr("2001:db8::100") && b[7] == 255 && b[44] == 0x20 &&
			slices.Equal(b[64:72], append([]byte{2, 1}, mac...)) && net.IP(b[24:40]).String() == "ff02::1"
	})
	a := New()
	start(t, a, "10.9.0.100/24")
	start(t, a, "2001:db8::100/64")
	eventually(t, func() bool { return requests() == 1 && replies() == 1 && advertisements() == 1 })
	if err := a.Announce(t.Context(), call("10.9.0.100/24").Resource); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return requests() == 2 })
	// The host accepts the announcement without asking: a stale entry is replaced.
	h.Do(func() {
		l, err := netlink.LinkByName("v1")
		if err != nil {
			t.Error(err)
			return
		}
		wrong, _ := net.ParseMAC("02:00:00:00:00:01")
		for _, ip := range []string{"10.9.0.100", "2001:db8::100"} {
			if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: l.Attrs().Index,
				IP: net.ParseIP(ip), HardwareAddr: wrong, State: netlink.NUD_STALE}); err != nil {
				t.Error(err)
			}
		}
	})
	for _, word := range []string{"10.9.0.100/24", "2001:db8::100/64"} {
		if err := a.Announce(t.Context(), call(word).Resource); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func() bool {
		n := 0
		h.Do(func() {
			list, _ := netlink.NeighList(0, netlink.FAMILY_ALL)
			for _, e := range list {
				if (e.IP.String() == "10.9.0.100" || e.IP.String() == "2001:db8::100") && e.HardwareAddr.String() == mac.String() {
					n++
				}
			}
		})
		return n == 2
	})
}

// TestLifetime lets addresses expire: not before their lifetime, and not with
// the next second.
func TestLifetime(t *testing.T) {
	cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, nil)
	a := New()
	words := []string{"10.9.0.100/24", "2001:db8::100/64", "10.7.0.100/24/v0"}
	var list []config.Resource
	for _, w := range words {
		list = append(list, call(w).Resource)
		start(t, a, w)
	}
	began := time.Now()
	for i, armed := range a.Arm(t.Context(), list, lasting(time.Second), false) {
		if armed.Err != nil || armed.Fixed != "" {
			t.Fatalf("%s: %+v", words[i], armed)
		}
	}
	armed := time.Now()
	for _, w := range words {
		var seen time.Duration // when it was last seen
		eventually(t, func() bool {
			elapsed := time.Since(armed)
			there := a.Monitor(t.Context(), call(w)).Outcome != agents.Stopped
			if there {
				seen = elapsed
			}
			return !there
		})
		if since := time.Since(began); since < time.Second {
			t.Errorf("%s is gone after %s already", w, since)
		}
		if seen > 1900*time.Millisecond { // 1.2 s, plus the kernel worker's delay on a busy machine
			t.Errorf("%s is still there after %s", w, seen)
		}
	}
	for _, r := range mainRoutes(t) {
		if r.Protocol == network.Protocol {
			t.Errorf("a route outlives its address: %v", r)
		}
	}
	for i, armed := range a.Arm(t.Context(), list, lasting(network.Forever), false) {
		if armed.Err != nil || armed.Fixed == "" {
			t.Errorf("%s: %+v, want it put back", words[i], armed)
		}
	}
	all, err := retryInterrupted(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range words {
		if !slices.ContainsFunc(all, func(x netlink.Addr) bool {
			return strings.HasPrefix(w, x.IP.String()+"/") && uint32(x.ValidLft) == 1<<32-1
		}) {
			t.Errorf("%s: not for ever in %+v", w, all)
		}
	}
}

// retryInterrupted repeats a dump that a change has interrupted.
func retryInterrupted[T any](list func() ([]T, error)) ([]T, error) {
	for {
		if all, err := list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
}

// TestOwnRouteReturns takes the link down and up: the kernel forgets the route,
// arming brings it back.
func TestOwnRouteReturns(t *testing.T) {
	h := cable(t, nil, []string{"10.7.0.2/24"})
	a := New()
	start(t, a, "10.7.0.100/24/v0")
	reach(t, h, "10.7.0.100")
	l, _ := netlink.LinkByName("v0")
	if err := netlink.LinkSetDown(l); err != nil {
		t.Fatal(err)
	}
	if err := netlink.LinkSetUp(l); err != nil {
		t.Fatal(err)
	}
	if armed := a.Arm(t.Context(), []config.Resource{call("10.7.0.100/24/v0").Resource}, lasting(time.Minute), true); armed[0].Err != nil {
		t.Fatal(armed[0].Err)
	}
	reach(t, h, "10.7.0.100")
}

func TestWatch(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	a := New()
	start(t, a, "10.9.0.100/24")
	ctx, cancel := context.WithCancel(t.Context())
	hints, ended := make(chan bool, 16), make(chan error, 1)
	go func() { ended <- a.Watch(ctx, func() { hints <- true }) }()
	select {
	case <-hints: // an earlier removal is found by a check, and later ones are seen
	case <-time.After(10 * time.Second):
		t.Fatal("no hint when the watch began")
	}
	l, _ := netlink.LinkByName("v0")
	y, _ := netlink.ParseAddr("10.9.0.100/32")
	if err := netlink.AddrDel(l, y); err != nil {
		t.Fatal(err)
	}
	select {
	case <-hints:
	case <-time.After(10 * time.Second):
		t.Error("the removal was not noticed")
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("ended with %v", err)
	}
}
