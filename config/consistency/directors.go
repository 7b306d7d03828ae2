package consistency

import (
	"fmt"
	"net/netip"
	"slices"

	"haven/config"
	"haven/internal/tomltext"
	"haven/problem"
)

// validateDirectorGroups checks the directors against the groups that run them.
func (v *validator) validateDirectorGroups() {
	c := v.cluster.Indexed()
	places := NewPlaces(c, v.at)
	var names []string
	for _, d := range c.Directors {
		names = append(names, d.Name)
	}
	groupOf := map[string]string{} // director: its group
	for i := range c.Groups {
		g := &c.Groups[i]
		hasSyncResource := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Describe().SyncsConnections })
		for j := range g.Resources {
			r := &g.Resources[j]
			if r.Agent != config.DirectorAgent {
				continue
			}
			where := places.Resource(g.Name, r.Name)
			name, ok := r.DirectorName()
			if !ok {
				v.fail(where, fmt.Sprintf("%s in group %q names %d directors", config.DirectorAgent, g.Name, len(r.Args)),
					"write one ipvs::NAME for each director, and define each in [ipvs.NAME]")
				continue
			}
			d, ok := c.Director(name)
			if !ok {
				fix := "add [ipvs." + tomltext.QuoteKey(name) + `] with virtual = "10.0.0.100:80" and servers = ["10.0.0.21:80"] below it`
				if len(names) > 0 {
					fix = config.Suggest(name, names, nil, "use one of these directors:")
				}
				v.fail(where,
					fmt.Sprintf("group %q refers to director %q, but there is no [ipvs.%s]", g.Name, name,
						tomltext.QuoteKey(name)),
					fix)
				continue
			}
			if other, ok := groupOf[name]; ok {
				what := fmt.Sprintf("director %q is in group %q and in group %q", name, other, g.Name)
				if other == g.Name {
					what = fmt.Sprintf("director %q is in group %q twice", name, g.Name)
				}
				v.fail(where, what, "list each director once, in one group")
				continue
			}
			groupOf[name] = g.Name
			v.validateVirtualAddresses(c, g, &d)
			v.validateServerNodes(g, &d)
			if !hasSyncResource {
				v.validateFailback(g, &d)
			}
		}
	}
	for i := range c.Directors {
		d := &c.Directors[i]
		if _, ok := groupOf[d.Name]; !ok && !d.Everywhere {
			v.warn(v.at("ipvs", d.Name), fmt.Sprintf("[ipvs.%s] is not used by any group", tomltext.QuoteKey(d.Name)),
				fmt.Sprintf("add ipvs::%s to a group's line, after its virtual IPs, or remove the table", d.Name))
		}
	}
}

// validateVirtualAddresses checks that the virtual addresses move with the group.
func (v *validator) validateVirtualAddresses(c config.Indexed, g *config.Group, d *config.Director) {
	seen := map[netip.Addr]bool{}
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		if service.Mark != 0 || seen[a] {
			continue
		}
		seen[a] = true
		holder, isHeld := c.GroupWithAddress(a)
		where := v.at("ipvs", d.Name, "virtual", service.Text())
		switch {
		case isHeld && holder.Name == g.Name: // either order in the line works
		case isHeld && d.Everywhere:
		case isHeld:
			v.warn(where, fmt.Sprintf(
				"virtual IP %s of director %q is in group %q, but ipvs::%s is in group %q: if they run on different nodes, the address is not served",
				a, d.Name, holder.Name, d.Name, g.Name),
				fmt.Sprintf("put both in one group, or set everywhere = true in [ipvs.%s]", tomltext.QuoteKey(d.Name)))
		case v.isNodeAddress(a):
			v.warn(where,
				fmt.Sprintf("virtual IP %s of director %q is a node's own address: it does not move with group %q", a,
					d.Name, g.Name),
				fmt.Sprintf("use an address that belongs to no node, and put it before ipvs::%s in the line", d.Name))
		default:
			v.warn(where, fmt.Sprintf("no group brings up virtual IP %s of director %q", a, d.Name),
				fmt.Sprintf("add %s before ipvs::%s in the line of group %q", a, d.Name, g.Name))
		}
	}
}

// isNodeAddress reports whether an address is one of a node's.
func (v *validator) isNodeAddress(a netip.Addr) bool {
	return slices.ContainsFunc(v.cluster.Nodes, func(n config.Node) bool { return slices.Contains(n.Addresses, a.String()) })
}

// validateServerNodes warns about servers that are directors too, and about failovers that lose the persistence.
func (v *validator) validateServerNodes(g *config.Group, d *config.Director) {
	everywhereIsSafe := true // everywhere = true would be safe
	check := func(s config.RealServer, what string, at problem.Place) {
		i := slices.IndexFunc(v.cluster.Nodes,
			func(n config.Node) bool { return slices.Contains(n.Addresses, s.Address.Addr().String()) })
		if i < 0 || !slices.Contains(g.Nodes, v.cluster.Nodes[i].Name) {
			return
		}
		everywhereIsSafe = everywhereIsSafe && s.Forward == config.ForwardNAT
		if d.Everywhere && s.Forward != config.ForwardNAT {
			v.warn(at, fmt.Sprintf(
				"%s %s of director %q is node %q, which has the same table (everywhere = true): it forwards packets again, so they loop between the nodes",
				what, s, d.Name, v.cluster.Nodes[i].Name),
				"set everywhere = false, so that the IPVS table exists only where the group runs")
		} else if s.Forward == config.ForwardRoute {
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
		v.warn(v.at("ipvs", d.Name, "persistence"),
			fmt.Sprintf("director %q loses persistence in a failover despite sync: "+
				"a standby without the IPVS table does not keep each client's server, so new connections may go to a different one", d.Name),
			"set everywhere = true, which is safe because no node of the group is a real server")
	}
}

// validateFailback warns about failbacks that break the connections of a director, in a group without a resource that
// synchronizes them.
func (v *validator) validateFailback(g *config.Group, d *config.Director) {
	if g.AutoFailback && d.Sync == nil {
		v.warn(v.at("ipvs", d.Name), fmt.Sprintf(
			"group %q fails back automatically (auto_failback), but director %q has no connection sync: every failback breaks its connections",
			g.Name, d.Name), "use sync = true, or auto_failback = false")
	}
}

// validateLoopbackAddress warns about a real server that is a node and lacks the virtual address on lo while the
// group runs elsewhere. Such a server drops the packets.
func (v *validator) validateLoopbackAddress(g *config.Group, d *config.Director, what string, s config.RealServer, node string, at problem.Place) {
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		held := slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
			if slices.Contains(r.Describe().Loopback, a) {
				return true
			}
			own, ok := r.ServiceAddress()
			return ok && own == a && r.Params["lvs_support"] == "true"
		})
		if service.Mark == 0 && !held {
			v.warn(at,
				fmt.Sprintf("%s %s of director %q is node %q: while group %q runs elsewhere that node needs %s on lo, but no resource adds it",
					what, s, d.Name, node, g.Name, a),
				fmt.Sprintf("add realserver::%s as the first resource of group %q", a, g.Name))
			return
		}
	}
}
