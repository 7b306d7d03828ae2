package haventoml

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/config"
	"haven/config/services"
	"haven/internal/tomltext"
)

// A resource with everywhere = true stays in the lines of its groups, but does not move with them. The reader turns it
// into a check that these groups need, and the writer turns that check into a resource again.

// everywhereKeys are the keys that a resource with everywhere = true can have.
var everywhereKeys = []string{"agent", "check", "everywhere"}

// validateEverywhere checks a resource with everywhere = true, which was read from t. It clears the setting of a resource
// that cannot have it, so that no further errors follow from that mistake.
func (t table) validateEverywhere(r *config.Resource) {
	unit := strings.TrimPrefix(r.Agent, "systemd:")
	if len(r.Args) > 0 || config.IsAddressAgent(r.Agent) || strings.Contains(unit, ":") || subjectFix(config.CheckUnit, unit) != "" {
		t.fail(t.at("everywhere"), fmt.Sprintf("resource %q has everywhere = true, but is not a systemd unit", r.Name),
			"remove everywhere, or write a systemd unit for the service")
		r.Everywhere = false
		return
	}
	for _, key := range t.keys() {
		if !slices.Contains(everywhereKeys, key) && slices.Contains(resourceKeys.names(), key) {
			t.fail(t.at(key), fmt.Sprintf("%s has no effect on resource %q, which has everywhere = true", key, r.Name),
				"remove it: the unit's own timeouts apply, and the group leaves a node on which the service fails")
		}
	}
}

// everywhereChecks returns the checks that stand for the resources with everywhere = true, sorted by name.
func everywhereChecks(defined map[string]config.Resource) (all []config.ServiceCheck) {
	for _, name := range slices.Sorted(maps.Keys(defined)) {
		if r := defined[name]; r.Everywhere {
			all = append(all, config.EverywhereCheck(&r))
		}
	}
	return all
}

// needEverywhere makes a group need the services of its line that run on all nodes. The key needs may name such a
// service only to give it a weight, or to make it strict.
func (t table) needEverywhere(g *config.Group) {
	for _, name := range g.Everywhere {
		switch i := slices.IndexFunc(g.Needs, func(n config.Need) bool { return n.Check == name }); {
		case i < 0:
			g.Needs = append(g.Needs, config.Need{Check: name})
		case isImplied(g, g.Needs[i]):
			t.fail(t.at("needs"), fmt.Sprintf("group %q has %q both in its line and in needs", g.Name, name), "remove it from needs")
		}
	}
}

// isImplied reports whether a need follows from the group's line.
func isImplied(g *config.Group, n config.Need) bool {
	return n == config.Need{Check: n.Check} && slices.Contains(g.Everywhere, n.Check)
}

// asWritten returns a copy of a group without the needs that follow from its line.
func asWritten(g *config.Group) *config.Group {
	written := *g
	written.Needs = nil
	for _, n := range g.Needs {
		if !isImplied(g, n) {
			written.Needs = append(written.Needs, n)
		}
	}
	return &written
}

// everywhereSettings returns the keys of the [resources.NAME] for which a check with Everywhere stands.
func everywhereSettings(c *config.Cluster, s *config.ServiceCheck) settings {
	r := s.Resource()
	if slices.ContainsFunc(c.Groups, func(g config.Group) bool { return slices.Contains(g.Everywhere, s.Name) }) {
		return resourceSettings(s.Name, &r)
	}
	return resourceKeys.write(&r) // a table that no line names needs its agent
}

// splitChecks separates the [checks.NAME] of a configuration from the checks that stand for resources.
func splitChecks(c *config.Cluster) (plain, everywhere []config.ServiceCheck) {
	for _, s := range c.Checks {
		if s.Everywhere == "" {
			plain = append(plain, s)
		} else {
			everywhere = append(everywhere, s)
		}
	}
	return plain, everywhere
}

// validateEverywhere checks the resources with everywhere = true against the rest of the configuration.
func (v *validator) validateEverywhere() {
	plain, everywhere := splitChecks(v.cluster)
	byUnit := map[string]string{}
	for _, s := range everywhere {
		r := s.Resource()
		v.validateResourceCheck(&r)
		where := v.at("resources", s.Name, "everywhere")
		if slices.ContainsFunc(plain, func(other config.ServiceCheck) bool { return other.Name == s.Name }) {
			v.fail(where, fmt.Sprintf("resource %q has everywhere = true, and a check has the same name", s.Name),
				fmt.Sprintf("rename [checks.%s], or make it the check of the resource", tomltext.QuoteKey(s.Name)))
		}
		unit := config.UnitWithSuffix(s.Everywhere)
		if other, ok := byUnit[unit]; ok {
			v.fail(where, fmt.Sprintf("resources %q and %q both keep unit %s running", other, s.Name, s.Everywhere),
				"keep one of them: several lines may name the same resource")
		}
		byUnit[unit] = s.Name
		for i := range v.cluster.Groups {
			v.validateEverywhereIn(&v.cluster.Groups[i], &s)
		}
	}
}

func (v *validator) validateEverywhereIn(g *config.Group, s *config.ServiceCheck) {
	if r := services.ResourceForUnit(g, s.Everywhere); r != nil {
		v.fail(v.at("resources", s.Name, "everywhere"),
			fmt.Sprintf("resource %q keeps unit %s running on every node, but group %q stops it where the group does not run",
				s.Name, s.Everywhere, g.Name),
			fmt.Sprintf("replace %s by %s in the line of group %q, or remove everywhere", g.WordOf(r), s.Name, g.Name))
	}
	isNeeded := slices.ContainsFunc(g.Needs, func(n config.Need) bool { return n.Check == s.Name })
	if isNeeded && !slices.Contains(g.Everywhere, s.Name) {
		v.fail(v.at("groups", g.Name, "needs"), fmt.Sprintf("group %q needs %q, which is a resource and not a check", g.Name, s.Name),
			fmt.Sprintf("put %s into the group's line instead", s.Name))
	}
}
