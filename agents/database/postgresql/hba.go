package postgresql

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/internal/diag"
)

// hbaRule is a line of pg_hba.conf (PostgreSQL, "The pg_hba.conf File").
type hbaRule struct {
	line             int
	local            bool
	databases, users []string
	from             []netip.Prefix // empty if only the server can resolve it, as with a host name
	method           string
}

func parseHBA(text string) (rules []hbaRule) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		f := strings.Fields(strings.NewReplacer(`"`, "", ", ", ",").Replace(line))
		if len(f) < 4 {
			continue
		}
		r := hbaRule{
			line:      i + 1,
			local:     f[0] == "local",
			databases: strings.Split(f[1], ","),
			users:     strings.Split(f[2], ","),
			method:    f[3],
		}
		if !r.local {
			r.from, r.method = parseSource(f[3:])
			// Replicas prefer TLS, and retry without it if they are refused. So a single hostssl or hostnossl line
			// cannot lock them out.
			if f[0] != "host" && (f[0] == "hostgssenc" || !r.acceptsPassword()) {
				continue
			}
		}
		rules = append(rules, r)
	}
	return rules
}

// parseSource reads the fields from the address on.
func parseSource(f []string) (from []netip.Prefix, method string) {
	f = append(f, "", "")
	if f[0] == "all" {
		return []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}, f[1]
	}
	if p, err := netip.ParsePrefix(f[0]); err == nil {
		return []netip.Prefix{p}, f[1]
	}
	a, err := netip.ParseAddr(f[0])
	mask, maskErr := netip.ParseAddr(f[1])
	if err == nil && maskErr == nil {
		bits, _ := net.IPMask(mask.AsSlice()).Size()
		return []netip.Prefix{netip.PrefixFrom(a, bits)}, f[2]
	}
	return nil, f[1]
}

func (r hbaRule) acceptsPassword() bool {
	return slices.Contains([]string{"scram-sha-256", "md5", "password", "trust"}, r.method)
}

// firstRule returns the first rule that matches a login. The zero address is the local socket.
func firstRule(rules []hbaRule, db, user string, from netip.Addr) (hbaRule, bool) {
	for _, r := range rules {
		matchesDatabase := slices.Contains(r.databases, db) || db != "replication" && slices.Contains(r.databases, "all")
		matchesUser := slices.Contains(r.users, user) || slices.Contains(r.users, "all")
		if matchesDatabase && matchesUser && r.matchesSource(from) {
			return r, true
		}
	}
	return hbaRule{}, false
}

func (r hbaRule) matchesSource(from netip.Addr) bool {
	if r.local && !from.IsValid() {
		return true
	}
	return slices.ContainsFunc(r.from, func(p netip.Prefix) bool { return p.Contains(from) })
}

// checkHBA checks that Haven can log in, and that the replicas can over each link. It includes this node, so that
// the file suits all nodes.
func (s *server) checkHBA(l *layout) (problems []database.Setting, err error) {
	file := l.hbaFile()
	text, err := database.ReadFile(file)
	if err != nil {
		return nil, diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	rules := parseHBA(string(text))
	add := func(who, line string, refusal int) {
		if refusal == 0 {
			reason := "pg_hba.conf does not let " + who + " log in"
			problems = append(problems, database.Setting{Reason: reason, File: file, Line: line})
		} else {
			reason := fmt.Sprintf("line %d of pg_hba.conf does not let %s log in; insert this line before it: %s",
				refusal, who, line)
			problems = append(problems, database.Setting{Reason: reason, File: file})
		}
	}

	r, _ := firstRule(rules, "postgres", l.owner.name, netip.Addr{})
	if !slices.Contains([]string{"peer", "ident", "trust"}, r.method) {
		add("Haven", "local postgres "+l.owner.name+" peer", r.line)
	}
	for _, p := range s.Peers {
		for _, a := range p.Addresses {
			a = a.WithZone("")
			stream, _ := firstRule(rules, "replication", account, a)
			rewind, _ := firstRule(rules, "postgres", account, a)
			refusing := slices.DeleteFunc([]hbaRule{stream, rewind}, hbaRule.acceptsPassword)
			if len(refusing) > 0 {
				line := fmt.Sprintf("host replication,postgres %s %s scram-sha-256",
					account, netip.PrefixFrom(a, a.BitLen()))
				refusal := max(refusing[0].line, refusing[len(refusing)-1].line)
				add(fmt.Sprintf("the replica on %s (%s)", p.Node, a), line, refusal)
			}
		}
	}
	return problems, nil
}
