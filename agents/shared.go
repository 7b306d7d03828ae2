package agents

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"haven/config"
	"haven/problem"
)

// groupResource is a resource together with its group.
type groupResource struct {
	group    *config.Group
	resource *config.Resource
	file     string // path of the script or unit; its name if it is not installed
}

// locate returns p with the resource as its subject, and its line.
func (a groupResource) locate(p problem.Problem) problem.Problem {
	p.Group = a.group.Name
	p.Resource = a.resource.Name
	p.Line = a.resource.Line
	return p
}

// shared is the code of a resource that is in two groups, or twice in one.
var shared = problem.Declare("resource-shared", problem.Kind{
	Meaning: "Two resources that may run on the same node control the same service or the same storage. Stopping one of them " +
		"would also stop the other.",
	Advice: "Put shared storage, and everything that uses it, in one group. For a service that several groups need, set " +
		"`everywhere = true` in its `[resources.NAME]`.",
})

// keys returns texts of which two resources have at least one in common if they conflict.
func (a groupResource) keys() []string {
	keys := append(slices.Clone(a.resource.Claims), a.resource.ServiceKey())
	if a.file != "" {
		byFile := config.Resource{Agent: a.file, Args: a.resource.Args, Params: a.resource.Params}
		keys = append(keys, byFile.ServiceKey())
	}
	return keys
}

// resourceSet finds conflicts without comparing all pairs of resources.
type resourceSet struct {
	all   []groupResource
	byKey map[string][]int // positions in all
}

func (s *resourceSet) add(a groupResource) {
	for _, key := range a.keys() {
		s.byKey[key] = append(s.byKey[key], len(s.all))
	}
	s.all = append(s.all, a)
}

// firstConflict returns the first resource of the set that conflicts with a.
func (s *resourceSet) firstConflict(a groupResource) (groupResource, bool) {
	var conflicts []int
	for _, key := range a.keys() {
		candidates := s.byKey[key]
		if i := slices.IndexFunc(candidates, func(position int) bool { return a.conflictsWith(s.all[position]) }); i >= 0 {
			conflicts = append(conflicts, candidates[i])
		}
	}
	if len(conflicts) == 0 {
		return groupResource{}, false
	}
	return s.all[slices.Min(conflicts)], true
}

// conflictsWith reports whether a and b control the same thing from two groups that may share a node.
func (a groupResource) conflictsWith(b groupResource) bool {
	if a.group == b.group || !intersects(a.group.Nodes, b.group.Nodes) {
		return false
	}
	if intersects(a.resource.Claims, b.resource.Claims) {
		return true
	}
	sameAgent := a.resource.Agent == b.resource.Agent || a.file != "" && a.file == b.file
	return sameAgent && slices.Equal(a.resource.Args, b.resource.Args) && maps.Equal(a.resource.Params, b.resource.Params)
}

func intersects(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// sharedResources finds resources that appear in two groups. If both groups are on one node, stopping
// one also stops the other's resource.
func (reg *Registry) sharedResources(c *config.Cluster) (problems []problem.Problem) {
	seen := resourceSet{byKey: map[string][]int{}}
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			r := &g.Resources[ri]
			current := groupResource{group: g, resource: r, file: reg.agentIdentity(r.Agent)}
			other, conflicts := seen.firstConflict(current)
			seen.add(current)
			independent := current.file == "" && !r.Exclusive
			if !conflicts || independent || reg.singleton(*r) != "" { // see sharedSingletons
				continue
			}

			p := problem.Problem{Code: shared, Level: problem.Warn}
			p.Headline = fmt.Sprintf("it is also in group %s: if both groups are on one node, "+
				"stopping one group also stops the resource for the other group; let it run on all nodes instead "+
				"(everywhere = true in its [resources.NAME])", other.group.Name)
			if r.Exclusive {
				p.Level = reg.refusalLevel()
				p.Headline = fmt.Sprintf("it is the same storage as %s/%s: put it and everything that uses it in one group",
					other.group.Name, other.resource.Name)
			}
			problems = append(problems, current.locate(p))
		}
	}
	return problems
}

// IsShared reports whether r, a resource of the named group, is also in another group that may run on the same node.
// It reads the agents' directories.
func IsShared(reg *Registry, c *config.Cluster, group string, r config.Resource) bool {
	own, ok := c.Group(group)
	if !ok {
		return false
	}
	reg = reg.Snapshot()
	current := groupResource{group: &own, resource: &r, file: reg.agentIdentity(r.Agent)}
	for gi := range c.Groups {
		g := &c.Groups[gi]
		if g.Name == group {
			continue
		}
		for ri := range g.Resources {
			other := &g.Resources[ri]
			if current.conflictsWith(groupResource{group: g, resource: other, file: reg.agentIdentity(other.Agent)}) {
				return true
			}
		}
	}
	return false
}

// agentIdentity returns an identity that all names of one script or unit share. It is empty for
// native agents and MailTo, whose resources are independent of each other.
func (reg *Registry) agentIdentity(name string) string {
	f, err := reg.Find(name)
	switch {
	case err != nil:
		return name
	case f.Kind == Native || filepath.Base(f.Path) == "MailTo":
		return ""
	}
	if path, err := filepath.EvalSymlinks(f.Path); err == nil {
		return path
	}
	return name
}
