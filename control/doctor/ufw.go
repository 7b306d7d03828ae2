package doctor

import (
	"fmt"
	"regexp"
	"strings"

	"haven/problem"
)

var (
	ufwRule = regexp.MustCompile(`(?m)^([^#\n]*) (ALLOW|LIMIT|DENY|REJECT) IN ([^#\n]*)`)
	// ufwNote matches "(v6)", "(log)" and the name of an application.
	ufwNote     = regexp.MustCompile(`\(.*\)`)
	ufwProtocol = regexp.MustCompile(`^(.*)/([a-z]\w*)$`)
)

// ufwFilter reads what `ufw status verbose` prints.
func ufwFilter(status string) filter {
	return filter{
		name:    "ufw",
		passes:  func(p packet) (bool, string) { return p.passesUfw(status) },
		explain: func(dropped []packet) []problem.Problem { return explainUfw(status, dropped) },
		open: func(p packet) string {
			if p.rule != "" {
				return fmt.Sprintf("ufw prepend allow %d/%s", p.port, p.protocol)
			}
			return fmt.Sprintf("ufw allow %d/%s", p.port, p.protocol)
		},
	}
}

func explainUfw(status string, dropped []packet) []problem.Problem {
	fix := joinFixes(dropped, func(p packet) string {
		allow := fmt.Sprintf("allow from %s to any port %d", p.source(), p.port)
		if strings.Contains(status, " DENY IN ") || strings.Contains(status, " REJECT IN ") {
			// The first rule that matches decides, and ufw does not move a rule that it has already.
			return "ufw delete " + allow + "; ufw prepend " + allow
		}
		return "ufw " + allow
	})
	return []problem.Problem{{
		Subject:  problem.Subject{Part: "ufw"},
		Headline: "ufw blocks " + dropped[0].String(),
		Cause:    dropped[0].droppingRule(),
		Fix:      fix,
	}}
}

func (p packet) passesUfw(status string) (ok bool, rule string) {
	for _, r := range ufwRule.FindAllStringSubmatch(status, -1) {
		v6 := strings.Contains(r[0], "(v6)")
		for _, a := range parseAddresses(strings.Fields(r[0])) {
			v6 = a.Is6()
		}
		family := matchIf(v6 == p.to.Addr().Is6())
		to := p.ufwColumn(r[1], p.toAddress, p.toPort)
		from := p.ufwColumn(r[3], p.fromAddress, unknown)
		holds := min(family, to, from)
		if holds != no && (r[2] == "ALLOW" || r[2] == "LIMIT") {
			return true, ""
		}
		if holds == yes {
			return false, r[0]
		}
	}
	return strings.Contains(status, "allow (incoming)"), ""
}

func unknown(string) match { return maybe }

// ufwColumn matches the column To or From, such as "10.0.0.11 600:700,800/udp on eth0".
func (p packet) ufwColumn(text string, address, port func(string) match) match {
	holds := yes
	text, name, bound := strings.Cut(ufwNote.ReplaceAllString(text, ""), " on ")
	if bound {
		holds = p.onInterface(strings.TrimSpace(name))
	}
	for word := range strings.FieldsSeq(text) {
		if parts := ufwProtocol.FindStringSubmatch(word); parts != nil {
			word = parts[1]
			holds = min(holds, p.hasProtocol(parts[2]))
		}
		if len(parseAddresses([]string{word})) > 0 {
			holds = min(holds, address(word))
		} else if word != "Anywhere" {
			holds = min(holds, anyOf(strings.Split(word, ","), port))
		}
	}
	return holds
}
