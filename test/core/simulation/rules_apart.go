package simulation

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// areApart reports whether two groups have an anti-affinity, and whether it is mandatory (has no weight).
func areApart(c *config.Cluster, a, b string) (found, hard bool) {
	for _, g := range c.Groups {
		for _, x := range g.Apart {
			forward := g.Name == a && x.Group == b
			backward := g.Name == b && x.Group == a
			if forward || backward {
				found = true
				hard = hard || x.Weight == 0
			}
		}
	}
	return found, hard
}

func mustBeApart(c *config.Cluster, a, b string) bool {
	_, hard := areApart(c, a, b)
	return hard
}

// hasHardAntiAffinity reports whether some group must be apart from this one.
func hasHardAntiAffinity(c *config.Cluster, group string) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool { return mustBeApart(c, group, g.Name) })
}

// I23: groups with a mandatory anti-affinity (`apart`) never share a node.

// checkApart checks a start against the configuration that its node knows. A resource that runs
// without the daemon's knowledge does not count.
func (r *rules) checkApart(o *operation) {
	if !hasHardAntiAffinity(o.n.activeConfig(), o.op.Group) {
		return
	}
	for _, p := range o.n.resources {
		if p.knownPresent() && p.group != o.op.Group && mustBeApart(o.n.activeConfig(), o.op.Group, p.group) {
			r.w.violate("I23", "%s starts %s/%s beside %s", o.n.name, o.op.Group, o.op.Resource.Name, p.key)
			return
		}
	}
}

// checkApartSettled checks that no two groups that must be apart have one owner.
func (w *World) checkApartSettled(s *api.Status) *Violation {
	file := w.activeConfigOf(s)
	for i, a := range s.Groups {
		for _, b := range s.Groups[:i] {
			if a.Owner != "" && a.Owner == b.Owner && mustBeApart(file, a.Name, b.Name) {
				text := fmt.Sprintf("%s and %s are both on %s", b.Name, a.Name, a.Owner)
				return &Violation{Rule: "I23", At: w.now, Text: text}
			}
		}
	}
	return nil
}

func (w *World) activeConfigOf(s *api.Status) *config.Cluster {
	if c, ok := w.ops.configs[s.Digest]; ok {
		return &c
	}
	return &w.file
}

// isDisplaced reports whether the groups listed before this one leave no node for it. It tries every arrangement.
func (w *World) isDisplaced(s *api.Status, group string) bool {
	file := w.activeConfigOf(s)
	if !hasHardAntiAffinity(file, group) {
		return false
	}
	var names []string
	var nodes [][]string
	var fits func(at []string) bool
	fits = func(at []string) bool {
		i := len(at)
		return i == len(names) || slices.ContainsFunc(nodes[i], func(node string) bool {
			for j, other := range at {
				if other == node && mustBeApart(file, names[i], names[j]) {
					return false
				}
			}
			return fits(append(slices.Clip(at), node))
		})
	}
	admits := func(name string, on []string) bool {
		names = append(names, name)
		nodes = append(nodes, on)
		if fits(nil) {
			return true
		}
		names = names[:len(names)-1]
		nodes = nodes[:len(nodes)-1]
		return false
	}
	for _, gs := range s.Groups {
		def, _ := file.Group(gs.Name)
		_, eligible := w.locate(s, &gs, def)
		held := slices.DeleteFunc(slices.Clone(eligible), func(n string) bool { return n != gs.Moved })
		down := !gs.Wanted || !w.prerequisitesRun(&def) || hasReason(&gs, placement.ReasonHalted)
		runs := !down && (admits(gs.Name, held) || admits(gs.Name, eligible))
		if gs.Name == group {
			return !runs && !down
		}
	}
	return false
}
