package address

import (
	"bytes"
	"os"
	"slices"

	"haven/agents"
	"haven/internal/network"
)

// A foreign copy is an instance of the address that another manager has left on a different interface: on the macvlan
// of a VRRP virtual MAC, or on lo. The copy counts as the address, so the copy expires too, and a stop removes it. The
// copy is never moved, because clients may still use it. Haven adds its own instance, which outlives the copy.

// hasVirtualMAC reports whether the interface has the MAC address of a virtual router (RFC 9568, 7.3).
func hasVirtualMAC(l *network.Interface) bool {
	if len(l.MAC) != 6 || !bytes.HasPrefix(l.MAC, []byte{0, 0, 0x5e, 0}) {
		return false
	}
	return l.MAC[4] == 1 || l.MAC[4] == 2 // IPv4 or IPv6
}

// isForeignCopy reports whether an instance of the address on this interface is a foreign copy.
func (x *address) isForeignCopy(l *network.Interface) bool {
	if l == nil || x.Interface != "" && l.HasName(x.Interface) {
		return false
	}
	return hasVirtualMAC(l) || l.Loopback() && x.snapshot().loopbackCopy
}

// withoutForeignCopies returns the instances that are not foreign copies.
func (k kernel) withoutForeignCopies(x *address, ours []network.Address) []network.Address {
	isCopy := func(y network.Address) bool { return x.isForeignCopy(k.Interface(y.Index)) }
	if !slices.ContainsFunc(ours, isCopy) {
		return ours
	}
	return slices.DeleteFunc(slices.Clone(ours), isCopy)
}

// detectLoopbackCopy records whether the node answers ARP for an address that is on lo. A real server has the address
// on lo too, but does not answer.
func (k kernel) detectLoopbackCopy(x *address) {
	onLoopback := slices.ContainsFunc(k.Find(x.Addr), func(y network.Address) bool {
		l := k.Interface(y.Index)
		return l != nil && l.Loopback()
	})
	if !onLoopback || !x.Addr.Is4() || x.RealServer {
		return
	}
	p, err := k.choosePlacement(x.Spec, placement{})
	filters, _ := os.ReadFile("/proc/net/arp_tables_names")
	parked := err == nil && len(filters) == 0 && answersAllARP("all") && answersAllARP(p.link.Name)
	x.update(func(m *addressState) { m.loopbackCopy = parked })
}

// answersAllARP reports whether the interface answers ARP for every local address (arp_ignore = 0).
func answersAllARP(name string) bool {
	b, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/arp_ignore")
	return string(b) == "0\n"
}

// trackForeignCopies records whether the address has foreign copies, and reports whether the last one has gone since
// the previous call.
func (x *address) trackForeignCopies(present bool) (gone bool) {
	x.update(func(m *addressState) {
		gone = m.hadForeignCopy && !present
		m.hadForeignCopy = present
		m.loopbackCopy = m.loopbackCopy && present
	})
	return gone
}

// isPermanent reports whether the address does not expire, which is the case until the address is adopted.
func isPermanent(lifetime agents.Lifetime) bool {
	life, _ := lifetime()
	return life == network.Forever
}
