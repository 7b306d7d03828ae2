package haventoml

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"haven/config"
	"haven/config/consistency"
	"haven/config/internal/ipvstext"
	"haven/internal/phrase"
	"haven/internal/tomltext"
	"haven/problem"
)

const maxFailureLimit = 1000000

// Validate validates a configuration, whatever file format it came from. Every reader calls Validate last. Warnings do
// not prevent the configuration's use.
func Validate(c *config.Cluster, at config.Locate) (errs, warnings problem.List) {
	v := validator{cluster: c, at: at}
	v.validateName()
	v.add(clusterKeys.check(c, "", at))
	v.validateTiming()
	v.validateNodes()
	v.validatePing()
	v.validateFencing()
	v.validateWatchdog()
	v.validateAlerts()
	v.validateListenAddress("metrics", v.cluster.Metrics, 9694)
	v.validateListenAddress("page", v.cluster.Page, 9695)
	v.validatePageNames()
	v.add(quorumKeys.check(c, "", v.below("quorum")))
	v.validateGroups()
	v.validateServiceChecks()
	v.validateEverywhere()
	v.validateNeeds()
	v.validateDirectors()
	errs, warnings = consistency.Check(c, at)
	return append(v.errs, errs...), append(v.warnings, warnings...)
}

// validator collects the errors and warnings of one configuration.
type validator struct {
	cluster        *config.Cluster
	at             config.Locate
	errs, warnings problem.List
}

func (v *validator) fail(p problem.Place, what, fix string) {
	v.errs = append(v.errs, problem.Problem{Place: p, Headline: what, Fix: fix})
}

func (v *validator) warn(p problem.Place, what, fix string) {
	v.warnings = append(v.warnings, problem.Problem{Place: p, Headline: what, Fix: fix})
}

func (v *validator) add(errs problem.List) { v.errs = append(v.errs, errs...) }

// below returns a Locate relative to a table.
func (v *validator) below(table ...string) config.Locate {
	return func(path ...string) problem.Place { return v.at(slices.Concat(table, path)...) }
}

// validateSectionName checks the NAME of a [section.NAME] and adds it to seen. what is a noun with its article.
func (v *validator) validateSectionName(where problem.Place, what, name string, seen map[string]string) {
	if !isName(name, 64) {
		v.fail(where, fmt.Sprintf("%q is not a valid name for %s", name, what),
			"use 1 to 64 letters, digits, dots, dashes or underscores, starting with a letter or digit")
	}
	if other, ok := seen[strings.ToLower(name)]; ok {
		_, noun, _ := strings.Cut(what, " ")
		v.fail(where, fmt.Sprintf("%ss %q and %q have the same name, ignoring case", noun, other, name),
			"use names that differ in more than case")
	}
	seen[strings.ToLower(name)] = name
}

func (v *validator) validateName() {
	if v.cluster.Name == "" {
		v.fail(v.at("cluster"), "the cluster has no name",
			`add cluster = "office"; the name distinguishes clusters on the same network`)
	} else if !isName(v.cluster.Name, 64) {
		v.fail(v.at("cluster"), fmt.Sprintf("%q is not a valid name for a cluster", v.cluster.Name),
			"use 1 to 64 letters, digits, dots, dashes or underscores, starting with a letter or digit")
	}
}

const alphanumerics = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

// isName reports whether s is at most limit letters, digits, dots, dashes and
// underscores and begins with a letter or digit.
func isName(s string, limit int) bool {
	if s == "" || len(s) > limit {
		return false
	}
	for i, r := range s {
		alphanumeric := strings.ContainsRune(alphanumerics, r)
		innerPunctuation := i > 0 && strings.ContainsRune(".-_", r)
		if !alphanumeric && !innerPunctuation {
			return false
		}
	}
	return true
}

func (v *validator) validateTiming() {
	c := v.cluster
	all := []time.Duration{c.Keepalive, c.Deadtime, c.Warntime, c.Initdead}
	if slices.Min(all) < 0 || slices.Max(all) > config.MaxDuration {
		return // already reported as out of range
	}
	// The other times default to multiples of keepalive and deadtime, so one error is enough.
	if !v.validateAtMost("keepalive", c.Keepalive, config.MaxDeadtime/3) || !v.validateAtMost("deadtime", c.Deadtime, config.MaxDeadtime) {
		return
	}
	v.validateAtMost("initdead", c.Initdead, config.MaxInitdead)
	if c.Keepalive < config.MinKeepalive {
		v.fail(v.at("keepalive"),
			fmt.Sprintf("keepalive %s is shorter than %s", config.FormatDuration(c.Keepalive),
				config.FormatDuration(config.MinKeepalive)),
			`use keepalive = "10ms" or more`)
	}
	if c.Deadtime < 3*c.Keepalive {
		fix := fmt.Sprintf("use deadtime = %q or more", config.FormatDuration(3*c.Keepalive))
		if keepalive := (c.Deadtime / 3).Truncate(time.Millisecond); keepalive >= config.MinKeepalive {
			fix += fmt.Sprintf(", or keepalive = %q or less", config.FormatDuration(keepalive))
		}
		v.fail(v.at("deadtime"),
			fmt.Sprintf("deadtime %s is less than three times keepalive %s: two lost packets would cause a failover",
				config.FormatDuration(c.Deadtime), config.FormatDuration(c.Keepalive)),
			fix)
	}
	if c.Warntime <= 0 {
		v.fail(v.at("warntime"), "warntime must be longer than zero",
			fmt.Sprintf("use warntime = %q (half of deadtime, the default)", config.FormatDuration(c.Deadtime/2)))
	} else if c.Warntime > c.Deadtime {
		v.fail(v.at("warntime"),
			fmt.Sprintf("warntime %s is longer than deadtime %s: it would never be reached",
				config.FormatDuration(c.Warntime), config.FormatDuration(c.Deadtime)),
			fmt.Sprintf("use warntime = %q (half of deadtime, the default)", config.FormatDuration(c.Deadtime/2)))
	}
	if c.Initdead < c.Deadtime {
		v.fail(v.at("initdead"),
			fmt.Sprintf("initdead %s is shorter than deadtime %s", config.FormatDuration(c.Initdead),
				config.FormatDuration(c.Deadtime)),
			fmt.Sprintf("use initdead = %q or more, or remove it", config.FormatDuration(c.Deadtime)))
	}
}

// validateAtMost reports whether a time that delays failovers is within its limit. If not, the fix points out that
// minutes may have been meant as milliseconds.
func (v *validator) validateAtMost(key string, d, limit time.Duration) bool {
	if d <= limit {
		return true
	}
	fix := fmt.Sprintf("%s = %q or less", key, config.FormatDuration(limit))
	if d%time.Minute == 0 {
		fix += fmt.Sprintf(`; "%dm" means minutes, "%[1]dms" milliseconds`, d/time.Minute)
	}
	v.fail(v.at(key), fmt.Sprintf("%s %s is too long: a failover would take at least that long", key, config.FormatDuration(d)), fix)
	return false
}

const noNodesMessage = "there are no nodes"

func noAddressMessage(node string) string { return fmt.Sprintf("node %q has no address", node) }

func (v *validator) validateNodes() {
	c := v.cluster
	if len(c.Nodes) == 0 {
		v.fail(v.at("nodes"), noNodesMessage, "add [nodes] with one line per node: n1 = [\"10.0.0.11\"]")
		return
	}
	witness := ""
	names := map[string]string{}
	addresses := map[netip.Addr]string{}
	voters, workers := 0, 0
	for _, n := range c.Nodes {
		where := v.at("nodes", n.Name)
		if !isName(n.Name, 64) {
			v.fail(where, fmt.Sprintf("%q is not a host name", n.Name),
				"use the name printed by uname -n: 1 to 64 letters, digits, dashes, underscores and dots")
		}
		if other, ok := names[strings.ToLower(n.Name)]; ok {
			if other == n.Name {
				v.fail(where, fmt.Sprintf("node %q is listed twice", n.Name), "list each node once")
			} else {
				v.fail(where, fmt.Sprintf("nodes %q and %q differ only in case", other, n.Name),
					"use names that differ in more than case: host names are case-insensitive")
			}
		}
		names[strings.ToLower(n.Name)] = n.Name
		switch {
		case n.Votes < 0 || n.Votes > 1:
			v.fail(v.at("nodes", n.Name, "votes"), fmt.Sprintf("node %q has %d votes", n.Name, n.Votes),
				"use votes = 1, or votes = 0 for a non-voting node")
		case n.Witness && n.Votes == 0:
			v.fail(v.at("nodes", n.Name, "votes"), fmt.Sprintf("witness %q has no vote, so it serves no purpose", n.Name),
				"remove votes = 0, or remove the witness")
		}
		if n.Votes > 0 {
			voters++
			if voters == config.MaxVoters+1 {
				v.fail(where, fmt.Sprintf("node %q is the eighth voter; the maximum is seven", n.Name),
					fmt.Sprintf("use %s = { addresses = […], votes = 0 }: a non-voting node can still run groups",
						tomltext.QuoteKey(n.Name)))
			}
		}
		switch {
		case !n.Witness:
			workers++
		case witness == "":
			witness = n.Name
		default:
			// Witnesses cannot lead, so two of them could be a majority that decides nothing.
			v.fail(v.at("nodes", n.Name, "witness"), fmt.Sprintf("%q is a second witness, but a cluster can have only one", n.Name),
				fmt.Sprintf("remove %s from [nodes], and keep %s", tomltext.QuoteKey(n.Name), tomltext.QuoteKey(witness)))
		}
		v.add(nodeKeys.check(&n, fmt.Sprintf("node %q", n.Name), v.below("nodes", n.Name)))
		v.validateLinkCount(n)
		v.validateNAT(n)
		v.validateNodeAddresses(n, addresses)
	}
	if voters == 0 {
		v.fail(v.at("nodes"), "no node has a vote", "set votes = 1 (the default) for up to seven nodes")
	}
	if workers == 0 {
		v.fail(v.at("nodes"), "every node is a witness, so no node can run resources",
			"add at least one node without witness = true")
	} else if voters > 0 && len(slices.DeleteFunc(v.cluster.Voters(), v.cluster.IsWitness)) == 0 {
		v.fail(v.at("nodes"), "only witnesses have a vote, but a witness cannot be the coordinator",
			"give a vote to at least one node that is not a witness")
	}
	v.validatePair()
}

// validatePair refuses a node without a vote beside two voters. A pair needs rules that risk a split brain or an
// outage, although the third machine could decide.
func (v *validator) validatePair() {
	c := v.cluster
	i := slices.IndexFunc(c.Nodes, func(n config.Node) bool { return n.Votes == 0 && !n.Witness })
	if i < 0 || len(c.Voters()) != 2 {
		return
	}
	voter := c.Nodes[i]
	voter.Votes = 1
	v.fail(v.at("nodes", voter.Name, "votes"),
		fmt.Sprintf("node %q has votes = 0, which is not supported if exactly two members vote: give this node a vote too", voter.Name),
		fmt.Sprintf("use %s, and remove two_node and boot_alone if [quorum] has them", formatNode(voter)))
}

func (v *validator) validateLinkCount(n config.Node) {
	first := v.cluster.Nodes[0]
	where := v.at("nodes", n.Name)
	switch links := len(n.Addresses); {
	case links == 0:
		v.fail(where, noAddressMessage(n.Name), "use "+tomltext.QuoteKey(n.Name)+` = ["10.0.0.11"], one address per link`)
	case links > config.MaxLinks:
		v.fail(where,
			fmt.Sprintf("node %q has %d addresses; there can be at most %d links", n.Name, links, config.MaxLinks),
			"use one to three addresses, one per link")
	case n.Witness && links < len(first.Addresses): // a witness need not be on every link
	case links != len(first.Addresses) && len(first.Addresses) > 0 && len(first.Addresses) <= config.MaxLinks:
		v.fail(where,
			fmt.Sprintf("node %q has %s, but %q has %d", n.Name, phrase.Count(links, "address"), first.Name,
				len(first.Addresses)),
			"give every node one address per link, in the same order")
	}
}

func (v *validator) validateNodeAddresses(n config.Node, taken map[netip.Addr]string) {
	first := v.cluster.Nodes[0]
	for i, text := range n.Addresses {
		where := v.at("nodes", n.Name, fmt.Sprintf("[%d]", i))
		a, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			v.fail(where, fmt.Sprintf("%q is not an IP address", text),
				`use an IP address such as "10.0.0.11" or "fd00::11"; host names and netmasks are not accepted`)
			continue
		case a.Zone() != "" || a.Is6() && a.IsLinkLocalUnicast():
			v.fail(where, fmt.Sprintf("link-local address %s is ambiguous between nodes", text),
				"use a global or unique-local address, as in fd00::11")
		case a.Is4In6():
			v.fail(where, fmt.Sprintf("%s is an IPv4 address in IPv6 notation", text), fmt.Sprintf("use %q", a.Unmap()))
		case !isUnicast(a):
			v.fail(where, fmt.Sprintf("%s is not a unicast address", text),
				`use the node's own address on this link, such as "10.0.0.11"`)
		}
		if other, ok := taken[a]; ok {
			v.fail(where, fmt.Sprintf("address %s of node %q is already used by %s", a, n.Name, other),
				"use a unique address for each node and link")
		} else {
			taken[a] = fmt.Sprintf("node %q", n.Name)
		}
		if i < len(first.Addresses) {
			b, err := netip.ParseAddr(first.Addresses[i])
			if err == nil && a.Is4() != b.Is4() && !a.Is4In6() && !b.Is4In6() {
				v.fail(where,
					fmt.Sprintf("link %d is %s for node %q and %s for node %q", i+1, ipvstext.Family(b), first.Name,
						ipvstext.Family(a), n.Name),
					"use the same address family for all nodes on a link, and list the links in the same order")
			}
		}
	}
}

func isUnicast(a netip.Addr) bool {
	return !a.IsUnspecified() && !a.IsMulticast() && a != netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// isPlainAddress reports whether a has no zone and is not an IPv4 address in IPv6 notation.
func isPlainAddress(a netip.Addr) bool {
	return a.Zone() == "" && !a.Is4In6()
}

// isHostAddress reports whether a can be the source or the target of a probe.
func isHostAddress(a netip.Addr) bool {
	return isPlainAddress(a) && !a.IsUnspecified() && !a.IsMulticast()
}

// maxGroups is how many groups were measured to start and fail over without a false alarm on a busy
// machine (test/bench/README.md, Many groups).
const maxGroups = 4000

func (v *validator) validateGroups() {
	c := v.cluster
	if n := len(c.Groups); n > maxGroups {
		v.errs = append(v.errs, tooManyGroups(v.at("groups"), n))
	}
	if len(c.Groups) == 0 && !isPublicPart(c) {
		v.warn(v.at("groups"), "no groups are defined, so nothing will run",
			"add one line per group, with a node and its resources: n1 10.0.0.100/24")
	}

	names := map[string]string{}
	used := newAddressUse(c.Nodes)
	for i := range c.Groups {
		g := &c.Groups[i]
		where := v.at("groups", g.Name)
		line := v.at("groups", g.Name, "line")
		if !isGroupName(g.Name) {
			v.fail(where, fmt.Sprintf("%q is not a valid name for a group", g.Name),
				"use 1 to 200 printable characters without spaces, not starting with a dash")
		}
		if other, ok := names[strings.ToLower(g.Name)]; ok {
			if other == g.Name {
				v.fail(where, fmt.Sprintf("group %q is defined twice", g.Name), "use one line per group")
			} else {
				v.fail(where, fmt.Sprintf("groups %q and %q differ only in case", other, g.Name),
					"use names that differ in more than case")
			}
		}
		names[strings.ToLower(g.Name)] = g.Name
		v.validateGroupNodes(g)
		v.validateGroupHooks(g)
		v.add(groupKeys.check(g, fmt.Sprintf("group %q", g.Name), v.below("groups", g.Name)))
		resources := map[string]bool{}
		if len(g.Resources) == 0 {
			v.fail(line, fmt.Sprintf("group %q has no resources", g.Name), `use "NODE RESOURCE…", as in "n1 10.0.0.100/24"`)
		}
		for i := range g.Resources {
			r := &g.Resources[i]
			if r.Name == "" || r.Agent == "" || resources[r.Name] {
				v.fail(line, fmt.Sprintf("group %q has two resources named %q, or one without a name", g.Name, r.Name),
					"list each resource once per group")
			}
			resources[r.Name] = true
			v.validateResource(r)
			v.validateServiceAddress(g, r, line, used)
		}
	}
}

// addressUse records who uses which IP address, to detect duplicates.
type addressUse struct {
	nodes  map[netip.Addr]string // the name of the node
	groups map[netip.Addr]string // the name of the group
	zones  map[netip.Addr]string // of link-local addresses: the zone last seen
}

func newAddressUse(nodes []config.Node) addressUse {
	used := addressUse{
		nodes:  map[netip.Addr]string{},
		groups: map[netip.Addr]string{},
		zones:  map[netip.Addr]string{},
	}
	for _, n := range nodes {
		for _, text := range n.Addresses {
			if a, err := netip.ParseAddr(text); err == nil {
				used.nodes[a] = n.Name
			}
		}
	}
	return used
}

// validateServiceAddress checks that the resource's virtual IP, if it has one, is not used elsewhere.
func (v *validator) validateServiceAddress(g *config.Group, r *config.Resource, line problem.Place, used addressUse) {
	a, ok := r.ServiceAddress()
	if !ok {
		return
	}
	if n, ok := used.nodes[a]; ok {
		v.fail(line.On(g.WordOf(r)), fmt.Sprintf("virtual IP %s of group %q is the own address of node %q", a, g.Name, n),
			"use an address that belongs to no node")
	}
	if other, ok := used.groups[a]; ok {
		what := fmt.Sprintf("virtual IP %s is in group %q and in group %q", a, other, g.Name)
		fix := "use another address, or first remove it from the other group, or delete that group with haven configure delete"
		if other == g.Name {
			what = fmt.Sprintf("virtual IP %s is in group %q twice", a, g.Name)
			fix = "remove one of them"
		}
		v.fail(line.On(g.WordOf(r)), what, fix)
	}
	if config.IsIPv6LinkLocal(a) {
		v.validateLinkLocal(line.On(g.WordOf(r)), a, used.zones)
	}
	used.groups[a] = g.Name
}

// validateLinkLocal checks that a link-local address that is used several times always names its interface:
// the route might choose the same one again. links has the previous zone of each address.
func (v *validator) validateLinkLocal(where problem.Place, a netip.Addr, links map[netip.Addr]string) {
	plain := a.WithZone("")
	if zone, seen := links[plain]; seen && (zone == "") != (a.Zone() == "") {
		v.fail(where, fmt.Sprintf("address %s is used with and without an interface", plain),
			fmt.Sprintf("specify the interface for each, as in %s/64/eth0", plain))
	}
	links[plain] = a.Zone()
}

func isGroupName(s string) bool {
	if s == "" || len(s) > 200 || s[0] == '-' {
		return false
	}
	return !strings.ContainsFunc(s, isBlankOrUnprintable)
}

// isBlankOrUnprintable matches ASCII spaces and control characters, NEL, the no-break space and invalid UTF-8.
func isBlankOrUnprintable(r rune) bool {
	switch r {
	case 0x7f, 0x85, 0xa0, utf8.RuneError:
		return true
	}
	return r <= ' '
}

func (v *validator) validateGroupNodes(g *config.Group) {
	where := v.at("groups", g.Name, "nodes")
	for i, name := range g.Nodes {
		n, ok := v.cluster.Node(name)
		switch {
		case !ok:
			v.fail(where, fmt.Sprintf("group %q lists %q, which is not a node", g.Name, name),
				config.SuggestNode(v.cluster.Nodes, name))
		case n.Witness:
			v.fail(where, fmt.Sprintf("group %q lists the witness %q, which cannot run resources", g.Name, name),
				config.SuggestNode(v.cluster.Nodes, name))
		case slices.Contains(g.Nodes[:i], name):
			v.fail(where, fmt.Sprintf("group %q lists node %q twice", g.Name, name), "list each node once")
		}
	}
	if g.Preferred < 1 || g.Preferred > len(g.Nodes) {
		v.fail(v.at("groups", g.Name, "line"), fmt.Sprintf("group %q has no preferred node", g.Name),
			"start the line with the preferred node")
	}
}

func (v *validator) validateResource(r *config.Resource) {
	where := v.at("resources", r.Name)
	v.add(resourceKeys.check(r, "", v.below("resources", r.Name)))
	v.validateResourceCheck(r)
	for _, d := range []time.Duration{r.StartTimeout, r.StopTimeout, r.MonitorInterval, r.MonitorTimeout} {
		if d < 0 || d > config.MaxDuration {
			v.fail(where, fmt.Sprintf("%s is out of range", config.FormatDuration(d)), "use a value between zero and one year")
		}
	}
}

func (v *validator) validatePageNames() {
	for i, name := range v.cluster.PageNames {
		if !isHost(name) {
			v.fail(v.at("page_names", fmt.Sprintf("[%d]", i)), fmt.Sprintf("%q is not a host name", name),
				`use "n1.example.org", without http://, a port or *`)
		}
	}
}

// validateListenAddress checks the listen address of the metrics or the status page.
func (v *validator) validateListenAddress(key, address string, defaultValue int) {
	if address == "" {
		return
	}
	fix := fmt.Sprintf(`use %s = ":%d" for all addresses or "127.0.0.1:%d" for local access only; "" (the default) disables it`,
		key, defaultValue, defaultValue)
	host, port, err := net.SplitHostPort(address)
	_, addressErr := netip.ParseAddr(host)
	switch {
	case err != nil || !isPort(port):
		v.fail(v.at(key), fmt.Sprintf("%q is not a valid listen address", address), fix)
	case host != "" && host != "localhost" && addressErr != nil:
		v.fail(v.at(key), fmt.Sprintf("%s: %q is not an IP address", key, host), fix)
	case port == strconv.Itoa(v.cluster.Port):
		v.fail(v.at(key), fmt.Sprintf("%s uses port %s, which is reserved for cluster traffic", key, port), fix)
	case key == "page" && address == v.cluster.Metrics:
		v.fail(v.at(key), "page and metrics have the same address: "+address, fix)
	}
}

// validateNAT checks a node behind NAT. The other nodes cannot reach such a node until that node makes contact, which
// is acceptable only for a witness.
func (v *validator) validateNAT(n config.Node) {
	if !n.NAT {
		return
	}
	where := v.at("nodes", n.Name, "nat")
	if !n.Witness {
		v.fail(where, fmt.Sprintf("node %q is behind NAT, which is supported only for a witness", n.Name),
			"set witness = true, or use an address that the other nodes can reach")
	}
	if len(n.Addresses) > 1 {
		v.fail(where, fmt.Sprintf("node %q is behind NAT but has more than one address", n.Name),
			"specify only the address of its NAT router")
	}
}

// isPublicPart reports whether c is a witness's configuration, as Cluster.Public returns it.
func isPublicPart(c *config.Cluster) bool {
	hasWitness := slices.ContainsFunc(c.Nodes, func(n config.Node) bool { return n.Witness })
	return hasWitness && c.Digest() == c.Public().Digest()
}
