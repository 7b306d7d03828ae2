package address

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
)

// The watch runs while heartbeats fail, which is often because of heavy packet loss. With these numbers, a node
// rarely seems to have left the link if 60 % of the packets are lost in each direction.
const (
	answerPolls     = 8 // for how many polls a node's answer shows that the node is on a link
	requestsPerPoll = 4
)

// claimWatch implements agents.ClaimWatch with ARP. Of an IPv6 address it sees only the announcements, so such an
// address is never known to be unclaimed.
type claimWatch struct {
	neighbours *neighbours
	socket     *packetSocket
	ndp        *packetSocket // nil without an IPv6 address
	self       config.Node
	others     []config.Node

	addresses []linkAddress        // one for each resource, in order; zero if the address cannot be watched
	claimed   map[linkAddress]bool // has a key for each watched address
	polls     int
	asked     map[linkAddress]int              // for each address of another node, the last poll with an answer, or 0
	hardware  map[linkAddress]net.HardwareAddr // for each address of another node, the sender of the last answer
}

// linkAddress is an address on the link of an interface.
type linkAddress struct {
	index int
	ip    netip.Addr
}

// WatchClaims implements agents.ClaimWatcher.
func (a *Agent) WatchClaims(resources []config.Resource, self config.Node, others []config.Node) (agents.ClaimWatch, error) {
	socket, err := listenForReplies(unix.ETH_P_ARP)
	if err != nil {
		return nil, err
	}
	w := &claimWatch{
		neighbours: &a.neighbours,
		socket:     socket,
		self:       self,
		others:     others,
		addresses:  make([]linkAddress, len(resources)),
		claimed:    map[linkAddress]bool{},
		asked:      map[linkAddress]int{},
		hardware:   map[linkAddress]net.HardwareAddr{},
	}
	for i := range resources {
		if x, err := a.definitions.parse(&resources[i]); err == nil {
			w.addresses[i] = linkAddress{x.snapshot().ifIndex, x.Addr}
			w.claimed[w.addresses[i]] = false
		}
	}
	if slices.ContainsFunc(w.addresses, func(address linkAddress) bool { return address.ip.Is6() }) {
		if w.ndp, err = listenForReplies(unix.ETH_P_IPV6); err != nil {
			socket.close()
			return nil, err
		}
	}
	return w, nil
}

// Poll implements agents.ClaimWatch.
func (w *claimWatch) Poll() []agents.Claim {
	claims := make([]agents.Claim, len(w.addresses))
	k, err := openKernel()
	if err != nil {
		return claims
	}
	w.polls++
	// A node repeats its probe until it gets the address, so a claim that a flood has displaced is followed by another
	// claim.
	w.socket.drain(func(index int, _ net.HardwareAddr, b []byte) { w.receive(k.Interface(index), b) })
	if w.ndp != nil {
		w.ndp.drain(func(index int, from net.HardwareAddr, b []byte) { w.receiveAdvertisement(k.Interface(index), from, b) })
	}

	shared := map[int]bool{} // by interface
	for i, address := range w.addresses {
		if _, known := shared[address.index]; !known {
			shared[address.index] = w.askOthers(k, k.Interface(address.index))
		}
		switch {
		case w.claimed[address]:
			claims[i] = agents.Claimed
		case shared[address.index] && address.ip.Is4():
			claims[i] = agents.Unclaimed
		}
	}
	return claims
}

// receiveAdvertisement takes note of a neighbor advertisement. link may be nil.
func (w *claimWatch) receiveAdvertisement(link *network.Interface, from net.HardwareAddr, packet []byte) {
	if ip, ok := parseAdvertisement(packet); ok && link != nil && !bytes.Equal(from, link.MAC) {
		w.noteClaim(linkAddress{link.Index, ip})
	}
}

func (w *claimWatch) noteClaim(address linkAddress) {
	if _, watched := w.claimed[address]; watched {
		w.claimed[address] = true
	}
}

// receive takes note of an ARP packet. link may be nil.
func (w *claimWatch) receive(link *network.Interface, packet []byte) {
	from, sender, ok := parseARPSender(packet)
	if !ok || link == nil || bytes.Equal(from, link.MAC) {
		return
	}
	if _, asked := w.asked[linkAddress{link.Index, sender}]; asked && isARPReply(packet) {
		w.asked[linkAddress{link.Index, sender}] = w.polls
		w.hardware[linkAddress{link.Index, sender}] = slices.Clone(from)
	}

	claim := linkAddress{link.Index, sender}
	if sender.IsUnspecified() && w.isOfNode(from) { // switches send duplicate address probes too, to track devices
		claim.ip = arpTarget(packet)
	}
	w.noteClaim(claim)
}

// isOfNode reports whether another node has answered from a hardware address.
func (w *claimWatch) isOfNode(address net.HardwareAddr) bool {
	for _, known := range w.hardware {
		if bytes.Equal(known, address) {
			return true
		}
	}
	return false
}

// askOthers sends ARP requests to each other node, and reports whether all have answered a recent one. link may be nil.
//
// The request comes from this node's own address. A request from the virtual IP would redirect clients, and a probe
// could make a booting node believe that its address is taken (RFC 5227, 2.1.1).
func (w *claimWatch) askOthers(k kernel, link *network.Interface) bool {
	number, own := w.ownAddressOn(k, link)
	if !own.IsValid() {
		return false
	}
	all := true
	for _, other := range w.others {
		ip := addressOnLink(other, number)
		if !ip.Is4() {
			return false
		}
		key := linkAddress{link.Index, ip}
		answeredIn := w.asked[key]
		w.asked[key] = answeredIn
		all = all && answeredIn > 0 && w.polls-answeredIn < answerPolls

		// A request that cannot be sent is not answered, which is the right result.
		request := arp(arpRequest, link.MAC, own, unknownMAC, ip)
		_ = w.neighbours.send(link, unix.ETH_P_ARP, broadcast, slices.Repeat([][]byte{request}, requestsPerPoll)...)
	}
	return all
}

// ownAddressOn returns this node's IPv4 heartbeat address on an interface, and the number of its link. The address is
// zero if there is none, or the interface does not use ARP.
func (w *claimWatch) ownAddressOn(k kernel, link *network.Interface) (number int, ip netip.Addr) {
	if link == nil || !hasNeighbours(link) {
		return 0, netip.Addr{}
	}
	isLink := func(i *network.Interface) bool { return i.Index == link.Index }
	for number := range w.self.Addresses {
		if ip := addressOnLink(w.self, number); ip.Is4() && slices.ContainsFunc(k.InterfacesWith(ip), isLink) {
			return number, ip
		}
	}
	return 0, netip.Addr{}
}

// addressOnLink returns the address of a node on the heartbeat link with that number, or zero.
func addressOnLink(n config.Node, number int) netip.Addr {
	if number >= len(n.Addresses) {
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(n.Addresses[number])
	return ip
}

// Close implements agents.ClaimWatch.
func (w *claimWatch) Close() {
	w.socket.close()
	if w.ndp != nil {
		w.ndp.close()
	}
}
