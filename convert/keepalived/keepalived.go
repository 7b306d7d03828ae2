// Package keepalived converts the keepalived.conf files of a cluster's nodes to a haven.toml.
//
// keepalived has no cluster-wide configuration: each node has its own, slightly different file. So
// this package reads all files together and reports where they disagree. It reports each keyword
// that it omits, unless that makes no difference.
package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"haven/config"
	"haven/convert/changeover"
	"haven/problem"
)

// Source is the keepalived.conf of one node.
type Source struct{ Node, Path string }

// Load reads the files and converts them. The error is of type problem.List
// if they could be read but are wrong.
func Load(sources []Source) (*changeover.Conversion, error) {
	r := newReader()
	for _, s := range sources {
		r.dirs = append(r.dirs, filepath.Dir(s.Path))
	}
	var nodes []*node
	for _, s := range sources {
		if slices.ContainsFunc(nodes, func(n *node) bool { return n.name == s.Node }) {
			return nil, problem.List{
				{File: s.Path, Headline: fmt.Sprintf("there are two files for the node %s", s.Node),
					Fix: "use NODE=FILE for each, as in n1=keepalived.conf"},
			}
		}
		text, err := config.ReadLimited(s.Path)
		if err != nil {
			return nil, fmt.Errorf("read keepalived's configuration: %w", err)
		}
		nodes = append(nodes, r.readNode(s, string(text)))
	}
	return r.convert(nodes)
}

// node is the parsed file of one node.
type node struct {
	name      string
	file      string
	top       *statement
	instances []*instance
	directors []director
	alert     *config.Alert
}

func (r *reader) readNode(s Source, text string) *node {
	n := &node{name: s.Node, file: s.Path}
	before := len(r.errors)
	top := parseSource(r, s, text)
	n.top = top
	if len(findNested(top, topLevelBlocks...)) == 0 && len(r.errors) == before {
		r.fail(problem.Place{File: s.Path}, "the file has nothing to convert: no vrrp_instance, virtual_server or global_defs",
			"check that it is a keepalived.conf with one keyword per line; anything after ! or # is a comment")
	}

	global := top.merged("global_defs")
	n.alert = r.readAlert(global, top)
	r.strictFile = global.flag("vrrp_strict")
	r.strictLine = global.last("vrrp_strict")
	r.vrrpVersion = global.last("vrrp_version").word(1)
	r.nic = global.last("default_interface").word(1)
	r.scriptUser = global.last("script_user")
	r.scriptSecurity = global.last("enable_script_security")

	known := r.readTrackers(top)
	n.instances = r.readInstances(n.name, top, known)
	r.warnUntracked(known)
	n.directors = r.readDirectors(top)
	r.readIPVSSettings(global, top, n)
	r.reportUnused(top, map[string]bool{})
	return n
}

// convert joins the nodes' files.
func (r *reader) convert(nodes []*node) (*changeover.Conversion, error) {
	c := newCluster(nodes)
	if len(nodes) == 1 {
		r.warn(problem.Place{File: nodes[0].file},
			fmt.Sprintf("only the file of one node (named %s here) was given: the other nodes are missing from the groups",
				nodes[0].name),
			"pass the files of all nodes: haven convert keepalived n1=FILE n2=FILE")
	}
	for id, place := range r.ids {
		if !slices.ContainsFunc(nodes, func(n *node) bool { return n.name == id }) {
			r.warn(place, fmt.Sprintf("@%s refers to a node for which no file was given: its lines are omitted", id),
				"pass that node's file as "+id+"=FILE")
		}
	}

	r.convertLocalServices(nodes)
	if len(nodes) > 2 {
		r.warn(problem.Place{}, "with three or more nodes, a failover needs a majority of them. A node without a majority takes over no virtual IP, "+
			"and may remove those that it has, whereas keepalived would continue alone", "")
	}

	groups := r.buildGroups(nodes)
	c.Directors = r.mergeDirectors(nodes, groups)
	for _, g := range groups {
		c.Groups = append(c.Groups, r.convertGroup(g))
	}
	c.Checks = r.checks
	c.FailbackDelay = r.failbackDelay()
	c.Alerts = r.mergeAlerts(nodes)
	r.setDeadtime(&c, nodes)
	if len(r.errors) > 0 {
		r.odd.Annotate(r.errors)
		return nil, r.errors
	}

	names := changeover.NodeNames(&c)
	handover := buildPlan(&c, nodes)
	handover.Steps = slices.Concat(r.userSteps(names), handover.Steps, r.adoptRoutes(names))
	handover.Rollback = append(handover.Rollback, r.removeRoutes(names)...)
	r.warnings = append(r.warnings, r.odd.Warnings()...)
	r.warnings.Sort()
	return &changeover.Conversion{
		Cluster:     c,
		Errors:      r.losses,
		Warnings:    r.warnings,
		Unsupported: r.describeUnsupported(),
		Old:         changeover.OldManager{Name: changeover.Keepalived, Files: r.files},
		Plan:        handover,
	}, nil
}

// setDeadtime sets the deadtime to the longest master down interval of all instances.
func (r *reader) setDeadtime(c *config.Cluster, nodes []*node) {
	var all []time.Duration
	for _, n := range nodes {
		for _, i := range n.instances {
			all = append(all, cmp.Or(i.deadtime, c.Deadtime))
		}
	}
	slices.Sort(all)
	if len(all) == 0 {
		return
	}
	if longest := all[len(all)-1]; longest != c.Deadtime {
		changeover.SetDeadtime(c, longest)
	}
	if all[0] != all[len(all)-1] {
		r.warn(problem.Place{}, fmt.Sprintf("advert_int differs between the instances: Haven has one deadtime for all groups, and uses the longest, %s",
			config.FormatDuration(c.Deadtime)), "")
	}
}

// reader collects the problems of all files.
type reader struct {
	errors            problem.List
	losses            problem.List // see changeover.Conversion.Errors
	warnings          problem.List
	odd               config.OddLines
	unsupported       map[string]bool          // statements without an equivalent, as written
	ids               map[string]problem.Place // nodes named in @ conditions
	addressGroups     map[netip.Addr]string    // the group of each virtual IP
	hookRoutes        []route                  // routes and rules that hooks add
	checks            []config.ServiceCheck
	checkNames        config.Names
	checkByDefinition map[string]string // the name of each check, by its JSON without the name
	failbackInstances []*instance       // the preferred instance of each group that fails back
	files             []changeover.File // all that were read
	dirs              []string          // of the nodes' files; they may hold copies of scripts
	users             map[string]bool   // of scripts, other than root
	assumesRoot       bool              // a script runs as root only because this machine has no defaultUser

	// The global settings of the current file.
	scriptUser     *statement
	scriptSecurity *statement // enable_script_security
	strictFile     bool       // vrrp_strict
	strictLine     *statement
	vrrpVersion    string
	nic            string // default_interface
}

func newReader() *reader {
	return &reader{
		unsupported:       map[string]bool{},
		ids:               map[string]problem.Place{},
		addressGroups:     map[netip.Addr]string{},
		checkByDefinition: map[string]string{},
		users:             map[string]bool{},
	}
}

func (r *reader) fail(p problem.Place, what, fix string) {
	r.errors = config.LimitProblems(append(r.errors, problem.Problem{Place: p, Headline: what, Fix: fix}))
}

// skip warns about a mistake that keepalived logs and ignores.
func (r *reader) skip(p problem.Place, what, fix string) {
	r.warn(p, what+": it is omitted, as in keepalived", fix)
}

// warn adds a warning once, for the first line that it concerns: the nodes' files are nearly the same.
func (r *reader) warn(p problem.Place, what, fix string) {
	known := slices.ContainsFunc(r.warnings, func(w problem.Problem) bool { return w.Headline == what })
	if !known {
		r.warnings = config.LimitProblems(append(r.warnings, problem.Problem{Place: p, Headline: what, Fix: fix}))
	}
}
