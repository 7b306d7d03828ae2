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
	// probeWait is the time to wait for a reply to the duplicate address probe.
	probeWait = 10 * time.Millisecond
	// probeTries limits the repetitions of a probe whose reply this node may have dropped. A flood
	// on the link must not prevent a failover.
	probeTries = 3
)

// duplicate probes the link for the address (RFC 5227, 2.1.1; RFC 4862, 5.4). It returns the
// hardware address of the machine that has it, or nil. Concurrent calls wait together.
func (ns *neighbours) duplicate(ctx context.Context, l *network.Interface, ip netip.Addr) (net.HardwareAddr, error) {
	if !hasNeighbours(l) || !l.Running() {
		return nil, nil
	}
	for try := 1; ; try++ {
		p := &probe{link: l, ip: ip}
		if err := ns.ask(ctx, p); err != nil {
			return nil, fmt.Errorf("probe for a duplicate of %s on %s: %w", ip, l.Name, err)
		}
		if p.other != nil || !p.doubtful || try == probeTries {
			return p.other, nil
		}
	}
}

// ask sends a probe and waits for its result.
func (ns *neighbours) ask(ctx context.Context, p *probe) error {
	waiting := &ns.arp
	protocol := uint16(unix.ETH_P_ARP)
	to := broadcast
	var question []byte
	if p.ip.Is4() {
		question = arp(arpRequest, p.link.MAC, netip.IPv4Unspecified(), unknownMAC, p.ip)
	} else {
		waiting = &ns.ndp
		protocol = unix.ETH_P_IPV6
		to = multicastMAC(solicitedNode(p.ip))
		question = solicitation(p.ip)
	}
	if err := waiting.begin(p, protocol); err != nil {
		return err
	}
	defer waiting.end(p)
	if err := ns.send(p.link, protocol, to, question); err != nil {
		return err
	}
	return process.Pause(ctx, probeWait)
}

// probe is one duplicate address probe. Its results are valid after probes.end.
type probe struct {
	link     *network.Interface
	ip       netip.Addr
	other    net.HardwareAddr // of the machine that has answered
	doubtful bool             // packets were lost while it waited
}

// probes are the pending probes of one protocol. They share a socket, which is open only while one is
// pending. Each probe drains it on behalf of all, when it begins and when it ends. So a timely reply
// counts even if this process is scheduled late, and a packet from before a probe does not count for it.
type probes struct {
	mu      sync.Mutex
	socket  *packetSocket
	waiting map[netip.Addr][]*probe // several: a link-local address on several links
}

func (ps *probes) begin(p *probe, protocol uint16) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.socket == nil {
		s, err := listenForClaims(protocol)
		if err != nil {
			return err
		}
		ps.socket = s
		ps.waiting = map[netip.Addr][]*probe{}
	}
	ps.read()
	ps.waiting[p.ip] = append(ps.waiting[p.ip], p)
	return nil
}

func (ps *probes) end(p *probe) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.read()
	ps.waiting[p.ip] = slices.DeleteFunc(ps.waiting[p.ip], func(q *probe) bool { return q == p })
	if len(ps.waiting[p.ip]) == 0 {
		delete(ps.waiting, p.ip)
	}
	if len(ps.waiting) == 0 {
		ps.socket.close()
		ps.socket = nil
		ps.waiting = nil
	}
}

// read hands the packets that have arrived to the probes that they answer.
func (ps *probes) read() {
	complete := ps.socket.drain(func(index int, from net.HardwareAddr, b []byte) {
		ip, ok := advertised(b)
		if !ok {
			from, ip, _ = arpSender(b)
		}
		for _, p := range ps.waiting[ip] {
			if p.link.Index == index && !bytes.Equal(from, p.link.MAC) {
				p.other = bytes.Clone(from)
			}
		}
	})
	if complete {
		return
	}
	for _, list := range ps.waiting {
		for _, p := range list {
			p.doubtful = true
		}
	}
}
