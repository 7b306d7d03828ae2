package doctor

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/config"
)

// checkFirewalld checks both the runtime and the permanent configuration.
func checkFirewalld(ctx context.Context, m *Machine) []cause {
	runtime, ok := m.Run(ctx, "firewall-cmd", "--list-all-zones")
	permanent, permanentOK := m.Run(ctx, "firewall-cmd", "--permanent", "--list-all-zones")
	if !ok || !permanentOK {
		return nil
	}
	zoneOf := map[string]string{}
	for _, i := range m.interfacesWith(m.linkAddresses()) {
		name, ok := m.Run(ctx, "firewall-cmd", "--get-zone-of-interface="+i.Name)
		if !ok {
			name, _ = m.Run(ctx, "firewall-cmd", "--get-default-zone")
		}
		zoneOf[i.Name] = strings.TrimSpace(name)
	}
	if found := closedZones(m, runtime, zoneOf, "firewalld blocks %s (zone %s)%s"); found != nil {
		return found
	}
	return closedZones(m, permanent, zoneOf, "firewalld lets %s (zone %s) through only until the next boot or reload, then blocks it%s")
}

func closedZones(m *Machine, text string, zoneOf map[string]string, format string) []cause {
	all := parseZones(text)
	drifts := m.setting("AllowZoneDrifting", "/etc/firewalld/firewalld.conf") == "yes"
	zones := func(p packet) []firewallZone { return p.zones(all, zoneOf[p.in], drifts) }
	dropped := m.blocked(func(p packet) (ok bool, rule string) {
		ok = true // if its zone is not known
		for _, z := range zones(p) {
			ok, rule = z.passes(p)
			if ok {
				break
			}
		}
		return ok, rule
	})
	if len(dropped) == 0 {
		return nil
	}
	name := func(p packet) string {
		z := zones(p)
		return z[len(z)-1].name
	}
	fix := joinFixes(dropped, func(p packet) string {
		fix := "firewall-cmd --permanent --zone=" + name(p)
		for _, protocol := range []string{"udp", "tcp"} {
			if p.rule == "" {
				fix += fmt.Sprintf(" --add-port=%d/%s", p.port, protocol)
			} else { // an open port would come after the rule that drops
				fix += fmt.Sprintf(" --add-rich-rule='rule priority=-32768 family=%s source address=%s port port=%d protocol=%s accept'",
					p.family("ipv4", "ipv6"), p.source(), p.port, protocol)
			}
		}
		return fix
	})
	return oneCause(fix+" && firewall-cmd --reload", format, dropped[0], name(dropped[0]), dropped[0].droppingRule())
}

type firewallZone struct {
	name   string
	fields map[string][]string
	rules  []richRule // in the order in which they apply
}

type richRule struct {
	text, conditions string
	priority         int64
	accepts          bool
}

var (
	richLine      = regexp.MustCompile(`^rule(?: priority="(-?\d+)")?(.*?)(?: (?:log|nflog|audit)\b.*)? (accept|drop|reject)(?: type="[^"]*")?( limit .*)?$`)
	richCondition = regexp.MustCompile(` ([^=]+)="([^"]*)"`)
)

func parseZones(text string) (zones []firewallZone) {
	for block := range strings.SplitSeq(text, "\n\n") {
		words := strings.Fields(block)
		if len(words) == 0 {
			continue
		}
		z := firewallZone{name: words[0], fields: map[string][]string{}}
		for line := range strings.Lines(block) {
			line = strings.TrimSpace(line)
			if r := richLine.FindStringSubmatch(line); r != nil {
				z.rules = append(z.rules, richRule{line, r[2] + r[4], parseInt(r[1]), r[3] == "accept"})
			} else if key, value, ok := strings.Cut(line, ":"); ok {
				z.fields[key] = strings.Fields(value)
			}
		}
		// At priority 0 the rules that deny come first (firewalld.richlanguage(5)).
		rank := func(r richRule) int {
			if r.accepts && r.priority == 0 {
				return 1
			}
			return 0
		}
		slices.SortStableFunc(z.rules, func(a, b richRule) int {
			return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(rank(a), rank(b)))
		})
		zones = append(zones, z)
	}
	return zones
}

// zones returns the zones that may get p, the likeliest last. The zone of a source replaces that
// of the interface, unless packets drift from one to the other, as they could before firewalld 1.0.
func (p packet) zones(all []firewallZone, ofInterface string, drifts bool) []firewallZone {
	by := map[match][]firewallZone{}
	for _, z := range all {
		holds := anyOf(z.fields["sources"], p.fromAddress)
		by[holds] = append(by[holds], z)
	}
	if by[yes] != nil && !drifts {
		return slices.Concat(by[maybe], by[yes])
	}
	if i := slices.IndexFunc(all, func(z firewallZone) bool { return z.name == ofInterface }); i >= 0 {
		return slices.Concat(by[maybe], all[i:i+1], by[yes])
	}
	return nil
}

func (z firewallZone) passes(p packet) (ok bool, rule string) {
	byService := anyOf(z.fields["services"], p.toService)
	byProtocol := anyOf(z.fields["protocols"], p.hasProtocol)
	byPort := anyOf(z.fields["ports"], func(text string) match {
		ports, protocol, _ := strings.Cut(text, "/")
		return min(p.toPort(ports), p.hasProtocol(protocol))
	})
	open := max(byService, byProtocol, byPort) != no

	for _, r := range z.rules {
		if open && r.priority > 0 { // such rules apply after the zone's open ports
			return true, ""
		}
		holds := p.matchesRich(r.conditions)
		if r.accepts && holds != no {
			return true, ""
		}
		if holds == yes {
			return false, r.text
		}
	}
	return open || slices.Contains(z.fields["target"], "ACCEPT"), ""
}

func (p packet) toService(name string) match {
	return matchIf(name == "haven" && p.port == config.DefaultPort)
}

func (p packet) matchesRich(conditions string) match {
	all := yes
	for _, c := range richCondition.FindAllStringSubmatch(conditions, -1) {
		holds := maybe
		key := strings.ToLower(c[1])
		switch strings.Replace(key, " not ", " ", 1) {
		case "family":
			holds = matchIf(c[2] == p.family("ipv4", "ipv6"))
		case "source address":
			holds = p.fromAddress(c[2])
		case "destination address":
			holds = p.toAddress(c[2])
		case "service name":
			holds = p.toService(c[2])
		case "port port":
			holds = p.toPort(c[2])
		case "protocol", "protocol value":
			holds = p.hasProtocol(c[2])
		case "icmp-type name":
			holds = no
		}
		if strings.Contains(key, " not ") {
			holds = holds.not()
		}
		all = min(all, holds)
	}
	return all
}
