package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/problem"
)

var (
	nftTable = regexp.MustCompile(`(?ms)^table (ip|ip6|inet) (\S+) \{(.*?)^\}`)
	nftBlock = regexp.MustCompile(`(?ms)^\t(chain|set|map) (\S+) \{$(.*?)^\t\}$`)
	nftSet   = regexp.MustCompile(`elements = (\{[^}]*\})`)
	// nftNoise matches what neither selects a packet nor decides the packet's fate.
	nftNoise = regexp.MustCompile(
		` (counter( packets \d+ bytes \d+| name \S+)?|comment "[^"]*"|log\b( prefix "[^"]*"| (level|group|flags) \S+)*|(xt match |# xt_)"?comment"?)`)
	nftVerdict   = regexp.MustCompile(`^(.*?) (?:xt target "?|# xt_)?(accept|drop|reject|REJECT|return|queue|NFQUEUE|jump|goto|vmap)"?(?: (.*))?$`)
	nftCondition = regexp.MustCompile(
		`\{[^}]*\}| (iifname|iif|(?:ip|ip6|tcp|udp|th|icmp|icmpv6|igmp|sctp|esp|ah|ct|meta) \w+|fib daddr type) (!= )?(\{[^}]*\}|\S+)`)
	nftName = regexp.MustCompile(`^([a-z][a-z0-9-]*|\d+)$`)
)

// table is a table of nftables.
type table struct {
	chains map[string][]rule
	sets   map[string]string // the elements in braces, by @name
}

type rule struct{ conditions, verdict, target string }

// nftFilters reads the rules of the kernel, also those of iptables. A packet must pass every input chain.
func nftFilters(m *Machine, rules string) (filters []filter) {
	for _, text := range nftTable.FindAllStringSubmatch(rules, -1) {
		family := text[1]
		name := text[2]
		body := text[3]
		if strings.Contains(body, "\tflags dormant") {
			continue
		}
		blocks := nftBlock.FindAllStringSubmatch(body, -1)
		t := parseTable(blocks)
		for _, b := range blocks {
			if !strings.Contains(b[3], "type filter hook input ") {
				continue
			}
			filters = append(filters, t.filter(m, inputChain{family, name, b[2], strings.Contains(b[3], "policy drop;")}))
		}
	}
	return filters
}

// inputChain is a base chain at the input hook.
type inputChain struct {
	family, table, name string
	dropsByPolicy       bool
}

func (t table) filter(m *Machine, c inputChain) filter {
	place := fmt.Sprintf("table %s %s, chain %s", c.family, c.table, c.name)
	return filter{
		name: "nft (" + place + ")",
		passes: func(p packet) (bool, string) {
			accepts, returns, by := t.walk(c.name, p)
			acceptedByPolicy := returns && !c.dropsByPolicy
			otherFamily := c.family == p.family("ip6", "ip")
			return accepts || acceptedByPolicy || otherFamily, by
		},
		explain: func(dropped []packet) []problem.Problem {
			what := "has no accept rule for"
			if dropped[0].rule != "" {
				what = "blocks"
			}
			return []problem.Problem{{
				Subject:  problem.Subject{Part: c.family + " " + c.table + " " + c.name},
				Headline: fmt.Sprintf("nft %s %s", what, dropped[0]),
				Cause:    dropped[0].droppingRule() + " in " + place,
				Fix:      nftFix(m, c.family, c.table, c.name, dropped),
			}}
		},
		open: c.open,
	}
}

// open returns the remedy for a client's packet. iptables refuses a table that nft has changed.
func (c inputChain) open(p packet) string {
	const atBoot = "; add the same rule to whatever loads these rules at boot"
	if c.name == "INPUT" && c.family != "inet" {
		return fmt.Sprintf("%stables -t %s -I INPUT -p %s --dport %d -j ACCEPT", c.family, c.table, p.protocol, p.port) + atBoot
	}
	return fmt.Sprintf("nft insert rule %s %s %s %s dport %d accept", c.family, c.table, c.name, p.protocol, p.port) + atBoot
}

func nftFix(m *Machine, family, name, chain string, dropped []packet) string {
	// The files that Red Hat, Alpine or Arch, and Debian read at boot.
	boot := []string{"/etc/sysconfig/nftables.conf", "/etc/nftables.nft", "/etc/nftables.conf"}
	remedy := func(p packet) string {
		return fmt.Sprintf("nft insert rule %s %s %s %s saddr %s meta l4proto '{ tcp, udp }' th dport %d accept",
			family, name, chain, p.family("ip", "ip6"), p.source(), p.port)
	}
	if chain == "INPUT" && family != "inet" {
		command := family + "tables"
		boot = []string{"/etc/sysconfig/" + command, "/etc/iptables/" + command + ".rules",
			"/etc/iptables/rules." + dropped[0].family("v4", "v6")}
		if name != "filter" {
			command += " -t " + name
		}
		remedy = func(p packet) string {
			return fmt.Sprintf("%s -I INPUT -s %s -p udp --dport %d -j ACCEPT; %[1]s -I INPUT -s %s -p tcp --dport %d -j ACCEPT", command, p.source(), p.port)
		}
	}
	file := boot[len(boot)-1] + ", or whatever loads these rules at boot"
	if i := slices.IndexFunc(boot, m.exists); i >= 0 {
		file = boot[i] + ", for the next boot"
	}
	return joinFixes(dropped, remedy) + "; add the same rule to " + file
}

func parseTable(blocks [][]string) table {
	t := table{map[string][]rule{}, map[string]string{}}
	for _, b := range blocks { // nft prints sets and maps before chains
		if b[1] == "chain" {
			var rules []rule
			for line := range strings.Lines(b[3]) {
				if !strings.HasPrefix(line, "\t\t\t") { // not in a chain without a name
					rules = append(rules, t.parseRule(line)...)
				}
			}
			t.chains[b[2]] = rules
		} else if set := nftSet.FindStringSubmatch(b[3]); set != nil {
			t.sets["@"+b[2]] = set[1]
		}
	}
	return t
}

// parseRule returns nothing for a line without a verdict, and a rule for each entry of a verdict map.
func (t table) parseRule(line string) (rules []rule) {
	r := nftVerdict.FindStringSubmatch(nftNoise.ReplaceAllString(" "+strings.TrimSpace(line), ""))
	if r == nil {
		return nil
	}
	if r[2] != "vmap" {
		return []rule{{r[1], strings.ToLower(r[2]), r[3]}}
	}
	for _, entry := range t.elements(r[3]) {
		key, verdict, ok := strings.Cut(strings.TrimSpace(entry), " : ")
		if !ok {
			verdict = "accept" // in doubt
		}
		rules = append(rules, t.parseRule(r[1]+" "+key+" "+verdict)...)
	}
	return rules
}

func (t table) elements(value string) []string {
	if set, ok := t.sets[value]; ok {
		value = set
	}
	return strings.Split(strings.Trim(value, "{ }"), ",")
}

// walk reports whether a chain may accept p, and whether p may return from the chain. If neither, by is the rule that
// drops p. The kernel allows no loops among chains.
func (t table) walk(chain string, p packet) (accepts, returns bool, by string) {
	rules, known := t.chains[chain]
	for _, r := range rules {
		holds := t.matches(r.conditions, p)
		if holds == no {
			continue
		}
		back := false
		switch r.verdict {
		case "drop", "reject":
			by = r.conditions + " " + r.verdict
		case "return":
			back = true
			by = ""
		case "jump", "goto":
			accepts, back, by = t.walk(r.target, p)
		default:
			accepts = true
		}
		if accepts {
			return true, false, ""
		}
		if back && r.verdict == "jump" {
			continue
		}
		returns = returns || back
		if holds == yes {
			return false, returns, by
		}
	}
	return !known, true, ""
}

func (t table) matches(conditions string, p packet) match {
	if strings.Contains(conditions, " . ") {
		return maybe // a concatenation
	}
	all := yes
	if strings.TrimSpace(nftCondition.ReplaceAllString(conditions, "")) != "" {
		all = maybe
	}
	for _, c := range nftCondition.FindAllStringSubmatch(conditions, -1) {
		header, _, _ := strings.Cut(c[1], " ")
		if !slices.Contains([]string{"", "iif", "iifname", "th", "ct", "meta", "fib", p.protocol, p.family("ip", "ip6")}, header) {
			return no // p has no such header
		}
		holds := anyOf(t.elements(c[3]), func(value string) match { return p.hasValue(c[1], value) })
		if c[2] != "" {
			holds = holds.not()
		}
		all = min(all, holds)
	}
	return all
}

// hasValue matches an expression of nft with one value.
func (p packet) hasValue(key, value string) match {
	switch key {
	case "ip saddr", "ip6 saddr":
		return p.fromAddress(value)
	case "ip daddr", "ip6 daddr":
		return p.toAddress(value)
	case "tcp dport", "udp dport", "th dport":
		return p.toPort(value)
	case "iif", "iifname":
		if strings.HasSuffix(value, `"`) && !strings.Contains(value, " ") {
			return p.onInterface(strings.Trim(value, `"`))
		}
	}
	if !nftName.MatchString(value) {
		return maybe
	}
	switch key {
	case "meta l4proto", "ip protocol", "ip6 nexthdr":
		return p.hasProtocol(value)
	case "meta nfproto":
		return matchIf(value == p.family("ipv4", "ipv6"))
	case "meta pkttype":
		return matchIf(value == "host" || value == "unicast")
	case "fib daddr type":
		return matchIf(value == "local")
	case "ct state":
		if value != "untracked" {
			return matchIf(value == "new")
		}
	}
	return maybe
}
