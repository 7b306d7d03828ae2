package invitation

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"haven/config"
)

// Both sides check at the same time. Each sends from a new port to the
// cluster's port, so a stateful firewall cannot pass the packets as replies.
const (
	linkTestDuration = 2 * time.Second
	probeInterval    = 100 * time.Millisecond
)

// heard records on which links the other side's datagrams have arrived.
type heard [config.MaxLinks]atomic.Bool

// record reports whether a datagram is the other side's probe, and records it.
func (h *heard) record(link int, datagram, probe []byte) bool {
	if !bytes.Equal(datagram, probe) {
		return false
	}
	h[link].Store(true)
	return true
}

// testLinks tests every link in both directions for linkTestDuration. It returns a
// sentence for each problem.
func testLinks(ctx context.Context, own config.Node, at config.Listen, other config.Node, port int, probe []byte, h *heard) (problems []string) {
	ctx, cancel := context.WithTimeout(ctx, linkTestDuration)
	defer cancel()
	locals := at.BindAddresses(&own, port)
	remotes := other.Endpoints(port)
	links := min(len(locals), len(remotes))
	for link := range links {
		go sendProbe(ctx, locals[link].Addr().String(), remotes[link].String(), probe)
	}
	<-ctx.Done() // the other side may have begun later
	for link := range links {
		if !h[link].Load() && !own.NAT { // behind NAT only replies arrive
			problems = append(problems, fmt.Sprintf("%s receives no UDP packets from %s at %s", own.Name, remotes[link].Addr(), locals[link]))
		}
	}
	return problems
}

// sendProbe sends datagrams until ctx ends. It ignores errors: the other side
// reports missing datagrams.
func sendProbe(ctx context.Context, from, to string, probe []byte) {
	dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.DialContext(ctx, "udp", to)
	if err != nil {
		return
	}
	defer conn.Close()
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		_, _ = conn.Write(probe)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// listen opens the addresses of a guest and records
// probes until end is called.
func listen(locals []netip.AddrPort, probe []byte, h *heard) (end func(), err error) {
	var open []*net.UDPConn
	end = func() {
		for _, c := range open {
			c.Close()
		}
	}
	for link, at := range locals {
		packets, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		if err != nil {
			end()
			return nil, fmt.Errorf("listen on %s for cluster traffic: %w", at, err)
		}
		open = append(open, packets)
		go func() {
			b := make([]byte, 2*len(probe))
			for {
				n, _, err := packets.ReadFromUDP(b)
				if err != nil {
					return
				}
				h.record(link, b[:n], probe)
			}
		}()
	}
	return end, nil
}
