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
	reader
	ctx        context.Context
	network    Network
	local      string
	nodes      []config.Node
	virtualIPs map[netip.Addr]bool // never used as a node's own address
	names      map[string][]netip.Addr
}

// resolveLinks fills in the addresses of the nodes. All nodes must get the same result from the
// same file, so an address comes from the first of these that has it: a ucast line; the name's
// addresses that lie in the network of the interface, lowest first; for the local node, the
// interface's own first address.
func resolveLinks(c *config.Cluster, cf *haCF, local string, o Options) (mistakes, warnings config.Problems) {
	ctx, cancel := context.WithTimeout(context.Background(), o.Timeout)
	defer cancel()
	r := &resolver{
		reader:     reader{file: cf.file, partial: o.partial},
		ctx:        ctx,
		network:    o.Network,
		local:      local,
		nodes:      c.Nodes,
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
		var unknown []string
		for i, n := range c.Nodes {
			if a, ok := found[n.Name]; ok {
				c.Nodes[i].Addresses = append(c.Nodes[i].Addresses, a.String())
			} else if o.partial {
				unknown = append(unknown, n.Name)
				c.Nodes[i].Addresses = append(c.Nodes[i].Addresses, "")
			}
		}
		if len(unknown) > 0 {
			r.warnUnknownAddresses(l, unknown)
		}
	}
	if o.partial { // missing addresses have been reported as warnings
		return nil, r.warnings
	}
	return r.errors, r.warnings
}

// resolveLink returns each node's address on one link.
func (r *resolver) resolveLink(l *link) map[string]netip.Addr {
	prefixes, err := r.network.Prefixes(l.iface)
	if err != nil {
		r.fail(l.place.On(l.iface), fmt.Sprintf("%s %s: %v", l.media, l.iface, err),
			"name an existing interface: Haven uses its address as this node's end of the link")
		if !r.partial {
			return nil
		}
	}
	prefixes = slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool {
		return !isUsable(p.Addr(), l.ipv6)
	})
	found := r.resolvePeers(l, prefixes)
	for _, n := range r.nodes {
		if _, ok := found[n.Name]; ok {
			continue
		}
		if a, ok := r.findNodeAddress(n.Name, l, prefixes, found); ok {
			found[n.Name] = a
		} else if n.Name == r.local {
			r.fail(l.place.On(l.iface), fmt.Sprintf("%s %s: the interface has no %s address of this node", l.media,
				l.iface, familyName(l)),
				"give the interface an address before havend starts")
		} else {
			r.reportUnresolved(n.Name, l, prefixes)
		}
	}
	return found
}

// resolvePeers reads the ucast lines of a link.
func (r *resolver) resolvePeers(l *link, prefixes []netip.Prefix) map[string]netip.Addr {
	found := map[string]netip.Addr{}
	type unknown struct {
		addr netip.Addr
		peer peer
	}
	var unowned []unknown
	for _, p := range l.peers {
		addr, err := netip.ParseAddr(p.host)
		if err != nil {
			host := strings.ToLower(p.host)
			addrs := r.resolve(host, l)
			if len(addrs) == 0 {
				r.fail(p.place, fmt.Sprintf("%s %s %s: the name has no %s address", l.media, l.iface, p.host, familyName(l)),
					"use an address instead of the name, or a line in /etc/hosts: ADDRESS "+p.host)
				continue
			}
			addr = addrs[0]
			r.warnOutsideNetwork(l, p, addr, prefixes)
			if slices.ContainsFunc(r.nodes, func(n config.Node) bool { return n.Name == host }) {
				found[host] = addr
				continue
			}
		} else {
			r.warnOutsideNetwork(l, p, addr, prefixes)
		}
		if slices.ContainsFunc(prefixes, func(q netip.Prefix) bool { return q.Addr() == addr }) {
			found[r.local] = addr // a line for this node: all nodes may share one file
			continue
		}
		i := slices.IndexFunc(r.nodes, func(n config.Node) bool {
			return n.Name != r.local && slices.Contains(r.resolve(n.Name, l), addr)
		})
		if i >= 0 {
			found[r.nodes[i].Name] = addr
			continue
		}
		unowned = append(unowned, unknown{addr, p})
	}

	// A single unassigned address must belong to the only node that still has none.
	for _, u := range unowned {
		var left []string
		for _, n := range r.nodes {
			if _, ok := found[n.Name]; !ok && n.Name != r.local {
				left = append(left, n.Name)
			}
		}
		if len(unowned) == 1 && len(left) == 1 {
			found[left[0]] = u.addr
			continue
		}
		r.fail(u.peer.place, fmt.Sprintf("%s %s %s: cannot determine which node has this address", l.media, l.iface,
			u.peer.host),
			fmt.Sprintf("add a line in /etc/hosts on every node: %s NODE", u.addr))
	}
	return found
}

// warnUnknownAddresses warns about nodes whose address on the link could not be determined for a conversion.
func (r *resolver) warnUnknownAddresses(l *link, nodes []string) {
	hosts := ""
	for i, p := range l.peers {
		if i == 0 {
			hosts = "; the file has " + p.host
		} else {
			hosts += ", " + p.host
		}
	}
	r.warn(l.place, fmt.Sprintf("%s %s: the files do not contain the address of %s on this link%s", l.media, l.iface,
		strings.Join(nodes, " or "), hosts),
		fmt.Sprintf("check that [nodes] has the address that `ip -brief address show dev %s` prints on that node", l.iface))
}

// warnOutsideNetwork warns about a peer outside the interface's networks.
func (r *resolver) warnOutsideNetwork(l *link, p peer, addr netip.Addr, prefixes []netip.Prefix) {
	isMember := slices.ContainsFunc(r.nodes, func(n config.Node) bool { return n.Name == r.local })
	if isMember && len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(q netip.Prefix) bool { return q.Contains(addr) }) {
		r.warn(p.place, fmt.Sprintf(
			"%s %s %s: the address is not in the interface's network %s: the nodes cannot reach each other on this link, unless a router is between them",
			l.media, l.iface, p.host, prefixes[0].Masked()),
			fmt.Sprintf("use the interface in the subnet of %s, or the other node's address in %s", addr,
				prefixes[0].Masked()))
	}
}

// findNodeAddress finds a node's address in the network of the interface.
func (r *resolver) findNodeAddress(name string, l *link, prefixes []netip.Prefix, found map[string]netip.Addr) (netip.Addr, bool) {
	resolved := r.resolve(name, l)
	if name != r.local {
		for _, a := range resolved {
			if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) }) {
				return a, true
			}
		}
		return netip.Addr{}, false
	}
	for _, a := range resolved {
		if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return a, true
		}
	}
	// The name is missing in /etc/hosts, or resolves to 127.0.1.1 as on Debian. A virtual IP may
	// be on the interface at the moment; skip it.
	prefixes = slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return r.virtualIPs[p.Addr()] })
	for _, p := range prefixes {
		for _, n := range r.nodes {
			if a, ok := found[n.Name]; ok && p.Contains(a) {
				return p.Addr(), true
			}
		}
	}
	if len(prefixes) == 0 {
		return netip.Addr{}, false
	}
	return prefixes[0].Addr(), true
}

// reportUnresolved reports that another node's address is unknown.
func (r *resolver) reportUnresolved(name string, l *link, prefixes []netip.Prefix) {
	resolved := r.resolve(name, l)
	if len(prefixes) == 0 {
		return // already reported for the local node
	}
	network := prefixes[0].Masked()
	what := fmt.Sprintf("%s %s: node %q has no known address on this link", l.media, l.iface, name)
	if len(resolved) > 0 {
		what = fmt.Sprintf("%s %s: node %q has the address %s, which is not in the interface's network %s", l.media,
			l.iface, name, resolved[0], network)
	}
	if l.media == "ucast" || l.media == "ucast6" {
		r.fail(l.place, what, fmt.Sprintf("on every node, add %s %s followed by the address of %s", l.media, l.iface, name))
		return
	}
	r.fail(l.place, what, fmt.Sprintf("add a line in /etc/hosts on every node with the address of %s in %s: ADDRESS %s", name,
		network, name))
}

// resolve returns the usable addresses of a name, lowest first.
func (r *resolver) resolve(name string, l *link) []netip.Addr {
	all, ok := r.names[name]
	if !ok {
		// A name without an address is not an error here: another source may know it.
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
