package address

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// hasNeighbours reports whether the interface is an Ethernet that is up and uses ARP.
func hasNeighbours(l *network.Interface) bool {
	return len(l.MAC) == 6 && l.Flags&(unix.IFF_UP|unix.IFF_NOARP|unix.IFF_LOOPBACK) == unix.IFF_UP
}

// isIPv6Router reports whether IPv6 forwarding is on for the interface, and assumes so if that is unknown.
// Hosts delete their routes through a neighbour that clears the router flag (RFC 4861, 7.2.5), whereas a
// flag that is set by mistake does not create a route.
func isIPv6Router(l *network.Interface) bool {
	b, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + l.Name + "/forwarding")
	return err != nil || string(b) != "0\n"
}

// neighbours announces addresses to the other machines of a link, and probes for duplicates among
// them. The zero value is ready, and safe for concurrent use.
type neighbours struct {
	mu     sync.Mutex
	sender *packetSocket // opened for the first packet; it receives nothing

	arp, ndp probes
}

// announce sends gratuitous ARP as request and as reply (RFC 5227, 3; some stacks accept
// only one of them), or an unsolicited neighbour advertisement (RFC 4861, 7.2.6). Repetitions are
// the caller's job.
func (ns *neighbours) announce(l *network.Interface, ip netip.Addr) error {
	if !hasNeighbours(l) {
		return nil
	}
	var err error
	if ip.Is4() {
		request := arp(arpRequest, l.MAC, ip, unknownMAC, ip)
		reply := arp(arpReply, l.MAC, ip, l.MAC, ip)
		err = ns.send(l, unix.ETH_P_ARP, broadcast, request, reply)
	} else {
		err = ns.send(l, unix.ETH_P_IPV6, multicastMAC(allNodes), advertisement(ip, l.MAC, isIPv6Router(l)))
	}
	if err != nil {
		return fmt.Errorf("announce %s on %s: %w", ip, l.Name, err)
	}
	return nil
}

func (ns *neighbours) send(l *network.Interface, protocol uint16, to net.HardwareAddr, packets ...[]byte) (err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.sender == nil {
		ns.sender, err = openPacketSocket()
		if err != nil {
			return err
		}
	}
	for _, p := range packets {
		if err := ns.sender.send(l.Index, protocol, to, p); err != nil {
			return err
		}
	}
	return nil
}
