package standard

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/config/heartbeat"
	"haven/internal/process"
	"haven/problem"
)

// Source holds the path of a node's configuration, and the settings that are not in its files.
type Source struct {
	File       string         // a haven.toml
	Text       string         // the content of File; empty: read it from disk
	Heartbeat  string         // or the directory of heartbeat's three files
	SplitBrain bool           // heartbeat's groups with storage may run without fencing
	Node       string         // this node's name; empty: nodeinfo's or the host's
	RunDir     string         // where agents keep their state, /run/haven
	Programs   process.Runner // asks OCF agents for their meta-data; nil: they are not asked
	// Active is the configuration that this one would replace; see agents.KeepTraits. It may be nil.
	Active *config.Cluster
	// Lenient is passed on as agents.Options.Lenient.
	Lenient bool
	// Check runs further checks, such as those of fence agents. It may be nil.
	Check func(c *config.Cluster, at config.Locate) (errs, warnings problem.List)
}

// Reading is a checked configuration, completed by this machine's agents.
type Reading struct {
	Loaded *haventoml.Loaded
	*Set
	Node     string // this node; empty where the configuration does not name it
	Warnings problem.List
	// MissingPrerequisites lists the warnings that currently keep a group from running on this node, as "RESOURCE: text".
	MissingPrerequisites problem.List

	host       string // this machine's name
	hostOrigin string // where host came from; empty if it was given explicitly
}

// Read loads the files and fills in the agents' defaults. Errors in the files yield a
// problem.List error, possibly with a Reading that holds the warnings. I/O errors have
// other types.
func (s Source) Read() (*Reading, error) {
	var r Reading
	var err error
	if s.Heartbeat != "" {
		r.Loaded, err = heartbeat.Load(s.Heartbeat, heartbeat.Options{Node: s.Node, SplitBrainAccepted: s.SplitBrain})
	} else if s.Text != "" {
		r.Loaded, err = haventoml.Parse(s.File, []byte(s.Text))
	} else {
		r.Loaded, err = haventoml.Load(s.File)
	}
	if err != nil {
		return nil, err
	}
	s.resolveNodeName(&r)
	n, _ := r.Loaded.Cluster.Node(r.Node)
	r.Set = s.Agents(r.Node, n.Witness)

	errs := s.checkSecrets()
	r.Warnings = r.Loaded.Warnings
	found := agents.Complete(&r.Loaded.Cluster, r.Registry)
	if s.Active != nil {
		agents.KeepTraits(&r.Loaded.Cluster, s.Active)
	}
	cluster := r.Loaded.Cluster.Indexed()
	places := consistency.NewPlaces(cluster, r.Loaded.At)
	for _, p := range append(found, r.Registry.CheckLocalData(&r.Loaded.Cluster, s.Active)...) {
		if p.Code == agents.MissingPrerequisite && r.Node != "" {
			if g, _ := cluster.Group(p.Group); !slices.Contains(g.Nodes, r.Node) {
				continue // the group never runs on this node
			}
			r.MissingPrerequisites = append(r.MissingPrerequisites, agents.Lack(p.Group, r.Node, p.Resource+": "+agents.Describe(p)))
		}
		p.Place = places.Resource(p.Group, p.Resource)
		// An agent begins its messages with its own name, which is often the resource's too.
		p.Headline = p.Group + "/" + p.Resource + ": " + strings.TrimPrefix(p.Headline, p.Resource+": ")
		if p.Level == problem.Crit {
			errs = append(errs, p)
		} else {
			r.Warnings = append(r.Warnings, p)
		}
	}

	if s.Heartbeat != "" {
		r.Loaded.Cluster.BootAlone = consistency.InheritedBootAlone(&r.Loaded.Cluster)
	}
	r.Warnings = slices.Concat(r.Warnings, hookWarnings(r.Loaded, r.Node), checkWarnings(r.Loaded, r.Node))
	moreErrs, moreWarnings := consistency.DefaultRequires(&r.Loaded.Cluster, r.Loaded.At)
	errs = append(errs, moreErrs...)
	r.Warnings = append(r.Warnings, moreWarnings...)
	moreErrs, moreWarnings = s.protectCheckLogins(r.Loaded)
	errs = append(errs, moreErrs...)
	r.Warnings = append(r.Warnings, moreWarnings...)
	if s.Check != nil {
		moreErrs, moreWarnings = s.Check(&r.Loaded.Cluster, r.Loaded.At)
		errs = append(errs, moreErrs...)
		r.Warnings = append(r.Warnings, moreWarnings...)
	}
	r.Warnings = r.Warnings.Classify(config.Doubtful, problem.Warn)
	return &r, errs.Classify(config.Invalid, problem.Crit).Err()
}

// checkSecrets refuses an authkeys whose secrets are only used in part, unless the files are read for a daemon. A
// running cluster must keep its key, and reports the problem in its status. A new one is refused when its daemon starts.
func (s Source) checkSecrets() problem.List {
	if s.Heartbeat == "" || s.Active != nil || s.Lenient {
		return nil
	}
	return heartbeat.CheckSecrets(s.Heartbeat)
}

// Agents returns this machine's agents. It reads no file.
func (s Source) Agents(node string, witness bool) *Set {
	o := Options{Dir: s.RunDir, Node: node, Programs: s.Programs, Lenient: s.Lenient, Witness: witness}
	if s.Heartbeat != "" {
		o.HeartbeatDir = s.Heartbeat
		o.ResourceDirs = []string{filepath.Join(s.Heartbeat, "resource.d"), "/etc/ha.d/resource.d"}
	}
	return NewSet(o)
}

// HostMatchesNode reports whether a host name stands for a node.
func HostMatchesNode(host, node string) bool {
	return slices.ContainsFunc(candidateNodeNames(host), func(name string) bool { return strings.EqualFold(name, node) })
}

// candidateNodeNames returns the node names that a host name may stand for, the best first. Their case does not matter.
func candidateNodeNames(host string) []string {
	short, _, _ := strings.Cut(host, ".")
	return []string{host, short}
}

// resolveNodeName determines this machine's node name.
func (s Source) resolveNodeName(r *Reading) {
	r.host = s.Node
	r.hostOrigin = ""
	if r.host == "" {
		r.host = r.Loaded.Node
		r.hostOrigin = "nodeinfo"
	}
	if r.host == "" {
		r.host, _ = os.Hostname() // empty on error, which matches no node
		r.hostOrigin = "uname -n"
	}
	for _, candidate := range candidateNodeNames(r.host) {
		for _, n := range r.Loaded.Cluster.Nodes {
			if strings.EqualFold(n.Name, candidate) {
				r.Node = n.Name
				return
			}
		}
	}
}

// CheckNode returns an error if the configuration does not list this node.
func (r *Reading) CheckNode() error {
	if r.Node != "" {
		return nil
	}
	var known []string
	for _, n := range r.Loaded.Cluster.Nodes {
		known = append(known, n.Name)
	}
	if r.hostOrigin == "" {
		return fmt.Errorf("this node is %s, but the nodes in %s are %s", r.host, r.Loaded.Source.Files[0], strings.Join(known, ", "))
	}
	return fmt.Errorf("this node is called %q (%s), but the nodes in %s are %s: add it there, or pass --node NAME",
		r.host, r.hostOrigin, r.Loaded.Source.Files[0], strings.Join(known, ", "))
}
