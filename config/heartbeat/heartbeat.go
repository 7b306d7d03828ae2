// Package heartbeat reads the unmodified files of a Linux-HA Heartbeat cluster (ha.cf, haresources
// and authkeys) into a config.Cluster.
//
// It follows Heartbeat 3.0.6 in haresources mode and reports every difference. A directive that is
// translated or has no effect causes a warning, except in a conversion. One that would be dangerous to ignore, above all
// fencing, causes an error.
package heartbeat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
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
}

// Load reads ha.cf, haresources and authkeys in dir. The error is of type problem.List if the files could be read but
// are wrong; the list then holds every error of all three files.
func Load(dir string, o Options) (*haventoml.Loaded, error) {
	node, err := LocalName(dir, o.Node)
	if err != nil {
		return nil, err
	}
	cf, rs, err := readNode(Source{Node: node, Dir: dir}, false)
	if err != nil {
		return nil, err
	}
	ak, err := readAuthkeys(dir)
	if err != nil {
		return nil, err
	}

	cf.requireNode(node)
	c := cf.buildCluster(rs, node, o)
	return validate(c, cf, rs, node, &ak.reader)
}

// readNode reads a node's ha.cf and haresources. It leaves errors in their text to validate.
func readNode(s Source, partial bool) (*haCF, *haresources, error) {
	path, text, err := readFile(s.Dir, "ha.cf")
	if err != nil {
		return nil, nil, err
	}
	cf := parseHaCF(path, text, partial)
	if cf.pacemaker { // such a cluster need not have the other files
		return nil, nil, config.LimitProblems(cf.errors)
	}
	cf.belongTo(s.Node)
	cf.readPlugins()

	path, text, err = readFile(s.Dir, "haresources")
	if err != nil {
		return nil, nil, err
	}
	return cf, parseHaresources(path, text, cf.baseCluster().Nodes, partial), nil
}

func readFile(dir, name string) (path, text string, err error) {
	path = filepath.Join(dir, name)
	content, err := config.ReadLimited(path)
	if err != nil {
		return "", "", fmt.Errorf("read heartbeat's %s: %w", name, err)
	}
	return path, string(content), nil
}

// requireNode reports an error unless ha.cf lists the node.
func (cf *haCF) requireNode(node string) {
	if len(cf.nodes) == 0 || slices.Contains(cf.nodes, node) {
		return
	}
	cf.fail(cf.places["nodes"], fmt.Sprintf("node %q is not in the configuration: the nodes are %s", node, strings.Join(cf.nodes, ", ")),
		"add node "+node+", or give this machine's name in the file with --node NAME")
}

// buildCluster returns the configuration of ha.cf and haresources together, as the node local sees it.
func (cf *haCF) buildCluster(rs *haresources, local string, o Options) config.Cluster {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(o.Timeout, 5*time.Second))
	defer cancel()
	network := cmp.Or(o.Network, Network(systemNetwork{}))

	c := cf.baseCluster()
	c.Groups = rs.groups
	cf.configureFencing(&c)
	cf.configureWatchdog(&c)
	if len(cf.errors) == 0 {
		cf.resolveLinks(ctx, &c, local, network)
	}
	cf.configurePingChecks(ctx, &c, network)
	cf.configureGroups(c.Groups, &c, o)
	return c
}

// configureGroups gives the groups the settings that Heartbeat has for the whole cluster c.
func (cf *haCF) configureGroups(groups []config.Group, c *config.Cluster, o Options) {
	for i := range groups {
		g := &groups[i]
		g.AutoFailback = cf.failback
		g.SplitBrain = o.SplitBrainAccepted
		g.SharedData = cf.sharedData && len(g.LocalData()) > 0
		if len(c.Fencing) > 0 {
			g.Requires = config.RequiresFencing
			g.RequiresExplicit = true
		}
		for _, ping := range c.Checks {
			g.Needs = append(g.Needs, config.Need{Check: ping.Name, Weight: 1})
			g.MoveByWeight = true
		}
	}
}

// validate checks c, and collects the problems of the files that c was built from.
func validate(c config.Cluster, cf *haCF, rs *haresources, node string, others ...*reader) (*haventoml.Loaded, error) {
	var paths []string
	var errs, warnings problem.List
	readers := append([]*reader{&cf.reader, &rs.reader}, others...)
	for _, r := range readers {
		paths = append(paths, r.file)
		errs = append(errs, r.errors...)
		warnings = slices.Concat(warnings, r.warnings, r.odd.Warnings())
	}

	checked := c
	missesAddress := func(n config.Node) bool { return len(n.Addresses) == 0 || slices.Contains(n.Addresses, "") }
	if slices.ContainsFunc(c.Nodes, missesAddress) {
		checked.Nodes = withPlaceholderAddresses(c.Nodes)
	}
	at := func(path ...string) problem.Place { return locate(cf, rs, path) }
	if len(c.Nodes) > 0 { // otherwise there would only be follow-up errors
		moreErrs, moreWarnings := haventoml.Validate(&checked, at)
		errs = append(errs, moreErrs...)
		warnings = append(warnings, moreWarnings...)
	}

	errs.Sort(paths...)
	warnings.Sort(paths...)
	errs = config.LimitProblems(errs)
	warnings = config.LimitProblems(warnings)
	for _, r := range readers {
		r.odd.Annotate(errs)
	}
	config.AnnotateTemplates(errs)
	config.AnnotateTemplates(warnings)
	if len(errs) > 0 {
		return nil, errs.Classify(config.Invalid, problem.Crit)
	}
	return &haventoml.Loaded{
		Cluster: c, Warnings: warnings.Classify(config.Doubtful, problem.Warn), Digest: c.Digest(),
		Source: haventoml.Source{Files: slices.Concat(paths, cf.pluginPaths)}, At: at, Node: node,
	}, nil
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
func locate(cf *haCF, rs *haresources, path []string) problem.Place {
	switch path[0] {
	case "groups":
		if len(path) > 1 {
			if p, ok := rs.places[path[1]]; ok {
				return p
			}
		}
		return problem.Place{File: rs.file}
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
			if p, ok := cf.places["node "+path[1]]; ok {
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
	_, text, err := readFile(dir, "nodeinfo")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	first, _, _ := strings.Cut(text, "\n")
	if name := strings.TrimSpace(first); name != "" {
		return strings.ToLower(name), nil
	}
	name, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("determine this node's name: %w; specify it with havend --node NAME", err)
	}
	return strings.ToLower(name), nil
}

// reader collects the problems of one file.
type reader struct {
	file, text       string
	partial          bool // the file is read for a conversion; see LoadPartial
	errors, warnings problem.List
	odd              config.OddLines
}

func (r *reader) fail(p problem.Place, what, fix string) {
	r.errors = append(r.errors, problem.Problem{Place: p, Headline: what, Fix: fix})
}

func (r *reader) warn(p problem.Place, what, fix string) {
	r.warnings = append(r.warnings, problem.Problem{Place: p, Headline: what, Fix: fix})
}

// note warns about something that does not change where and when services run. A conversion omits such notes, which
// would hide the warnings that matter.
func (r *reader) note(p problem.Place, what, fix string) {
	if !r.partial {
		r.warn(p, what, fix)
	}
}

// place returns the place of a whole line.
func (r *reader) place(number int, text string) problem.Place {
	trimmed := strings.TrimLeft(text, " \t\r\n\f")
	return problem.Place{File: r.file, Line: number, Excerpt: text,
		Column: len(text) - len(trimmed) + 1, Length: max(len(strings.TrimRight(trimmed, " \t")), 1)}
}
