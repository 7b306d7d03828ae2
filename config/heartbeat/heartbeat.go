// Package heartbeat reads the unmodified files of a Linux-HA Heartbeat cluster (ha.cf, haresources
// and authkeys) into a config.Cluster.
//
// It follows Heartbeat 3.0.6 in haresources mode and reports every difference. A directive that is
// translated or has no effect causes a warning. One that would be dangerous to ignore, above all
// fencing, causes an error.
package heartbeat

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/haventoml"
)

// Options holds the settings that the files cannot express.
type Options struct {
	// Node is this node's name. Empty: the first line of DIR/nodeinfo if there
	// is one, else the host's name; lower-cased, as Heartbeat does.
	Node string
	// SplitBrainAccepted lets groups with storage run without fencing.
	SplitBrainAccepted bool
	// Network looks up the addresses of names and interfaces. Nil: this machine's.
	Network Network
	// Timeout limits all name lookups together; 0: five seconds.
	Timeout time.Duration

	// partial is set by LoadPartial.
	partial bool
}

// Load reads ha.cf, haresources and authkeys in dir. The error is of type
// config.Problems if the files could be read but are wrong; it then holds
// every mistake of all three.
func Load(dir string, o Options) (*haventoml.Loaded, error) {
	loaded, _, err := read(dir, o)
	return loaded, err
}

// read implements Load and LoadPartial.
func read(dir string, o Options) (*haventoml.Loaded, *haCF, error) {
	if o.Network == nil {
		o.Network = systemNetwork{}
	}
	if o.Timeout == 0 {
		o.Timeout = 5 * time.Second
	}
	node, err := LocalName(dir, o.Node)
	if err != nil {
		return nil, nil, err
	}
	paths, texts, err := readFiles(dir, o.partial)
	if len(texts) == 0 {
		return nil, nil, err
	}
	cf := parseHaCF(paths[0], texts[0], o.partial)
	if err != nil && cf.pacemaker { // such a cluster need not have the other files
		return nil, nil, cf.errors
	}
	if err != nil {
		return nil, nil, err
	}
	c, rs := cf.buildCluster(paths[1], texts[1], node, o)

	ak := &authkeys{}
	if !o.partial {
		ak = parseAuthkeys(paths[2], texts[2])
		ak.checkMode(paths[2])
	}

	errs := slices.Concat(cf.errors, rs.errors, ak.errors)
	warnings := slices.Concat(cf.warnings, rs.warnings, ak.warnings)
	checked := c
	missesAddress := func(n config.Node) bool { return len(n.Addresses) == 0 || slices.Contains(n.Addresses, "") }
	if len(errs) > 0 || slices.ContainsFunc(c.Nodes, missesAddress) {
		checked.Nodes = withPlaceholderAddresses(c.Nodes)
	}
	if len(checked.Nodes) == 0 {
		errs.Sort(paths...)
		errs.AnnotateTemplates()
		return nil, nil, errs // Check would only add follow-up errors
	}
	at := func(path ...string) config.Place { return locate(cf, rs, path) }
	m, w := haventoml.Validate(&checked, at)
	errs = append(errs, m...)
	warnings = append(warnings, w...)
	errs.Sort(paths...)
	warnings.Sort(paths...)
	errs.AnnotateTemplates()
	warnings.AnnotateTemplates()
	if len(errs) > 0 {
		return nil, nil, errs
	}
	return &haventoml.Loaded{
		Cluster: c, Warnings: warnings, Digest: c.Digest(),
		Source: haventoml.Source{Files: paths}, At: at, Node: node,
	}, cf, nil
}

// buildCluster returns the configuration of ha.cf and haresources together.
func (cf *haCF) buildCluster(file, text, node string, o Options) (config.Cluster, *haresources) {
	cf.readPlugins()
	c := cf.baseCluster()
	cf.configureFencing(&c)
	cf.configureWatchdog(&c)
	mustBeMember := !o.partial || o.Node != "" // a conversion may run on any machine
	if mustBeMember && len(cf.nodes) > 0 && !slices.Contains(cf.nodes, node) {
		cf.fail(cf.places["nodes"], fmt.Sprintf("current node %q is not in the configuration: the nodes are %s", node,
			strings.Join(cf.nodes, ", ")),
			"add node "+node+", or run havend --node NAME with this machine's name in the file")
	}

	rs := parseHaresources(file, text, c.Nodes)
	c.Groups = rs.groups
	for i := range c.Groups {
		c.Groups[i].AutoFailback = cf.failback
		c.Groups[i].SplitBrain = o.SplitBrainAccepted
		if len(c.Fencing) > 0 {
			c.Groups[i].Requires = config.RequiresFencing
			c.Groups[i].RequiresExplicit = true
		}
	}

	if len(cf.errors) == 0 {
		errs, warnings := resolveLinks(&c, cf, node, o)
		cf.errors = errs
		cf.warnings = append(cf.warnings, warnings...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), o.Timeout)
	defer cancel()
	cf.configurePingChecks(ctx, &c, o.Network)
	return c, rs
}

// Keys reads only authkeys in dir, and returns the cluster's keys, of 32 bytes each. The first is
// used for sending; all are accepted.
func Keys(dir string) ([][]byte, error) {
	path := filepath.Join(dir, "authkeys")
	text, err := config.ReadLimited(path)
	if err != nil {
		return nil, fmt.Errorf("read heartbeat's authkeys: %w", err)
	}
	ak := parseAuthkeys(path, string(text))
	ak.checkMode(path)
	return ak.keys, ak.errors.Err()
}

// readFiles reads ha.cf, haresources and, unless converting, authkeys. On error it also returns the
// files read so far.
func readFiles(dir string, convert bool) (paths, texts []string, err error) {
	names := []string{"ha.cf", "haresources", "authkeys"}
	if convert {
		names = names[:2]
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		text, err := config.ReadLimited(path)
		if err != nil {
			return paths, texts, fmt.Errorf("read heartbeat's %s: %w", name, err)
		}
		paths = append(paths, path)
		texts = append(texts, string(text))
	}
	return paths, texts, nil
}

// withPlaceholderAddresses gives every node an address from the discard prefix (RFC 6666), so that the
// rest of the configuration can be checked if addresses are missing.
func withPlaceholderAddresses(nodes []config.Node) []config.Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Addresses = []string{fmt.Sprintf("100::%d", i+1)}
	}
	return nodes
}

// locate returns the file and line that a setting came from.
func locate(cf *haCF, rs *haresources, path []string) config.Place {
	switch path[0] {
	case "groups":
		if len(path) > 1 {
			if p, ok := rs.places[path[1]]; ok {
				return p
			}
		}
		return config.Place{File: rs.file}
	case "resources":
		if len(path) > 1 {
			if p, ok := rs.places["resource "+path[1]]; ok {
				return p
			}
		}
	case "checks", "fencing":
		if len(path) > 1 {
			if p, ok := cf.places[path[0]+" "+path[1]]; ok {
				return p
			}
		}
	case "nodes":
		if len(path) > 1 {
			if p, ok := cf.places["add node "+path[1]]; ok {
				return p
			}
		}
	}
	if path[0] == "quorum" || path[0] == "fencing" {
		return cf.firstPlace("stonith_host")
	}
	return cf.firstPlace(path[0])
}

// LocalName is this node's name, lower-cased: given, or else the host's. The first
// line of nodeinfo in dir overrides the host's name, which no manual page of Heartbeat mentions.
func LocalName(dir, given string) (string, error) {
	if given != "" {
		return strings.ToLower(given), nil
	}
	text, err := os.ReadFile(filepath.Join(dir, "nodeinfo"))
	if err == nil {
		first, _, _ := strings.Cut(string(text), "\n")
		if name := strings.TrimSpace(first); name != "" {
			return strings.ToLower(name), nil
		}
	}
	name, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("determine this node's name: %w; specify it with havend --node NAME", err)
	}
	return strings.ToLower(name), nil
}

// reader collects the problems of one file.
type reader struct {
	file             string
	partial          bool // see Options
	errors, warnings config.Problems
}

func (r *reader) fail(p config.Place, what, fix string) {
	r.errors = append(r.errors, config.Problem{Place: p, What: what, Fix: fix})
}

func (r *reader) warn(p config.Place, what, fix string) {
	r.warnings = append(r.warnings, config.Problem{Place: p, What: what, Fix: fix})
}

// place returns the place of a whole line.
func (r *reader) place(number int, text string) config.Place {
	trimmed := strings.TrimLeft(text, " \t\r\n\f")
	return config.Place{File: r.file, Line: number, Excerpt: text,
		Column: len(text) - len(trimmed) + 1, Length: max(len(strings.TrimRight(trimmed, " \t")), 1)}
}
