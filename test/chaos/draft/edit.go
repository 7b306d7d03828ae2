package draft

import (
	"slices"
	"strings"

	"haven/config"
)

// An edit of a group that the file does not have changes nothing, since another operator may just have removed it.

// Add gives a group a line that prefers that node, unless the file has the group.
func (f *File) Add(g Group, node string) {
	if !f.Has(g) {
		f.Lines = append(f.Lines, Line{Name: g.Name(), Node: node, Resources: f.Options[g].Resources})
	}
}

// Remove deletes the line that is named after a group.
func (f *File) Remove(g Group) {
	f.Lines = slices.DeleteFunc(f.Lines, func(l Line) bool { return l.Group() == g })
}

// Toggle removes a group if the file has it, and otherwise adds it.
func (f *File) Toggle(g Group, node string) {
	if f.Has(g) {
		f.Remove(g)
	} else {
		f.Add(g, node)
	}
}

// OtherName returns the name that a line gets when it is renamed.
func OtherName(name string) string {
	if first, renamed := strings.CutSuffix(name, "-renamed"); renamed {
		return first
	}
	return name + "-renamed"
}

// Rename gives the line of a group its other name.
func (f *File) Rename(g Group) {
	if line := f.LineOf(g); line != nil {
		line.Name = OtherName(line.Name)
	}
}

// Partner returns the other one of the first two groups.
func (g Group) Partner() Group { return 3 - g }

// IsMerged reports whether the first two groups are in one line.
func (f *File) IsMerged() bool { return f.NameOf(1) == f.NameOf(2) }

// MergeOrSplit gives each of the first two groups a line of its own if they share one. Otherwise they get one line,
// which begins with leader and has the name of namesake. The file must have both.
func (f *File) MergeOrSplit(leader, namesake Group) {
	if f.IsMerged() {
		line := f.LineOf(leader)
		leaving := line.Group().Partner()
		added := Line{Name: leaving.Name(), Node: line.Node, Resources: f.ResourcesOf(leaving)}
		line.Resources = f.ResourcesOf(line.Group())
		f.Lines = append(f.Lines, added)
		return
	}
	resources := append(f.ResourcesOf(leader), f.ResourcesOf(leader.Partner())...)
	f.Remove(namesake.Partner())
	f.LineOf(namesake).Resources = resources
}

// ToggleResource takes a resource out of its group if it is there. Otherwise it inserts the resource at that position
// among those of the group, from 0, or else after the last one.
func (f *File) ToggleResource(resource string, position int) {
	g := GroupOf(resource)
	line := f.LineOf(g)
	if line == nil {
		return
	}
	if i := slices.Index(line.Resources, resource); i >= 0 {
		line.Resources = slices.Delete(slices.Clone(line.Resources), i, i+1)
		return
	}
	own := f.ResourcesOf(g)
	at := slices.Index(line.Resources, own[0]) + min(position, len(own))
	line.Resources = slices.Insert(slices.Clone(line.Resources), at, resource)
}

// Swap lets two resources of a group change places, if the file has both.
func (f *File) Swap(a, b string) {
	line := f.LineOf(GroupOf(a))
	if line == nil {
		return
	}
	i, j := slices.Index(line.Resources, a), slices.Index(line.Resources, b)
	if i >= 0 && j >= 0 {
		line.Resources = slices.Clone(line.Resources)
		line.Resources[i], line.Resources[j] = b, a
	}
}

// Avoid gives the lines that prefer a node to another one, if there is one.
func (f *File) Avoid(node string) {
	others := slices.DeleteFunc(f.EligibleNodes(), func(n string) bool { return n == node })
	for i, line := range f.Lines {
		if line.Node == node && len(others) > 0 {
			f.Lines[i].Node = others[0]
		}
	}
}

// RemoveNode takes a node out of the file.
func (f *File) RemoveNode(node string) {
	f.Avoid(node)
	f.Nodes = slices.DeleteFunc(f.Nodes, func(n config.Node) bool { return n.Name == node })
}

// ValidResources returns the resources that must keep running when the lines change. A new line stays on the node of
// the old one of the same name, or else on that of its first resource. A resource on that node is valid if all before
// it are, in its old line and in its new one.
func ValidResources(before, after []Line, nodeOf func(resource string) string) (valid []string) {
	needs := map[string][]string{}
	oldLine := map[string]string{}
	for _, line := range before {
		for i, r := range line.Resources {
			needs[r] = slices.Clone(line.Resources[:i])
			oldLine[r] = line.Name
		}
	}
	var candidates []string
	for _, line := range after {
		decisive := max(slices.IndexFunc(line.Resources, func(r string) bool { return oldLine[r] == line.Name }), 0)
		for i, r := range line.Resources {
			if earlier, ran := needs[r]; ran && nodeOf(r) == nodeOf(line.Resources[decisive]) {
				needs[r] = append(earlier, line.Resources[:i]...)
				candidates = append(candidates, r)
			}
		}
	}

	isMissing := func(r string) bool { return !slices.Contains(valid, r) }
	for range candidates { // resources that change places need each other, and never become valid
		for _, r := range candidates {
			if isMissing(r) && !slices.ContainsFunc(needs[r], isMissing) {
				valid = append(valid, r)
			}
		}
	}
	return valid
}
