package network

import (
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// parseIP returns the zero Addr unless b has 4 or 16 bytes.
func parseIP(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a
}

func ipNet(a netip.Addr, bits int) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, a.BitLen())}
}

func family(a netip.Addr) byte {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
