package haventoml

import (
	"slices"

	"haven/config"
)

// A Change sets or removes one key of a haven.toml, or removes a table.
type Change struct {
	Path  []string
	Value string // as TOML; empty: remove the key
}

// Changes returns what Format would write differently for next than for old, in groups, resources, checks and fence
// devices. failback is the file's auto_failback.
func Changes(old, next *config.Cluster, failback bool) (changes []Change) {
	before := namedTables(old, failback)
	after := namedTables(next, failback)
	for _, t := range after {
		var was settings
		if i := slices.IndexFunc(before, t.isSame); i >= 0 {
			was = before[i].settings
		}
		changes = append(changes, t.changesSince(was)...)
	}
	for _, t := range before {
		if !slices.ContainsFunc(after, t.isSame) {
			changes = append(changes, Change{Path: []string{t.section, t.name}})
		}
	}
	return changes
}

// namedTable is a table such as [resources.NAME], with the keys that Format would write.
type namedTable struct {
	section, name string
	settings      settings
}

func (t namedTable) isSame(other namedTable) bool {
	return t.section == other.section && t.name == other.name
}

func namedTables(c *config.Cluster, failback bool) (all []namedTable) {
	w := writer{failback: failback}
	for _, g := range c.Groups {
		all = append(all, namedTable{"groups", g.Name, w.groupSettings(c, &g)})
		for i, word := range g.ResourceWords() {
			all = append(all, namedTable{"resources", word, resourceSettings(word, &g.Resources[i])})
		}
	}
	plain, everywhere := splitChecks(c)
	for _, s := range everywhere {
		all = append(all, namedTable{"resources", s.Name, everywhereSettings(c, &s)})
	}
	for _, s := range plain {
		all = append(all, namedTable{"checks", s.Name, serviceCheckSettings(&s, config.DefaultCheck)})
	}
	for _, d := range c.Fencing {
		all = append(all, namedTable{"fencing", d.Name, deviceKeys.write(&d)})
	}
	return all
}

func (t namedTable) changesSince(was settings) (changes []Change) {
	for _, s := range t.settings {
		if s.value != was.value(s.key) {
			changes = append(changes, Change{Path: []string{t.section, t.name, s.key}, Value: s.value})
		}
	}
	for _, s := range was {
		if t.settings.value(s.key) == "" {
			changes = append(changes, Change{Path: []string{t.section, t.name, s.key}})
		}
	}
	return changes
}
