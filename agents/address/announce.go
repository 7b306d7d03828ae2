package address

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// burst is the number of copies of each announcement, so that one lost packet does not cost
// a client its ARP timeout.
const burst = 3

// probeWait is the time to wait for a reply to the duplicate address probe.
const probeWait = 10 * time.Millisecond

// canAnnounce reports whether the link is an Ethernet that is up and uses ARP.
func canAnnounce(l netlink.Link) bool {
	a := l.Attrs()
	return len(a.HardwareAddr) == 6 && a.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) == 0 && a.Flags&net.FlagUp != 0
}

// announce sends gratuitous ARP as request and as reply (RFC 5227, 3; some stacks accept
// only one of them), or an unsolicited neighbour advertisement (RFC 4861, 7.2.6).
func (a *Agent) announce(l netlink.Link, ip netip.Addr) error {
	if !canAnnounce(l) {
		return nil
	}
	mac := l.Attrs().HardwareAddr
	protocol, to := uint16(unix.ETH_P_ARP), broadcast
	packets := [][]byte{arp(arpRequest, mac, ip, make(net.HardwareAddr, 6), ip), arp(arpReply, mac, ip, mac, ip)}
	if ip.Is6() {
		protocol, to = unix.ETH_P_IPV6, multicastMAC(allNodes)
		packets = [][]byte{neighbour(neighbourAdvertisement, ip, allNodes, ip, mac)}
	}
	w, err := a.announceSocket()
	if err != nil {
		return fmt.Errorf("announce %s on %s: %w", ip, l.Attrs().Name, err)
	}
	for range burst {
		for _, p := range packets {
			if err := w.send(l.Attrs().Index, protocol, to, p); err != nil {
				return fmt.Errorf("announce %s on %s: %w", ip, l.Attrs().Name, err)
			}
		}
	}
	return nil
}

// announceSocket returns the socket shared by all announcements.
func (a *Agent) announceSocket() (*packetSocket, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.announcer == nil {
		w, err := openPacketSocket()
		if err != nil {
			return nil, err
		}
		a.announcer = w
	}
	return a.announcer, nil
}

// duplicate probes the link for the address (RFC 5227, 2.1.1; RFC 4862, 5.4). It returns the
// hardware address of the machine that has it, or nil.
func duplicate(ctx context.Context, l netlink.Link, a netip.Addr) (net.HardwareAddr, error) {
	if !canAnnounce(l) || l.Attrs().RawFlags&unix.IFF_RUNNING == 0 {
		return nil, nil
	}
	mac := l.Attrs().HardwareAddr
	protocol, to := uint16(unix.ETH_P_ARP), broadcast
	question := arp(arpRequest, mac, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), a)
	if a.Is6() {
		group := solicitedNode(a)
		protocol, to = unix.ETH_P_IPV6, multicastMAC(group)
		question = neighbour(neighbourSolicitation, netip.IPv6Unspecified(), group, a, nil)
	}
	w, err := openPacketSocket()
	if err != nil {
		return nil, fmt.Errorf("probe for a duplicate of %s on %s: %w", a, l.Attrs().Name, err)
	}
	defer w.close()
	err = w.listen(l.Attrs().Index, protocol)
	if err == nil {
		err = w.send(l.Attrs().Index, protocol, to, question)
	}
	if err != nil {
		return nil, fmt.Errorf("probe for a duplicate of %s on %s: %w", a, l.Attrs().Name, err)
	}
	var other net.HardwareAddr
	err = w.receive(ctx, probeWait, func(from net.HardwareAddr, b []byte) bool {
		if a.Is4() {
			sender, whose, ok := arpSender(b)
			if !ok || whose != a {
				return false
			}
			from = sender
		} else if whose, ok := advertised(b); !ok || whose != a {
			return false
		}
		if bytes.Equal(from, mac) {
			return false
		}
		other = bytes.Clone(from)
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("probe for a duplicate of %s on %s: %w", a, l.Attrs().Name, err)
	}
	return other, nil
}
