package doctor

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/problem"
)

// readFirewalld returns the runtime and the permanent configuration.
func readFirewalld(ctx context.Context, m *Machine) []filter {
	runtime, ok := m.Run(ctx, "firewall-cmd", "--list-all-zones")
	permanent, permanentOK := m.Run(ctx, "firewall-cmd", "--permanent", "--list-all-zones")
	if !ok || !permanentOK {
		return nil
	}
	f := &firewalld{
		machine: m, zoneNames: map[string]string{}, services: map[string]firewalldService{},
		drifts: m.setting("AllowZoneDrifting", "/etc/firewalld/firewalld.conf") == "yes",
	}
	now := f.filter(ctx, runtime, "firewalld blocks %s")
	later := f.filter(ctx, permanent, "firewalld will block %s after the next boot or reload")
	later.afterBoot = true
	return []filter{now, later}
}

// firewalld caches what has been looked up about the firewalld service.
type firewalld struct {
	machine   *Machine
	drifts    bool
	zoneNames map[string]string // by interface
	services  map[string]firewalldService
}

// filter reads what --list-all-zones prints. format is the headline, and gets a dropped packet.
func (f *firewalld) filter(ctx context.Context, text, format string) filter {
	all := parseZones(text)
	zones := func(p packet) []firewallZone { return p.zones(all, f.zoneOf(ctx, p.in), f.drifts) }
	zoneName := func(p packet) string {
		z := zones(p)
		return z[len(z)-1].name
	}
	return filter{
		name: "firewalld",
		passes: func(p packet) (ok bool, rule string) {
			ok = true // if its zone is not known
			for _, z := range zones(p) {
				ok, rule = f.passes(z, p)
				if ok {
					break
				}
			}
			return ok, rule
		},
		explain: func(dropped []packet) []problem.Problem { return explainFirewalld(dropped, zoneName, format) },
		open: func(p packet) string {
			change := fmt.Sprintf("--add-port=%d/%s", p.port, p.protocol)
			if p.rule != "" { // an open port would come after the rule that drops
				change = fmt.Sprintf("--add-rich-rule='rule priority=-32768 port port=%d protocol=%s accept'", p.port, p.protocol)
			}
			return fmt.Sprintf("firewall-cmd --permanent --zone=%s %s && firewall-cmd --reload", zoneName(p), change)
		},
	}
}

// zoneOf returns the name of an interface's zone.
func (f *firewalld) zoneOf(ctx context.Context, device string) string {
	if _, known := f.zoneNames[device]; !known {
		name, ok := f.machine.Run(ctx, "firewall-cmd", "--get-zone-of-interface="+device)
		if !ok {
			name, _ = f.machine.Run(ctx, "firewall-cmd", "--get-default-zone")
		}
		f.zoneNames[device] = strings.TrimSpace(name)
	}
	return f.zoneNames[device]
}

// firewalldService is what a file of firewalld.service(5) opens.
type firewalldService struct {
	ports    []string // such as 80/tcp
	includes []string // other services
}

var (
	serviceElement = regexp.MustCompile(`<!--[\s\S]*?-->|<(port|include)\s[^>]*>`)
	xmlAttribute   = regexp.MustCompile(`(\w+)=["']([^"']*)["']`)
)

// service reads the definition of a service. It is empty if there is none.
func (f *firewalld) service(name string) firewalldService {
	s, known := f.services[name]
	if known {
		return s
	}
	file := "/firewalld/services/" + name + ".xml"
	text := cmp.Or(f.machine.read("/etc"+file), f.machine.read("/usr/lib"+file))
	for _, element := range serviceElement.FindAllStringSubmatch(text, -1) {
		attributes := map[string]string{}
		for _, a := range xmlAttribute.FindAllStringSubmatch(element[0], -1) {
			attributes[a[1]] = a[2]
		}
		switch element[1] {
		case "port":
			s.ports = append(s.ports, attributes["port"]+"/"+attributes["protocol"])
		case "include":
			s.includes = append(s.includes, attributes["service"])
		}
	}
	f.services[name] = s
	return s
}

// toService matches the name of a service.
func (f *firewalld) toService(p packet, name string) match {
	holds := matchIf(name == "haven" && p.port == config.DefaultPort)
	names := []string{name}
	for i := 0; i < len(names); i++ {
		s := f.service(names[i])
		holds = max(holds, anyOf(s.ports, p.toProtocolPort))
		for _, included := range s.includes {
			if !slices.Contains(names, included) {
				names = append(names, included)
			}
		}
	}
	return holds
}

// toProtocolPort matches a port or range with its protocol: 600-700/udp.
func (p packet) toProtocolPort(text string) match {
	ports, protocol, _ := strings.Cut(text, "/")
	return min(p.toPort(ports), p.hasProtocol(protocol))
}

func explainFirewalld(dropped []packet, name func(packet) string, format string) []problem.Problem {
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
	return []problem.Problem{{
		Subject:  problem.Subject{Part: name(dropped[0])},
		Headline: fmt.Sprintf(format, dropped[0]),
		Cause:    dropped[0].droppingRule() + " in zone " + name(dropped[0]),
		Fix:      fix + " && firewall-cmd --reload",
	}}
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

func (f *firewalld) passes(z firewallZone, p packet) (ok bool, rule string) {
	byService := anyOf(z.fields["services"], func(name string) match { return f.toService(p, name) })
	byProtocol := anyOf(z.fields["protocols"], p.hasProtocol)
	byPort := anyOf(z.fields["ports"], p.toProtocolPort)
	open := max(byService, byProtocol, byPort) != no

	for _, r := range z.rules {
		if open && r.priority > 0 { // such rules apply after the zone's open ports
			return true, ""
		}
		holds := f.matchesRich(p, r.conditions)
		if r.accepts && holds != no {
			return true, ""
		}
		if holds == yes {
			return false, r.text
		}
	}
	return open || slices.Contains(z.fields["target"], "ACCEPT"), ""
}

func (f *firewalld) matchesRich(p packet, conditions string) match {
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
			holds = f.toService(p, c[2])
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
