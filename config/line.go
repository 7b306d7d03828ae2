package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/internal/tomltext"
)

// AgentNameFix is the suggested fix for an invalid agent name.
const AgentNameFix = "use the name of an agent or of a script in resource.d or init.d, without a path, such as IPaddr2, exec or nginx"

// ParseWord reads one word of a group's line: an agent with its arguments, `agent::arg::arg`, or a bare
// address, `10.0.0.100/24/eth0`. An IPv6 address keeps its own `::`, which Heartbeat split.
// NewGroup later makes the name unique.
func ParseWord(word string) (Resource, []WordProblem) {
	r := newResource()
	invalid := func(what, fix string) (Resource, []WordProblem) {
		r.Name = word
		r.Agent = word
		return r, []WordProblem{{Word: word, Headline: what, Fix: fix}}
	}
	switch {
	case strings.HasPrefix(word, "#"):
		return invalid(fmt.Sprintf("%q does not start a comment inside a group's line", word),
			"put the comment after the closing quote, or on a line of its own")
	case word == `\`:
		return invalid(`a lone \ is not a resource`,
			"end a continued line with \\ and nothing after it, not even spaces or a comment")
	}

	if addr, ok := parseAddress(word); ok {
		r.Agent = addressAgent(addr)
		r.Args = []string{word}
		r.Name = ResourceName(word)
		return r, AddressProblems(word, word)
	}
	if looksLikeIPv4(word) {
		return invalid(fmt.Sprintf("%q is not an IPv4 address", firstField(word)),
			"use address/bits/interface, as in 10.0.0.100/24/eth0")
	}

	agent, rest, _ := strings.Cut(word, "::")
	if agent == "" {
		return invalid(fmt.Sprintf("%q has arguments but no agent", word), "use agent::argument, or a bare address")
	}
	r.Agent = agent
	r.Name = agent
	r.Args = splitAgentArgs(agent, rest)
	if strings.HasPrefix(agent, "/") {
		return invalid(fmt.Sprintf("%q is a path, not the name of an agent", agent), fmt.Sprintf(
			"to run it after the group starts or stops, add hooks = { start = %s, stop = … } beside the line; otherwise %s",
			tomltext.Quote(agent), AgentNameFix))
	}
	if name, _, ok := strings.Cut(agent, ":/"); ok {
		return invalid(fmt.Sprintf("%q has a single colon before a path", agent),
			"put two colons before each argument: "+name+"::ARGUMENT::ARGUMENT")
	}
	if strings.Contains(agent, "/") || strings.HasPrefix(agent, "-") || strings.HasPrefix(agent, ".") {
		return invalid(fmt.Sprintf("%q is not a valid agent name", agent), AgentNameFix)
	}
	if !IsAddressAgent(agent) {
		return r, nil
	}
	if len(r.Args) == 0 {
		return r, []WordProblem{{Word: word, Headline: agent + " needs an address", Fix: "use " + agent + "::10.0.0.100/24"}}
	}
	if len(r.Args) > 1 {
		return r, []WordProblem{{Word: word,
			Headline: fmt.Sprintf("%s takes one argument, an address, not %d", agent,
				len(r.Args)), Fix: "use " + agent + "::" + r.Args[0]}}
	}
	if _, ok := parseAddress(r.Args[0]); ok {
		r.Name = ResourceName(r.Args[0])
	}
	return r, AddressProblems(word, r.Args[0])
}

// newResource returns a resource with the default failure policy.
func newResource() Resource {
	return Resource{OnFailure: FailRestart, FailureLimit: DefaultFailureLimit, FailureTimeout: DefaultFailureTimeout}
}

// withOtherNodes returns the preferred nodes, followed by the other nodes that can run groups.
func withOtherNodes(preferred []string, nodes []Node) []string {
	all := slices.Clone(preferred)
	for _, n := range nodes {
		if !n.Witness && !slices.Contains(preferred, n.Name) {
			all = append(all, n.Name)
		}
	}
	return all
}

// NewGroup parses a group's line: the preferred nodes, joined by commas, then the resources in
// start order. The other nodes follow in the order of nodes, except witnesses. A word that is a
// key of defined refers to that resource. NewGroup returns the group with default settings, and
// all errors in the line.
//
// line is the line number, which the resources keep for messages.
func NewGroup(name, text string, line int, nodes []Node, defined map[string]Resource) (Group, []WordProblem) {
	words := strings.Fields(text)
	g := Group{Name: name, Requires: RequiresNothing, Text: strings.Join(words, " ")}
	if len(words) == 0 {
		return g, []WordProblem{{Headline: fmt.Sprintf("the line of group %q is empty", name),
			Fix: `use "NODE RESOURCE…", as in "n1 10.0.0.100/24"`}}
	}
	preferred, errs := preferredNodes(name, words[0], nodes)
	g.Nodes = withOtherNodes(preferred, nodes)
	g.Preferred = len(preferred)
	if len(words) == 1 {
		return g, append(errs, WordProblem{
			Headline: fmt.Sprintf("group %q has no resources", name),
			Fix: fmt.Sprintf(`use "%s RESOURCE…", as in "%[1]s 10.0.0.100/24", or "%[1]s Dummy" for a group that has only hooks`,
				words[0]),
		})
	}

	used := map[string]bool{}         // names taken
	seen := map[string]bool{}         // words seen
	named := make([]bool, len(words)) // resources that have their name already
	for i, word := range words[1:] {
		if seen[word] {
			errs = append(errs,
				WordProblem{Word: word, Headline: fmt.Sprintf("group %q lists %q twice", name, word),
					Fix: "list each resource once per group"})
			continue
		}
		seen[word] = true
		if isExportWord(word) {
			errs = append(errs, g.addExport(word, line, defined)...)
			continue
		}
		r, ok := defined[word]
		if r.Everywhere {
			g.Everywhere = append(g.Everywhere, word)
			continue
		}
		if !ok {
			base, _, _ := strings.Cut(word, "::")
			if _, ok := defined[base]; ok {
				errs = append(errs, WordProblem{
					Word: word, Headline: fmt.Sprintf("%q passes arguments to [resources.%s]", word, base),
					Fix: fmt.Sprintf("write %q in the line and args = […] in [resources.%s]", base, base),
				})
			}
			var bad []WordProblem
			r, bad = ParseWord(word)
			errs = append(errs, bad...)
			r.Line = line
			bareWord := len(bad) == 0 && len(r.Args) == 0
			if i == 0 && bareWord && slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == word }) {
				errs = append(errs, WordProblem{
					Word: word, Headline: fmt.Sprintf("group %q lists the node %q as a resource", name, word),
					Fix: fmt.Sprintf("separate preferred nodes with commas: %q", words[0]+","+word),
				})
			}
		}
		// A resource whose word is its name keeps that name, whatever its position.
		if r.Name == word {
			used[word] = true
			named[len(g.Resources)] = true
		}
		g.Resources = append(g.Resources, r)
	}

	if len(g.Resources) == 0 && len(g.Everywhere) > 0 {
		errs = append(errs, WordProblem{
			Headline: fmt.Sprintf("group %q has nothing to move, because all its resources have everywhere = true", name),
			Fix:      "add a virtual IP to the line, or remove everywhere",
		})
	}

	// Number the remaining resources whose names collide.
	last := map[string]int{} // for each name, the highest number that has been tried
	for i := range g.Resources {
		if named[i] {
			continue
		}
		r := &g.Resources[i]
		base := r.Name
		for used[r.Name] {
			last[base] = max(last[base], 1) + 1
			r.Name = base + "-" + strconv.Itoa(last[base])
		}
		used[r.Name] = true
	}
	return g, errs
}

// WordOf returns the word in the line that a resource came from, or "" if the group has no such resource.
func (g *Group) WordOf(r *Resource) string {
	words := g.ResourceWords()
	for i := range g.Resources {
		if g.Resources[i].Name == r.Name && i < len(words) {
			return words[i]
		}
	}
	return ""
}

// ResourceWords returns the word in the line of each of Resources. All exports together have ExportWord.
func (g *Group) ResourceWords() []string {
	_, resources, _ := strings.Cut(g.Text, " ")
	var words []string
	hasExports := false
	for word := range strings.FieldsSeq(resources) {
		switch {
		case slices.Contains(g.Everywhere, word):
		case !isExportWord(word):
			words = append(words, word)
		case !hasExports:
			hasExports = true
			words = append(words, ExportWord)
		}
	}
	return words
}

// Before returns those of Resources that come before a word of Everywhere in the line.
func (g *Group) Before(word string) []Resource {
	words := strings.Fields(g.Text)
	end := 1 + max(slices.Index(words[1:], word), 0)
	head := Group{Text: strings.Join(words[:end], " "), Everywhere: g.Everywhere}
	return g.Resources[:min(len(head.ResourceWords()), len(g.Resources))]
}

// preferredNodes parses the first word of the named group's line.
func preferredNodes(name, word string, nodes []Node) ([]string, []WordProblem) {
	var errs []WordProblem
	var preferred []string
	for n := range strings.SplitSeq(word, ",") {
		i := slices.IndexFunc(nodes, func(node Node) bool { return node.Name == n })
		switch {
		case n == "":
			errs = append(errs,
				WordProblem{Word: word, Headline: fmt.Sprintf("%q has an empty node name", word),
					Fix: "use n1,n2 without spaces or empty names"})
		case i < 0:
			errs = append(errs, WordProblem{
				Word: word, Headline: fmt.Sprintf("group %q lists %q, which is not a node", name, n),
				Fix: "start the line with the preferred node; " + SuggestNode(nodes, n),
			})
		case nodes[i].Witness:
			errs = append(errs, WordProblem{
				Word: word, Headline: fmt.Sprintf("group %q lists the witness %q, which cannot run resources", name, n),
				Fix: SuggestNode(nodes, n),
			})
		case slices.Contains(preferred, n):
			errs = append(errs,
				WordProblem{Word: word, Headline: fmt.Sprintf("group %q lists node %q twice", name, n), Fix: "list each node once"})
		default:
			preferred = append(preferred, n)
		}
	}
	return preferred, errs
}

// IsInterfaceName reports whether name is a valid interface name. Unlike the kernel, it rejects
// template placeholders such as <NIC> and ${NIC}.
func IsInterfaceName(name string) bool {
	isInvalid := func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune("/<>{}$%", r) }
	return name != "" && len(name) <= 15 && !strings.ContainsFunc(name, isInvalid)
}

// ResourceName returns the name of the resource that a word without arguments stands for. An address has the same name
// with and without a table, or adding a table would restart the address.
func ResourceName(word string) string {
	if a, ok := parseZonedAddress(word); ok {
		return a.String()
	}
	return word
}
