package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// firewall reads the rules and sends nothing: an outgoing packet would open the way back for
// a while, and all would look well until the next boot.
func firewall(ctx context.Context, m *Machine) []cause {
	if state, _ := m.Ask(ctx, "firewall-cmd", "--state"); strings.TrimSpace(state) == "running" {
		return firewalld(ctx, m)
	}
	if status, _ := m.Ask(ctx, "ufw", "status", "verbose"); strings.HasPrefix(status, "Status: active") {
		return ufw(m, status)
	}
	rules, _ := m.Ask(ctx, "nft", "list", "ruleset")
	return nft(m, rules)
}

// firewalld asks for what is open now, and for what will be after the next reload or boot.
func firewalld(ctx context.Context, m *Machine) (found []cause) {
	port := strconv.Itoa(m.port())
	now, ok := m.Ask(ctx, "firewall-cmd", "--list-all-zones")
	later, also := m.Ask(ctx, "firewall-cmd", "--permanent", "--list-all-zones")
	if !ok || !also {
		return nil
	}
	var seen []string
	for _, i := range m.on(m.own()) {
		zone, ok := m.Ask(ctx, "firewall-cmd", "--get-zone-of-interface="+i.Name)
		if !ok {
			zone, ok = m.Ask(ctx, "firewall-cmd", "--get-default-zone")
		}
		if zone = strings.TrimSpace(zone); !ok || slices.Contains(seen, zone) {
			continue
		}
		seen = append(seen, zone)
		do := fmt.Sprintf("firewall-cmd --permanent --zone=%s --add-port=%s/udp --add-port=%[2]s/tcp && firewall-cmd --reload", zone, port)
		switch {
		case !admits(now, zone, port):
			found = append(found, cause{fmt.Sprintf("firewalld blocks UDP or TCP port %s on %s (zone %s)", port, i.Name, zone), do})
		case !admits(later, zone, port):
			found = append(found, cause{fmt.Sprintf("firewalld lets port %s through on %s (zone %s) only until the next boot or reload", port, i.Name, zone), do})
		}
	}
	return found
}

// admits reports whether the named zone, or any source-based zone, allows the port for UDP and
// TCP. In doubt it assumes that a rule allows it.
func admits(zones, name, port string) bool {
	for zone := range strings.SplitSeq(zones, "\n\n") {
		fields := map[string][]string{}
		rich := false
		for line := range strings.Lines(zone) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), ":")
			fields[key] = strings.Fields(value)
			rich = rich || strings.HasPrefix(key, "rule ") && strings.Contains(line, "accept") &&
				(strings.Contains(line, port) || strings.Contains(line, `"haven"`) || !strings.Contains(line, "port") && !strings.Contains(line, "service"))
		}
		open := func(protocol string) bool {
			return slices.Contains(fields["protocols"], protocol) || slices.ContainsFunc(fields["ports"], func(p string) bool {
				ports, of, _ := strings.Cut(p, "/")
				return of == protocol && within(ports, port)
			})
		}
		called, _, _ := strings.Cut(strings.TrimSpace(zone), "\n")
		if called, _, _ = strings.Cut(called, " "); called != name && len(fields["sources"]) == 0 {
			continue
		}
		if rich || slices.Contains(fields["target"], "ACCEPT") || port == "694" && slices.Contains(fields["services"], "haven") || open("udp") && open("tcp") {
			return true
		}
	}
	return false
}

// within reports whether port matches a port or range: 694, 600-700, 600:700.
func within(ports, port string) bool {
	first, last, ranged := strings.Cut(strings.ReplaceAll(ports, ":", "-"), "-")
	if !ranged {
		last = first
	}
	low, err := strconv.Atoi(first)
	high, err2 := strconv.Atoi(last)
	p, err3 := strconv.Atoi(port)
	return err == nil && err2 == nil && err3 == nil && low <= p && p <= high
}

// ports are those of a rule of ufw, as in 694/udp or 600:700,800.
var ports = regexp.MustCompile(`(?:^|\s)([\d:,]+)(?:/(udp|tcp))?(?:\s|$)`)

// ufw reads what `ufw status verbose` prints.
func ufw(m *Machine, status string) []cause {
	port := strconv.Itoa(m.port())
	open := map[string]bool{"udp": strings.Contains(status, "allow (incoming)")}
	open["tcp"] = open["udp"]
	for line := range strings.Lines(status) {
		to, _, allows := strings.Cut(line, " ALLOW IN")
		rule := ports.FindStringSubmatch(to)
		if !allows || rule != nil && !slices.ContainsFunc(strings.Split(rule[1], ","), func(p string) bool { return within(p, port) }) {
			continue
		}
		for _, protocol := range []string{"udp", "tcp"} { // without a port everything comes in
			open[protocol] = open[protocol] || rule == nil || rule[2] == "" || rule[2] == protocol
		}
	}
	if open["udp"] && open["tcp"] {
		return nil
	}
	var do []string
	for _, i := range m.on(m.own()) {
		do = append(do, fmt.Sprintf("ufw allow from %s to any port %s", i.Prefixes[0].Masked(), port))
	}
	return because(strings.Join(do, "; "), "ufw blocks UDP or TCP port %s", port)
}

var (
	table = regexp.MustCompile(`(?m)^table (\S+ \S+) \{`)
	chain = regexp.MustCompile(`(?ms)^\tchain (\S+) \{$(.*?)^\t\}$`)
	count = regexp.MustCompile(`counter packets \d+ bytes \d+ ?`)
	// shuts matches a final rule that drops or rejects everything.
	shuts = regexp.MustCompile(`\n\s*(drop|reject)( with [^\n]*)?\s*$`)
)

// nft reads the rules of the kernel, also those of iptables.
func nft(m *Machine, rules string) []cause {
	rules = count.ReplaceAllString(rules, "")
	for line := range strings.Lines(rules) {
		if m.accepts(line) {
			return nil
		}
	}
	port := strconv.Itoa(m.port())
	starts := table.FindAllStringSubmatchIndex(rules, -1)
	for n, at := range starts {
		end := len(rules)
		if n+1 < len(starts) {
			end = starts[n+1][0]
		}
		for _, c := range chain.FindAllStringSubmatch(rules[at[0]:end], -1) {
			if !strings.Contains(c[2], "hook input") || !strings.Contains(c[2], "policy drop") && !shuts.MatchString(c[2]) {
				continue
			}
			of := rules[at[2]:at[3]]
			var do []string
			for _, i := range m.on(m.own()) {
				from, family, program := i.Prefixes[0].Masked(), "ip", "iptables"
				if from.Addr().Is6() {
					family, program = "ip6", "ip6tables"
				}
				if c[1] != "INPUT" {
					do = append(do, fmt.Sprintf("nft insert rule %s %s %s saddr %s meta l4proto '{ tcp, udp }' th dport %s accept", of, c[1], family, from, port))
					continue
				}
				for _, protocol := range []string{"udp", "tcp"} {
					do = append(do, fmt.Sprintf("%s -I INPUT -s %s -p %s --dport %s -j ACCEPT", program, from, protocol, port))
				}
			}
			return because(strings.Join(do, "; ")+"; and the same in the file that is read at boot",
				"the firewall (nft, table %s, chain %s) drops what no rule accepts, and none accepts port %s", of, c[1], port)
		}
	}
	return nil
}

// accepts reports whether an nft rule may admit the other nodes: it names the port, or no port and
// a link's interface or network. An iptables rule that nft cannot display counts as accepting.
func (m *Machine) accepts(line string) bool {
	if lower := strings.ToLower(line); strings.Contains(lower, "xt match") || strings.Contains(lower, "# xt_") {
		return true
	}
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\n,{}\"", r) })
	if !slices.ContainsFunc([]string{"accept", "jump", "goto", "elements"}, func(w string) bool { return slices.Contains(words, w) }) {
		return false
	}
	if slices.ContainsFunc(words, func(w string) bool { return within(w, strconv.Itoa(m.port())) }) {
		return true
	}
	return !slices.Contains(words, "dport") && slices.ContainsFunc(m.on(m.own()), func(i Interface) bool {
		return slices.ContainsFunc(words, func(w string) bool {
			if p, err := netip.ParsePrefix(w); err == nil {
				return slices.ContainsFunc(i.Prefixes, p.Overlaps)
			}
			a, err := netip.ParseAddr(w)
			return w == i.Name || err == nil && slices.ContainsFunc(i.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
		})
	})
}
