package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// A running group gets a changed line without leaving its owner. That takes the three steps of a
// move, but only for the resources that the change touches. The log gets a trim, which takes them
// from the owner. The owner stops them under their old definition, and reports that. Then the log
// gets an amendment, which grants the new line. The owner may start nothing of that line before.

// unchanged returns the names of the resources that keep running when the line old becomes next:
// all that come before the first change. An address that is added is no change, nor is another order
// of neighbouring addresses. One that is removed is a change for the later resources, which may be
// bound to it, but not for its neighbours.
func unchanged(old, next []config.Resource) map[string]bool {
	keep := map[string]bool{}
	for i, j := 0, 0; ; i, j = i+1, j+1 {
		addresses := map[string]config.Resource{}
		for ; j < len(next) && next[j].Address; j++ {
			addresses[next[j].Name] = next[j]
		}
		complete := true
		for ; i < len(old) && old[i].Address; i++ {
			if sameResource(old[i], addresses[old[i].Name]) {
				keep[old[i].Name] = true
			} else {
				complete = false
			}
		}
		if !complete || i == len(old) || j == len(next) || !sameResource(old[i], next[j]) || !sameRoute(old[:i+1], next[:j+1]) {
			return keep
		}
		keep[old[i].Name] = true
	}
}

// sameRoute reports whether the last resource of both lines is no route, or the same one. A route
// takes its source from the addresses before it.
func sameRoute(a, b []config.Resource) bool {
	last := &a[len(a)-1]
	if !last.IsRoute() {
		return true
	}
	x, _ := last.Route(a[:len(a)-1])
	y, _ := last.Route(b[:len(b)-1])
	return x == y
}

// lineChange is what a new line does to the resources on the owner.
type lineChange struct {
	stops  []config.Resource // in the order of the old line
	starts []config.Resource
	keeps  []config.Resource
}

// change compares the granted line with the one in force. The log's entries and the dry run both come
// from it. What an earlier trim has taken is not kept, even if the line has it again.
func (g *groupState) change() (ch lineChange) {
	keep := unchanged(g.Granted, g.Group.Resources)
	for _, name := range g.Trimmed {
		delete(keep, name)
	}
	for _, r := range g.Granted {
		if !keep[r.Name] {
			ch.stops = append(ch.stops, r)
		}
	}
	for _, r := range g.Group.Resources {
		if keep[r.Name] {
			ch.keeps = append(ch.keeps, r)
		} else {
			ch.starts = append(ch.starts, r)
		}
	}
	return ch
}

// disturbs reports whether the change restarts what comes after the end of the line, as the group's dependents do.
func (ch lineChange) disturbs() bool {
	return len(ch.stops) > 0 || slices.ContainsFunc(ch.starts, func(r config.Resource) bool { return !r.Address })
}

func namesOf(resources []config.Resource) (names []string) {
	for _, r := range resources {
		names = append(names, r.Name)
	}
	return names
}

// NewAddresses returns, by group, the addresses that a running group is about to get and that no grant has yet. Whoever
// answers for one is outside the cluster. An inspection reports that as a lack, so the group keeps its old line.
func (c *Core) NewAddresses() (all map[string][]config.Resource) {
	if !c.replica.log.hasState() {
		return nil
	}
	s := c.replica.log.state
	var granted map[netip.Addr]bool
	for name, g := range s.Groups {
		if !g.redefined() {
			continue
		}
		if all == nil {
			all, granted = map[string][]config.Resource{}, s.grantedAddresses()
		}
		for _, r := range g.Group.Resources {
			if a, ok := r.ServiceAddress(); ok && !granted[a] {
				all[name] = append(all[name], r)
			}
		}
	}
	return all
}

// grantedAddresses returns the addresses that some node may have.
func (s *state) grantedAddresses() map[netip.Addr]bool {
	granted := map[netip.Addr]bool{}
	for _, g := range s.Groups {
		for _, r := range slices.Concat(g.Granted, g.Old) {
			if a, ok := r.ServiceAddress(); ok {
				granted[a] = true
			}
		}
	}
	return granted
}

// changesInPlace reports whether the owner can keep a part of the group running under the new line.
// An owner that is away is not asked to stop either: the group fails over, or waits for it.
func (c *coordinator) changesInPlace(g *groupState) bool {
	if !g.redefined() || g.Restart || len(g.change().keeps) == 0 {
		return false
	}
	if res, ok := g.Group.Database(); ok && !slices.Contains(namesOf(g.change().keeps), res.Name) {
		return false // a database starts only after an election
	}
	stopped := *g
	stopped.Last, stopped.Owner = g.Owner, ""
	return c.presenceOf(g.Owner) != present || c.placer.unfit(&stopped, g.Owner).Code == ""
}

// decideLine takes the next step towards the new line of a group that stays on its owner.
func (c *coordinator) decideLine(name string, g *groupState, p placement.Decision) {
	if !c.changesInPlace(g) || c.presenceOf(g.Owner) != present || c.placer.keepsOldDefinition(name, g) != "" || c.placer.awaitsInspection(name, g.Owner) {
		return
	}
	ch := g.change()
	if !g.TrimmedForLine {
		if ch.disturbs() && c.stopsDependents(g, p) {
			return
		}
		r := record{Kind: recordTrim, Group: name, Node: g.Owner, Prev: g.Index, Config: c.log.state.ConfigIndex}
		if len(ch.stops) > 0 {
			r.Why = fmt.Sprintf("%s has a new line: %s stops %s", name, g.Owner, phrase.And(namesOf(ch.stops)))
		}
		c.proposeOnce(aboutGroup(name), r)
		return
	}
	if !c.hasTrimmed(g) {
		return
	}
	clear, uncontested := c.nowhereElse(name, g, g.Owner, c.requiredInPlace(g))
	if !clear {
		return
	}
	why := fmt.Sprintf("%s has its new line on %s", name, g.Owner)
	if len(ch.starts) > 0 {
		why += ", which starts " + phrase.And(namesOf(ch.starts))
	}
	c.proposeOnce(aboutGroup(name), record{Kind: recordAmend, Group: name, Node: g.Owner, Prev: g.Index, Uncontested: uncontested, Why: why})
}

// hasTrimmed reports whether the owner is known to run nothing that the line in force does not keep.
func (c *coordinator) hasTrimmed(g *groupState) bool {
	if !g.TrimmedForLine || c.presenceOf(g.Owner) != present {
		return false
	}
	r := c.peers[g.Owner].report[g.Group.Name]
	return r.Trimmed && r.Index >= g.Index
}

// requiredInPlace returns what must hold of a silent node before the owner gets a new line. The grant has
// shown already that the group does not run there, and no node starts anything without one. So silence is
// enough, unless that proof is missing, is for a weaker condition, or does not cover new storage.
func (c *coordinator) requiredInPlace(g *groupState) config.Requires {
	if g.Unproven || stricter(g.Requires, g.Group.Requires) != g.Requires || hasStorage(config.Group{Resources: g.change().starts}) {
		return c.required(g)
	}
	return config.RequiresNothing
}

// stricter returns the condition that makes other nodes wait longer.
func stricter(a, b config.Requires) config.Requires {
	if a == config.RequiresFencing || b == config.RequiresNothing {
		return a
	}
	return b
}

// trim applies recordTrim. It is void for another line than the one that the nodes have inspected.
func (s *state) trim(index uint64, g *groupState, r *record) bool {
	if g == nil || g.Index != r.Prev || s.ConfigIndex != r.Config || g.Restart {
		return false
	}
	g.Index, g.Trimmed, g.TrimmedForLine, g.HandedOver = index, namesOf(g.change().stops), true, false
	return true
}

// amend applies recordAmend. The group runs on, and its owner may be cut off before it learns of this entry.
// So the entry makes no takeover easier: requires is not lowered, and deferWithAddress stays in force.
func (s *state) amend(index uint64, g *groupState, r *record) bool {
	if g == nil || g.Index != r.Prev || !g.TrimmedForLine || g.Restart || len(g.Blocks) > 0 {
		return false
	}
	ch := g.change()
	added := slices.DeleteFunc(ch.starts, func(r config.Resource) bool { return !r.Address })
	earlier := slices.DeleteFunc(ch.keeps, func(r config.Resource) bool { return !slices.Contains(g.Added, r.Name) })
	g.grantLine(index, r.Node, stricter(g.Requires, g.Group.Requires), r.Uncontested)
	g.Added = namesOf(append(earlier, added...))
	if r.Uncontested {
		s.endFormerHolders(g)
	}
	return true
}

// markLine notes which resources the log has trimmed or added on this node.
func (lg *localGroup) markLine(g *groupState, node string) {
	granted := g.Owner == node && len(g.Trimmed)+len(g.Added) > 0 && sameResources(lg.def.Resources, g.Granted)
	for _, lr := range lg.resources {
		lr.trimmed = granted && slices.Contains(g.Trimmed, lr.def.Name)
		lr.added = granted && slices.Contains(g.Added, lr.def.Name)
	}
}

// arriving reports whether the resource is an address that a new line has added, and that has not run yet.
// The later resources were started without it, so they go on while it starts. So they do after an adoption.
func (lr *localResource) arriving() bool { return lr.added && !lr.ran || lr.adopted }

// gone reports whether the resource is stopped, and none of its monitors is under way.
func (lr *localResource) gone() bool { return lr.state == ResourceStopped && lr.monitor == 0 }

// trimDone is GroupReport.Trimmed.
func (lg *localGroup) trimDone(g *groupState, node string) bool {
	return g.Owner == node && g.TrimmedForLine && sameResources(lg.def.Resources, g.Granted) &&
		!slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.trimmed && !lr.gone() })
}

// takeLine replaces the definition, and reports whether it could: all that the new line does not keep
// must have stopped. Resources that are new to this node are probed next.
func (lg *localGroup) takeLine(def config.Group) bool {
	keep, before := unchanged(lg.def.Resources, def.Resources), map[string]*localResource{}
	for _, lr := range slices.Backward(lg.resources) {
		if (!keep[lr.def.Name] || lr.ambiguous) && !lr.gone() {
			return false
		}
		before[lr.def.Name] = lr
	}
	lg.def, lg.resources = def, nil
	for _, r := range def.Resources {
		lr := &localResource{def: r, state: ResourceUnknown}
		if old := before[r.Name]; keep[r.Name] {
			lr = old
			lr.ambiguous = false
		} else if old != nil && sameResource(old.def, r) {
			lr.state = ResourceStopped
		}
		lr.define(r)
		lg.resources = append(lg.resources, lr)
	}
	return true
}
