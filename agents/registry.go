package agents

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// ErrNotFound means that this node has no agent of that name.
var ErrNotFound = diag.New("no such agent")

// Kind is the type of an agent: built in, script, unit or OCF.
type Kind string

// The kinds of agents.
const (
	Native    Kind = "native"    // built in
	Heartbeat Kind = "heartbeat" // a script in resource.d: arguments, then the action
	Systemd   Kind = "systemd"   // a systemd unit
	LSB       Kind = "lsb"       // a script in init.d: the action only
	OCF       Kind = "ocf"       // a resource agent of the Open Cluster Framework
)

// NativePrefix begins the name of a built-in agent whose word, without the prefix, is also the usual name of a script
// or a unit.
const NativePrefix = "native:"

// Options configures a Registry.
type Options struct {
	// Natives are the built-in agents.
	Natives []Agent
	// Script returns the agent for a script; kind is Heartbeat or LSB.
	Script func(path string, kind Kind) Agent
	// Unit returns the agent for a systemd unit and the path of the unit file, or "" if there is
	// no file. The error wraps ErrNotFound if systemd is not running. Nil disables systemd
	// units.
	Unit func(name string) (agent Agent, path string, err error)
	// OCF finds OCF agents; nil: there are none.
	OCF OCFFinder
	// ResourceDirs are searched in order; empty: /etc/ha.d/resource.d.
	ResourceDirs []string
	// InitDir holds LSB scripts; empty: /etc/init.d.
	InitDir string
	// Lenient turns the errors of a Review, and what groups cannot share, into warnings. A starting daemon sets Lenient
	// in order to join the cluster anyway.
	Lenient bool
	// Witness is true if this node runs no resources. Complete then accepts missing agents.
	Witness bool
}

// OCFFinder finds agents that must be named in full, as ocf:PROVIDER:TYPE. Its errors wrap
// ErrNotFound if the only problem is that the agent is not installed.
type OCFFinder interface {
	// Find returns the agent with this full name, and its path.
	Find(name string) (Agent, string, error)
	// Wrapped returns the agent behind Heartbeat's wrapper script of that name. If Heartbeat had
	// no such script, the error is ErrNotFound itself.
	Wrapped(name string) (Agent, string, error)
	// Suggest returns the full names that a bare name could mean.
	Suggest(name string) []string
	// Timing returns the timing of an agent that is not installed, and whether that timing is known.
	Timing(name string) (Timing, bool)
	// Names lists the installed agents.
	Names() []string
}

// Registry finds agents by name. It caches nothing and is safe for concurrent use, unless it is a Snapshot.
type Registry struct {
	options Options
	memory  *memory // nil, except in a snapshot
}

// memory is what a snapshot has read from the agents' directories.
type memory struct {
	lookups map[string]lookup
	names   []string // nil until they are needed
}

// lookup is the result of Find.
type lookup struct {
	found Found
	err   error
}

// Snapshot returns a registry for one pass over a configuration, which may name the same agents thousands of times. It
// looks for each agent once, and lists the installed agents once. It is not safe for concurrent use.
func (r *Registry) Snapshot() *Registry {
	return &Registry{options: r.options, memory: &memory{lookups: map[string]lookup{}}}
}

// NewRegistry returns a registry, with defaults for empty options.
func NewRegistry(o Options) *Registry {
	if len(o.ResourceDirs) == 0 {
		o.ResourceDirs = []string{"/etc/ha.d/resource.d"}
	}
	if o.InitDir == "" {
		o.InitDir = "/etc/init.d"
	}
	return &Registry{options: o}
}

// Found is an agent and where it came from.
type Found struct {
	Agent Agent
	Kind  Kind
	Path  string // of a script or a unit
}

// Find looks up a name among native agents, resource.d, systemd units and init.d, in that
// order. The prefixes "systemd:", "lsb:" and "ocf:" select one kind. The error wraps
// ErrNotFound if the only problem is that the agent is not installed.
func (r *Registry) Find(name string) (Found, error) {
	if r.memory == nil {
		return r.find(name)
	}
	known, isKnown := r.memory.lookups[name]
	if !isKnown {
		known.found, known.err = r.find(name)
		r.memory.lookups[name] = known
	}
	return known.found, known.err
}

func (r *Registry) find(name string) (Found, error) {
	if IsAddress(name) {
		name = "IPaddr2"
	}
	if a := r.Native(name); a != nil {
		return Found{Agent: a, Kind: Native}, nil
	}
	scheme, rest, qualified := strings.Cut(name, ":")
	switch {
	case qualified && scheme == "lsb":
		f, err := r.findScript(rest, []string{r.options.InitDir})
		return f, r.addSuggestions(rest, err)
	case qualified && scheme == "systemd" && r.options.Unit != nil:
		// Accept a unit without a file: the agent reports the unit as missing, and can still stop it.
		a, path, err := r.options.Unit(rest)
		if err != nil {
			return Found{}, diag.Errorf("agent %q: %w", name, err)
		}
		return Found{Agent: a, Kind: Systemd, Path: path}, nil
	case qualified && scheme == "ocf" && r.options.OCF != nil:
		a, path, err := r.options.OCF.Find(name)
		if err != nil {
			return Found{}, r.addSuggestions(name, err)
		}
		return Found{Agent: a, Kind: OCF, Path: path}, nil
	case qualified && (scheme == "systemd" || scheme == "ocf"):
		return Found{}, diag.Errorf("agent %q: this version has no %s agents; use a script in %s or %s, or the native agent exec",
			name, scheme, r.options.ResourceDirs[0], r.options.InitDir)
	}
	return r.findUnqualified(name)
}

// Native returns the built-in agent of that name, or nil. Unlike Find it reads no directory, so it cannot hang.
func (r *Registry) Native(name string) Agent {
	for _, a := range r.options.Natives {
		m := a.Metadata(config.Resource{})
		if m.Name == name || slices.Contains(m.Aliases, name) {
			return a
		}
	}
	return nil
}

// findUnqualified looks up a name without a scheme: scripts and units first, then the OCF agents
// behind Heartbeat's wrapper scripts.
func (r *Registry) findUnqualified(name string) (Found, error) {
	f, err := r.findScriptOrUnit(name)
	if !errors.Is(err, ErrNotFound) {
		return f, err
	}
	for _, a := range r.options.Natives {
		m := a.Metadata(config.Resource{})
		if slices.ContainsFunc(m.Replaces, func(other string) bool { return strings.EqualFold(other, name) }) {
			return f, diag.Errorf("%w; for Haven's own agent, write %s", err, diag.Own(m.Usage))
		}
	}
	if r.options.OCF != nil {
		return r.findWrappedOCF(name, err)
	}
	return f, err
}

// findWrappedOCF is the last resort for a name: the OCF agent behind Heartbeat's wrapper script.
// Other OCF agents are only suggested.
func (r *Registry) findWrappedOCF(name string, err error) (Found, error) {
	a, path, wrapperErr := r.options.OCF.Wrapped(name)
	switch {
	case wrapperErr == nil:
		return Found{Agent: a, Kind: OCF, Path: path}, nil
	case !errors.Is(wrapperErr, ErrNotFound):
		return Found{}, wrapperErr
	case wrapperErr != ErrNotFound: //nolint:errorlint // only a wrapped error adds detail
		return Found{}, diag.Errorf("%w; %w", err, wrapperErr)
	}
	if named := r.options.OCF.Suggest(name); len(named) > 0 {
		err = diag.Errorf("%w; an OCF agent needs its full name: %s", err, strings.Join(named, " or "))
	}
	return Found{}, err
}

// findScriptOrUnit finds the script or unit of that name. A unit without a file needs the "systemd:" prefix.
func (r *Registry) findScriptOrUnit(name string) (Found, error) {
	all := r.scriptDirs()
	if r.options.Unit == nil {
		f, err := r.findScript(name, all)
		return f, r.addSuggestions(name, err)
	}
	f, err := r.findScript(name, r.options.ResourceDirs)
	if err == nil || !errors.Is(err, ErrNotFound) {
		return f, err
	}
	a, path, unitErr := r.options.Unit(name)
	if unitErr == nil && path != "" {
		return Found{Agent: a, Kind: Systemd, Path: path}, nil
	}
	f, err = r.findScript(name, all)
	err = r.addSuggestions(name, err)
	if unitErr == nil && errors.Is(err, ErrNotFound) {
		err = diag.Errorf("%w; there is no systemd unit file of that name either", err)
	}
	return f, err
}

// scriptDirs returns all directories with scripts, in search order.
func (r *Registry) scriptDirs() []string {
	return append(slices.Clone(r.options.ResourceDirs), r.options.InitDir)
}

// findScript looks for an executable regular file.
func (r *Registry) findScript(name string, dirs []string) (Found, error) {
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
		return Found{}, diag.Errorf("agent %q: not a valid script name", name)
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
			unusable = append(unusable, path+" is not executable: chmod +x "+phrase.Shell(path))
			continue
		}
		kind := Heartbeat
		if dir == r.options.InitDir {
			kind = LSB
		}
		return Found{Agent: r.options.Script(path, kind), Kind: kind, Path: path}, nil
	}
	text := "it is not a native agent, and was not found in " + strings.Join(dirs, ", ")
	if len(unusable) > 0 {
		text += " (" + strings.Join(unusable, "; ") + ")"
	}
	return Found{}, diag.Errorf("agent %q: %w: %s", name, ErrNotFound, text)
}

// addSuggestions adds similar names to a not-found error, and returns any other error or nil as it is. It lists all
// agents, so it is only for a lookup that has failed everywhere.
func (r *Registry) addSuggestions(name string, err error) error {
	if !errors.Is(err, ErrNotFound) {
		return err
	}
	if near := SimilarNames(name, r.Names()); len(near) > 0 {
		return diag.Errorf("%w; did you mean %s?", err, strings.Join(near, " or "))
	}
	return err
}

// Names returns the sorted names of this node's agents: native agents and their aliases,
// scripts, and OCF agents by their full names.
func (r *Registry) Names() []string {
	if r.memory == nil {
		return r.listNames()
	}
	if r.memory.names == nil {
		r.memory.names = r.listNames()
	}
	return r.memory.names
}

func (r *Registry) listNames() []string {
	seen := map[string]bool{}
	for _, a := range r.options.Natives {
		m := a.Metadata(config.Resource{})
		seen[m.Name] = true
		for _, s := range m.Aliases {
			seen[s] = true
		}
	}
	for _, dir := range r.scriptDirs() {
		entries, err := os.ReadDir(dir)
		if err != nil {
			continue // a missing directory has no agents
		}
		for _, e := range entries {
			info, err := os.Stat(filepath.Join(dir, e.Name()))
			if err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0 {
				seen[e.Name()] = true
			}
		}
	}
	if r.options.OCF != nil {
		for _, s := range r.options.OCF.Names() {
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

// SimilarNames returns the names that are at most two typos away from name.
func SimilarNames(name string, names []string) []string {
	limit := min(2, len(name)/2)
	var near []string
	for _, s := range names {
		hasSimilarLength := max(len(s)-len(name), len(name)-len(s)) <= limit
		if hasSimilarLength && config.EditDistance(strings.ToLower(s), strings.ToLower(name)) <= limit {
			near = append(near, s)
		}
	}
	return near
}

// IsAddress reports whether a word is meant as an IP address, as in haresources. That
// includes the first part of an IPv6 address that was split at "::", such as 2001:db8.
func IsAddress(word string) bool {
	head, _, _ := strings.Cut(word, "/")
	if _, err := netip.ParseAddr(head); err == nil {
		return true
	}
	if strings.Count(head, ".") == 3 && strings.Trim(head, "0123456789.") == "" {
		return true // 10.0.0.300 is a mistyped address, not a script
	}
	return strings.Contains(head, ":") && strings.Trim(head, "0123456789abcdefABCDEF:") == ""
}

// Info describes the agent that a name resolves to on this node.
type Info struct {
	Name     string
	Kind     Kind
	Path     string // of a script or a unit
	Metadata Metadata
}

// Info describes the agent that a name resolves to. Its errors are those of Find.
func (r *Registry) Info(name string) (Info, error) {
	if r.Native(NativePrefix+name) != nil {
		name = NativePrefix + name
	}
	f, err := r.Find(name)
	if err != nil {
		return Info{}, err
	}
	return Info{Name: name, Kind: f.Kind, Path: f.Path, Metadata: f.Agent.Metadata(config.Resource{})}, nil
}
