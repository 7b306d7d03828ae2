package director

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// After a move, the previous director may be a real server with the address on lo. That
// must not count as having the address.
func TestAddressesOnLoAreNotReachable(t *testing.T) {
	var all []netlink.Addr
	for i, text := range []string{"10.0.0.100/32", "2001:db8::100/128", "10.0.0.101/24", "2001:db8::101/64"} {
		a, err := netlink.ParseAddr(text)
		if err != nil {
			t.Fatal(err)
		}
		a.LinkIndex, a.Scope = 1+i/2, unix.RT_SCOPE_UNIVERSE
		all = append(all, *a)
	}
	got := reachable(all)
	if len(got) != 2 || !got[netip.MustParseAddr("10.0.0.101")] || !got[netip.MustParseAddr("2001:db8::101")] {
		t.Fatal(got)
	}
}
