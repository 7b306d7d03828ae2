package address

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"haven/internal/network"
	"haven/test/support/namespace"
)

func nicNamed(t testing.TB, name string) *network.Interface {
	t.Helper()
	i, err := net.InterfaceByName(name)
	if err != nil {
		t.Fatal(err)
	}
	return &network.Interface{Index: i.Index, Name: name, MAC: i.HardwareAddr, Flags: unix.IFF_UP | unix.IFF_RUNNING}
}

// TestProbesTogether: of many concurrent probes exactly those of the other machine's addresses find it,
// and nothing listens afterwards.
func TestProbesTogether(t *testing.T) {
	taken := map[netip.Addr]bool{}
	var theirs []string
	for i := range 200 {
		for _, format := range []string{"10.9.1.%d/16", "2001:db8::1:%d/64"} {
			word := fmt.Sprintf(format, i+1)
			if taken[netip.MustParsePrefix(word).Addr()] = i%10 == 0; i%10 == 0 {
				theirs = append(theirs, word)
			}
		}
	}
	cable(t, []string{"10.9.0.1/16"}, theirs)
	var ns neighbours
	var all sync.WaitGroup
	v0 := nicNamed(t, "v0")
	// The other kernel needs a moment until it answers for a new address, and on a busy machine it may answer too late.
	eventually(t, func() bool {
		var missed atomic.Bool
		for ip, want := range taken {
			all.Go(func() {
				other, err := ns.findDuplicate(t.Context(), v0, ip)
				if err != nil || other != nil && !want {
					t.Errorf("%s: found at %v, %v; taken: %t", ip, other, err, want)
				} else if other == nil && want {
					missed.Store(true)
				}
			})
		}
		all.Wait()
		return !missed.Load()
	})
	if ns.arp.socket != nil || ns.ndp.socket != nil {
		t.Error("a socket is left")
	}
}

// TestProbeOfAnotherLink: an answer counts only on the link of the question, and only after it.
func TestProbeOfAnotherLink(t *testing.T) {
	h := cable(t, nil, nil)
	namespace.Connect(t, "w0", nil, h, "w1", nil)
	ip := netip.MustParseAddr("fe80::1")
	var ns, theirs neighbours
	here, there, later := &probe{link: nicNamed(t, "v0"), ip: ip}, &probe{link: nicNamed(t, "w0"), ip: ip}, &probe{link: nicNamed(t, "v0"), ip: ip}
	begin := func(p *probe) {
		if err := ns.ndp.begin(p, unix.ETH_P_IPV6); err != nil {
			t.Fatal(err)
		}
	}
	begin(here)
	begin(there)
	h.Do(func() {
		if err := theirs.announce(nicNamed(t, "v1"), ip); err != nil {
			t.Error(err)
		}
	})
	eventually(t, func() bool { n, _ := unix.IoctlGetInt(ns.ndp.socket.fd, unix.SIOCINQ); return n > 0 })
	begin(later)
	for _, p := range []*probe{here, there, later} {
		if ns.ndp.end(p); p.responder != nil != (p == here) {
			t.Errorf("%+v", p)
		}
	}
}

// TestProbeInAFlood: a probe knows that its answer may have been dropped.
func TestProbeInAFlood(t *testing.T) {
	h := cable(t, nil, nil)
	var ns, theirs neighbours
	p := &probe{link: nicNamed(t, "v0"), ip: netip.MustParseAddr("10.9.0.100")}
	if err := ns.arp.begin(p, unix.ETH_P_ARP); err != nil {
		t.Fatal(err)
	}
	defer ns.arp.end(p)
	if err := unix.SetsockoptInt(ns.arp.socket.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool {
		h.Do(func() {
			for range 20 {
				_ = theirs.announce(nicNamed(t, "v1"), netip.MustParseAddr("10.9.0.200"))
			}
		})
		ns.arp.read()
		return p.packetsLost
	})
}

func TestRouterFlag(t *testing.T) {
	h := cable(t, nil, nil)
	ip := netip.MustParseAddr("fe80::1")
	var flags byte
	count := capture(t, h, unix.ETH_P_IPV6, func(b []byte) bool {
		a, _ := parseAdvertisement(b)
		return a == ip && b[44] == flags
	})
	var ns neighbours
	for i, want := range []byte{overrideFlag, overrideFlag | routerFlag} {
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/v0/forwarding", fmt.Append(nil, i), 0); err != nil {
			t.Fatal(err)
		}
		if err := ns.announce(nicNamed(t, "v0"), ip); err != nil {
			t.Fatal(err)
		}
		flags = want
		eventually(t, func() bool { return count() == i+1 })
	}
}

// BenchmarkProbeAndAnnounce is the share of 1,000 addresses in a takeover.
func BenchmarkProbeAndAnnounce(b *testing.B) {
	namespace.Need(b)
	namespace.Connect(b, "v0", nil, namespace.NewHost(b), "v1", nil)
	var ns neighbours
	v0 := nicNamed(b, "v0")
	for b.Loop() {
		var all sync.WaitGroup
		for i := range 1000 {
			all.Go(func() {
				ip := netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)})
				if other, err := ns.findDuplicate(b.Context(), v0, ip); other != nil || err != nil || ns.announce(v0, ip) != nil {
					b.Error(ip, other, err)
				}
			})
		}
		all.Wait()
	}
}
