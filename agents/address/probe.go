package address

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/network"
	"haven/internal/process"
)

const (
	// probeTimeout is the time to wait for a reply to the duplicate address probe.
	probeTimeout = 10 * time.Millisecond
	// maxProbeAttempts limits the repetitions of a probe whose reply this node may have dropped. A flood
	// on the link must not prevent a failover.
	maxProbeAttempts = 3
)

// findDuplicate probes the link for the address (RFC 5227, 2.1.1; RFC 4862, 5.4). It returns the hardware address of
// the machine that has the address, or nil. Concurrent calls wait together.
func (ns *neighbours) findDuplicate(ctx context.Context, l *network.Interface, ip netip.Addr) (net.HardwareAddr, error) {
	if !hasNeighbours(l) || !l.Running() {
		return nil, nil
	}
	for try := 1; ; try++ {
		p := &probe{link: l, ip: ip}
		if err := ns.runProbe(ctx, p); err != nil {
			return nil, fmt.Errorf("probe for a duplicate of %s on %s: %w", ip, l.Name, err)
		}
		if p.responder != nil || !p.packetsLost || try == maxProbeAttempts {
			return p.responder, nil
		}
	}
}

// runProbe sends a probe and waits for its result.
func (ns *neighbours) runProbe(ctx context.Context, p *probe) error {
	waiting := &ns.arp
	protocol := uint16(unix.ETH_P_ARP)
	to := broadcast
	var packet []byte
	if p.ip.Is4() {
		packet = arp(arpRequest, p.link.MAC, netip.IPv4Unspecified(), unknownMAC, p.ip)
	} else {
		waiting = &ns.ndp
		protocol = unix.ETH_P_IPV6
		to = multicastMAC(solicitedNode(p.ip))
		packet = solicitation(p.ip)
	}
	if err := waiting.begin(p, protocol); err != nil {
		return err
	}
	defer waiting.end(p)
	if err := ns.send(p.link, protocol, to, packet); err != nil {
		return err
	}
	return process.Pause(ctx, probeTimeout)
}

// probe is one duplicate address probe. Its results are valid after probes.end.
type probe struct {
	link        *network.Interface
	ip          netip.Addr
	responder   net.HardwareAddr // of the machine that has answered
	packetsLost bool             // packets were lost while the probe waited
}

// probes are the pending probes of one protocol. They share a socket, which is open only while a probe is pending. Each
// probe drains the socket on behalf of all probes, at its beginning and at its end. So a timely reply counts even if
// this process is scheduled late, and a packet from before a probe does not count for that probe.
type probes struct {
	mu      sync.Mutex
	socket  *packetSocket
	pending map[netip.Addr][]*probe // a link-local address may have a probe on each of several links
}

func (ps *probes) begin(p *probe, protocol uint16) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.socket == nil {
		s, err := listenForReplies(protocol)
		if err != nil {
			return err
		}
		ps.socket = s
		ps.pending = map[netip.Addr][]*probe{}
	}
	ps.read()
	ps.pending[p.ip] = append(ps.pending[p.ip], p)
	return nil
}

func (ps *probes) end(p *probe) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.read()
	ps.pending[p.ip] = slices.DeleteFunc(ps.pending[p.ip], func(q *probe) bool { return q == p })
	if len(ps.pending[p.ip]) == 0 {
		delete(ps.pending, p.ip)
	}
	if len(ps.pending) == 0 {
		ps.socket.close()
		ps.socket = nil
		ps.pending = nil
	}
}

// read hands the packets that have arrived to the probes that they answer.
func (ps *probes) read() {
	complete := ps.socket.drain(func(index int, from net.HardwareAddr, b []byte) {
		ip, ok := parseAdvertisement(b)
		if !ok {
			from, ip, _ = parseARPSender(b)
		}
		for _, p := range ps.pending[ip] {
			if p.link.Index == index && !bytes.Equal(from, p.link.MAC) {
				p.responder = bytes.Clone(from)
			}
		}
	})
	if complete {
		return
	}
	for _, list := range ps.pending {
		for _, p := range list {
			p.packetsLost = true
		}
	}
}
