package agents

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// WhatIsMissing returns the agent's first MissingPrerequisite in one line, or "".
func WhatIsMissing(ctx context.Context, a Agent, c *Call) string {
	p, _ := First(Diagnose(ctx, a, c), MissingPrerequisite)
	return Describe(p)
}

// MissingPrerequisite is like WhatIsMissing, but first checks that the agent is installed on this node and accepts
// the definition.
func (r *Registry) MissingPrerequisite(ctx context.Context, c *Call) string {
	_, reason := r.FirstMissing(ctx, c)
	return reason
}

// FirstMissing is like MissingPrerequisite, and also returns the Subject.Part that names what is missing.
func (r *Registry) FirstMissing(ctx context.Context, c *Call) (part, reason string) {
	f, err := r.Find(c.Resource.Agent)
	if errors.Is(err, ErrNotFound) && slices.ContainsFunc(r.scriptPaths(c.Resource.Agent), c.MayProvide) {
		return "", ""
	}
	if err != nil {
		return "agent", err.Error()
	}
	if err := f.Agent.Check(c.Resource); err != nil { // another version may have accepted the definition
		return "definition", describeInvalid(err)
	}
	p, _ := First(Diagnose(ctx, f.Agent, c), MissingPrerequisite)
	return p.Part, Describe(p)
}

// Lacking returns a MissingPrerequisite, or none if the headline is empty. part tells the problem apart from the
// resource's other missing prerequisites.
func Lacking(part, headline string) []problem.Problem {
	found := Finding(MissingPrerequisite, headline)
	for i := range found {
		found[i].Part = part
	}
	return found
}

// Lack returns the MissingPrerequisite of a group on a node. text is "RESOURCE: what is missing".
func Lack(group, node, text string) problem.Problem {
	return problem.Problem{Code: MissingPrerequisite, Group: group, Node: node, Level: problem.Warn, Headline: text}
}

// scriptPaths returns the paths where a script of that name could be.
func (r *Registry) scriptPaths(name string) []string {
	name = strings.TrimPrefix(name, "lsb:")
	var paths []string
	for _, dir := range r.scriptDirs() {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}

// CheckProgram explains why root cannot run the program at path on this node, and how to fix that. It returns "" if the
// node can run the program, or may be able to once the earlier resources run.
func (c *Call) CheckProgram(path string) string { return c.CheckProgramAs(path, "") }

// CheckProgramAs is like CheckProgram for the given user. An empty user means root.
func (c *Call) CheckProgramAs(path, user string) string {
	file, reason := process.WhyNotRunnableAs(path, user)
	if reason == "" || c.MayProvide(file) {
		return ""
	}
	return reason
}

// MayProvide reports whether an earlier resource of the group may provide path, by mounting
// a file system or creating a device. An empty path stands for an unknown one.
func (c *Call) MayProvide(path string) bool {
	if path != "" {
		path = ResolveLinks(path)
	}
	isLocal := slices.ContainsFunc(systemDirs, func(dir string) bool { return isBelow(path, dir) })
	for i := range c.Earlier {
		if mayProvide(&c.Earlier[i], path, isLocal) {
			return true
		}
	}
	return false
}

// InterfaceCreators returns the earlier resources of the group that may create a network interface.
func (c *Call) InterfaceCreators() (creators []config.Resource) {
	for _, r := range c.Earlier {
		isProgram := r.Provides == config.ProvidesAnything && !r.Address && !r.Exclusive
		if isProgram || r.Provides == config.ProvidesInterfaces {
			creators = append(creators, r)
		}
	}
	return creators
}

// systemDirs lists the directories of locally installed software.
var systemDirs = []string{"/bin", "/etc", "/lib", "/lib64", "/sbin", "/usr"}

func isBelow(path, dir string) bool { return dir != "/" && strings.HasPrefix(path, dir+"/") }

// mayProvide reports whether r may provide path. isLocal means that the path is in one of systemDirs.
func mayProvide(r *config.Resource, path string, isLocal bool) bool {
	switch {
	case r.Address:
		return false
	case namesDirectoryOf(r, path):
		return true
	case r.Provides == config.ProvidesMount: // its directory and nothing else
		return path == ""
	}
	return r.Provides == config.ProvidesAnything && !isLocal // a script, unit or OCF agent may mount anything
}

// namesDirectoryOf reports whether the definition of r has a directory that contains path.
func namesDirectoryOf(r *config.Resource, path string) bool {
	contains := func(word string) bool {
		i := strings.IndexByte(word, '/')
		isPath := i == 0 || i > 0 && word[i-1] == '=' // a directory, or parameter=directory
		return isPath && isBelow(path, ResolveLinks(filepath.Clean(word[i:])))
	}
	if slices.ContainsFunc(r.Args, contains) {
		return true
	}
	if len(r.Params) > 0 && slices.ContainsFunc(slices.Collect(maps.Values(r.Params)), contains) {
		return true
	}
	// The lines of a node in haresources form one group, so this may run for millions of pairs of resources.
	mayMount := len(r.Args)+len(r.Params) > 0 || strings.HasSuffix(r.Agent, ".mount")
	return mayMount && contains(r.MountPoint())
}

// maxSymlinks is the number of symbolic links that Linux follows in one path; see path_resolution(7).
const maxSymlinks = 40

// ResolveLinks resolves the symbolic links in a clean path, even if their target is missing.
func ResolveLinks(path string) string { return resolveLinks(path, 0) }

func resolveLinks(path string, links int) string {
	dir, name := filepath.Split(path)
	dir = filepath.Clean(dir)
	if name == "" || dir == "." {
		return path
	}
	path = filepath.Join(resolveLinks(dir, links), name)
	target, err := os.Readlink(path)
	if err != nil || links == maxSymlinks {
		return path
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(filepath.Dir(path), target)
	}
	return resolveLinks(filepath.Clean(target), links+1)
}

// describeInvalid describes an invalid definition without quoting it, since read-only users see the text.
func describeInvalid(err error) string {
	m := diag.Of(err).Or("its definition is invalid")
	if m.Output == "" {
		return m.Cause
	}
	return m.Cause + "; for details, run on that node: haven configure verify"
}
