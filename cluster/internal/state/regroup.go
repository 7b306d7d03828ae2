package state

import (
	"cmp"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// Renaming, merging and splitting groups are all called regrouping: resources go from one group to another. Resources
// that cannot keep running are stopped first, while the old groups still define the order. The activation then replaces
// the old groups by the new groups, which take over the running resources in place. Nothing of the old groups is left,
// so no later rule has to ask whether another group may still run a resource.

// Regrouped is the plan for one group name, which may be in the active configuration, in the next one, or in both. The
// plan is made only once, so that the cluster does what the dry run has shown.
type Regrouped struct {
	// Keeps names the resources of the old group that keep running on Owner.
	Keeps []string `json:"keeps,omitempty"`
	Owner string   `json:"owner,omitempty"`
	// Origins lists the old groups whose resources the new group gets. The new group inherits the overrides of the
	// first origin.
	Origins []string `json:"origins,omitempty"`
	// Node is where the new group is to run, or "" if no origin runs on one of the new group's nodes.
	Node string `json:"node,omitempty"`
}

// Regroups reports whether the group is in the scope.
func (sc Scope) Regroups(name string) bool {
	_, ok := sc.Groups[name]
	return ok
}

// Heirs returns, for each old group, the groups of the next configuration that have its name or its resources.
func (sc Scope) Heirs(next *config.Cluster) map[string][]string {
	heirs := map[string][]string{}
	for _, def := range next.Groups {
		origins := append([]string{def.Name}, sc.Groups[def.Name].Origins...)
		slices.Sort(origins)
		for _, old := range slices.Compact(origins) {
			heirs[old] = append(heirs[old], def.Name)
		}
	}
	return heirs
}

// Stops returns the resources that the owner of a group must stop before the activation, in start order. The result all
// is true if none of the group's resources keeps running.
func (sc Scope) Stops(g *Group) (stops []config.Resource, all bool) {
	plan, regrouped := sc.Groups[g.Spec.Name]
	if !regrouped || g.Owner == "" {
		return nil, false
	}
	line := g.Definition(g.Owner).Resources
	for _, r := range line {
		if !plan.keeps(g, r.Name) {
			stops = append(stops, r)
		}
	}
	return stops, len(stops) == len(line)
}

// keeps reports whether a resource of the old group g is still going to keep running.
func (plan Regrouped) keeps(g *Group, resource string) bool {
	return g.Owner == plan.Owner && slices.Contains(plan.Keeps, resource) && !slices.Contains(g.Trimmed, resource)
}

// planner decides which resources keep running in a regrouping.
type planner struct {
	state   *State
	next    map[string]*config.Group
	plans   map[string]Regrouped
	running map[string][]*groupResource // by old group: the line that its owner runs
	lines   map[string][]*groupResource // by new group
	stage   map[*groupResource]int      // the position of a running resource in the start order of its group
	kept    map[*groupResource]bool     // the running resources that need not stop
}

// planRegrouping returns the plans for the groups that exchange resources, or nil if no groups do.
func (s *State) planRegrouping(c *comparison) map[string]Regrouped {
	p := planner{state: s, next: map[string]*config.Group{}, plans: map[string]Regrouped{}}
	for i := range c.next.Groups {
		p.next[c.next.Groups[i].Name] = &c.next.Groups[i]
	}
	origins := c.origins()
	for name, others := range origins {
		p.include(name)
		p.include(others...)
	}
	if len(p.plans) == 0 {
		return nil
	}
	p.findKept(c, origins)

	for name, line := range p.running {
		plan := p.plans[name]
		plan.Owner = s.Groups[name].Owner
		for _, m := range line {
			if p.kept[m] {
				plan.Keeps = append(plan.Keeps, m.Name)
			}
		}
		p.plans[name] = plan
	}
	return p.plans
}

// findKept places the groups that the plans include, and decides which of their resources keep running.
func (p *planner) findKept(c *comparison, origins map[string][]string) {
	p.running = map[string][]*groupResource{}
	p.lines = map[string][]*groupResource{}
	p.stage = map[*groupResource]int{}
	p.kept = map[*groupResource]bool{}
	p.findLines(c)
	for name := range p.lines {
		p.place(name, origins[name])
	}
	// Each stop can make further ones necessary. A virtual IP that stops anyway is in no other resource's way, so the result
	// depends on the order of the two rules. Within one rule, the order of the groups does not matter.
	for before := -1; before != len(p.kept); {
		before = len(p.kept)
		for name := range p.running {
			p.stopLaterStages(name)
		}
		for name := range p.lines {
			p.stopAfterGaps(name)
		}
	}
}

func (p *planner) include(groups ...string) {
	for _, name := range groups {
		if !p.includes(name) {
			p.plans[name] = Regrouped{}
		}
	}
}

func (p *planner) includes(group string) bool {
	_, included := p.plans[group]
	return included
}

// findLines collects the resources that each old group runs, and those that each new group gets.
func (p *planner) findLines(c *comparison) {
	known := map[string][]*groupResource{}
	for _, m := range c.before {
		known[m.group] = append(known[m.group], m)
	}
	for name := range p.plans {
		g := p.state.Groups[name]
		if g == nil || !p.state.Node(g.Owner).Joined {
			continue
		}
		line := g.Definition(g.Owner).Resources
		stage := 0
		for i, r := range line {
			if i > 0 && !(r.Address && line[i-1].Address) {
				stage++
			}
			m := &groupResource{group: name, Resource: &line[i]}
			if k := slices.IndexFunc(known[name], func(x *groupResource) bool { return SameResource(*x.Resource, r) }); k >= 0 {
				m = known[name][k]
			}
			p.running[name] = append(p.running[name], m)
			p.stage[m] = stage
		}
	}
	for _, m := range c.after {
		if p.includes(m.group) {
			p.lines[m.group] = append(p.lines[m.group], m)
		}
	}
}

// runs reports whether a known resource is granted to a node that is up. old may be nil.
func (p *planner) runs(old *groupResource) bool {
	_, granted := p.stage[old]
	return granted && !slices.Contains(p.state.Groups[old.group].Trimmed, old.Name)
}

// place chooses the node of a new group, and marks the resources that already run on that node as kept. others lists
// the old groups that contribute resources, except an old group of the same name.
//
// A group that keeps its name and some resources stays on the same node, and the added resources move to that node. Any
// other group is placed on the node of its first running resource.
func (p *planner) place(name string, others []string) {
	var own, running []string
	for _, m := range p.lines[name] {
		if old := m.counterpart; old != nil && old.group == name {
			own = []string{name}
		} else if p.runs(old) {
			running = append(running, old.group)
		}
	}
	if len(others) == 0 && p.state.Groups[name] != nil {
		own = []string{name}
	}

	var plan Regrouped
	for _, origin := range slices.Concat(own, running, others) {
		if slices.Contains(plan.Origins, origin) {
			continue
		}
		plan.Origins = append(plan.Origins, origin)
		owner := p.state.Groups[origin].Owner
		if len(p.running[origin]) > 0 && slices.Contains(p.next[name].Nodes, owner) && !p.state.leavesDataBehind(p.next[name], owner) {
			plan.Node = cmp.Or(plan.Node, owner)
		}
	}
	p.plans[name] = plan

	if first := p.state.Groups[plan.Origins[0]]; !first.Removed() && first.DownReason().Code != "" {
		return // the new group takes over the request to stay stopped, so nothing keeps running
	}
	for _, m := range p.lines[name] {
		old := m.counterpart
		if p.runs(old) && p.state.Groups[old.group].Owner == plan.Node && old.Implied == m.Implied {
			p.kept[old] = true
		}
	}
}

// stopAfterGaps plans a stop of the resources that the new line of a group cannot keep running. A resource must stop if
// an earlier resource of the new line has yet to start (a gap), or was started later in the old group. As in
// UnchangedResources, an added address is no gap.
func (p *planner) stopAfterGaps(name string) {
	gap := false
	reached := map[string]int{} // by old group: the latest stage so far
	for _, m := range p.lines[name] {
		old := m.counterpart
		if p.kept[old] && (gap || p.stage[old] < reached[old.group]) {
			delete(p.kept, old)
		}
		if p.kept[old] {
			reached[old.group] = p.stage[old]
		} else if !m.Address {
			gap = true
		}
	}
}

// stopLaterStages plans a stop of the resources of an old group that were started after a resource that stops.
// If a database must be demoted, the whole group stops.
func (p *planner) stopLaterStages(name string) {
	line := p.running[name]
	stops := func(m *groupResource) bool { return !p.kept[m] }
	demotes := slices.ContainsFunc(line, func(m *groupResource) bool { return m.Replication != "" && stops(m) })

	first := slices.IndexFunc(line, stops)
	for _, m := range line {
		if demotes || first >= 0 && p.stage[m] > p.stage[line[first]] {
			delete(p.kept, m)
		}
	}
}

// regroup replaces the old groups in the scope by the new ones of a configuration. The coordinator has made sure that
// only the resources which the plans keep may still run.
func (s *State) regroup(index uint64, scope Scope, next *config.Cluster) {
	created := map[string]*Group{}
	for _, def := range next.Groups {
		if scope.Regroups(def.Name) {
			created[def.Name] = s.buildRegrouped(index, scope, def)
		}
	}
	requestedBy := maps.Clone(s.Overrides)
	for name, plan := range scope.Groups {
		delete(s.Groups, name)
		if created[name] == nil {
			continue
		}
		s.Groups[name] = created[name]
		for _, origin := range slices.Backward(plan.Origins) {
			for _, verb := range []api.Verb{api.RequestStop, api.RequestMove, api.RequestMaintenance, api.RequestUnmanage} {
				if by, ok := requestedBy[api.OverrideKey(verb, origin, "")]; ok {
					s.Overrides[api.OverrideKey(verb, name, "")] = by
				}
			}
		}
	}
	s.indexCache = nil
}

// buildRegrouped returns the state of a new group, derived from the old groups that contribute resources.
func (s *State) buildRegrouped(index uint64, scope Scope, def config.Group) *Group {
	plan := scope.Groups[def.Name]
	g := newGroup(def)
	s.followClusterStop(g)
	g.Index = index
	origins := make([]*Group, 0, len(plan.Origins))
	for _, name := range plan.Origins {
		origin := s.Groups[name] // a removed group may have been deleted since
		if origin != nil && !origin.contributesOnlyFormerResources(def) {
			origins = append(origins, origin)
		}
	}
	if len(origins) > 0 && !origins[0].Removed() {
		g.inheritOverrides(origins[0])
	}
	g.Last = cmp.Or(plan.Node, g.Last)
	if same := s.Groups[def.Name]; same != nil {
		// If the name stays, each node keeps its local state of the group, which refers to the following values.
		g.Reported = same.Reported
		g.Cleaned = same.Cleaned
		g.Regained = same.Regained
	} else if def.Hooks.Any() {
		g.Inherited = slices.Clone(def.Nodes)
	}

	kept := map[string]bool{}
	for _, origin := range origins {
		if !origin.Adoption.Possible() {
			s.advanceAdoption(index, g, managedResourcesGained, "")
		}
		g.Maintenance = g.Maintenance || origin.Maintenance
		g.Unmanaged = g.Unmanaged || origin.Unmanaged
		g.LeftInMaintenance = append(g.LeftInMaintenance, origin.LeftInMaintenance...)
		g.inheritBans(origin, plan.Node)
		g.inheritDoubleMounts(origin)
		running := s.keptResources(scope, origin, def)
		for _, name := range running {
			kept[name] = true
		}
		if len(running) > 0 {
			g.setOwner(plan.Node, groupKept)
			g.Interrupted = cmp.Or(g.Interrupted, origin.Interrupted)
		}
		g.inheritFailures(origin, len(running) > 0 || len(origins) == 1)
	}

	if g.Owner != "" {
		g.Granted = slices.DeleteFunc(slices.Clone(def.Resources), func(r config.Resource) bool { return !kept[r.Name] })
		if len(g.Granted) < len(def.Resources) {
			g.advanceLine(lineEdited)
		}
	}
	g.Restart = g.Restart && g.Owner != ""
	return g
}

// contributesOnlyFormerResources reports whether another group def gets only resources that an earlier configuration has
// removed from g. Their stop has to be confirmed, but the overrides and failures of g no longer concern them.
func (g *Group) contributesOnlyFormerResources(def config.Group) bool {
	goesToDef := func(r config.Resource) bool {
		_, found := FindResource(def, g.Spec.Name, r)
		return found
	}
	if g.Spec.Name == def.Name || !slices.ContainsFunc(g.Old, goesToDef) {
		return false
	}
	current := slices.Concat(g.Spec.Resources, g.Definition(g.Owner).Resources)
	return !slices.ContainsFunc(current, goesToDef)
}

// keptResources returns the resources that keep running while passing from the old group origin to the new group def.
// The names are as in def.
func (s *State) keptResources(scope Scope, origin *Group, def config.Group) (names []string) {
	if !s.Node(origin.Owner).Joined {
		return nil
	}
	for _, old := range origin.Definition(origin.Owner).Resources {
		if r, ok := FindResource(def, origin.Spec.Name, old); ok && scope.Groups[origin.Spec.Name].keeps(origin, old.Name) {
			names = append(names, r.Name)
		}
	}
	return names
}

// inheritOverrides gives a new group the overrides of an old group. The new group also prefers the old group's node.
func (g *Group) inheritOverrides(from *Group) {
	if from.Target == TargetStopped {
		g.advanceTarget(stopRequested)
	}
	g.Halted = from.Halted
	g.Restart = from.Restart
	g.Last = cmp.Or(from.Owner, from.Last)
	g.Bans = slices.Clone(from.Bans)
	if slices.Contains(g.Spec.Nodes, from.Moved) {
		g.Moved = from.Moved
		g.TimedMove = from.TimedMove
		g.ForcedMove = from.ForcedMove
	}
}

// inheritBans gives a new group the bans of an old group, so that a merge lets no resource fail over to a banned node.
// The node on which the new group is to run is excepted, because a ban would move the other resources.
func (g *Group) inheritBans(from *Group, node string) {
	for _, ban := range from.Bans {
		if ban.Node != node && ban.Node != g.Moved && !g.Banned(ban.Node) {
			g.Bans = append(g.Bans, ban)
		}
	}
}

// inheritFailures gives a new group the failed starts of the resources that come from an old group. The fail counts,
// which can keep a group off a node, are copied only if withFailCounts is set. A resource that has failed in a separate
// group, such as a file system without the device, may well start in a merged line.
func (g *Group) inheritFailures(from *Group, withFailCounts bool) {
	renamed := func(failures []api.Failure) (taken []api.Failure) {
		for _, f := range failures {
			old, _ := from.Resource(f.Resource)
			if r, ok := FindResource(g.Spec, from.Spec.Name, old); ok {
				f.Resource = r.Name
				taken = append(taken, f)
			}
		}
		return taken
	}
	g.FailedStarts = append(g.FailedStarts, renamed(from.FailedStarts)...)
	if withFailCounts {
		g.Failures = append(g.Failures, renamed(from.Failures)...)
	}
}
