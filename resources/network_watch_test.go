package resources_test

import (
	"errors"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// TestNetworkChangeIsSuspected: addresses have no monitor interval, so each change that a monitor would find must
// bring a MonitorNow. The monitors in between are those that the core would order.
func TestNetworkChangeIsSuspected(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	l, err := netlink.LinkByName("v0")
	if err != nil {
		t.Fatal(err)
	}
	other, _ := netlink.ParseAddr("10.9.0.100/25")
	byHand, _ := netlink.ParseAddr("10.9.0.100/32")
	address := config.Resource{Name: "ip", Agent: "10.9.0.100/24/v0"}
	monitor := func() protocol.Result {
		return b.do(protocol.Operation{Action: api.Monitor, Resource: address, Idle: true})
	}
	monitor()
	for _, change := range []struct {
		name    string
		do      func() error
		outcome api.Outcome
	}{
		{"another mask", func() error { return netlink.AddrAdd(l, other) }, api.Unable},
		{"that is removed", func() error { return netlink.AddrDel(l, other) }, api.Stopped},
		{"added by hand", func() error { return netlink.AddrAdd(l, byHand) }, api.Running},
		{"link down", func() error { return netlink.LinkSetDown(l) }, api.Soft},
		{"link up", func() error { return netlink.LinkSetUp(l) }, api.Running},
		{"interface gone", func() error { return netlink.LinkDel(l) }, api.Unable},
	} {
		if err := change.do(); err != nil {
			t.Fatal(err)
		}
		for last := (protocol.Result{}); last.Outcome != change.outcome; last = monitor() {
			select {
			case <-b.suspects:
			case <-time.After(30 * time.Second):
				t.Fatalf("%s: no MonitorNow has led to a monitor that says %s; the last one: %+v; now: %+v\n%s",
					change.name, change.outcome, last, monitor(), b.log)
			}
		}
	}
}

// TestRepairIsSuspected: no event tells of the daemon's own changes. But one of them may take an address to an
// interface without a carrier.
func TestRepairIsSuspected(t *testing.T) {
	b := lab(t, slow)
	b.SetNodeLease(now().Add(time.Hour))
	b.want(api.Running, api.Start, vip) // without a monitor: recheckAddresses may come before the repair, or after it
	old, err := netlink.LinkByName("v0")
	if err != nil {
		t.Fatal(err)
	}
	own, _ := netlink.ParseAddr("10.9.0.1/24")
	unplugged := &netlink.Veth{Name: "w0", PeerName: "w1"}
	if err := errors.Join(netlink.LinkAdd(unplugged), netlink.LinkSetUp(unplugged)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(unplugged) })
	if err := errors.Join(netlink.AddrAdd(unplugged, own), netlink.AddrDel(old, own)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-b.suspects:
	case <-time.After(30 * time.Second):
		t.Fatal("the repair has brought no MonitorNow")
	}
}
