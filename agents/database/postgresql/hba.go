package postgresql

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/problem"
)

// hbaRule is a line of pg_hba.conf (PostgreSQL, "The pg_hba.conf File").
type hbaRule struct {
	line             int
	kind             string // local, host, hostssl and so on
	databases, users []string
	from             []netip.Prefix // empty if only the server can resolve the address, as with a host name
	method           string
	clientCert       bool // the client must also present a certificate
}

func parseHBA(text string) (rules []hbaRule) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		f := strings.Fields(strings.NewReplacer(`"`, "", ", ", ",").Replace(line))
		if len(f) < 4 {
			continue
		}
		r := hbaRule{
			line:       i + 1,
			kind:       f[0],
			databases:  strings.Split(f[1], ","),
			users:      strings.Split(f[2], ","),
			method:     f[3],
			clientCert: slices.Contains(f, "clientcert=verify-ca") || slices.Contains(f, "clientcert=verify-full"),
		}
		if r.kind != "local" {
			r.from, r.method = parseSource(f[3:])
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
	return !r.clientCert && slices.Contains([]string{"scram-sha-256", "md5", "password", "trust"}, r.method)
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
	if r.kind == "local" && !from.IsValid() {
		return true
	}
	return slices.ContainsFunc(r.from, func(p netip.Prefix) bool { return p.Contains(from) })
}

// networkRules returns the rules that apply to a TCP connection with or without TLS.
func networkRules(rules []hbaRule, tls bool) []hbaRule {
	kinds := []string{"host", "hostnogssenc", "hostnossl"}
	if tls {
		kinds = []string{"host", "hostnogssenc", "hostssl"}
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r hbaRule) bool { return !slices.Contains(kinds, r.kind) })
}

// admitsReplica reports whether a replica can stream and rewind from an address. If not, refusal is the first line that
// refuses the replica, or 0 if a line is only missing. tls tells whether the server offers TLS: a replica prefers TLS,
// and retries without TLS.
func admitsReplica(rules []hbaRule, from netip.Addr, tls bool) (ok bool, refusal int) {
	ok = true
	for _, db := range []string{"replication", "postgres"} {
		preferred, found := firstRule(networkRules(rules, tls), db, account, from)
		fallback, _ := firstRule(networkRules(rules, false), db, account, from)
		if preferred.acceptsPassword() || fallback.acceptsPassword() {
			continue
		}
		ok = false
		if found && (refusal == 0 || preferred.line < refusal) {
			refusal = preferred.line
		}
	}
	return ok, refusal
}

// checkHBA checks that Haven can log in, and that the replicas can log in over each link. The check includes this node,
// so that the file suits all nodes.
func (s *server) checkHBA(l *layout) (problems []database.Setting, err error) {
	file := l.hbaFile()
	text, err := datadir.ReadFile(file)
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
			problems = append(problems, database.Setting{Name: "hba/" + problem.PartOf(line), Reason: reason, File: file})
		}
	}

	r, _ := firstRule(rules, "postgres", l.owner.Name, netip.Addr{})
	if !slices.Contains([]string{"peer", "ident", "trust"}, r.method) {
		add("Haven", "local postgres "+l.owner.Name+" peer", r.line)
	}

	// A host line would open a server that accepts only TLS to unencrypted connections.
	tls := l.settings.On("ssl")
	kind := "host"
	if tls {
		kind = "hostssl"
	}
	for _, p := range s.Peers {
		for _, a := range p.Addresses {
			a = a.WithZone("")
			if ok, refusal := admitsReplica(rules, a, tls); !ok {
				line := fmt.Sprintf("%s replication,postgres %s %s scram-sha-256", kind, account, netip.PrefixFrom(a, a.BitLen()))
				add(fmt.Sprintf("the replica on %s (%s)", p.Node, a), line, refusal)
			}
		}
	}
	return problems, nil
}
