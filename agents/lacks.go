package agents

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/process"
)

// Needer is an agent that knows what a resource needs on its node.
type Needer interface {
	// Lacks says what this node does not have, so that the resource cannot run here, and
	// the remedy; empty: nothing is known to be missing. What may come with an earlier
	// resource of the group is not missing (Call.Brings). It is asked again and again,
	// also while the resource runs, and changes nothing. The call's Runner may be nil.
	Lacks(ctx context.Context, c *Call) string
}

// Lacks asks an agent that is a Needer; of any other nothing is known.
func Lacks(ctx context.Context, a Agent, c *Call) string {
	if n, ok := a.(Needer); ok {
		return n.Lacks(ctx, c)
	}
	return ""
}

// Lacks says what this node does not have that the call's resource needs, its agent first,
// and the remedy; empty: nothing is known to be missing.
func (r *Registry) Lacks(ctx context.Context, c *Call) string {
	f, err := r.Find(c.Resource.Agent)
	if errors.Is(err, ErrNotFound) && slices.ContainsFunc(r.places(c.Resource.Agent), c.Brings) {
		return ""
	}
	if err == nil {
		err = f.Agent.Check(c.Resource) // another version may have taken it
	}
	if err != nil {
		return err.Error()
	}
	return Lacks(ctx, f.Agent, c)
}

// places are where a script of that name would be.
func (r *Registry) places(name string) []string {
	name = strings.TrimPrefix(name, "lsb:")
	var paths []string
	for _, dir := range append(slices.Clone(r.o.ResourceDirs), r.o.InitDir) {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}

// Program says why this node cannot run a program that the call's resource needs, and the
// remedy; empty: it can, or could once the earlier resources run.
func (c *Call) Program(path string) string {
	where, why := process.Unfit(path)
	if why == "" || c.Brings(where) {
		return ""
	}
	return why
}

// Brings reports whether what is missing at a path may come with a resource that starts
// before the call's: with the file system that it is on, or with its device. An empty path is
// one that nobody knows.
func (c *Call) Brings(path string) bool {
	if path != "" {
		path = follow(path, 0)
	}
	return slices.ContainsFunc(c.Earlier, func(r config.Resource) bool { return brings(r, path) })
}

// plain are the native agents that bring neither files nor devices, beside addresses.
var providesNothing = []string{"Delay", "answer", "exec", "ipvs", "ldirectord", "realserver"}

// system are directories that hold what is installed on a node itself.
var system = []string{"/bin", "/etc", "/lib", "/lib64", "/sbin", "/usr"}

func brings(r config.Resource, path string) bool {
	below := func(dir string) bool { return dir != "/" && strings.HasPrefix(path, dir+"/") }
	words := slices.Clone(r.Args)
	for _, v := range r.Params {
		words = append(words, v)
	}
	if unit, ok := strings.CutSuffix(r.Agent, ".mount"); ok { // systemd-escape(1)
		words = append(words, "/"+strings.NewReplacer("-", "/", `\x2d`, "-").Replace(strings.TrimPrefix(unit, "systemd:")))
	}
	for _, w := range words {
		if i := strings.IndexByte(w, '/'); i == 0 || i > 0 && w[i-1] == '=' { // a directory, or parameter=directory
			if below(follow(filepath.Clean(w[i:]), 0)) {
				return true
			}
		}
	}
	switch {
	case r.Address, IsAddress(r.Agent), slices.Contains(providesNothing, r.Agent):
		return false
	case r.Agent == "Filesystem": // its directory and nothing else
		return path == ""
	}
	return !slices.ContainsFunc(system, below) // a script, a unit or an OCF agent may mount whatever it likes
}

// follow is where a path leads, also where what it leads to is missing.
func follow(path string, links int) string {
	dir, name := filepath.Split(path)
	if dir = filepath.Clean(dir); name == "" || dir == "." {
		return path
	}
	path = filepath.Join(follow(dir, links), name)
	to, err := os.Readlink(path)
	if err != nil || links == 40 {
		return path
	}
	if !filepath.IsAbs(to) {
		to = filepath.Join(filepath.Dir(path), to)
	}
	return follow(to, links+1)
}
