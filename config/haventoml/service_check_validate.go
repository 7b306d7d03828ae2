package haventoml

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/config/services"
	"haven/internal/tomltext"
	"haven/problem"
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
	config.CheckProcess:   "a process name",
	config.CheckInterface: "an interface",
	config.CheckRoute:     "the destination of a route",
	config.CheckFile:      "an absolute path",
}

// validateServiceChecks validates all [checks.NAME].
func (v *validator) validateServiceChecks() {
	names := map[string]string{}
	plain, _ := splitChecks(v.cluster)
	for i := range plain {
		s := &plain[i]
		v.validateSectionName(v.at("checks", s.Name), "a check", s.Name, names)
		v.validateServiceCheck(s, v.below("checks", s.Name))
		if s.Type == config.CheckReplica && s.Subject != "" {
			v.validateReplicaCheck(s)
		}
		for _, name := range s.Nodes {
			if _, ok := v.cluster.Node(name); !ok {
				v.fail(v.at("checks", s.Name, "nodes"),
					fmt.Sprintf("check %q is for node %q, which is not in [nodes]", s.Name, name),
					"use names from [nodes], or remove nodes")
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
	switch {
	case s.Type.NeedsPort() && s.Port == 0 && s.Type.Port() == 0:
		v.fail(p.place("port"), missingKeyMessage(s, "port"), "add port = 80")
	case s.Type == config.CheckExec && s.Convention != config.ConventionPlain:
		v.fail(p.place("convention"),
			fmt.Sprintf("convention = %q of %s applies only to the real servers of a director", s.Convention, p.description),
			"remove it: exit code 0 passes, any other fails")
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
			fmt.Sprintf("%s names %q as the thing to check, but its type does not use that", p.description, s.Subject), "remove it")
	}
}

// subjectFix returns a fix for an invalid subject, or "" if the subject is valid.
func subjectFix(kind config.CheckType, subject string) string {
	example := fmt.Sprintf("use %s = %q", kind, subjectExamples[kind])
	switch kind {
	case config.CheckUnit:
		base := strings.TrimSuffix(config.UnitWithSuffix(subject), filepath.Ext(config.UnitWithSuffix(subject)))
		isInvalid := func(r rune) bool { return !strings.ContainsRune(alphanumerics+`:-_.\@`, r) }
		switch {
		case len(subject) > 255 || strings.ContainsFunc(subject, isInvalid) || strings.HasPrefix(base, "@"):
			return example + ", or with its suffix: \"run-nfs.mount\""
		case strings.HasSuffix(base, "@"):
			return fmt.Sprintf("use unit = %q: a template unit cannot run without an instance name", base+"INSTANCE")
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
		return fmt.Sprintf("use %q for the route to this address alone, or \"default\"", netip.PrefixFrom(a, a.BitLen()))
	}
	p, err := netip.ParsePrefix(subject)
	switch {
	case err != nil:
		return example + `, "::/0" or "10.1.0.0/16"`
	case p != p.Masked():
		return fmt.Sprintf("use route = %q", p.Masked())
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
					fmt.Sprintf("use after = [%q] to run only while that group runs, or a [checks.%s]", n.Check,
						tomltext.QuoteKey(n.Check)))
			case !ok && len(names) == 0:
				v.fail(where,
					fmt.Sprintf("group %q needs check %q, but there is no [checks.%s]", g.Name, n.Check,
						tomltext.QuoteKey(n.Check)),
					fmt.Sprintf(serviceCheckExample, tomltext.QuoteKey(n.Check)))
			case !ok:
				v.fail(where,
					fmt.Sprintf("group %q needs check %q, but there is no [checks.%s]", g.Name, n.Check,
						tomltext.QuoteKey(n.Check)),
					config.Suggest(n.Check, names, nil, "use one of these checks:"))
			case seen[n.Check]:
				v.fail(where, fmt.Sprintf("group %q needs check %q twice", g.Name, n.Check), "list each check once")
			default:
				v.validateNeedTarget(where, g, &s)
			}
			seen[n.Check] = true
			v.validateNeedWeight(where, g, n)
		}
		if len(g.Nodes) == 1 && slices.ContainsFunc(asWritten(g).Needs, func(n config.Need) bool { return !n.Strict }) {
			v.warn(v.at("groups", g.Name, "needs"),
				fmt.Sprintf("group %q can run only on %s: if a check that it needs fails, the failure is reported but the group stays there",
					g.Name, g.Nodes[0]), "add another node to the group, or remove needs")
		}
	}
	for _, s := range v.cluster.Checks {
		if !needed[s.Name] && s.Everywhere == "" {
			v.warn(v.at("checks", s.Name), fmt.Sprintf("no group needs check %q, so it never runs", s.Name),
				fmt.Sprintf("add it to a group with { line = \"…\", needs = [%s] }, or remove it", tomltext.Quote(s.Name)))
		}
	}
}

func (v *validator) validateNeedWeight(where problem.Place, g *config.Group, n config.Need) {
	switch {
	case n.Weight < 0 || n.Weight > config.MaxNeedWeight:
		fix := fmt.Sprintf("use a number from 1 to %d: a higher weight ranks a node with a failing check lower; without a weight, "+
			"such a node does not run the group while another node can", config.MaxNeedWeight)
		if n.Weight < 0 && -n.Weight <= config.MaxNeedWeight {
			fix = fmt.Sprintf("try weight = %d; %s", -n.Weight, fix)
		}
		v.fail(where, fmt.Sprintf("weight %d of check %q in group %q is out of range", n.Weight, n.Check, g.Name), fix)
	case n.Weight > 0 && n.Strict:
		v.fail(where, fmt.Sprintf("group %q needs check %q both strictly and with a weight", g.Name, n.Check),
			"keep either strict = true (the group never runs where the check fails) or the weight (such a node only ranks lower)")
	}
}

// validateNeedTarget reports a need that can only pass on the group's owner.
//
// A needed check must pass on a node before the group moves to that node. If the check probes something that the group
// itself provides, the check fails on every standby, and no planned move or failback is possible.
func (v *validator) validateNeedTarget(where problem.Place, g *config.Group, s *config.ServiceCheck) {
	for i := range g.Resources {
		r := &g.Resources[i]
		what := services.ProvidedTarget(g, r, s)
		if what == "" {
			continue
		}
		word := g.WordOf(r)
		if s.Everywhere != "" {
			v.fail(v.at("resources", s.Name, "check"),
				fmt.Sprintf("the check of resource %q monitors %s, which is only on the owner of group %q", s.Name, what, g.Name),
				"let the check probe the node's own service, at 127.0.0.1 by default: with everywhere = true, it runs on each node")
			return
		}
		suggested := config.ResourceCheck{HealthCheck: s.HealthCheck, Subject: s.Subject}
		suggested.Fall = max(s.Fall, config.DefaultResourceCheck(s.Type).Fall)
		check := DescribeCheck(&suggested)
		fix := fmt.Sprintf("to check the service where it runs, remove the check from needs and set check = %s in that service's [resources.NAME]",
			check)
		if _, address := r.ServiceAddress(); address {
			fix += "; to check a service that runs on every node, remove the virtual IP from the check"
		} else if !strings.Contains(word, "::") {
			fix = fmt.Sprintf("to check %s where it runs, remove the check from needs and add [resources.%s] with check = %s; "+
				"to run it on every node, also set everywhere = true there", word, tomltext.QuoteKey(word), check)
		}
		port := services.LocalPort(&s.HealthCheck)
		if port != 0 && r.Check == nil && slices.Contains(services.WellKnownPortsOf(r), port) {
			fix += "; if another service has that port, give " + word + " a check with its own port"
		}
		v.fail(where,
			fmt.Sprintf("group %q needs check %q, which monitors %s, but that is a part of the group itself: "+
				"the check cannot tell whether another node could run the group", g.Name, s.Name, what), fix)
		return
	}
}

// validateReplicaCheck checks the subject of a check of type replica.
func (v *validator) validateReplicaCheck(s *config.ServiceCheck) {
	where := v.at("checks", s.Name, "replica")
	if s.Line > 0 && where.Line == 0 { // the check comes from a group's key reads
		where.Line = s.Line
	}
	g, known := v.cluster.Group(s.Subject)
	_, database := g.Database()
	// agents.Complete may not have marked the database yet.
	hasPrimary := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Describe().Database })
	switch {
	case !known:
		v.fail(where,
			fmt.Sprintf("check %q monitors the replicas of %q, but there is no such group", s.Name, s.Subject),
			"use the name of the database's group")
	case !database && !hasPrimary:
		v.fail(where,
			fmt.Sprintf("check %q monitors the replicas of group %q, which has no replicated database", s.Name, s.Subject),
			"name a group that has primary::UNIT in its line")
	case slices.ContainsFunc(g.Needs, func(n config.Need) bool { return n.Check == s.Name }):
		v.fail(where, fmt.Sprintf("group %q needs check %q, which monitors its own replicas", g.Name, s.Name),
			"remove the check from needs: Haven promotes only a replica that is in sync")
	}
}
