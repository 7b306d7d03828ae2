package changeover

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// VirtualIP is a virtual IP of a group.
type VirtualIP struct {
	IP   netip.Addr // without a zone
	Bits int        // prefix length; 0 if not configured
}

// VirtualIPs returns the virtual IPs of a group.
func VirtualIPs(g *config.Group) []VirtualIP {
	var all []VirtualIP
	for _, r := range g.Resources {
		if ip, ok := r.ServiceAddress(); ok {
			subnet, _ := r.SubnetAndInterface()
			all = append(all, VirtualIP{ip.WithZone(""), max(subnet.Bits(), 0)})
		}
	}
	return all
}

// resolveTimeout limits all lookups of names together.
const resolveTimeout = 3 * time.Second

// findAddresses gives each node an address on each link. The sources are, in order of precedence: the
// operator, the files, and (for the first link) this machine's interfaces and the resolver. Addresses
// that remain unknown are filled with examples.
func (c *Conversion) findAddresses(ctx context.Context, site Site) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	nodes := c.Cluster.Nodes
	links := 1
	for _, n := range nodes {
		links = max(links, len(n.Addresses), len(site.Addresses[n.Name]))
	}
	for i := range nodes {
		n := &nodes[i]
		if !n.Witness || len(n.Addresses) == 0 { // a witness need not be on every link
			n.Addresses = append(n.Addresses, make([]string, links-len(n.Addresses))...)
		}
		copy(n.Addresses, site.Addresses[n.Name])
	}

	c.guessFirstLink(ctx, site)

	var unknown, hints []string
	for i, n := range nodes {
		if !slices.Contains(n.Addresses, "") {
			continue
		}
		unknown = append(unknown, n.Name)
		for link, a := range n.Addresses {
			hints = append(hints, phrase.Shell("--address", n.Name+"="+cmp.Or(a, "ADDRESS")))
			if a == "" {
				nodes[i].Addresses[link] = c.allocateExample(link)
			}
		}
	}
	if len(unknown) > 0 {
		c.Warn(problem.Place{}, fmt.Sprintf("[nodes] has placeholders for the unknown addresses of %s", phrase.And(unknown)),
			"replace them as the plan says, or convert again with "+strings.Join(hints, " "))
	}
}

// guessFirstLink fills in the first link from the nodes' names and this machine's interfaces. A name may stand for
// another network than the link's, so the name counts only if its address is in the network of an address that is
// already known.
func (c *Conversion) guessFirstLink(ctx context.Context, site Site) {
	known := c.linkAddresses(0)
	nodes := c.Cluster.Nodes
	iface := c.interfaceOf(nodes[0].Name, 0)
	if len(known) == 0 && c.isDedicated(iface) {
		return
	}

	// The local node comes last, so that it can pick the interface in the other nodes' network.
	for _, local := range []bool{false, true} {
		for i, n := range nodes {
			if n.Addresses[0] != "" || local != (n.Name == site.Node) {
				continue
			}
			candidates := site.candidates(ctx, n.Name)
			if !local && len(known) > 0 {
				network := site.networkOf(known[0])
				candidates = slices.DeleteFunc(candidates, func(a netip.Addr) bool { return !network.Contains(a) })
			}
			nodes[i].Addresses[0] = c.chooseAddress(candidates, site.LocalAddresses)
		}
	}
	if len(known) == 0 && iface != "" && len(c.linkAddresses(0)) > 0 {
		c.Warn(problem.Place{}, fmt.Sprintf("the addresses in [nodes] were found by resolving the nodes' names, "+
			"and may not be their addresses on the heartbeat interface %s", iface),
			"check the addresses in [nodes], or run the conversion on one of the nodes")
	}
}

// interfaceOf returns a node's interface on a link, or "" if it is unknown.
func (c *Conversion) interfaceOf(node string, link int) string {
	if link >= len(c.Interfaces[node]) {
		return ""
	}
	return c.Interfaces[node][link]
}

// isDedicated reports whether the virtual IPs name their interfaces, and iface is not among them.
func (c *Conversion) isDedicated(iface string) bool {
	var served []string
	for i := range c.Cluster.Groups {
		for _, r := range c.Cluster.Groups[i].Resources {
			_, isVirtualIP := r.ServiceAddress()
			if _, nic := r.SubnetAndInterface(); isVirtualIP && nic != "" {
				served = append(served, nic)
			}
		}
	}
	return iface != "" && len(served) > 0 && !slices.Contains(served, iface)
}

// networkOf returns this machine's network that has the address. Without one it assumes /24 or /64.
func (s Site) networkOf(a netip.Addr) netip.Prefix {
	for _, p := range s.LocalAddresses {
		if p.Contains(a) && !p.IsSingleIP() {
			return p.Masked()
		}
	}
	if a.Is4() {
		return netip.PrefixFrom(a, 24).Masked()
	}
	return netip.PrefixFrom(a, 64).Masked()
}

// replaceExamplesStep returns the step that puts the nodes' own addresses into the file, which is quoted for the shell.
func (c *Conversion) replaceExamplesStep(file string, site Site) Step {
	step := Step{Description: "Replace the placeholders in [nodes] with the nodes' addresses. The last command fails as long as a placeholder remains."}
	local, _ := c.Cluster.Node(site.Node)
	for _, n := range c.Cluster.Nodes {
		for link, example := range n.Addresses {
			iface := c.interfaceOf(n.Name, link)
			if iface == "" || !slices.Contains(c.examples, example) {
				continue
			}
			show := "ip -4 -o address show dev " + phrase.Shell(iface)
			if link < len(local.Addresses) && !slices.Contains(c.examples, local.Addresses[link]) {
				show += " to " + site.networkOf(netip.MustParseAddr(local.Addresses[link])).String()
			}
			step.Commands = append(step.Commands,
				fmt.Sprintf(`a=$(ssh %s %s | grep -oPm1 'inet \K[\d.]+') && sed -i "/EXAMPLE/{s/ # EXAMPLE: replace %s\b//; s/\b%[3]s\b/$a/}" %s`,
					sshTarget(n.Name), show, example, file))
		}
	}
	step.Commands = append(step.Commands, fmt.Sprintf(`! grep -F -e '"%s"' %s`, strings.Join(c.examples, `"' -e '"`), file))
	return step
}

// candidates returns the addresses that a node may have, the most likely first.
func (s Site) candidates(ctx context.Context, node string) []netip.Addr {
	var all []netip.Addr
	if s.Resolve != nil {
		resolved, _ := s.Resolve(ctx, node) // without an answer the address becomes an example
		for _, a := range resolved {
			all = append(all, a.Unmap())
		}
		slices.SortFunc(all, netip.Addr.Compare)
	}
	if node != s.Node {
		return all
	}
	var own []netip.Addr
	for _, p := range s.LocalAddresses {
		own = append(own, p.Addr())
	}
	resolvedOwn := slices.DeleteFunc(all, func(a netip.Addr) bool { return !slices.Contains(own, a) })
	return append(resolvedOwn, own...)
}

// chooseAddress returns the best candidate for the first link, or "". It prefers the network of the
// other nodes, then that of a virtual IP.
func (c *Conversion) chooseAddress(candidates []netip.Addr, networks []netip.Prefix) string {
	others := c.linkAddresses(0)
	candidates = slices.DeleteFunc(candidates, func(a netip.Addr) bool {
		wrongFamily := len(others) > 0 && a.Is4() != others[0].Is4()
		return !a.IsGlobalUnicast() || c.addressInUse(a) || wrongFamily
	})
	for _, near := range append(others, c.virtualIPs()...) {
		for _, a := range candidates {
			if slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(near) && p.Contains(a) }) {
				return a.String()
			}
		}
	}
	if len(candidates) == 0 {
		return ""
	}
	return candidates[0].String()
}

// allocateExample returns a free address from the ranges for documentation (RFC 5737, RFC 3849).
func (c *Conversion) allocateExample(link int) string {
	a := netip.MustParseAddr([]string{"192.0.2.1", "198.51.100.1", "203.0.113.1"}[link%config.MaxLinks])
	if others := c.linkAddresses(link); len(others) > 0 && others[0].Is6() {
		a = netip.MustParseAddr("2001:db8::1")
	}
	for c.addressInUse(a) {
		a = a.Next()
	}
	c.examples = append(c.examples, a.String())
	return a.String()
}

// linkAddresses returns the addresses of the nodes on a link, as far as they are known.
func (c *Conversion) linkAddresses(link int) []netip.Addr {
	var known []netip.Addr
	for _, n := range c.Cluster.Nodes {
		if link >= len(n.Addresses) {
			continue
		}
		if a, err := netip.ParseAddr(n.Addresses[link]); err == nil {
			known = append(known, a)
		}
	}
	return known
}

// virtualIPs returns the addresses of all groups.
func (c *Conversion) virtualIPs() []netip.Addr {
	var all []netip.Addr
	for i := range c.Cluster.Groups {
		for _, a := range VirtualIPs(&c.Cluster.Groups[i]) {
			all = append(all, a.IP)
		}
	}
	return all
}

// addressInUse reports whether a node or a group has the address.
func (c *Conversion) addressInUse(a netip.Addr) bool {
	return slices.Contains(c.virtualIPs(), a) ||
		slices.ContainsFunc(c.Cluster.Nodes, func(n config.Node) bool { return slices.Contains(n.Addresses, a.String()) })
}
