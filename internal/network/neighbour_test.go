package network

import (
	"net"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestRetryNeighbour(t *testing.T) {
	v, l := cable(t)
	for _, text := range []string{"10.9.0.7", "2001:db8::7"} {
		f := Flow{To: addr(text)}
		if v.RetryNeighbour(f) {
			t.Errorf("%s has an entry before the first packet", text)
		}
		entry := &netlink.Neigh{LinkIndex: l.Attrs().Index, IP: f.To.AsSlice(), State: netlink.NUD_FAILED}
		must(t, netlink.NeighSet(entry))
		if !v.RetryNeighbour(f) {
			t.Errorf("%s keeps its failed entry", text)
		}
		entry.State, entry.HardwareAddr = netlink.NUD_PERMANENT, net.HardwareAddr{2, 0, 0, 0, 0, 7}
		must(t, netlink.NeighSet(entry))
		if v.RetryNeighbour(f) {
			t.Errorf("%s has lost its good entry", text)
		}
	}
}
