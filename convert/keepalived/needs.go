package keepalived

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"haven/config"
)

// tracks returns what the group's instances track on a node, each test once.
func (g *group) tracks(node string) []track {
	var all []track
	var seen []*tracker
	var interfaces []string // of the virtual IPs
	for _, i := range g.instancesOn(node) {
		interfaces = append(interfaces, i.interfaces()...)
	}
	// Haven follows a group's only interface without a check. With several interfaces, a node that loses the link of
	// its heartbeats would keep the virtual IPs on the other interfaces, while its peer takes the addresses over.
	interfaces = slices.Compact(interfaces)
	for _, i := range g.instancesOn(node) {
		for _, t := range i.tracks {
			ownLink := t.keyword == "track_interface" && slices.Equal(interfaces, []string{t.Name})
			if ownLink || slices.Contains(seen, t.tracker) {
				continue
			}
			seen = append(seen, t.tracker)
			at := slices.IndexFunc(all, func(other track) bool { return sameCheck(other.check, t.check) })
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

// sameCheck reports whether two checks differ at most in their names.
func sameCheck(a, b config.ServiceCheck) bool {
	a.Name = b.Name
	return reflect.DeepEqual(a, b)
}

// convertTracks converts what the nodes track to checks. What differs between nodes becomes a check for each.
// Without a weight, keepalived has the addresses nowhere if a check fails everywhere: such a need is strict.
func (r *reader) convertTracks(nodes []candidate, plain bool) []config.Need {
	var found []track
	for _, n := range nodes {
		for _, t := range n.tracks {
			at := slices.IndexFunc(found, func(other track) bool {
				other.check.Nodes = nil
				return other.weight == t.weight && sameCheck(other.check, t.check)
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

// addCheck adds a check to the cluster, unless an equal check exists, and returns its name.
func (r *reader) addCheck(s config.ServiceCheck) string {
	base := strings.Join(append([]string{s.Name}, s.Nodes...), "-")
	s.Name = ""
	definition, _ := json.Marshal(s) // a configuration is plain data
	if name, exists := r.checkByDefinition[string(definition)]; exists {
		return name
	}

	s.Name = r.checkNames.Take(config.SanitizeName(base))
	r.checkByDefinition[string(definition)] = s.Name
	r.checks = append(r.checks, s)
	return s.Name
}
