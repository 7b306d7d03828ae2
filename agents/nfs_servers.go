package agents

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// IsNFSServer reports whether an agent starts the kernel's NFS server: Haven's own, or a unit, init script or
// OCF agent of the distribution.
func IsNFSServer(agent string) bool {
	name := strings.TrimSuffix(baseName(agent), ".service")
	return slices.Contains([]string{"nfs", "nfs-server", "nfs-kernel-server", "nfsserver"}, name)
}

// sharedNFSServers finds NFS servers that could meet on a node. The kernel has one server, with one list of
// clients and one grace period, so a second group could neither join it nor leave it without losing locks.
func (reg *Registry) sharedNFSServers(c *config.Cluster) []Problem {
	var seen []groupResource
	var problems []Problem
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			r := &g.Resources[ri]
			if !IsNFSServer(r.Agent) {
				continue
			}
			i := slices.IndexFunc(seen, func(other groupResource) bool { return mayShareNode(g, other.group) })
			seen = append(seen, groupResource{group: g, resource: r})
			if i < 0 {
				continue
			}

			other := seen[i]
			native := strings.HasPrefix(r.Agent, NativePrefix) || strings.HasPrefix(other.resource.Agent, NativePrefix)
			p := Problem{Group: g.Name, Resource: r.Name, Line: r.Line}
			p.Warning = !native || reg.options.Lenient || reg.options.Witness // Heartbeat has accepted the others
			p.Text = fmt.Sprintf("group %s has an NFS server too, and a node can run only one: put all exports in one group, "+
				"or keep the groups on different nodes with apart = [%[1]q]", other.group.Name)
			if other.group == g {
				p.Text = fmt.Sprintf("%s starts the NFS server too: remove one of them from the line", other.resource.Name)
			}
			problems = append(problems, p)
		}
	}
	return problems
}

// mayShareNode reports whether two groups can be on one node at the same time.
func mayShareNode(a, b *config.Group) bool {
	apart := slices.Contains(a.Apart, config.Apart{Group: b.Name}) || slices.Contains(b.Apart, config.Apart{Group: a.Name})
	return intersects(a.Nodes, b.Nodes) && !apart
}
