package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// Endpoints returns the node's advertised addresses, one for each link. port is the cluster's.
// Invalid addresses are omitted; validation reports them.
func (n *Node) Endpoints(port int) (all []netip.AddrPort) {
	for _, text := range n.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, netip.AddrPortFrom(a.Unmap(), uint16(cmp.Or(n.Port, port))))
		}
	}
	return all
}

// Listen is the bind address of a node's first link, if it differs from the advertised one. Zero
// fields are taken from the configuration.
type Listen struct {
	Address netip.Addr
	Port    uint16
}

// BindAddresses returns the addresses that a node binds to, one for each link. port is the cluster's. A node behind NAT
// binds to the wildcard address, since the node does not have its address in [nodes].
func (l Listen) BindAddresses(n *Node, port int) []netip.AddrPort {
	locals := n.Endpoints(port)
	if len(locals) == 0 {
		return nil
	}
	address := locals[0].Addr()
	at := locals[0].Port()
	switch {
	case l.Address.IsValid():
		address = l.Address
	case n.NAT && address.Is4():
		address = netip.IPv4Unspecified()
	case n.NAT:
		address = netip.IPv6Unspecified()
	}
	if l.Port != 0 {
		at = l.Port
	}
	locals[0] = netip.AddrPortFrom(address, at)
	return locals
}

// Set reads ADDRESS, ADDRESS:PORT or :PORT. With String and Type it makes Listen the value of a flag.
func (l *Listen) Set(text string) error {
	if a, err := netip.ParseAddr(text); err == nil {
		*l = Listen{Address: a.Unmap()}
	} else if at, err := netip.ParseAddrPort(text); err == nil {
		*l = Listen{at.Addr().Unmap(), at.Port()}
	} else if port, err := strconv.ParseUint(strings.TrimPrefix(text, ":"), 10, 16); err == nil {
		*l = Listen{Port: uint16(port)}
	} else {
		return fmt.Errorf("%q is not ADDRESS, ADDRESS:PORT or :PORT, such as 0.0.0.0:6940", text)
	}
	return nil
}

// String returns what Set reads, or "" for the zero value.
func (l *Listen) String() string {
	switch {
	case l.Address.IsValid():
		return netip.AddrPortFrom(l.Address, l.Port).String()
	case l.Port != 0:
		return fmt.Sprintf(":%d", l.Port)
	}
	return ""
}

// Type names the value in the help of a flag.
func (l *Listen) Type() string { return "address" }
