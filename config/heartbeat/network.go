package heartbeat

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/network"
	"haven/internal/phrase"
	"haven/problem"
)

// Network looks up addresses. ha.cf names interfaces and hosts only; Haven needs one address of
// each node on each link.
type Network interface {
	// Resolve returns the addresses of a host's name, as /etc/hosts has them.
	Resolve(ctx context.Context, name string) ([]netip.Addr, error)
	// Prefixes returns the addresses of an interface of this machine with their masks.
	Prefixes(iface string) ([]netip.Prefix, error)
}

// systemNetwork is the Network of this machine.
type systemNetwork struct{}

// Resolve asks the system's resolver, /etc/hosts first.
func (systemNetwork) Resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
}

// Prefixes returns the addresses of the interface, primary ones first.
func (systemNetwork) Prefixes(iface string) (prefixes []netip.Prefix, err error) {
	v, err := network.Current()
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", iface, err)
	}
	i := v.InterfaceByName(iface)
	if i == nil {
		return nil, fmt.Errorf("interface %s: no such network interface", iface)
	}
	var others []netip.Prefix
	for _, a := range v.Select(func(a network.Address) bool { return a.Index == i.Index }) {
		if p := netip.PrefixFrom(a.IP, a.Bits); a.Flags&unix.IFA_F_SECONDARY == 0 && !p.IsSingleIP() {
			prefixes = append(prefixes, p)
		} else {
			others = append(others, p)
		}
	}
	return append(prefixes, others...), nil
}

// resolver finds the address of every node on every link.
type resolver struct {
	*haCF
	ctx        context.Context
	network    Network
	local      string
	virtualIPs map[netip.Addr]bool // never used as a node's own address
	names      map[string][]netip.Addr
}

// resolveLinks fills in the addresses of the nodes. All nodes must get the same result from the same file, so an
// address comes from the first of these sources that has one: a ucast line; the name's addresses that lie in the
// network of the interface, lowest first; for the local node, the interface's own first address. An address that
// remains unknown is empty.
func (cf *haCF) resolveLinks(ctx context.Context, c *config.Cluster, local string, network Network) {
	r := &resolver{
		haCF:       cf,
		ctx:        ctx,
		network:    network,
		local:      local,
		virtualIPs: map[netip.Addr]bool{},
		names:      map[string][]netip.Addr{},
	}
	for _, g := range c.Groups {
		for i := range g.Resources {
			if a, ok := g.Resources[i].ServiceAddress(); ok {
				r.virtualIPs[a] = true
			}
		}
	}
	for _, l := range cf.links {
		found := r.resolveLink(l)
		for i, n := range c.Nodes {
			address := ""
			if a, ok := found[n.Name]; ok {
				address = a.String()
			}
			c.Nodes[i].Addresses = append(n.Addresses, address)
		}
	}
}

// reportUnknown reports an address that the daemon would need. A conversion has other ways to find the address.
func (r *resolver) reportUnknown(p problem.Place, l *link, what, fix string) {
	if !r.partial {
		r.fail(p, fmt.Sprintf("%s %s: %s", l.media, l.iface, what), fix)
	}
}

// resolveLink returns each node's address on one link.
func (r *resolver) resolveLink(l *link) map[string]netip.Addr {
	if !slices.Contains(r.nodes, r.local) { // this machine's interfaces say nothing about the link
		return r.resolvePeers(l, nil)
	}
	prefixes, err := r.network.Prefixes(l.interfaceOf(r.local))
	if err != nil && !r.partial {
		r.reportUnknown(l.place.On(l.iface), l, err.Error(), "name an existing interface: Haven uses its address as this node's end of the link")
		return nil
	}
	prefixes = slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool {
		return !isUsable(p.Addr(), l.ipv6)
	})
	found := r.resolvePeers(l, prefixes)
	for _, node := range r.nodes {
		if _, ok := found[node]; ok {
			continue
		}
		if a, ok := r.findNodeAddress(node, l, prefixes, found); ok {
			found[node] = a
		} else if node == r.local {
			r.reportUnknown(l.place.On(l.iface), l, fmt.Sprintf("the interface has no %s address of this node", familyName(l)),
				"give the interface an address before havend starts")
		} else if len(prefixes) > 0 {
			r.reportUnresolved(node, l, prefixes[0].Masked())
		}
	}
	return found
}

// resolvePeers returns the addresses in the ucast lines of a link, by node. prefixes are this node's addresses on the
// link.
func (r *resolver) resolvePeers(l *link, prefixes []netip.Prefix) map[string]netip.Addr {
	found := map[string]netip.Addr{}
	var unowned []unownedAddress
	for _, p := range l.peers {
		addr, err := netip.ParseAddr(p.host)
		if err != nil {
			addrs := r.resolve(strings.ToLower(p.host), l)
			if len(addrs) == 0 {
				r.reportUnknown(p.place, l, fmt.Sprintf("the name %s has no %s address", p.host, familyName(l)),
					"use an address instead of the name, or a line in /etc/hosts: ADDRESS "+p.host)
				continue
			}
			addr = addrs[0]
		}
		if len(prefixes) > 0 && !contains(prefixes, addr) {
			r.warn(p.place, fmt.Sprintf("%s is not in the network of %s, %s: this link works only if a router is between the nodes",
				addr, l.interfaceOf(r.local), prefixes[0].Masked()), "")
		}

		i := slices.IndexFunc(r.nodes, func(node string) bool { return slices.Contains(r.resolve(node, l), addr) })
		switch {
		case slices.ContainsFunc(prefixes, func(own netip.Prefix) bool { return own.Addr() == addr }):
			found[r.local] = addr // all nodes may share one file
		case i >= 0:
			found[r.nodes[i]] = addr
		default:
			unowned = append(unowned, unownedAddress{peer: p, addr: addr})
		}
	}
	r.assignByElimination(l, unowned, found)
	return found
}

// unownedAddress is an address in a ucast line that neither a name nor an interface assigns to a node.
type unownedAddress struct {
	peer
	addr       netip.Addr
	candidates []string // the nodes that may have the address
}

// assignByElimination gives addresses to the nodes that still have none, and that do not send to those addresses. If as
// many addresses as nodes remain, a conversion assumes that the ucast lines have the order of the nodes.
func (r *resolver) assignByElimination(l *link, unowned []unownedAddress, found map[string]netip.Addr) {
	for i, u := range unowned {
		unowned[i].candidates = slices.DeleteFunc(slices.Clone(r.nodes), func(node string) bool {
			return found[node].IsValid() || slices.Contains(u.senders, node)
		})
	}
	for _, u := range unowned {
		rivals := slices.DeleteFunc(slices.Clone(unowned), func(other unownedAddress) bool { return !slices.Equal(other.candidates, u.candidates) })
		isGuess := len(rivals) > 1
		isAmbiguous := len(rivals) != len(u.candidates) || isGuess && !r.partial
		if isAmbiguous {
			r.reportUnknown(u.place, l, "cannot determine which node has the address "+u.addr.String(),
				fmt.Sprintf("add a line in /etc/hosts on every node: %s NODE", u.addr))
			continue
		}
		i := slices.IndexFunc(rivals, func(other unownedAddress) bool { return other.addr == u.addr })
		found[u.candidates[i]] = u.addr
		if isGuess && i == 0 {
			r.warn(u.place, fmt.Sprintf("the ucast lines of %s are assumed to belong to %s, in this order", l.iface, phrase.And(u.candidates)),
				"check [nodes], or convert on one of the nodes")
		}
	}
}

func contains(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// findNodeAddress finds a node's address in the network of the interface.
func (r *resolver) findNodeAddress(name string, l *link, prefixes []netip.Prefix, found map[string]netip.Addr) (netip.Addr, bool) {
	for _, a := range r.resolve(name, l) {
		isOwn := slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == a })
		if isOwn == (name == r.local) && contains(prefixes, a) {
			return a, true
		}
	}
	// The local name is missing in /etc/hosts, or resolves to 127.0.1.1 as on Debian. A virtual IP may
	// be on the interface at the moment; skip it.
	prefixes = slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return r.virtualIPs[p.Addr()] })
	if name != r.local || len(prefixes) == 0 {
		return netip.Addr{}, false
	}
	for _, p := range prefixes {
		if slices.ContainsFunc(r.nodes, func(node string) bool { return p.Contains(found[node]) }) {
			return p.Addr(), true
		}
	}
	return prefixes[0].Addr(), true
}

// reportUnresolved reports that another node's address in the link's network is unknown.
func (r *resolver) reportUnresolved(name string, l *link, network netip.Prefix) {
	what := fmt.Sprintf("node %q has no known address on this link", name)
	if resolved := r.resolve(name, l); len(resolved) > 0 {
		what = fmt.Sprintf("node %q has the address %s, which is not in the interface's network %s", name, resolved[0], network)
	}
	directive := "ucast"
	if l.ipv6 {
		directive = "ucast6"
	}
	r.reportUnknown(l.place, l, what, fmt.Sprintf("on every node, add the line %s %s ADDRESS to ha.cf for each node, with its address in %s",
		directive, l.iface, network))
}

// resolve returns the usable addresses of a name, lowest first.
func (r *resolver) resolve(name string, l *link) []netip.Addr {
	all, ok := r.names[name]
	if !ok {
		// A name without an address is not an error here: another source may know the address.
		all, _ = r.network.Resolve(r.ctx, name)
		for i := range all {
			all[i] = all[i].Unmap()
		}
		slices.SortFunc(all, netip.Addr.Compare)
		r.names[name] = all
	}
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !isUsable(a, l.ipv6) })
}

func isUsable(a netip.Addr, ipv6 bool) bool {
	return a.Is6() == ipv6 && !a.IsLoopback() && !a.IsLinkLocalUnicast() && !a.IsUnspecified()
}

func familyName(l *link) string {
	if l.ipv6 {
		return "IPv6"
	}
	return "IPv4"
}
