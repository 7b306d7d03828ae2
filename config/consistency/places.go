package consistency

import (
	"slices"

	"haven/config"
	"haven/problem"
)

// Places locates the resources of a configuration in its files. It reads the line of each group only once, because a
// line can have thousands of resources, and each of them a problem. It is not safe for concurrent use.
type Places struct {
	cluster config.Indexed
	at      config.Locate
	groups  map[string]map[string]resourceText // by group and resource; only the groups that have been asked for
}

// resourceText is how a resource is written.
type resourceText struct {
	word string // in its group's line
	line int    // of its definition
}

// NewPlaces returns the places of a configuration.
func NewPlaces(c config.Indexed, at config.Locate) Places {
	return Places{cluster: c, at: at, groups: map[string]map[string]resourceText{}}
}

// Resource returns the place of a group's resource: its [resources.NAME], or its word in the group's line.
func (p Places) Resource(group, resource string) problem.Place {
	if p.groups[group] == nil {
		g, _ := p.cluster.Group(group)
		p.groups[group] = resourceTexts(&g)
	}
	text := p.groups[group][resource]
	if table := p.at("resources", resource); table.Line > 0 && table.Line == text.line {
		return table
	}
	return p.at("groups", group, "line").On(text.word)
}

func resourceTexts(g *config.Group) map[string]resourceText {
	texts := map[string]resourceText{}
	words := g.ResourceWords()
	for i, r := range slices.Backward(g.Resources) {
		text := resourceText{line: r.Line}
		if i < len(words) {
			text.word = words[i]
		}
		texts[r.Name] = text
	}
	return texts
}
