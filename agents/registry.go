package agents

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"haven/config"
)

// ErrNotFound says that no agent of that name is on this node.
var ErrNotFound = errors.New("no such agent")

// Kind says where an agent was found.
type Kind string

const (
	Native    Kind = "native"    // built in
	Heartbeat Kind = "heartbeat" // a script in resource.d: arguments, then the action
	Systemd   Kind = "systemd"   // a unit of systemd's
	LSB       Kind = "lsb"       // a script in init.d: the action only
	OCF       Kind = "ocf"       // a resource agent of the Open Cluster Framework
)

// Options says where a Registry looks.
type Options struct {
	Natives []Agent
	// Script makes the agent of a script; kind is Heartbeat or LSB.
	Script func(path string, kind Kind) Agent
	// Unit makes the agent of a systemd unit and says where its file is; an empty
	// path: nowhere. The error wraps ErrNotFound where systemd does not run. Nil:
	// there are no such agents.
	Unit func(name string) (agent Agent, path string, err error)
	// Frameworks finds OCF agents; nil: there are none.
	Frameworks Framework
	// ResourceDirs are looked through in order; empty: /etc/ha.d/resource.d.
	ResourceDirs []string
	// InitDir holds LSB scripts; empty: /etc/init.d.
	InitDir string
	// Lenient makes what does not suit this node's copy of an agent a warning, for a
	// daemon that starts: to stay away would help nobody.
	Lenient bool
	// Witness says that this node runs nothing: an agent that is not here is
	// no error in Complete.
	Witness bool
}

// Framework finds the agents that are only used when written out, as
// ocf:PROVIDER:TYPE. Its errors wrap ErrNotFound when nothing is wrong but that
// the agent is not on this node.
type Framework interface {
	// Find finds an agent by its whole name, and says which file it is.
	Find(name string) (Agent, string, error)
	// Wrapped finds the agent that Heartbeat's own script of a name called. Where
	// there was no such script the error is ErrNotFound itself.
	Wrapped(name string) (Agent, string, error)
	// Suggest gives the whole names of the agents that a bare name could mean.
	Suggest(name string) []string
	// Timing is that of an agent that is not here, as far as it is known.
	Timing(name string) (Timing, bool)
	// Names are the agents that are here.
	Names() []string
}

// Registry finds agents by name. It is safe for concurrent use: it holds no
// state, and looks into the directories anew each time.
type Registry struct {
	o Options
}

// NewRegistry fills in the defaults of the options.
func NewRegistry(o Options) *Registry {
	if len(o.ResourceDirs) == 0 {
		o.ResourceDirs = []string{"/etc/ha.d/resource.d"}
	}
	if o.InitDir == "" {
		o.InitDir = "/etc/init.d"
	}
	return &Registry{o: o}
}

// Found is an agent and where it came from.
type Found struct {
	Agent Agent
	Kind  Kind
	Path  string // of a script or a unit
}

// planned are native agents of later versions. Until then a script of that
// name serves, as under Heartbeat.
var planned = []string{"MailTo", "SendArp", "Route"}

// Find looks a name up: native agents, resource.d, systemd's units, init.d.
// "systemd:NAME" and "lsb:NAME" insist on one. The error wraps ErrNotFound when nothing is wrong but that the
// agent is not here.
func (r *Registry) Find(name string) (Found, error) {
	if IsAddress(name) {
		name = "IPaddr2"
	}
	for _, a := range r.o.Natives {
		m := a.Metadata(config.Resource{})
		if m.Name == name || slices.Contains(m.Aliases, name) {
			return Found{Agent: a, Kind: Native}, nil
		}
	}
	scheme, rest, qualified := strings.Cut(name, ":")
	switch {
	case qualified && scheme == "lsb":
		return r.script(rest, []string{r.o.InitDir})
	case qualified && scheme == "systemd" && r.o.Unit != nil:
		// Also without a file: the agent says what is missing, and what still runs can be stopped.
		a, path, err := r.o.Unit(rest)
		if err != nil {
			return Found{}, fmt.Errorf("agent %q: %w", name, err)
		}
		return Found{Agent: a, Kind: Systemd, Path: path}, nil
	case qualified && scheme == "ocf" && r.o.Frameworks != nil:
		a, path, err := r.o.Frameworks.Find(name)
		if err != nil {
			return Found{}, r.suggest(name, err)
		}
		return Found{Agent: a, Kind: OCF, Path: path}, nil
	case qualified && (scheme == "systemd" || scheme == "ocf"):
		return Found{}, fmt.Errorf("agent %q: this version has no %s agents; use a script in %s or %s, or the native agent exec", name, scheme, r.o.ResourceDirs[0], r.o.InitDir)
	}
	return r.unqualified(name)
}

// unqualified looks up a name without a scheme: scripts and units first, then the OCF agents
// behind Heartbeat's wrapper scripts.
func (r *Registry) unqualified(name string) (Found, error) {
	f, err := r.bare(name)
	if errors.Is(err, ErrNotFound) && slices.Contains(planned, name) {
		err = fmt.Errorf("agent %q: %w: this version has no native %s agent, and there is no script of that name in %s or %s",
			name, ErrNotFound, name, strings.Join(r.o.ResourceDirs, ", "), r.o.InitDir)
	}
	if errors.Is(err, ErrNotFound) && r.o.Frameworks != nil {
		return r.framework(name, err)
	}
	return f, err
}

// framework finds the OCF agent that Heartbeat's own script of a name called,
// for a name under which there is nothing else. Any other it only suggests.
func (r *Registry) framework(name string, err error) (Found, error) {
	a, path, err2 := r.o.Frameworks.Wrapped(name)
	switch {
	case err2 == nil:
		return Found{Agent: a, Kind: OCF, Path: path}, nil
	case !errors.Is(err2, ErrNotFound):
		return Found{}, err2
	case err2 != ErrNotFound:
		return Found{}, fmt.Errorf("%w; %v", err, err2)
	}
	if named := r.o.Frameworks.Suggest(name); len(named) > 0 {
		err = fmt.Errorf("%w; an OCF agent is used only when written out: %s", err, strings.Join(named, " or "))
	}
	return Found{}, err
}

// bare looks a name up that says nothing of its kind. A unit of that name is
// used where it has a file; one that systemd only knows has to be written out.
func (r *Registry) bare(name string) (Found, error) {
	all := append(slices.Clone(r.o.ResourceDirs), r.o.InitDir)
	if r.o.Unit == nil {
		return r.script(name, all)
	}
	f, err := r.script(name, r.o.ResourceDirs)
	if err == nil || !errors.Is(err, ErrNotFound) {
		return f, err
	}
	a, path, absent := r.o.Unit(name)
	if absent == nil && path != "" {
		return Found{Agent: a, Kind: Systemd, Path: path}, nil
	}
	f, err = r.script(name, all)
	if absent == nil && errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("%w; nor is there a file of a systemd unit of that name", err)
	}
	return f, err
}

// script looks for an executable regular file.
func (r *Registry) script(name string, dirs []string) (Found, error) {
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
		return Found{}, fmt.Errorf("agent %q: not a name a script can have", name)
	}
	var unusable []string
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission):
			continue
		case err != nil:
			unusable = append(unusable, err.Error())
			continue
		case !info.Mode().IsRegular():
			unusable = append(unusable, path+" is not a regular file")
			continue
		case info.Mode().Perm()&0o111 == 0:
			unusable = append(unusable, path+" is not executable: chmod +x "+path)
			continue
		}
		kind := Heartbeat
		if dir == r.o.InitDir {
			kind = LSB
		}
		return Found{Agent: r.o.Script(path, kind), Kind: kind, Path: path}, nil
	}
	text := "it is not native and not in " + strings.Join(dirs, ", ")
	if len(unusable) > 0 {
		text += " (" + strings.Join(unusable, "; ") + ")"
	}
	return Found{}, r.suggest(name, fmt.Errorf("agent %q: %w: %s", name, ErrNotFound, text))
}

// suggest adds the names that are nearly the one that was not found.
func (r *Registry) suggest(name string, err error) error {
	if near := Near(name, r.Names()); errors.Is(err, ErrNotFound) && len(near) > 0 {
		return fmt.Errorf("%w; did you mean %s?", err, strings.Join(near, " or "))
	}
	return err
}

// Names are the agents found here, sorted: native ones with all their names,
// then the scripts that no earlier name hides, and OCF agents written out.
func (r *Registry) Names() []string {
	seen := map[string]bool{}
	for _, a := range r.o.Natives {
		m := a.Metadata(config.Resource{})
		seen[m.Name] = true
		for _, s := range m.Aliases {
			seen[s] = true
		}
	}
	for _, dir := range append(slices.Clone(r.o.ResourceDirs), r.o.InitDir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			continue // a directory that is not there has no agents
		}
		for _, e := range entries {
			if info, err := os.Stat(filepath.Join(dir, e.Name())); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0 {
				seen[e.Name()] = true
			}
		}
	}
	if r.o.Frameworks != nil {
		for _, s := range r.o.Frameworks.Names() {
			seen[s] = true
		}
	}
	names := make([]string, 0, len(seen))
	for s := range seen {
		names = append(names, s)
	}
	sort.Strings(names)
	return names
}

// Near are those of the names that are at most two typing mistakes away.
func Near(name string, names []string) []string {
	var near []string
	for _, s := range names {
		if limit := min(2, len(name)/2); distance(strings.ToLower(s), strings.ToLower(name)) <= limit {
			near = append(near, s)
		}
	}
	return near
}

// distance is Levenshtein's.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		corner := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			d := corner
			if a[i-1] != b[j-1] {
				d++
			}
			corner, row[j] = row[j], min(d, row[j]+1, row[j-1]+1)
		}
	}
	return row[len(b)]
}

// IsAddress reports whether a word stands for an IP address, as in a line of
// haresources. The first part of an IPv6 address that was cut at its "::"
// counts too: 2001:db8 of 2001:db8::1/64.
func IsAddress(word string) bool {
	head, _, _ := strings.Cut(word, "/")
	if _, err := netip.ParseAddr(head); err == nil {
		return true
	}
	if strings.Count(head, ".") == 3 && strings.Trim(head, "0123456789.") == "" {
		return true // 10.0.0.300: an address with a mistake in it, not a script
	}
	return strings.Contains(head, ":") && strings.Trim(head, "0123456789abcdefABCDEF:") == ""
}

// Info describes what a name means on this node.
type Info struct {
	Name     string
	Kind     Kind
	Path     string // of a script or a unit
	Metadata Metadata
}

// Info says which agent is found under a name, and where.
func (r *Registry) Info(name string) (Info, error) {
	f, err := r.Find(name)
	if err != nil {
		return Info{}, err
	}
	return Info{Name: name, Kind: f.Kind, Path: f.Path, Metadata: f.Agent.Metadata(config.Resource{})}, nil
}
