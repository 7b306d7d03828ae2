package invitation

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"haven/config"
	"haven/internal/phrase"
)

// detectNAT marks a witness as behind NAT if its address is not local. That address is the configured one,
// or else the one that the host sees.
func (g *Guest) detectNAT(own *config.Node, seen string) {
	if len(g.Addresses) > 0 {
		seen = g.Addresses[0]
	}
	if outside, err := netip.ParseAddr(seen); g.Witness && err == nil && isNonLocal(outside) {
		own.NAT = true
		own.Addresses = []string{outside.Unmap().String()}
	}
}

// isNonLocal reports whether this machine surely does not have an address.
func isNonLocal(a netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 0)))
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// listenAtFreePort is like listen. It sets the guest's port to the one that it has opened.
func (g *Guest) listenAtFreePort(own *config.Node, defaultPort int, probe []byte, h *heard) (end func(), err error) {
	if len(own.Endpoints(defaultPort)) != len(own.Addresses) {
		return nil, fmt.Errorf("%q: expected only IP addresses", own.Addresses)
	}
	choice := g.Ports
	if len(choice) == 0 {
		choice = []int{cmp.Or(own.Port, defaultPort)}
	}
	for _, port := range choice {
		own.Port = port
		end, err = listen(g.Listen.BindAddresses(own, defaultPort), probe, h)
		if !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	if own.Port == defaultPort {
		own.Port = 0
	}
	return end, err
}

// describePorts names the ports between two nodes.
func describePorts(own, host config.Node, defaultPort int) string {
	here := cmp.Or(own.Port, defaultPort)
	there := cmp.Or(host.Port, defaultPort)
	if here == there {
		return fmt.Sprintf("port %d", here)
	}
	return fmt.Sprintf("port %d of %s and port %d of %s", here, own.Name, there, host.Name)
}

// describeLinks describes the result of a successful link test.
func describeLinks(own, host config.Node, defaultPort int) string {
	switch links := phrase.Count(len(own.Addresses), "link"); {
	case own.NAT:
		return fmt.Sprintf("%s is behind NAT: it initiates connections to the nodes, and %s receives its UDP packets", own.Name, host.Name)
	case own.Port != host.Port:
		return fmt.Sprintf("UDP %s are open on %s", describePorts(own, host, defaultPort), links)
	default:
		return fmt.Sprintf("UDP %s is open both ways on %s", describePorts(own, host, defaultPort), links)
	}
}
