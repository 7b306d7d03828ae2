package agents

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"haven/config"
)

// sharedResources finds resources that appear in two groups. If both groups are on one node, stopping
// one also stops the other's resource.
func (reg *Registry) sharedResources(c *config.Cluster) []Problem {
	type owner struct {
		group *config.Group
		r     *config.Resource
		file  string // path of the script or unit; its name if it is not installed
	}
	var owners []owner
	var problems []Problem
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			x := owner{g, &g.Resources[ri], reg.file(g.Resources[ri].Agent)}
			earlier := owners
			owners = append(owners, x)
			if x.file == "" && !x.r.Exclusive {
				continue
			}
			i := slices.IndexFunc(earlier, func(o owner) bool {
				together := o.group != g && slices.ContainsFunc(o.group.Nodes, func(n string) bool { return slices.Contains(g.Nodes, n) })
				same := o.r.Agent == x.r.Agent || x.file != "" && o.file == x.file
				return together && (same && slices.Equal(o.r.Args, x.r.Args) && maps.Equal(o.r.Params, x.r.Params) ||
					slices.ContainsFunc(x.r.Claims, func(claim string) bool { return slices.Contains(o.r.Claims, claim) }))
			})
			if i < 0 {
				continue
			}
			p := Problem{Group: g.Name, Resource: x.r.Name, Line: x.r.Line, Warning: true}
			p.Text = fmt.Sprintf("it is in group %s too: if both groups are on one node, stopping one also stops it for the other; "+
				"let both groups need a check of it instead ([checks.NAME] with unit and everywhere = true)", owners[i].group.Name)
			if x.r.Exclusive {
				p.Warning = reg.o.Lenient || reg.o.Witness
				p.Text = fmt.Sprintf("it is the same storage as %s/%s: put it and everything that uses it in one group", owners[i].group.Name, owners[i].r.Name)
			}
			problems = append(problems, p)
		}
	}
	return problems
}

// file returns an identity that all names of one script or unit share. It is empty for
// native agents and MailTo, whose resources are independent of each other.
func (reg *Registry) file(name string) string {
	f, err := reg.Find(name)
	switch {
	case err != nil:
		return name
	case f.Kind == Native || filepath.Base(f.Path) == "MailTo":
		return ""
	}
	if path, err := filepath.EvalSymlinks(f.Path); err == nil {
		return path
	}
	return name
}
