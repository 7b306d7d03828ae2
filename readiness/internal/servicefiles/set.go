// Package servicefiles finds the files that must be the same on all nodes of a group, compares them, and replaces them
// with those of another node. No decision to start or stop a group reads any of this.
//
// A group's files are the files that the group lists, and those that its services use. [Set.Select] finds the latter;
// docs/internals/rehearsal.md has the rules.
package servicefiles

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/config"
	"haven/config/services"
)

// maxEntries limits the files and directories of a set, because their metadata is read every few seconds.
const maxEntries = 5000

// leftovers matches the names that editors, package managers and an interrupted copy leave behind.
var leftovers = []string{
	"*~", "#*#", ".#*", ".*.sw?", "*.bak", "*.dpkg-*", "*.ucf-*", "*.rpmnew", "*.rpmsave", "*.rpmorig", ".git", ".haven-*",
}

// Set says which files belong to a group. Its exported fields depend on the configuration alone, and so are the same on
// all nodes.
type Set struct {
	Listed   []string // the paths in the group's key files
	Defaults []string // the paths that follow from the definitions of its resources
	// Local has the patterns of what is specific to a node. A pattern without a slash matches a name in any directory.
	Local []string
	// Storage has the mount points of all groups. Their files move with a group, and are absent on its standbys.
	Storage []string

	Services  []Service `json:",omitempty"` // those whose files are found by Select
	Nodes     []string  `json:",omitempty"` // on which the services may run
	NodeWords []string  `json:",omitempty"` // their names and addresses

	// With sets these.
	used      Selection
	self      string
	nodeWords *regexp.Regexp
}

// With returns the set together with what its services use, for the node self. The selection may come from another node,
// so With drops the paths that Select never returns, such as /etc/shadow.
func (s Set) With(used Selection, self string) Set {
	if len(s.Services) == 0 {
		return s
	}
	used.Compared = slices.DeleteFunc(slices.Clone(used.Compared), func(name string) bool {
		where := placeOf(name)
		return where == placeNode || where == placePackages || path.Dir(name) == "/"
	})
	used.Required = slices.DeleteFunc(slices.Clone(used.Required), func(name string) bool { return !MayBeCompared(name) })
	s.used = used
	s.self = self
	s.nodeWords = wordPattern(used.NodeWords)
	return s
}

// Of returns the sets of the groups of c, by name. It leaves out the groups without files.
func Of(c *config.Cluster) map[string]Set {
	sets := map[string]Set{}
	storage := MountPoints(c)
	for i := range c.Groups {
		if s := ofGroup(c, &c.Groups[i], storage); len(s.Paths()) > 0 || len(s.Services) > 0 {
			sets[c.Groups[i].Name] = s
		}
	}
	return sets
}

func ofGroup(c *config.Cluster, g *config.Group, storage []string) Set {
	s := Set{Storage: storage}
	if !slices.Contains(g.Files, config.NoDefaultFiles) {
		s.addResources(g.Name, g.Resources)
		for _, name := range g.Everywhere {
			check, _ := c.ServiceCheck(name)
			s.addResources(g.Name, []config.Resource{check.Resource()})
		}
	}
	for _, n := range c.Nodes {
		if len(s.Services) > 0 && slices.Contains(g.Nodes, n.Name) {
			s.Nodes = append(s.Nodes, n.Name)
			s.NodeWords = append(s.NodeWords, n.Name, shortName(n.Name), strings.ToUpper(shortName(n.Name)))
			s.NodeWords = append(s.NodeWords, n.Addresses...)
		}
	}
	for _, entry := range g.Files {
		if pattern, excludes := strings.CutPrefix(entry, "!"); !excludes {
			s.Listed = append(s.Listed, entry)
		} else if entry != config.NoDefaultFiles {
			s.Local = append(s.Local, pattern)
		}
	}
	return s
}

func (s *Set) addResources(group string, resources []config.Resource) {
	for i := range resources {
		r := &resources[i]
		s.Defaults = append(s.Defaults, services.FilesOf(r)...)
		if service, ok := serviceOf(group, r); ok {
			service.HasStorage = slices.ContainsFunc(resources[:i], func(r config.Resource) bool { return r.MountPoint() != "" })
			s.Services = append(s.Services, service)
			s.Defaults = append(s.Defaults, service.localUnitFiles()...)
		}
		if r.MountPoint() == "" {
			continue
		}
		// The source of a bind mount has the group's data under another name.
		for _, word := range slices.Concat(r.Args, slices.Sorted(maps.Values(r.Params))) {
			if source := path.Clean(word); MayBeCompared(source) && source != r.MountPoint() {
				s.Local = append(s.Local, source)
			}
		}
	}
}

// MountPoints returns the directories on which the groups of c mount their storage.
func MountPoints(c *config.Cluster) (dirs []string) {
	for _, g := range c.Groups {
		for i := range g.Resources {
			if dir := g.Resources[i].MountPoint(); dir != "" {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// Paths returns the files and directories of the set, sorted. They need not exist.
func (s Set) Paths() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Listed, s.Defaults, s.used.Compared))))
}

// roots returns the Paths that are compared. A default path is left out if that path or any directory above it is
// excluded.
func (s Set) roots() []string {
	return slices.DeleteFunc(s.Paths(), func(name string) bool {
		if slices.Contains(s.Listed, name) {
			return s.isOnStorage(name)
		}
		return s.isOnStorage(name) || matchesLineage(s.Local, name)
	})
}

// Absent returns the listed paths that are compared, and in neither manifest. A default may well be absent.
func (s Set) Absent(here, there Manifest) []string {
	return slices.DeleteFunc(slices.Clone(s.Listed), func(name string) bool {
		return s.isOnStorage(name) || here[name].Kind != Missing || there[name].Kind != Missing
	})
}

// excludes reports whether a path is left out of its directory.
func (s Set) excludes(name string) bool {
	if matches(s.Local, name) || matches(leftovers, name) || s.isOnStorage(name) || !utf8.ValidString(name) {
		return true
	}
	if len(s.Services)+len(s.Defaults) > 0 && matches(generated, name) {
		return true
	}
	_, isSkipped := slices.BinarySearch(s.used.Skipped, name)
	return !s.isListed(name) && (isSkipped || s.isByproduct(name) || isSpare(name))
}

// isListed reports whether the administrator has listed a path, or a directory above it.
func (s Set) isListed(name string) bool { return isWithinAny(name, s.Listed...) }

// isByproduct reports whether the last part of a path shows that each node has its own version of the file.
func (s Set) isByproduct(name string) bool {
	return matches(byproducts, name) || s.namesNode([]byte(path.Base(name)))
}

// lineage returns a path and the directories above it.
func lineage(name string) (all []string) {
	for ; name != path.Dir(name); name = path.Dir(name) {
		all = append(all, name)
	}
	return all
}

// matches reports whether a path matches one of the patterns.
func matches(patterns []string, name string) bool {
	base := path.Base(name)
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		subject := name
		if !strings.Contains(pattern, "/") {
			subject = base
		}
		ok, _ := path.Match(pattern, subject) // the configuration has valid patterns
		return ok
	})
}

func (s Set) isOnStorage(name string) bool {
	return isWithinAny(name, s.Storage...)
}
