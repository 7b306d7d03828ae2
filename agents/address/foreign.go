package address

import (
	"bytes"
	"os"
	"slices"

	"haven/agents"
	"haven/internal/network"
)

// A foreign copy is an instance of the address that another manager has left on a different interface: on the
// macvlan of a VRRP virtual MAC, or on lo. It counts as the address, so it expires and is stopped with it. It is
// never moved, because clients may still use it. Haven adds its own instance, which outlives the copy.

// hasVirtualMAC reports whether the interface has the MAC address of a virtual router (RFC 9568, 7.3).
func hasVirtualMAC(l *network.Interface) bool {
	if len(l.MAC) != 6 || !bytes.HasPrefix(l.MAC, []byte{0, 0, 0x5e, 0}) {
		return false
	}
	return l.MAC[4] == 1 || l.MAC[4] == 2 // IPv4 or IPv6
}

// beside reports whether an instance of the address on this interface is a foreign copy.
func (x *address) beside(l *network.Interface) bool {
	if l == nil || x.Interface != "" && l.HasName(x.Interface) {
		return false
	}
	return hasVirtualMAC(l) || l.Loopback() && x.recall().parked
}

// inPlace returns the instances that are not foreign copies.
func (k kernel) inPlace(x *address, ours []network.Address) []network.Address {
	isCopy := func(y network.Address) bool { return x.beside(k.Interface(y.Index)) }
	if !slices.ContainsFunc(ours, isCopy) {
		return ours
	}
	return slices.DeleteFunc(slices.Clone(ours), isCopy)
}

// noteParked records whether the node answers ARP for the address while it is on lo. A real server
// has the address there too, but does not answer.
func (k kernel) noteParked(x *address) {
	onLoopback := slices.ContainsFunc(k.Find(x.Addr), func(y network.Address) bool {
		l := k.Interface(y.Index)
		return l != nil && l.Loopback()
	})
	if !onLoopback || !x.Addr.Is4() || x.RealServer {
		return
	}
	p, err := k.choosePlacement(x.Spec, placement{})
	filters, _ := os.ReadFile("/proc/net/arp_tables_names")
	parked := err == nil && len(filters) == 0 && answersForAll("all") && answersForAll(p.link.Name)
	x.remember(func(m *memory) { m.parked = parked })
}

// answersForAll reports whether the interface answers ARP for every local address (arp_ignore = 0).
func answersForAll(name string) bool {
	b, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/arp_ignore")
	return string(b) == "0\n"
}

// followCopies records whether there are copies, and reports whether the last one has gone since the previous call.
func (x *address) followCopies(there bool) (gone bool) {
	x.remember(func(m *memory) {
		gone = m.copied && !there
		m.copied = there
		m.parked = m.parked && there
	})
	return gone
}

// forever reports whether the address does not expire, which is the case until it is adopted.
func forever(lifetime agents.Lifetime) bool {
	life, _ := lifetime()
	return life == network.Forever
}
