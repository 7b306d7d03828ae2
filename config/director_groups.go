package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// DirectorAgent is the agent that runs a director: ipvs::NAME in a group's line.
const DirectorAgent = "ipvs"

// ldirectordAgent reads its directors from a file on each node.
const ldirectordAgent = "ldirectord"

// realserverAgent puts a director's address on lo on the nodes where the director does not run.
const realserverAgent = "realserver"

// DirectorName returns the NAME of the [ipvs.NAME] that the resource runs, if any.
func (r *Resource) DirectorName() (string, bool) {
	switch {
	case r.Agent != DirectorAgent || len(r.Args) > 1:
		return "", false
	case len(r.Args) == 1:
		return r.Args[0], true
	}
	name := r.Params["name"]
	return name, name != ""
}

// SyncAgent is the agent that synchronises the connections of all directors, as their key sync does.
const SyncAgent = "LVSSyncDaemonSwap"

// SyncOf returns the synchronisation that a resource of SyncAgent asks for. The kernel has only one,
// so that of a director wins.
func (c *Cluster) SyncOf(r *Resource) *ConnectionSync {
	if i := slices.IndexFunc(c.Directors, func(d Director) bool { return d.Sync != nil }); i >= 0 {
		return c.Directors[i].Sync
	}
	s := ConnectionSync{ID: defaultSyncID(c.Name)}
	if len(r.Args) > 1 {
		s.Interface = r.Args[1]
	}
	return &s
}

// DirectorGroup returns the group and resource that run a director, if any.
func (c *Cluster) DirectorGroup(name string) (group, resource string, ok bool) {
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			if n, ok := c.Groups[i].Resources[j].DirectorName(); ok && n == name {
				return c.Groups[i].Name, c.Groups[i].Resources[j].Name, true
			}
		}
	}
	return "", "", false
}

// MarkAddressBound sets WithAddress on all resources. Their Address trait must already be set. It is
// idempotent.
func (c *Cluster) MarkAddressBound() {
	for i := range c.Groups {
		g := &c.Groups[i]
		for j := range g.Resources {
			g.Resources[j].WithAddress = c.withAddress(g, &g.Resources[j])
		}
	}
}

// Addresses returns the IP addresses that move with the group.
func (g *Group) Addresses() []netip.Addr {
	var all []netip.Addr
	for i := range g.Resources {
		if a, ok := g.Resources[i].ServiceAddress(); ok && g.Resources[i].Address {
			all = append(all, a)
		}
	}
	return all
}

// withAddress reports whether a resource does nothing on a node that has lost
// the group's addresses. A packet goes through the kernel's IPVS only where its
// destination is an address of that machine; a firewall mark can be given to
// any packet.
func (c *Cluster) withAddress(g *Group, r *Resource) bool {
	addresses := g.Addresses()
	if r.IsRoute() {
		i := slices.IndexFunc(g.Resources, func(o Resource) bool { return o.Name == r.Name })
		route, err := r.Route(g.Resources[:i])
		return err == nil && route.ExpiresWith(addresses)
	}
	switch r.Agent {
	case ldirectordAgent:
		return len(addresses) > 0 // only its own node knows the file's content
	case SyncAgent:
		return len(addresses) > 0 // without them there are no connections to send
	case realserverAgent:
		return len(addresses) > 0 // where it runs it only keeps an address off lo
	}
	name, ok := r.DirectorName()
	if !ok {
		return false
	}
	d, ok := c.Director(name)
	if !ok || len(d.Virtual) == 0 {
		return false
	}
	return !slices.ContainsFunc(d.Virtual, func(v Virtual) bool { return v.Mark != 0 || !slices.Contains(addresses, v.Address.Addr()) })
}

// validateDirectorGroups checks the directors against the groups that run them.
func (v *validator) validateDirectorGroups() {
	c := v.cluster
	var names []string
	for _, d := range c.Directors {
		names = append(names, d.Name)
	}
	groupOf := map[string]string{} // director: its group
	for i := range c.Groups {
		g := &c.Groups[i]
		for j := range g.Resources {
			r := &g.Resources[j]
			if r.Agent != DirectorAgent {
				continue
			}
			where := v.resourcePlace(g, r)
			name, ok := r.DirectorName()
			if !ok {
				v.fail(where, fmt.Sprintf("%s in group %q names %d directors", DirectorAgent, g.Name, len(r.Args)),
					"ipvs::NAME, one director per word, and [ipvs.NAME]")
				continue
			}
			d, ok := c.Director(name)
			if !ok {
				fix := fmt.Sprintf(directorExample, quoteKey(name))
				if len(names) > 0 {
					fix = suggest(name, names, nil, "the directors are")
				}
				v.fail(where, fmt.Sprintf("group %q names the director %q, and there is no [ipvs.%s]", g.Name, name, quoteKey(name)), fix)
				continue
			}
			if other, ok := groupOf[name]; ok {
				what := fmt.Sprintf("director %q is in group %q and in group %q", name, other, g.Name)
				if other == g.Name {
					what = fmt.Sprintf("director %q is in group %q twice", name, g.Name)
				}
				v.fail(where, what, "one director belongs to one group")
				continue
			}
			groupOf[name] = g.Name
			v.validateVirtualAddresses(g, &d)
			v.validateServerNodes(g, &d)
		}
	}
	for i := range c.Directors {
		d := &c.Directors[i]
		if _, ok := groupOf[d.Name]; !ok && !d.Everywhere {
			v.warn(v.at("ipvs", d.Name), fmt.Sprintf("[ipvs.%s] is in no group", quoteKey(d.Name)),
				fmt.Sprintf("name ipvs::%s in a group's line, after its addresses, or remove it", d.Name))
		}
	}
}

// resourcePlace returns the place of a resource: its [resources.NAME], or its word.
func (v *validator) resourcePlace(g *Group, r *Resource) Place {
	word := wordOf(g, r)
	if p := v.at("resources", word); word == r.Name && p.Line > 0 && p.Line == r.Line {
		return p
	}
	return v.at("groups", g.Name, "line").On(word)
}

// validateVirtualAddresses checks that the virtual addresses move with the group.
func (v *validator) validateVirtualAddresses(g *Group, d *Director) {
	seen := map[netip.Addr]bool{}
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		if service.Mark != 0 || seen[a] {
			continue
		}
		seen[a] = true
		has := func(r Resource) bool {
			address, ok := r.ServiceAddress()
			return ok && address == a
		}
		if slices.ContainsFunc(g.Resources, has) {
			continue // either order in the line works
		}
		where := v.at("ipvs", d.Name, "virtual", service.Text())
		other := slices.IndexFunc(v.cluster.Groups, func(o Group) bool { return slices.ContainsFunc(o.Resources, has) })
		switch {
		case other >= 0 && d.Everywhere:
		case other >= 0:
			o := v.cluster.Groups[other].Name
			v.warn(where, fmt.Sprintf(
				"virtual address %s of director %q is in group %q, and ipvs::%s in group %q: if they run on different nodes, the address is not served",
				a, d.Name, o, d.Name, g.Name),
				fmt.Sprintf("both in one group, or everywhere = true in [ipvs.%s]", quoteKey(d.Name)))
		case v.isNodeAddress(a):
			v.warn(where, fmt.Sprintf("virtual address %s of director %q is a node's own: it does not move with group %q", a, d.Name, g.Name),
				fmt.Sprintf("an address that is not a node's own, before ipvs::%s in the line", d.Name))
		default:
			v.warn(where, fmt.Sprintf("nothing here brings virtual address %s of director %q up", a, d.Name),
				fmt.Sprintf("%s before ipvs::%s in the line of group %q", a, d.Name, g.Name))
		}
	}
}

// isNodeAddress reports whether an address is one of a node's.
func (v *validator) isNodeAddress(a netip.Addr) bool {
	return slices.ContainsFunc(v.cluster.Nodes, func(n Node) bool { return slices.Contains(n.Addresses, a.String()) })
}

// validateServerNodes warns about servers that are directors too, and about moves that break connections.
func (v *validator) validateServerNodes(g *Group, d *Director) {
	everywhereIsSafe := true // everywhere = true would be safe
	check := func(s RealServer, what string, at Place) {
		i := slices.IndexFunc(v.cluster.Nodes, func(n Node) bool { return slices.Contains(n.Addresses, s.Address.Addr().String()) })
		if i < 0 || !slices.Contains(g.Nodes, v.cluster.Nodes[i].Name) {
			return
		}
		everywhereIsSafe = everywhereIsSafe && s.Forward == ForwardNAT
		if d.Everywhere && s.Forward != ForwardNAT {
			v.warn(at, fmt.Sprintf(
				"%s %s of director %q is node %q, which has the same table (everywhere = true): it forwards packets again, so they loop between the nodes",
				what, s, d.Name, v.cluster.Nodes[i].Name),
				"everywhere = false: the table is only where the group runs")
		} else if s.Forward == ForwardRoute {
			v.validateLoopbackAddress(g, d, what, s, v.cluster.Nodes[i].Name, at)
		}
	}
	for _, s := range d.Servers {
		check(s, "server", v.at("ipvs", d.Name, "servers", s.String()))
	}
	if d.Fallback != nil {
		check(*d.Fallback, "fallback", v.at("ipvs", d.Name, "fallback"))
	}
	if d.Persistence > 0 && d.Sync != nil && !d.Everywhere && everywhereIsSafe {
		v.warn(v.at("ipvs", d.Name, "persistence"), fmt.Sprintf("director %q has persistence, which is lost in a failover despite sync: "+
			"a standby without the table forgets each client's server, so new connections may go to another one", d.Name),
			"everywhere = true: no node of the group is one of its servers")
	}
	hasSyncResource := slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Agent == SyncAgent })
	if g.AutoFailback && d.Sync == nil && !hasSyncResource {
		v.warn(v.at("ipvs", d.Name), fmt.Sprintf(
			"group %q fails back automatically (auto_failback), and director %q keeps no connections across a move (no sync): every failback breaks them",
			g.Name, d.Name), `sync = true, or auto_failback = false`)
	}
}

// validateLoopbackAddress warns about a real server that is a node and lacks the virtual address on lo while the
// group runs elsewhere. Such a server drops the packets.
func (v *validator) validateLoopbackAddress(g *Group, d *Director, what string, s RealServer, node string, at Place) {
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		held := slices.ContainsFunc(g.Resources, func(r Resource) bool {
			if r.Agent == realserverAgent {
				addresses := slices.Concat(r.Args, strings.Fields(r.Params["ip"]))
				return slices.Contains(addresses, a.String())
			}
			own, ok := r.ServiceAddress()
			return ok && own == a && r.Params["lvs_support"] == "true"
		})
		if service.Mark == 0 && !held {
			v.warn(at, fmt.Sprintf("%s %s of director %q is node %q: while group %q runs elsewhere it needs %s on lo, and nothing here puts it there",
				what, s, d.Name, node, g.Name, a),
				fmt.Sprintf("realserver::%s as first word of group %q", a, g.Name))
			return
		}
	}
}
