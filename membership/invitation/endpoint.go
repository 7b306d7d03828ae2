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

// noticeNAT marks a witness as behind NAT if its address is not local. That address is the configured one,
// or else the one that the host sees.
func (g *Guest) noticeNAT(own *config.Node, seen string) {
	if len(g.Addresses) > 0 {
		seen = g.Addresses[0]
	}
	if outside, err := netip.ParseAddr(seen); g.Witness && err == nil && isForeign(outside) {
		own.NAT = true
		own.Addresses = []string{outside.Unmap().String()}
	}
}

// isForeign reports whether this machine surely does not have an address.
func isForeign(a netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 0)))
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// listenAtFreePort is like listen. It sets the guest's port to the one that it has opened.
func (g *Guest) listenAtFreePort(own *config.Node, usual int, probe []byte, h *heard) (end func(), err error) {
	if len(own.Endpoints(usual)) != len(own.Addresses) {
		return nil, fmt.Errorf("%q: these are not all IP addresses", own.Addresses)
	}
	choice := g.Ports
	if len(choice) == 0 {
		choice = []int{cmp.Or(own.Port, usual)}
	}
	for _, port := range choice {
		own.Port = port
		end, err = listen(g.Listen.BindAddresses(own, usual), probe, h)
		if !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	if own.Port == usual {
		own.Port = 0
	}
	return end, err
}

// ports names the ports between two nodes.
func ports(own, host config.Node, usual int) string {
	here := cmp.Or(own.Port, usual)
	there := cmp.Or(host.Port, usual)
	if here == there {
		return fmt.Sprintf("port %d", here)
	}
	return fmt.Sprintf("port %d of %s and port %d of %s", here, own.Name, there, host.Name)
}

// linksWork describes the result of a successful link test.
func linksWork(own, host config.Node, usual int) string {
	switch links := phrase.Count(len(own.Addresses), "link"); {
	case own.NAT:
		return fmt.Sprintf("%s is behind NAT: it calls the nodes, and %s hears it over UDP", own.Name, host.Name)
	case own.Port != host.Port:
		return fmt.Sprintf("UDP %s are open on %s", ports(own, host, usual), links)
	default:
		return fmt.Sprintf("UDP %s is open both ways on %s", ports(own, host, usual), links)
	}
}
