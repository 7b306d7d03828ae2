package keepalived

import (
	"slices"
	"strings"

	"haven/config"
	"haven/config/haventoml"
)

// tracks returns what the group's instances track on a node, each test once.
func (g *group) tracks(node string) []track {
	var all []track
	var seen []*tracker
	for _, i := range g.instancesOn(node) {
		for _, t := range i.tracks {
			if slices.Contains(seen, t.tracker) || slices.Contains(g.resourceTrackers, t.tracker) {
				continue
			}
			seen = append(seen, t.tracker)
			at := slices.IndexFunc(all, func(other track) bool { return checkKey(other.check) == checkKey(t.check) })
			switch {
			case at < 0:
				all = append(all, t)
			case t.weight == 0 || all[at].weight == 0:
				all[at].weight = 0
			default:
				all[at].weight += t.weight
				all[at].bonus += t.bonus
			}
		}
	}
	return all
}

// checkKey returns a text that is equal for checks which differ only in their names.
func checkKey(s config.ServiceCheck) string {
	s.Name = "x"
	return haventoml.FormatFragment(&config.Cluster{Checks: []config.ServiceCheck{s}})
}

// convertTracks converts what the nodes track to checks. What differs between nodes becomes a check for each.
// Without a weight, keepalived has the addresses nowhere if a check fails everywhere: such a need is strict.
func (r *reader) convertTracks(nodes []candidate, plain bool) []config.Need {
	var found []track
	for _, n := range nodes {
		for _, t := range n.tracks {
			at := slices.IndexFunc(found, func(other track) bool {
				other.check.Nodes = nil
				return other.weight == t.weight && checkKey(other.check) == checkKey(t.check)
			})
			if at < 0 {
				at = len(found)
				found = append(found, t)
			}
			found[at].check.Nodes = append(found[at].check.Nodes, n.node)
		}
	}
	var needs []config.Need
	for _, t := range found {
		if len(t.check.Nodes) == len(nodes) {
			t.check.Nodes = nil
		}
		need := config.Need{Check: r.addCheck(t.check), Strict: t.weight == 0}
		if !plain {
			need.Weight = min(t.weight, config.MaxNeedWeight)
		}
		needs = append(needs, need)
	}
	return needs
}

// addCheck adds a check to the cluster, unless an equal one is there, and returns its name.
func (r *reader) addCheck(s config.ServiceCheck) string {
	for _, other := range r.checks {
		if checkKey(other) == checkKey(s) {
			return other.Name
		}
	}

	base := strings.Join(append([]string{s.Name}, s.Nodes...), "-")
	s.Name = config.UniqueName(config.SanitizeName(base), func(name string) bool {
		return slices.ContainsFunc(r.checks, func(other config.ServiceCheck) bool {
			return strings.EqualFold(other.Name, name)
		})
	})
	r.checks = append(r.checks, s)
	return s.Name
}

// trackCarriers makes a group depend on the carrier of its interfaces. Without a carrier keepalived
// releases everything, whereas an isolated Haven node continues without its peer. It would keep its
// services and its addresses on other links, and get the group back when the link returns. harmless
// means that the group has no services and would fail back anyway.
func (r *reader) trackCarriers(g *group, nodes []candidate, harmless bool) {
	for n, c := range nodes {
		var all, tracked []string
		for _, i := range g.instancesOn(c.node) {
			all = append(all, i.interfaces()...)
			for _, nic := range i.interfaces() {
				exempt := i.dontTrackPrimary && nic == i.nic
				if nic != "" && !exempt {
					tracked = append(tracked, nic)
				}
			}
		}
		if harmless && len(slices.Compact(all)) == 1 {
			continue
		}
		for _, nic := range tracked {
			t := r.newTrack(carrierTracker(nic), c.instance, c.place, 0, false)
			equivalent := func(other track) bool { return other.weight == 0 && checkKey(other.check) == checkKey(t.check) }
			if !slices.ContainsFunc(nodes[n].tracks, equivalent) {
				nodes[n].tracks = append(nodes[n].tracks, t)
			}
		}
	}
}
