package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/config/internal/tomltext"
)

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
			if r.Agent != config.DirectorAgent {
				continue
			}
			where := v.resourcePlace(g, r)
			name, ok := r.DirectorName()
			if !ok {
				v.fail(where, fmt.Sprintf("%s in group %q names %d directors", config.DirectorAgent, g.Name, len(r.Args)),
					"ipvs::NAME, one director per word, and [ipvs.NAME]")
				continue
			}
			d, ok := c.Director(name)
			if !ok {
				fix := fmt.Sprintf(directorExample, tomltext.QuoteKey(name))
				if len(names) > 0 {
					fix = suggest(name, names, nil, "the directors are")
				}
				v.fail(where,
					fmt.Sprintf("group %q names the director %q, and there is no [ipvs.%s]", g.Name, name,
						tomltext.QuoteKey(name)),
					fix)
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
			v.warn(v.at("ipvs", d.Name), fmt.Sprintf("[ipvs.%s] is in no group", tomltext.QuoteKey(d.Name)),
				fmt.Sprintf("name ipvs::%s in a group's line, after its addresses, or remove it", d.Name))
		}
	}
}

// resourcePlace returns the place of a resource: its [resources.NAME], or its word.
func (v *validator) resourcePlace(g *config.Group, r *config.Resource) config.Place {
	word := wordOf(g, r)
	if p := v.at("resources", word); word == r.Name && p.Line > 0 && p.Line == r.Line {
		return p
	}
	return v.at("groups", g.Name, "line").On(word)
}

// validateVirtualAddresses checks that the virtual addresses move with the group.
func (v *validator) validateVirtualAddresses(g *config.Group, d *config.Director) {
	seen := map[netip.Addr]bool{}
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		if service.Mark != 0 || seen[a] {
			continue
		}
		seen[a] = true
		has := func(r config.Resource) bool {
			address, ok := r.ServiceAddress()
			return ok && address == a
		}
		if slices.ContainsFunc(g.Resources, has) {
			continue // either order in the line works
		}
		where := v.at("ipvs", d.Name, "virtual", service.Text())
		other := slices.IndexFunc(v.cluster.Groups,
			func(o config.Group) bool { return slices.ContainsFunc(o.Resources, has) })
		switch {
		case other >= 0 && d.Everywhere:
		case other >= 0:
			o := v.cluster.Groups[other].Name
			v.warn(where, fmt.Sprintf(
				"virtual address %s of director %q is in group %q, and ipvs::%s in group %q: if they run on different nodes, the address is not served",
				a, d.Name, o, d.Name, g.Name),
				fmt.Sprintf("both in one group, or everywhere = true in [ipvs.%s]", tomltext.QuoteKey(d.Name)))
		case v.isNodeAddress(a):
			v.warn(where,
				fmt.Sprintf("virtual address %s of director %q is a node's own: it does not move with group %q", a,
					d.Name, g.Name),
				fmt.Sprintf("an address that is not a node's own, before ipvs::%s in the line", d.Name))
		default:
			v.warn(where, fmt.Sprintf("nothing here brings virtual address %s of director %q up", a, d.Name),
				fmt.Sprintf("%s before ipvs::%s in the line of group %q", a, d.Name, g.Name))
		}
	}
}

// isNodeAddress reports whether an address is one of a node's.
func (v *validator) isNodeAddress(a netip.Addr) bool {
	return slices.ContainsFunc(v.cluster.Nodes, func(n config.Node) bool { return slices.Contains(n.Addresses, a.String()) })
}

// validateServerNodes warns about servers that are directors too, and about moves that break connections.
func (v *validator) validateServerNodes(g *config.Group, d *config.Director) {
	everywhereIsSafe := true // everywhere = true would be safe
	check := func(s config.RealServer, what string, at config.Place) {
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
				"everywhere = false: the table is only where the group runs")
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
			fmt.Sprintf("director %q has persistence, which is lost in a failover despite sync: "+
				"a standby without the table forgets each client's server, so new connections may go to another one", d.Name),
			"everywhere = true: no node of the group is one of its servers")
	}
	hasSyncResource := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == config.SyncAgent })
	if g.AutoFailback && d.Sync == nil && !hasSyncResource {
		v.warn(v.at("ipvs", d.Name), fmt.Sprintf(
			"group %q fails back automatically (auto_failback), and director %q keeps no connections across a move (no sync): every failback breaks them",
			g.Name, d.Name), `sync = true, or auto_failback = false`)
	}
}

// validateLoopbackAddress warns about a real server that is a node and lacks the virtual address on lo while the
// group runs elsewhere. Such a server drops the packets.
func (v *validator) validateLoopbackAddress(g *config.Group, d *config.Director, what string, s config.RealServer, node string, at config.Place) {
	for _, service := range d.Virtual {
		a := service.Address.Addr()
		held := slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
			if r.Agent == config.RealserverAgent {
				addresses := slices.Concat(r.Args, strings.Fields(r.Params["ip"]))
				return slices.Contains(addresses, a.String())
			}
			own, ok := r.ServiceAddress()
			return ok && own == a && r.Params["lvs_support"] == "true"
		})
		if service.Mark == 0 && !held {
			v.warn(at,
				fmt.Sprintf("%s %s of director %q is node %q: while group %q runs elsewhere it needs %s on lo, and nothing here puts it there",
					what, s, d.Name, node, g.Name, a),
				fmt.Sprintf("realserver::%s as first word of group %q", a, g.Name))
			return
		}
	}
}
