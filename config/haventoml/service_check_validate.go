package haventoml

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/config/internal/tomltext"
	"haven/config/services"
)

// subjectExamples has an example Subject for each of NodeCheckTypes.
var subjectExamples = map[config.CheckType]string{
	config.CheckUnit:      "haproxy",
	config.CheckProcess:   "haproxy",
	config.CheckInterface: "eth1",
	config.CheckRoute:     "default",
	config.CheckFile:      "/run/haven/ready",
	config.CheckReplica:   "db",
}

// subjectDescriptions says what a valid Subject is, for error messages.
var subjectDescriptions = map[config.CheckType]string{
	config.CheckUnit:      "the name of a systemd unit",
	config.CheckProcess:   "the name of a program",
	config.CheckInterface: "an interface",
	config.CheckRoute:     "the destination of a route",
	config.CheckFile:      "an absolute path",
}

// validateServiceChecks validates all [checks.NAME].
func (v *validator) validateServiceChecks() {
	names := map[string]string{}
	checkByUnit := map[string]string{}
	for i := range v.cluster.Checks {
		s := &v.cluster.Checks[i]
		v.validateSectionName(v.at("checks", s.Name), "a check", s.Name, names)
		v.validateServiceCheck(s, v.below("checks", s.Name))
		if s.Type == config.CheckReplica && s.Subject != "" {
			v.validateReplicaCheck(s)
		}
		for _, name := range s.Nodes {
			if _, ok := v.cluster.Node(name); !ok {
				v.fail(v.at("checks", s.Name, "nodes"),
					fmt.Sprintf("check %q is for node %q, which is not in [nodes]", s.Name, name),
					"names of [nodes], or leave nodes out")
			}
		}
		if s.Everywhere == "" {
			continue
		}
		unit := services.UnitWithSuffix(s.Everywhere)
		if other, ok := checkByUnit[unit]; ok {
			v.fail(v.at("checks", s.Name, "everywhere"),
				fmt.Sprintf("checks %q and %q both have Haven keep unit %s running", other, s.Name, s.Everywhere),
				"everywhere = true in one of them")
		}
		checkByUnit[unit] = s.Name
		for _, g := range v.cluster.Groups {
			if r := services.ResourceForUnit(&g, unit); r != nil {
				v.fail(v.at("checks", s.Name, "everywhere"),
					fmt.Sprintf("check %q keeps unit %s running on every node, and group %q stops it where the group does not run",
						s.Name, s.Everywhere, g.Name),
					fmt.Sprintf("take %s out of the line of group %q, or remove everywhere here", wordOf(&g, r), g.Name))
			}
		}
	}
}

func missingKeyMessage(s *config.ServiceCheck, key string) string {
	return fmt.Sprintf("the %s check %q has no %s", s.Type, s.Name, key)
}

func (v *validator) validateServiceCheck(s *config.ServiceCheck, place config.Locate) {
	p := probeValidator{
		validator:   v,
		description: fmt.Sprintf("the %s check %q", s.Type, s.Name),
		from:        netip.IPv4Unspecified(),
		place:       place,
	}
	p.validateCheck(&s.HealthCheck, slices.Concat(config.CheckTypes, config.NodeCheckTypes))
	v.add(serviceCheckKeys.check(s, p.description, p.place))
	needsPort := slices.Contains(portTypes, s.Type) && s.Type != config.CheckExec
	switch {
	case needsPort && s.Port == 0 && s.Type.Port() == 0:
		v.fail(p.place("port"), missingKeyMessage(s, "port"), "port = 80")
	case s.Type == config.CheckExec && s.Convention != config.ConventionPlain:
		v.fail(p.place("convention"),
			fmt.Sprintf("convention = %q of %s is for the servers of a director", s.Convention, p.description),
			"leave it out: exit code 0 passes, any other fails")
	}
	if example, ok := subjectExamples[s.Type]; ok {
		key := string(s.Type)
		fix := subjectFix(s.Type, s.Subject)
		if s.Subject == "" {
			v.fail(p.place(key), missingKeyMessage(s, key), fmt.Sprintf("%s = %q", key, example))
		} else if fix != "" {
			v.fail(p.place(key), fmt.Sprintf("%q is not %s", s.Subject, subjectDescriptions[s.Type]), fix)
		}
	} else if s.Subject != "" {
		v.fail(p.place("type"),
			fmt.Sprintf("%s has the subject %q, which its type does not use", p.description, s.Subject), "leave it out")
	}
	switch {
	case s.Everywhere == "":
	case s.Type == config.CheckUnit && s.Everywhere != s.Subject:
		v.fail(p.place("everywhere"),
			fmt.Sprintf("%s checks %s but keeps %s running", p.description, s.Subject, s.Everywhere), "the same unit")
	case s.Type != config.CheckUnit:
		if fix := subjectFix(config.CheckUnit, s.Everywhere); fix != "" {
			v.fail(p.place("unit"), fmt.Sprintf("%q is not the name of a systemd unit", s.Everywhere), fix)
		}
	}
}

// subjectFix returns a fix for an invalid subject, or "" if it is valid.
func subjectFix(kind config.CheckType, subject string) string {
	example := fmt.Sprintf("%s = %q", kind, subjectExamples[kind])
	switch kind {
	case config.CheckUnit:
		base := strings.TrimSuffix(services.UnitWithSuffix(subject), filepath.Ext(services.UnitWithSuffix(subject)))
		isInvalid := func(r rune) bool { return !strings.ContainsRune(alphanumerics+`:-_.\@`, r) }
		switch {
		case len(subject) > 255 || strings.ContainsFunc(subject, isInvalid) || strings.HasPrefix(base, "@"):
			return example + ", or with its suffix: \"run-nfs.mount\""
		case strings.HasSuffix(base, "@"):
			return fmt.Sprintf("unit = %q: a template alone does not run", base+"INSTANCE")
		}
	case config.CheckProcess:
		hasControl := strings.ContainsFunc(subject, func(r rune) bool { return r < ' ' || r == 0x7f })
		relativePath := strings.Contains(subject, "/") && !filepath.IsAbs(subject)
		if hasControl || relativePath {
			return example + `, as ps -e shows it, or its path: "/usr/sbin/haproxy"`
		}
	case config.CheckInterface:
		if !config.IsInterfaceName(subject) {
			return example
		}
	case config.CheckRoute:
		return routeFix(subject, example)
	case config.CheckFile:
		if !filepath.IsAbs(subject) || strings.ContainsRune(subject, 0) {
			return example
		}
	}
	return ""
}

func routeFix(subject, example string) string {
	if subject == "default" {
		return ""
	}
	if a, err := netip.ParseAddr(subject); err == nil {
		return fmt.Sprintf("%q for the route to this address alone, or \"default\"", netip.PrefixFrom(a, a.BitLen()))
	}
	p, err := netip.ParsePrefix(subject)
	switch {
	case err != nil:
		return example + `, "::/0" or "10.1.0.0/16"`
	case p != p.Masked():
		return fmt.Sprintf("route = %q", p.Masked())
	case p.Addr().Is4() && p.Bits() == 0:
		return example
	}
	return ""
}

// validateNeeds checks the groups' needs, and warns about unused checks.
func (v *validator) validateNeeds() {
	var names []string
	for _, s := range v.cluster.Checks {
		names = append(names, s.Name)
	}
	needed := map[string]bool{}
	for i := range v.cluster.Groups {
		g := &v.cluster.Groups[i]
		seen := map[string]bool{}
		for j, n := range g.Needs {
			where := v.at("groups", g.Name, "needs", fmt.Sprintf("[%d]", j))
			needed[n.Check] = true
			s, ok := v.cluster.ServiceCheck(n.Check)
			hasCheckName := func(other config.Group) bool { return other.Name == n.Check }
			switch {
			case !ok && n.Check != g.Name && slices.ContainsFunc(v.cluster.Groups, hasCheckName):
				v.fail(where, fmt.Sprintf("group %q needs %q, which is a group and not a check", g.Name, n.Check),
					fmt.Sprintf("after = [%q] to run only while that group runs, or a [checks.%s]", n.Check,
						tomltext.QuoteKey(n.Check)))
			case !ok && len(names) == 0:
				v.fail(where,
					fmt.Sprintf("group %q needs check %q, and there is no [checks.%s]", g.Name, n.Check,
						tomltext.QuoteKey(n.Check)),
					fmt.Sprintf(serviceCheckExample, tomltext.QuoteKey(n.Check)))
			case !ok:
				v.fail(where,
					fmt.Sprintf("group %q needs check %q, and there is no [checks.%s]", g.Name, n.Check,
						tomltext.QuoteKey(n.Check)),
					suggest(n.Check, names, nil, "the checks are"))
			case seen[n.Check]:
				v.fail(where, fmt.Sprintf("group %q needs check %q twice", g.Name, n.Check), "each check once")
			default:
				v.validateNeedTarget(where, g, &s)
			}
			seen[n.Check] = true
			v.validateNeedWeight(where, g, n)
		}
		if len(g.Nodes) == 1 && slices.ContainsFunc(g.Needs, func(n config.Need) bool { return !n.Strict }) {
			v.warn(v.at("groups", g.Name, "needs"),
				fmt.Sprintf("group %q can run on %s only: it stays there when a check that it needs fails, and the failure is only reported",
					g.Name, g.Nodes[0]), "another node for it, or leave needs out")
		}
	}
	for _, s := range v.cluster.Checks {
		if !needed[s.Name] {
			v.warn(v.at("checks", s.Name), fmt.Sprintf("no group needs check %q: it runs nowhere", s.Name),
				fmt.Sprintf("{ line = \"…\", needs = [%s] } for a group, or remove it", tomltext.Quote(s.Name)))
		}
	}
}

func (v *validator) validateNeedWeight(where config.Place, g *config.Group, n config.Need) {
	switch {
	case n.Weight < 0 || n.Weight > config.MaxNeedWeight:
		fix := fmt.Sprintf("a number from 1 to %d: the higher, the lower a node ranks where the check fails; "+
			"without a weight it does not own the group while another node could", config.MaxNeedWeight)
		if n.Weight < 0 && -n.Weight <= config.MaxNeedWeight {
			fix = fmt.Sprintf("weight = %d: %s", -n.Weight, fix)
		}
		v.fail(where, fmt.Sprintf("weight %d of check %q in group %q is out of range", n.Weight, n.Check, g.Name), fix)
	case n.Weight > 0 && n.Strict:
		v.fail(where, fmt.Sprintf("group %q needs check %q both strictly and with a weight", g.Name, n.Check),
			"strict = true, and the group never runs where the check fails; or the weight, and such a node only ranks lower")
	}
}

// validateNeedTarget reports a need that can only pass on the group's owner.
//
// A needed check must pass on a node before the group moves there. If it probes something that the group
// itself provides, it fails on every standby, and no planned move or failback is possible.
func (v *validator) validateNeedTarget(where config.Place, g *config.Group, s *config.ServiceCheck) {
	for i := range g.Resources {
		r := &g.Resources[i]
		what := services.ProvidedTarget(g, r, s)
		word := wordOf(g, r)
		if what == "" {
			continue
		}
		check := DescribeCheck(&config.ResourceCheck{HealthCheck: s.HealthCheck, Subject: s.Subject})
		fix := fmt.Sprintf("to check the service where it runs, leave the need out and write check = %s in [resources.NAME] of that service",
			check)
		if _, address := r.ServiceAddress(); address {
			fix += "; to check a service that runs on every node, leave the group's address out of the check"
		} else if !strings.Contains(word, "::") {
			fix = fmt.Sprintf("to check %s where it runs, leave the need out and write [resources.%s] with check = %s; "+
				"if it is to run on every node, take it out of the line", word, tomltext.QuoteKey(word), check)
		}
		port := services.LocalPort(&s.HealthCheck)
		if port != 0 && r.Check == nil && slices.Contains(services.WellKnownPortsOf(r), port) {
			fix += "; if another service has that port, give " + word + " a check with its own port"
		}
		v.fail(where,
			fmt.Sprintf("group %q needs check %q, which looks at %s, but the group brings that itself: the check cannot tell "+
				"whether another node could run the group", g.Name, s.Name, what), fix)
		return
	}
}
