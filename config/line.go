package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/config/internal/tomltext"
)

// AgentNameFix is the suggested fix for an invalid agent name.
const AgentNameFix = "use the name of an agent or of a script in resource.d or init.d, without a path, such as IPaddr2, exec or nginx"

// ParseWord reads one word of a group's line: an agent with its arguments, `agent::arg::arg`, or a bare
// address, `10.0.0.100/24/eth0`. Empty arguments are dropped, as in Heartbeat. An IPv6 address
// keeps its own `::`, which Heartbeat split. NewGroup later makes the name unique.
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
	if _, ok := parseAddress(rest); ok && takesAddress(agent) {
		r.Args = []string{rest}
	} else if r.IsRoute() {
		r.Args = splitRoute(rest)
	} else {
		for arg := range strings.SplitSeq(rest, "::") {
			if arg != "" {
				r.Args = append(r.Args, arg)
			}
		}
	}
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

// IsAddressAgent reports whether the agent manages one IP address.
func IsAddressAgent(agent string) bool {
	return agent == "IPaddr" || agent == "IPaddr2" || agent == "IPv6addr"
}

// takesAddress reports whether the agent's argument may be an IPv6 address with `::`.
func takesAddress(agent string) bool { return IsAddressAgent(agent) || agent == "IPsrcaddr" }

func addressAgent(a netip.Addr) string {
	if a.Is4() {
		return "IPaddr2"
	}
	return "IPv6addr"
}

func firstField(word string) string {
	first, _, _ := strings.Cut(word, "/")
	return first
}

// parseAddress parses the address at the start of a word.
func parseAddress(word string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(firstField(word))
	return a, err == nil && a.Zone() == ""
}

// looksLikeIPv4 is Heartbeat's pattern for a bare address: [0-9]*.[0-9]*.[0-9]*.[0-9]*
func looksLikeIPv4(word string) bool {
	parts := strings.SplitN(firstField(word), ".", 4)
	if len(parts) != 4 {
		return false
	}
	for _, p := range parts {
		if p == "" || p[0] < '0' || p[0] > '9' {
			return false
		}
	}
	return true
}

// AddressProblems checks that arg is addr[/bits[/iface[:label]][/broadcast]]. The problems refer to word.
func AddressProblems(word, arg string) []WordProblem {
	invalid := func(format string, args ...any) []WordProblem {
		return []WordProblem{
			{Word: word, Headline: fmt.Sprintf(format, args...),
				Fix: "use address/bits/interface[:label]/broadcast, as in 10.0.0.100/24/eth0 (all but the address may be left out)"},
		}
	}
	addr, ok := parseAddress(arg)
	if !ok {
		return invalid("%q is not an IP address", firstField(arg))
	}
	if addr.Is4In6() || addr.IsUnspecified() || addr.IsMulticast() {
		return invalid("%s cannot be used as a virtual IP", addr)
	}
	fields := strings.Split(arg, "/")[1:]
	omitsBits := len(fields) > 1 && fields[0] == ""
	if len(fields) > 0 && !omitsBits && !isPrefixLength(fields[0], addr) {
		return invalid("%q is not a prefix length from 1 to %d", fields[0], addr.BitLen())
	}
	if len(fields) > 1 {
		rest := fields[1:]
		if iface := rest[0]; iface != "" && (iface[0] < '0' || iface[0] > '9') {
			if !isLabelledInterface(iface) {
				return invalid("%q is not an interface, or interface:label, of at most 15 bytes", iface)
			}
			rest = rest[1:]
		}
		switch {
		case len(rest) > 1:
			return invalid("%q has too many parts", arg)
		case len(rest) == 1:
			b, err := netip.ParseAddr(rest[0])
			if err != nil || !b.Is4() || !addr.Is4() {
				return invalid("%q is neither an interface nor a broadcast address", rest[0])
			}
		}
	}
	return nil
}

// isPrefixLength reports whether text is a prefix length for the address, without a sign or leading zeros.
func isPrefixLength(text string, addr netip.Addr) bool {
	bits, err := strconv.Atoi(text)
	return err == nil && bits >= 1 && bits <= addr.BitLen() && text == strconv.Itoa(bits)
}

// isLabelledInterface reports whether text is INTERFACE or INTERFACE:LABEL.
func isLabelledInterface(text string) bool {
	name, label, hasLabel := strings.Cut(text, ":")
	if hasLabel && (label == "" || strings.Contains(label, ":")) {
		return false
	}
	return len(text) <= 15 && IsInterfaceName(name)
}

// parseZonedAddress is like parseAddress, but gives an IPv6 link-local address the word's interface as zone.
func parseZonedAddress(word string) (netip.Addr, bool) {
	a, ok := parseAddress(word)
	if ok && IsIPv6LinkLocal(a) {
		if fields := strings.Split(word, "/"); len(fields) > 2 {
			a = a.WithZone(fields[2])
		}
	}
	return a, ok
}

// IsIPv6LinkLocal reports whether an address is identified only together with its interface: a router
// is fe80::1 on each of its links (RFC 4007). Linux has no such zones in IPv4.
func IsIPv6LinkLocal(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() }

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
	g.Nodes = preferred
	g.Preferred = len(preferred)
	for _, n := range nodes {
		if !n.Witness && !slices.Contains(preferred, n.Name) {
			g.Nodes = append(g.Nodes, n.Name)
		}
	}
	if len(words) == 1 {
		return g, append(errs, WordProblem{
			Headline: fmt.Sprintf("group %q has no resources", name),
			Fix: fmt.Sprintf(`use "%s RESOURCE…", as in "%[1]s 10.0.0.100/24", or "%[1]s %s" for a group that has only hooks`,
				words[0], DummyAgent),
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
		// A resource whose word is its name keeps it, whatever its position.
		if r.Name == word {
			used[word] = true
			named[len(g.Resources)] = true
		}
		g.Resources = append(g.Resources, r)
	}

	// Number the remaining resources whose names collide.
	for i := range g.Resources {
		if named[i] {
			continue
		}
		r := &g.Resources[i]
		base := r.Name
		for n := 2; used[r.Name]; n++ {
			r.Name = base + "-" + strconv.Itoa(n)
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

// ResourceWords returns the word in the line of each resource. All exports together have the word NFSName.
func (g *Group) ResourceWords() []string {
	_, resources, _ := strings.Cut(g.Text, " ")
	var words []string
	hasExports := false
	for word := range strings.FieldsSeq(resources) {
		switch {
		case !isExportWord(word):
			words = append(words, word)
		case !hasExports:
			hasExports = true
			words = append(words, NFSName)
		}
	}
	return words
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

// ResourceName returns the name of the resource that a word without arguments stands for. An address
// has the same name with and without a table, or adding one would restart it.
func ResourceName(word string) string {
	if a, ok := parseZonedAddress(word); ok {
		return a.String()
	}
	return word
}
