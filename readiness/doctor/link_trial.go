package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"haven/problem"
)

var linkFault = problem.Declare("links", problem.Kind{
	Meaning: "Before a migration, Haven's test packets do not pass over a link between two nodes, or a node cannot open the " +
		"cluster's UDP port.",
	Advice: "Allow the cluster's UDP port (694 by default) in both directions: on the nodes, and in any firewall or security " +
		"group between them. Also check the addresses in `[nodes]`.",
})

// A firewall on the way, such as a cloud's security group, may pass the old cluster manager's packets and drop Haven's.
// Each daemon would then start the groups. No node can read those rules, so the links are tried with real packets.

const (
	linkProbe         = "haven-probe"
	linkAnswer        = "haven-answer"
	maxLinkPacket     = 64
	linkProbeInterval = 200 * time.Millisecond
	linkProbeTimeout  = 3 * time.Second
)

// LinkTrial holds Haven's UDP port on each link of this node, in place of the daemon.
type LinkTrial struct {
	m       *Machine
	sockets []*net.UDPConn // by link
	echoing sync.WaitGroup
}

// OpenLinks binds this node's port. The trial has no links if Heartbeat or havend holds the port: that proves the port
// to be open, and those programs must get no foreign packets. Call Close.
func (m *Machine) OpenLinks(ctx context.Context) (*LinkTrial, []problem.Problem) {
	t := &LinkTrial{m: m}
	for _, a := range m.linkAddresses() {
		socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, uint16(m.port()))))
		if err == nil {
			t.sockets = append(t.sockets, socket)
			continue
		}

		t.Close()
		units := m.units(ctx, "heartbeat", m.unit())
		if errors.Is(err, syscall.EADDRINUSE) && (units["heartbeat"].active() || units[m.unit()].active()) {
			return t, nil
		}
		return t, []problem.Problem{{Code: linkFault, Level: problem.Crit, Headline: fmt.Sprintf("cannot use port %d/udp", m.port()),
			Cause: err.Error(), Impact: "havend could not reach the other nodes, and each would start the groups",
			Fix: fmt.Sprintf("check this node's addresses in [nodes], and see which program is using the port: ss -ulpn sport = %d", m.port())}}
	}
	return t, nil
}

// Echo answers the other nodes' probes until Close. It reports whether there is any link to answer on.
func (t *LinkTrial) Echo() bool {
	for _, socket := range t.sockets {
		t.echoing.Go(func() {
			packet := make([]byte, maxLinkPacket)
			for {
				n, from, err := socket.ReadFromUDPAddrPort(packet)
				if err != nil {
					return
				}
				if string(packet[:n]) == linkProbe {
					_, _ = socket.WriteToUDPAddrPort([]byte(linkAnswer), from) // the sender reports a lost answer
				}
			}
		})
	}
	return len(t.sockets) > 0
}

// Probe tries each link to a node that runs Echo, and returns a finding for each that does not work.
func (t *LinkTrial) Probe(node string) (found []problem.Problem) {
	peer, _ := t.m.Cluster.Node(node)
	port := cmp.Or(peer.Port, t.m.Cluster.Port)
	addresses := parseAddresses(peer.Addresses)
	links := min(len(t.sockets), len(addresses))
	for link, own := range t.m.linkAddresses()[:links] {
		to := netip.AddrPortFrom(addresses[link].WithZone(own.Zone()), uint16(port))
		if !answers(t.sockets[link], to) {
			found = append(found, problem.Problem{Code: linkFault, Level: problem.Warn,
				Headline: fmt.Sprintf("no answer from %s on port %d/udp", node, port),
				Cause:    fmt.Sprintf("packets between %s and %s are lost", own, to.Addr()),
				Impact:   "the nodes would have no redundant link",
				Fix:      fmt.Sprintf("allow port %d/udp in both directions: on the nodes, and in any firewall or security group between them", port)})
		}
	}
	if len(found) < links {
		return found
	}
	for i := range found {
		found[i].Level = problem.Crit
		found[i].Impact = "the nodes would not form one cluster, and each would start the groups"
	}
	return found
}

// answers reports whether a probe is answered in time.
func answers(socket *net.UDPConn, to netip.AddrPort) bool {
	packet := make([]byte, maxLinkPacket)
	for range linkProbeTimeout / linkProbeInterval {
		_, _ = socket.WriteToUDPAddrPort([]byte(linkProbe), to) // a filtered write counts as a lost packet
		_ = socket.SetReadDeadline(time.Now().Add(linkProbeInterval))
		n, _, err := socket.ReadFromUDPAddrPort(packet)
		if err == nil && string(packet[:n]) == linkAnswer {
			return true
		}
	}
	return false
}

// Close releases the port.
func (t *LinkTrial) Close() {
	for _, socket := range t.sockets {
		socket.Close()
	}
	t.echoing.Wait()
	t.sockets = nil
}
