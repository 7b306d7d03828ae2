// Package changeover has what all converters share: their result, the addresses of the nodes, and
// the plan that migrates a running cluster to Haven.
//
// A converter starts from [Defaults] and returns a [Conversion] whose plan covers the handover from
// the old cluster manager, and the rollback. [Conversion.Complete] adds the rest.
package changeover

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/agents/standard"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
	"haven/problem"
)

// Conversion is the result of a converter.
type Conversion struct {
	// Cluster is the configuration that Text formats. Until Complete is called, a node's addresses may
	// be missing, or empty where the files do not specify them.
	Cluster config.Cluster
	// Interfaces has each node's interface on each link, where the old manager's files name the interface. The plan
	// then reads an IPv4 address that is still unknown from that interface.
	Interfaces map[string][]string
	// Errors lists what makes the result unusable, such as a main resource that is left out. Neither Text nor Plan may
	// be shown then.
	Errors problem.List
	// Warnings lists differences from the old program, and between its files.
	Warnings problem.List
	// Unsupported lists the settings that have no equivalent, with what to do instead.
	Unsupported []string
	// Old describes the old cluster manager for the preflight.
	Old OldManager
	// Preparations are steps that the nodes need to pass the preflight. They must not affect the old manager.
	Preparations []Step
	// Plan assumes that every node has the key and a verified haven.toml, and that havend is not
	// running yet. Complete prepends the steps that establish this, and drops those without commands.
	Plan Plan

	examples []string          // placeholder addresses of nodes
	existing *haventoml.Loaded // the haven.toml that Text is appended to; nil: Text is a whole file
}

// Warn adds a warning, unless the same warning exists.
func (c *Conversion) Warn(at problem.Place, what, fix string) {
	if p := (problem.Problem{Place: at, Headline: what, Fix: fix}); !slices.Contains(c.Warnings, p) {
		c.Warnings = append(c.Warnings, p)
	}
}

// Omit adds a setting to Unsupported, unless the setting is listed already.
func (c *Conversion) Omit(at problem.Place, what, fix string) {
	if text := (problem.Problem{Place: at, Headline: what, Fix: fix}).String(); !slices.Contains(c.Unsupported, text) {
		c.Unsupported = append(c.Unsupported, text)
	}
}

// Defaults returns the cluster of a haven.toml that has only a name and these nodes. They have no addresses.
func Defaults(name string, nodes ...string) config.Cluster {
	text := "cluster = \"c\"\n[nodes]\n"
	for i := range min(max(len(nodes), 1), 3) { // the defaults are the same from three nodes on
		text += fmt.Sprintf("n%d = [\"192.0.2.%d\"]\n", i, i+1)
	}
	loaded, err := haventoml.Parse("", []byte(text))
	if err != nil {
		panic("changeover: a cluster of nothing but nodes is valid: " + err.Error())
	}
	c := loaded.Cluster
	c.Name = name
	c.Nodes = nil
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, config.Node{Name: n, Votes: 1})
	}
	return c
}

// SetDeadtime sets the failure detection timeout, and the intervals derived from it.
func SetDeadtime(c *config.Cluster, d time.Duration) {
	c.Deadtime = max(d, 4*config.MinKeepalive)
	c.Keepalive = config.DefaultKeepalive(c.Keepalive, c.Deadtime)
	c.Warntime = c.Deadtime / 2
	c.Initdead = config.DefaultInitdead(c.Deadtime)
}

// Site describes the machine on which the conversion runs. All fields are optional.
type Site struct {
	// Addresses are given by the operator, per node and link. They override those in the files.
	Addresses map[string][]string
	// Node is this machine's name in the cluster; empty if this machine is not a node.
	Node string
	// LocalAddresses are the addresses of this machine's interfaces.
	LocalAddresses []netip.Prefix
	// Resolve returns the addresses of a host's name. It may be nil.
	Resolve func(ctx context.Context, name string) ([]netip.Addr, error)
	// File is the path that the output goes to; empty: not known.
	File string
	// Existing is what File has already, if that is a haven.toml. Its name and nodes stay.
	Existing *haventoml.Loaded
}

// Complete warns of the native agents' defaults, gives every node its addresses, and puts the preparations in front of the plan.
// It waits for the resolver for at most three seconds.
func (c *Conversion) Complete(ctx context.Context, site Site) {
	c.Warnings = append(c.Warnings, standard.Differences(c.Cluster.Groups, c.Old.Name)...)
	c.existing = site.Existing
	if c.existing == nil {
		c.findAddresses(ctx, site)
	} else {
		c.adaptToExisting()
	}
	isEmpty := func(s Step) bool { return len(s.Commands) == 0 }
	c.Plan.Steps = slices.Concat(c.Preparations, c.preparationSteps(site), slices.DeleteFunc(c.Plan.Steps, isEmpty))
	c.Plan.Rollback = slices.DeleteFunc(c.Plan.Rollback, isEmpty)
}

// Text returns the haven.toml, or the tables for the end of an existing one. Call Complete first.
func (c *Conversion) Text() string {
	if c.existing != nil {
		return haventoml.FormatAddition(&c.Cluster, c.existing)
	}
	lines := strings.Split(haventoml.Format(&c.Cluster), "\n")
	for i := slices.Index(lines, "[nodes]") + 1; lines[i] != ""; i++ {
		for _, a := range c.examples {
			if strings.Contains(lines[i], `"`+a+`"`) {
				lines[i] += " # EXAMPLE: replace " + a
			}
		}
	}
	return strings.Join(lines, "\n")
}

// adaptToExisting adapts the conversion to the existing file, whose settings are kept.
func (c *Conversion) adaptToExisting() {
	settings := func(c config.Cluster) []string {
		top, _, _ := strings.Cut(haventoml.Format(&c), "\n[nodes]")
		return strings.Split(top, "\n")[1:] // the first is the name
	}
	known := append(settings(c.existing.Cluster), "auto_failback = true") // each appended group has that key itself
	left := slices.DeleteFunc(settings(c.Cluster), func(line string) bool { return slices.Contains(known, line) })
	if text := strings.Join(left, ", "); text != "" {
		c.Unsupported = append(c.Unsupported,
			strings.Replace(text, "], ", "] ", 1)+": the file already has a name, nodes and settings, so only tables are appended")
	}

	var more []Step
	known = NodeNames(&c.Cluster)
	others := slices.DeleteFunc(NodeNames(&c.existing.Cluster), func(n string) bool { return slices.Contains(known, n) })
	if len(others) > 0 {
		more = append(more, Step{
			Description: "Start Haven on the file's other nodes.",
			Nodes:       others,
			Commands:    []string{startHaven},
		})
	}
	// A cluster that is already running uses its stored configuration, not the file.
	if len(c.existing.Cluster.Groups) > 0 && len(c.Plan.Rollback) > 0 {
		more = append(more, Step{Description: "If Haven was already running, load the new groups.",
			Nodes: FirstNode(&c.Cluster), Commands: []string{"haven configure apply"}})
		c.Plan.Rollback[0].Impact = "This rollback stops Haven on the whole cluster, " +
			"so the groups that were already in the file are no longer monitored either."
	}
	if i := slices.IndexFunc(c.Plan.Steps, func(s Step) bool { return s.awaitsAdoption }); i >= 0 {
		c.Plan.Steps = slices.Insert(c.Plan.Steps, i, more...)
	}
}

// RedactPasswords removes passwords from the messages, which tend to be shared. Call it last.
func (c *Conversion) RedactPasswords() {
	censor := redact.Censor(&c.Cluster)
	for _, list := range []problem.List{c.Errors, c.Warnings} {
		for i, p := range list {
			list[i].Headline = censor(p.Headline)
			list[i].Excerpt = censor(p.Excerpt)
		}
	}
	for i := range c.Unsupported {
		c.Unsupported[i] = censor(c.Unsupported[i])
	}
}
