package agents

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/problem"
)

// NFSServer is the Metadata.Singleton of the kernel's NFS server. That server has one list of clients and one grace
// period, so a second group could neither join nor leave the server without losing locks.
const NFSServer = "NFS server"

// IsNFSServer reports whether an agent starts the kernel's NFS server. The distribution's units, init scripts and OCF
// agents do not declare that, so they are known by name.
func IsNFSServer(agent string) bool {
	name := strings.TrimSuffix(baseName(agent), ".service")
	return slices.Contains([]string{"nfs", "nfs-server", "nfs-kernel-server", "nfsserver"}, name)
}

// singleton returns the Metadata.Singleton of a resource.
func (reg *Registry) singleton(r config.Resource) string {
	if IsNFSServer(r.Agent) {
		return NFSServer
	}
	found, err := reg.Find(r.Agent)
	if err != nil {
		return ""
	}
	return found.Agent.Metadata(r).Singleton
}

// sharedSingletons finds resources that could meet on a node, and control what a node has only once.
func (reg *Registry) sharedSingletons(c *config.Cluster) (problems []problem.Problem) {
	seen := map[string][]groupResource{}
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri, r := range g.Resources {
			what := reg.singleton(r)
			if what == "" {
				continue
			}
			current := groupResource{group: g, resource: &g.Resources[ri], file: reg.agentIdentity(r.Agent)}
			i := slices.IndexFunc(seen[what], func(other groupResource) bool { return mayShareNode(g, other.group) })
			seen[what] = append(seen[what], current)
			if i < 0 {
				continue
			}

			other := seen[what][i]
			p := problem.Problem{Code: shared, Level: problem.Warn} // Heartbeat has accepted two scripts
			if current.file == "" || other.file == "" {
				p.Level = reg.refusalLevel()
			}
			p.Headline = fmt.Sprintf("group %s starts the %s too, and a node can run only one: use it in one group only, "+
				"or keep the groups on different nodes with apart = [%[1]q]", other.group.Name, what)
			if other.group == g {
				p.Headline = fmt.Sprintf("%s starts the %s too: remove one of them from the line", other.resource.Name, what)
			}
			problems = append(problems, current.locate(p))
		}
	}
	return problems
}

// mayShareNode reports whether two groups can be on one node at the same time.
func mayShareNode(a, b *config.Group) bool {
	apart := slices.Contains(a.Apart, config.Apart{Group: b.Name}) || slices.Contains(b.Apart, config.Apart{Group: a.Name})
	return intersects(a.Nodes, b.Nodes) && !apart
}
