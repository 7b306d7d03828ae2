package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/problem"
)

// Syntax is how an agent reads its own definitions. Every field is optional. The functions must depend on their
// arguments alone, because all nodes must read a file alike, also a witness that has nothing installed. They also get
// definitions that the agent's Check will refuse.
type Syntax struct {
	// Split divides what follows "AGENT::" in a word into arguments. The default is SplitArgs.
	Split func(text string) []string
	// Items is set if several words of a line make one resource.
	Items *ItemSyntax
	// CheckTable returns the errors in a [resources.NAME]. at locates a key of that table.
	CheckTable func(r *Resource, at Locate) problem.List
	// Describe tells what a definition means for the rest of the configuration.
	Describe func(r *Resource) Description
	// Relate tells how the i-th resource of a group depends on the others. Their Address trait is set.
	Relate func(g *Group, i int) Relation
	// Withdrawn returns what the clients of r, a resource of g, lose if next becomes the configuration; see Withdrawals.
	Withdrawn func(r *Resource, g *Group, next *Cluster) []string
	// AnyProvider extends Describe to the agents of the same name under any prefix, such as ocf:heartbeat:.
	AnyProvider bool
}

// ItemSyntax describes the words NAME::… that together make one resource called NAME. They must be adjacent in their
// line, and become the resource's Items. [resources.NAME] may set its timeouts and failure policy.
type ItemSyntax struct {
	Agent  string // of the resource
	Plural string // what the items are called in messages
	Order  string // the fix for items that are not adjacent
	// Match reports whether a word NAME::… is meant as an item. Any other is read as usual.
	Match func(word string) bool
	// Parse returns the canonical form of a word. The last resource of g is the one that gets the item.
	Parse func(word string, g *Group) (item string, problems []WordProblem)
}

// Description is what validation and haven doctor know about a resource without running its agent.
type Description struct {
	MountPoint string       // the clean directory on which the resource mounts a file system
	Command    string       // the operator's command line that the resource runs
	Ports      []int        // the ports that the definition tells the resource to listen on
	Unit       string       // the systemd unit that the resource manages, if the definition names one
	Files      []string     // the files and directories of its settings, which all nodes should have alike
	Loopback   []netip.Addr // the addresses that the resource puts on lo of the nodes where the group does not run
	// Database is true for the primary role of a replicated database. It is known before Resource.Replication.
	Database bool
	// SyncsConnections is true if the resource synchronises the connections of all directors, as their key sync does.
	SyncsConnections bool
	// Inert is true if the resource serves no client, and changes nothing on its node.
	Inert bool
}

// Relation is how a resource depends on the others of its group. The fields are those of Resource.
type Relation struct {
	WithAddress bool
	Implied     string
}

// BoundToAddresses is the Syntax.Relate of an agent whose resources have no effect without the group's addresses.
func BoundToAddresses(g *Group, _ int) Relation { return Relation{WithAddress: len(g.Addresses()) > 0} }

// syntaxes has the registered syntaxes by name. It does not change after the program's initialization.
var syntaxes = map[string]Syntax{}

// RegisterSyntax makes s the syntax of the agent with these names. It may be called only while the program is
// initialized. Package agents/standard registers the syntaxes of Haven's agents, so a program that reads groups must
// link that package.
func RegisterSyntax(s Syntax, names ...string) {
	for _, name := range names {
		syntaxes[name] = s
	}
}

// SplitArgs divides arguments at each "::". Empty ones are dropped, as in Heartbeat.
func SplitArgs(text string) (args []string) {
	for arg := range strings.SplitSeq(text, "::") {
		if arg != "" {
			args = append(args, arg)
		}
	}
	return args
}

// splitArgs divides the arguments in a word of the agent.
func splitArgs(agent, text string) []string {
	if split := syntaxes[agent].Split; split != nil {
		return split(text)
	}
	if _, ok := parseAddress(text); ok && IsAddressAgent(agent) {
		return []string{text}
	}
	return SplitArgs(text)
}

// itemSyntax returns the syntax of a word that is an item, and the name of its resource. It returns nil for other words.
func itemSyntax(word string) (s *ItemSyntax, name string) {
	name, _, hasArgs := strings.Cut(word, "::")
	s = syntaxes[name].Items
	if s == nil || !hasArgs || !s.Match(word) {
		return nil, ""
	}
	return s, name
}

// addItem adds a word to its resource, which the first item creates. line and defined are as for NewGroup.
func (g *Group) addItem(word string, line int, defined map[string]Resource) []WordProblem {
	s, name := itemSyntax(word)
	if !slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Agent == s.Agent }) {
		r := defined[name]
		if r.Agent != name && r.Agent != s.Agent {
			r = newResource()
			r.Name = name
			r.Line = line
		}
		r.Agent = s.Agent
		g.Resources = append(g.Resources, r)
	}
	r := &g.Resources[len(g.Resources)-1]
	if r.Agent != s.Agent {
		headline := fmt.Sprintf("the %s of group %q are not adjacent in its line", s.Plural, g.Name)
		return []WordProblem{{Word: word, Headline: headline, Fix: s.Order}}
	}

	item, problems := s.Parse(word, g)
	if len(problems) == 0 {
		r.Items = append(r.Items, item)
	}
	return problems
}

// CheckTable returns the errors that the resource's agent finds in its [resources.NAME]. at locates a key of that table.
func (r *Resource) CheckTable(at Locate) problem.List {
	if check := syntaxes[r.Agent].CheckTable; check != nil {
		return check(r, at)
	}
	return nil
}

// Describe returns what the resource's agent makes of its definition.
func (r *Resource) Describe() Description {
	s := syntaxes[r.Agent]
	if base := syntaxes[r.baseAgent()]; base.AnyProvider {
		s = base
	}
	if s.Describe == nil {
		return Description{}
	}
	return s.Describe(r)
}

// Relate sets WithAddress and Implied of all resources. Their Address trait must already be set. It is idempotent.
func (c *Cluster) Relate() {
	indexed := c.Indexed()
	for i := range c.Groups {
		g := &c.Groups[i]
		addresses := map[netip.Addr]bool{}
		for _, a := range g.Addresses() {
			addresses[a] = true
		}
		for j := range g.Resources {
			r := &g.Resources[j]
			relation := Relation{WithAddress: indexed.directsOnlyAddresses(addresses, r)}
			if relate := syntaxes[r.Agent].Relate; relate != nil {
				relation = relate(g, j)
			}
			r.WithAddress = relation.WithAddress
			r.Implied = relation.Implied
		}
	}
}
