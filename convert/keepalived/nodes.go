package keepalived

import (
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/convert/changeover"
)

// newCluster returns a cluster that has only the nodes, with the addresses found in their files.
func newCluster(nodes []*node) config.Cluster {
	var names []string
	for _, n := range nodes {
		names = append(names, n.name)
	}
	c := changeover.Defaults("haven", names...)
	if len(nodes) == 2 {
		c.BootAlone = config.BootTakeover // keepalived waits for no other node
	}
	family := netip.Addr.Is4 // all addresses of a link are of one family
	if !slices.ContainsFunc(nodes, func(n *node) bool { return ownAddress(n, nodes, family).IsValid() }) {
		family = netip.Addr.Is6
	}
	for i, n := range nodes {
		a := ownAddress(n, nodes, family)
		// Two nodes with the same address mean that a file was copied, so the address is unreliable.
		if a.IsValid() && !slices.ContainsFunc(nodes, func(o *node) bool { return o != n && ownAddress(o, nodes, family) == a }) {
			c.Nodes[i].Addresses = []string{a.String()}
		}
	}
	return c
}

// ownAddress returns the source of a node's adverts, or else the one peer that the other nodes list and this node does
// not.
func ownAddress(n *node, nodes []*node, family func(netip.Addr) bool) netip.Addr {
	own, peers := n.endpoints(family)
	if own.IsValid() {
		return own
	}
	var candidates []netip.Addr
	for _, other := range nodes {
		source, theirs := other.endpoints(family)
		for _, a := range theirs {
			mayBeOwn := !slices.Contains(peers, a) || (len(nodes) == 2 && source.IsValid())
			if mayBeOwn && a != source && !slices.Contains(candidates, a) {
				candidates = append(candidates, a)
			}
		}
	}
	if len(candidates) != 1 {
		return netip.Addr{}
	}
	return candidates[0]
}

// endpoints returns the source and the peers of the first instance that names either.
func (n *node) endpoints(family func(netip.Addr) bool) (own netip.Addr, peers []netip.Addr) {
	usable := func(word string) (netip.Addr, bool) {
		ip, _, _ := strings.Cut(word, "/") // keepalived ignores a prefix length
		a, err := netip.ParseAddr(ip)
		return a, err == nil && a.IsGlobalUnicast() && family(a)
	}
	for _, instance := range findNested(n.top, "vrrp_instance") {
		for _, s := range findNested(instance, "unicast_src_ip", "mcast_src_ip") {
			if a, ok := usable(s.word(1)); ok {
				own = a
			}
		}
		for _, s := range findNested(instance, "unicast_peer") {
			for _, line := range s.block {
				if a, ok := usable(line.word(0)); ok {
					peers = append(peers, a)
				}
			}
		}
		if own.IsValid() || len(peers) > 0 {
			break
		}
	}
	return own, peers
}
