package realserver

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/network"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

var (
	vip   = netip.MustParseAddr("10.9.0.100")
	other = netip.MustParseAddr("10.9.0.101")
	vip6  = netip.MustParseAddr("2001:db8::100")
)

// realServer is a network namespace with a neighbour, and a Host in it.
type realServer struct {
	*Host
	t         *testing.T
	neighbour *namespace.Host
}

func newRealServer(t *testing.T) *realServer {
	t.Helper()
	namespace.Need(t)
	n := namespace.NewHost(t)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24", "2001:db8::1/64"}, n, "v1", []string{"10.9.0.2/24", "2001:db8::2/64"})
	namespace.Configure(t, "lo", nil)
	n.Do(func() { // give up after one unanswered request, to keep the tests fast
		for _, s := range []string{
			"ipv4/neigh/v1/mcast_solicit=1", "ipv4/neigh/v1/retrans_time_ms=300", "ipv6/neigh/v1/mcast_solicit=1",
			"ipv6/neigh/v1/retrans_time_ms=300",
		} {
			name, value, _ := strings.Cut(s, "=")
			if err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0); err != nil {
				t.Error(err)
			}
		}
	})
	m := &realServer{Host: &Host{Dir: filepath.Join(t.TempDir(), "run")}, t: t, neighbour: n}
	before := m.settings()
	t.Cleanup(func() {
		k, err := openKernel()
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range []netip.Addr{vip, other, vip6} {
			for _, x := range k.onLoopback(a) {
				if err := k.remove(x); err != nil {
					t.Error(err)
				}
			}
		}
		for i, s := range settings {
			if err := s.write(before[i]); err != nil {
				t.Error(err)
			}
		}
	})
	return m
}

// settings are the values in the kernel now.
func (m *realServer) settings() []int {
	m.t.Helper()
	var all []int
	for _, s := range settings {
		v, err := s.read()
		if err != nil {
			m.t.Fatal(err)
		}
		all = append(all, v)
	}
	return all
}

func (m *realServer) set(values ...int) {
	m.t.Helper()
	for i, s := range settings {
		if err := s.write(values[i]); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *realServer) wantSettings(values ...int) {
	m.t.Helper()
	if got := m.settings(); !slices.Equal(got, values) {
		m.t.Errorf("the settings are %v, want %v", got, values)
	}
}

// wantLoopback checks the addresses on lo, ignoring loopback addresses.
func (m *realServer) wantLoopback(addrs ...netip.Addr) {
	m.t.Helper()
	v, err := network.Open() // not the view that has made the changes
	if err != nil {
		m.t.Fatal(err)
	}
	defer v.Close()
	got := []netip.Addr{}
	for _, x := range v.Select(func(x network.Address) bool { return x.Index == loopbackIndex && !x.IP.IsLoopback() }) {
		got = append(got, x.IP)
		if x.Bits != x.IP.BitLen() || x.IP.Is4() && x.Scope != unix.RT_SCOPE_HOST {
			m.t.Errorf("%s on lo has mask /%d, scope %d", x.IP, x.Bits, x.Scope)
		}
	}
	slices.SortFunc(got, netip.Addr.Compare)
	slices.SortFunc(addrs, netip.Addr.Compare)
	if !slices.Equal(got, addrs) {
		m.t.Errorf("lo has %v, want %v", got, addrs)
	}
}

// done fails the test on an error, and otherwise returns the changes.
func (m *realServer) done(changed []string, err error) []string {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
	return changed
}

// answers reports whether the machine answers the neighbour's ARP request or
// neighbour solicitation for an address: whether the neighbour's kernel finds
// its hardware address.
func (m *realServer) answers(a netip.Addr) bool {
	m.t.Helper()
	resolved := false
	m.neighbour.Do(func() {
		l, err := netlink.LinkByName("v1")
		if err != nil {
			m.t.Error(err)
			return
		}
		family := netlink.FAMILY_V4
		if a.Is6() {
			family = netlink.FAMILY_V6
		}
		entry := &netlink.Neigh{LinkIndex: l.Attrs().Index, IP: a.AsSlice()}
		_ = netlink.NeighDel(entry)
		// A datagram triggers address resolution. newRealServer limits the retries.
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 9)))
		if err != nil {
			m.t.Error(err)
			return
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Write([]byte("x")); err != nil {
			m.t.Error(err)
			return
		}
		for ctx.Err() == nil {
			list, err := netlink.NeighList(l.Attrs().Index, family)
			if err != nil {
				continue // interrupted by a change
			}
			for _, e := range list {
				if ip, ok := netip.AddrFromSlice(e.IP); !ok || ip.Unmap() != a {
					continue
				}
				if e.State&(netlink.NUD_REACHABLE|netlink.NUD_STALE|netlink.NUD_DELAY|netlink.NUD_PROBE) != 0 {
					resolved = true
					return
				}
				if e.State&netlink.NUD_FAILED != 0 {
					return
				}
			}
			<-time.After(10 * time.Millisecond)
		}
		m.t.Errorf("address resolution for %s neither succeeded nor failed", a)
	})
	return resolved
}

func (m *realServer) wantAnswer(a netip.Addr, want bool) {
	m.t.Helper()
	if got := m.answers(a); got != want {
		m.t.Errorf("answers for %s: %v, want %v", a, got, want)
	}
}

// The machine has the addresses on lo but answers no ARP request or neighbour solicitation
// for them.
func TestSilentOnLoopback(t *testing.T) {
	m := newRealServer(t)
	m.done(m.Set("x", vip, vip6))
	m.wantLoopback(vip, vip6)
	m.wantSettings(1, 2, 1, 2)
	m.wantAnswer(vip, false)
	m.wantAnswer(vip6, false)
	m.wantAnswer(netip.MustParseAddr("10.9.0.1"), true)

	m.set(0, 0, 0, 0) // without the settings it answers ARP
	m.wantAnswer(vip, true)
	if changed := m.done(m.Set("x", vip, vip6)); len(changed) != 4 {
		t.Errorf("Put changed %q, want all 4 settings restored", changed)
	}
	m.wantAnswer(vip, false)
	if changed := m.done(m.Set("x", vip, vip6)); len(changed) > 0 {
		t.Errorf("Put changed %q, want no change", changed)
	}

	m.done(m.Release("x"))
	m.wantLoopback()
	m.wantSettings(0, 0, 0, 0)
	if _, err := os.Stat(m.file().Path()); !os.IsNotExist(err) {
		t.Errorf("the state file still exists: %v", err)
	}
}

// A director moves the address from lo to an interface. It then answers ARP for the
// address, with the settings unchanged.
func TestDirector(t *testing.T) {
	m := newRealServer(t)
	m.done(m.Set("x", vip, other))
	m.done(m.Suspend("x", vip))
	m.wantLoopback(other)
	if got, err := m.Suspended("x"); err != nil || !slices.Equal(got, []netip.Addr{vip}) {
		t.Errorf("Suspended returned %v, %v", got, err)
	}
	namespace.Configure(t, "v0", []string{"10.9.0.100/32"})
	m.wantSettings(1, 2, 1, 2)
	m.wantAnswer(vip, true)
	m.wantAnswer(other, false)

	l, _ := netlink.LinkByName("v0")
	x, _ := netlink.ParseAddr("10.9.0.100/32")
	if err := netlink.AddrDel(l, x); err != nil {
		t.Fatal(err)
	}
	// Another process, as after a restart.
	again := &Host{Dir: m.Dir}
	m.done(again.Set("x", vip, other))
	m.wantLoopback(vip, other)
	m.wantAnswer(vip, false)
}

// An address stays while any owner wants it. Only the owner that suspended an address can put
// it back.
func TestOwners(t *testing.T) {
	m := newRealServer(t)
	m.done(m.Set("mail", vip))
	m.done(m.Set("web", vip, other))
	m.done(m.Suspend("web", vip))
	m.done(m.Set("mail", vip))
	m.wantLoopback(other)
	if _, err := m.Suspend("mail", vip); err == nil || !strings.Contains(err.Error(), "web has already removed 10.9.0.100 from lo") {
		t.Errorf("Suspend by a second owner: %v", err)
	}
	m.done(m.Release("web"))
	m.wantLoopback(vip)
	m.done(m.Release("mail"))
	m.wantLoopback()
	m.done(m.Set("web", vip))
	m.done(m.Set("web", other, vip6))
	m.wantLoopback(other, vip6)
}

// Release keeps addresses that were on lo before. It also keeps settings that were higher
// than needed or have been changed since.
func TestWhatWasThereStays(t *testing.T) {
	m := newRealServer(t)
	namespace.Configure(t, "lo", []string{"10.9.0.100/32"})
	m.set(2, 0, 0, 1)
	m.done(m.Set("x", vip, other))
	m.wantSettings(2, 2, 1, 2)
	m.done(m.Suspend("x", vip))
	m.wantLoopback(other)
	m.set(2, 2, 3, 2) // an admin raises one setting
	m.done(m.Release("x"))
	m.wantSettings(2, 0, 3, 1)
	m.wantLoopback(vip)
}

// Add and Suspend undo outside changes: an address removed from lo, or added to lo on a
// director.
func TestResume(t *testing.T) {
	m := newRealServer(t)
	m.done(m.Set("x", vip))
	k, err := openKernel()
	if err != nil {
		t.Fatal(err)
	}
	if err := k.remove(k.onLoopback(vip)[0]); err != nil {
		t.Fatal(err)
	}
	m.done(m.Set("x", vip))
	m.wantLoopback(vip)
	m.done(m.Suspend("x", vip))
	if err := k.add(vip); err != nil {
		t.Fatal(err)
	}
	m.done(m.Suspend("x", vip))
	m.wantLoopback()
}

// IPv6 addresses need no ARP settings.
func TestOnlyIPv6(t *testing.T) {
	m := newRealServer(t)
	m.done(m.Set("x", vip6))
	m.wantSettings(0, 0, 0, 0)
	m.wantLoopback(vip6)
}

// State from an earlier boot is ignored.
func TestAnotherBoot(t *testing.T) {
	m := newRealServer(t)
	if err := os.MkdirAll(m.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	old := `{"boot":"another","addresses":{"10.9.0.100":{"owners":["x"],"suspended_by":"x"}},"settings":{"all/arp_ignore":0}}`
	if err := os.WriteFile(m.file().Path(), []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := m.Suspended("x"); err != nil || len(got) > 0 {
		t.Errorf("Suspended returned %v, %v", got, err)
	}
	m.done(m.Set("x", other))
	m.wantLoopback(other)
}

// With a corrupt state file, operations fail and change nothing.
func TestBrokenState(t *testing.T) {
	m := newRealServer(t)
	if err := os.MkdirAll(m.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(m.file().Path(), []byte(`{"boot":`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, f := range []func() ([]string, error){
		func() ([]string, error) { return m.Set("x", vip) },
		func() ([]string, error) { return m.Suspend("x", vip) },
		func() ([]string, error) { return m.Release("x") },
	} {
		if _, err := f(); err == nil || !strings.Contains(err.Error(), "until you fix or remove the file") {
			t.Errorf("got %v", err)
		}
	}
	m.wantLoopback()
	m.wantSettings(0, 0, 0, 0)
}

// An operation waits up to 3 s for another process to release the lock.
func TestOneAtATime(t *testing.T) {
	m := newRealServer(t)
	unlock, err := m.lock()
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { _, err := m.Set("x", vip); done <- err }()
	m.wantLoopback()
	unlock()
	if err := <-done; err != nil {
		t.Error(err)
	}
	m.wantLoopback(vip)
	if unlock, err = m.lock(); err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if _, err := m.Release("x"); err == nil || !strings.Contains(err.Error(), "another process has held it for 3s") {
		t.Errorf("got %v", err)
	}
}

// For any input, parseState returns only addresses that are valid on lo, and no setting
// name with "..".
func FuzzState(f *testing.F) {
	f.Add([]byte(`{"boot":"b","addresses":{"10.9.0.100":{"owners":["x"],"suspended_by":"x","found":true}},"settings":{"all/arp_ignore":0}}`))
	f.Add([]byte(`{"addresses":{"10.9.0.100":null}}`))
	f.Add([]byte(`{"settings":{"../../../core/somaxconn":1}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parseState(b)
		if err != nil {
			return
		}
		for a, x := range s.Addresses {
			if config.CheckLoopbackAddress(a) != nil || x == nil {
				t.Errorf("address %s: %v", a, x)
			}
		}
		for name := range s.Settings {
			if strings.Contains(name, "..") {
				t.Errorf("setting %s", name)
			}
		}
	})
}
