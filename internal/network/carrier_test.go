package network

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestIsUnplugged(t *testing.T) {
	v, outside := cable(t)
	own := []netip.Addr{addr("10.9.0.1")}
	expect := func(what string, own []netip.Addr, want bool) {
		t.Helper()
		must(t, v.Sync())
		if got := v.IsUnplugged(own); got != want {
			t.Errorf("%s: got %t, want %t", what, got, want)
		}
	}
	v.Settled(outside.Attrs().Index) // the kernel may report a new carrier late
	expect("the cluster's network has a carrier", own, false)
	expect("another network has a carrier", nil, false)

	bridge := &netlink.Bridge{Name: "docker0"}
	must(t, netlink.LinkAdd(bridge), netlink.LinkSetUp(bridge), netlink.LinkSetMaster(outside, bridge))
	t.Cleanup(func() { must(t, netlink.LinkDel(bridge)) })
	expect("the interface of the node's own address is in a bridge", own, false)
	expect("only a container is connected", nil, true)

	must(t, netlink.LinkSetNoMaster(outside), netlink.LinkSetDown(outside))
	expect("no network has a carrier", own, true)
}
