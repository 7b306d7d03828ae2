package director

import (
	"slices"

	"haven/config"
)

// Units returns the directors of the groups that a node may run, and the everywhere directors without a group. file
// returns the path of a resource's ldirectord.cf, or "" if the resource has no such file.
func Units(c *config.Cluster, node string, file func(group string, r config.Resource) string) []Unit {
	var units []Unit
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, node) {
			continue
		}
		for _, r := range g.Resources {
			u := Unit{Group: g.Name, Resource: r.Name, ID: r.ID, Addresses: g.Addresses()}
			switch {
			case r.Agent == config.DirectorAgent:
				name, _ := r.DirectorName()
				if def, ok := c.Director(name); ok {
					u.Directors = []config.Director{def}
				}
			case r.Describe().SyncsConnections:
				u.Directors = []config.Director{{Name: g.Name + "/" + r.Name, Sync: syncOf(c, &r)}}
			default:
				u.File = file(g.Name, r)
				if u.File == "" {
					continue
				}
			}
			units = append(units, u)
		}
	}
	for _, def := range ungrouped(c, node) {
		units = append(units, Unit{Resource: def.Name, Directors: []config.Director{def}})
	}
	return units
}

// syncOf returns the synchronisation that a resource of LVSSyncDaemonSwap asks for. The kernel has only one such setup,
// so a director's setting wins.
func syncOf(c *config.Cluster, r *config.Resource) *config.ConnectionSync {
	if i := slices.IndexFunc(c.Directors, func(d config.Director) bool { return d.Sync != nil }); i >= 0 {
		return c.Directors[i].Sync
	}
	s := config.ConnectionSync{ID: config.DefaultSyncID(c.Name)}
	if len(r.Args) > 1 {
		s.Interface = r.Args[1]
	}
	return &s
}

// ungrouped returns the directors that have everywhere = true and no group.
func ungrouped(c *config.Cluster, node string) []config.Director {
	if n, ok := c.Node(node); !ok || n.Witness {
		return nil
	}
	var all []config.Director
	for _, def := range c.Directors {
		if _, _, named := c.DirectorGroup(def.Name); def.Everywhere && !named {
			all = append(all, def)
		}
	}
	return all
}
