package cli

import (
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/phrase"
)

// GroupsOn returns the groups that a node runs, or ran when it was last heard.
func GroupsOn(s api.Status, node string) []string {
	var names []string
	for _, g := range s.Groups {
		if g.Owner == node && g.State != api.GroupStopped && g.State != api.GroupWaiting {
			names = append(names, g.Name)
		}
	}
	return names
}

// ArmedWatchdogs describes each node that has an armed watchdog, as "n1 (5s)" or "n1 (softdog, 5s)".
func ArmedWatchdogs(nodes []api.NodeStatus) (armed []string) {
	for _, n := range nodes {
		if n.Watchdog == 0 {
			continue
		}
		detail := phrase.Duration(time.Duration(n.Watchdog) * time.Millisecond)
		if n.Softdog {
			detail = "softdog, " + detail
		}
		armed = append(armed, n.Name+" ("+detail+")")
	}
	return armed
}

// FindGroup resolves GROUP, GROUP/RESOURCE, or the name of a RESOURCE that only one group has. Groups from a
// haresources file are named after addresses, so their names may contain slashes.
func FindGroup(s api.Status, word string) (group api.GroupStatus, resource string, err error) {
	if g, ok := s.FindGroup(word); ok {
		return g, "", nil
	}

	for i := range word {
		if word[i] != '/' {
			continue
		}
		g, ok := s.FindGroup(word[:i])
		if !ok {
			continue
		}
		for _, r := range g.Resources {
			if r.Name == word[i+1:] {
				return g, r.Name, nil
			}
		}
	}
	if holders := groupsWithResource(s, word); len(holders) == 1 {
		return holders[0], word, nil
	}
	if clone, ok := FindClone(s, word); ok {
		return group, "", clone.notAGroup()
	}
	return group, "", unknownGroupError(s, word)
}

// IsNamedAfterMember reports whether a group has only the name of one of its resources, as when commands of crmsh or
// pcs have formed the group. In a command that name then stands for the resource.
func IsNamedAfterMember(g api.GroupStatus) bool {
	isNamesake := func(r api.ResourceStatus) bool { return r.Name == g.Name }
	isUnnamed := func(r api.ResourceStatus) bool { return r.Name == r.Agent || agents.IsAddress(r.Name) }
	return slices.ContainsFunc(g.Resources, isNamesake) && !slices.ContainsFunc(g.Resources, isUnnamed)
}

// NamedBy returns the groups and resources that words name, as FindGroup resolves them. It ignores other words.
func NamedBy(s api.Status, words ...string) (named bystander.Named) {
	for _, word := range words {
		switch g, resource, err := FindGroup(s, word); {
		case err != nil:
		case resource != "":
			named.Resources = append(named.Resources, bystander.ID(g.Name, resource))
		case IsNamedAfterMember(g):
			named.Resources = append(named.Resources, bystander.ID(g.Name, g.Name))
		default:
			named.Groups = append(named.Groups, g.Name)
		}
	}
	return named
}

func groupsWithResource(s api.Status, name string) (holders []api.GroupStatus) {
	for _, g := range s.Groups {
		if slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Name == name }) {
			holders = append(holders, g)
		}
	}
	return holders
}

func unknownGroupError(s api.Status, word string) error {
	var names, holders []string
	for _, g := range groupsWithResource(s, word) {
		holders = append(holders, g.Name+"/"+word)
	}
	for _, g := range s.Groups {
		names = append(names, g.Name)
		if strings.HasPrefix(word, g.Name+"/") {
			members := make([]string, len(g.Resources))
			for i, r := range g.Resources {
				members[i] = r.Name
			}
			return Errorf(api.CodeNoSuch, "group %s has no resource %s: it has %s",
				g.Name, word[len(g.Name)+1:], strings.Join(members, ", "))
		}
	}

	_, isNode := s.FindNode(word)
	switch {
	case isNode:
		return Errorf(api.CodeNoSuch, "there is no group %s: that is the name of a node; see haven node list %[1]s", word)
	case len(holders) > 0:
		return Errorf(api.CodeNoSuch, "several groups have a resource %s: choose from %s", word, strings.Join(holders, ", "))
	case len(names) == 0:
		return Errorf(api.CodeNoSuch, "there is no group %s: the cluster has no groups yet", word)
	}
	return Errorf(api.CodeNoSuch, "there is no group %s: choose from %s", word, strings.Join(names, ", "))
}

// CheckNode returns an error that lists the nodes if none has that name.
func CheckNode(s api.Status, name string) error {
	var names []string
	for _, n := range s.Nodes {
		if n.Name == name {
			return nil
		}
		names = append(names, n.Name)
	}
	return Errorf(api.CodeNoSuch, "there is no node %s: choose from %s", name, strings.Join(names, ", "))
}

// FilterGroups restricts the report to the named groups, if any. A clone stands for the groups that have it.
func FilterGroups(r control.Report, words []string) (control.Report, error) {
	var groups []string
	for _, word := range words {
		g, _, err := FindGroup(r.Status, word)
		if clone, isClone := FindClone(r.Status, word); isClone && err != nil {
			groups = append(groups, clone.Groups(r.Status)...)
			continue
		}
		if err != nil {
			return r, err
		}
		groups = append(groups, g.Name)
	}
	if len(groups) == 0 {
		return r, nil
	}
	return r.About(groups), nil
}
