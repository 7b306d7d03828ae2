package postgresql

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// The first line of pg_hba.conf that matches a login decides (PostgreSQL, "The pg_hba.conf File"). So Haven keeps the
// lines for its account before all other lines for the network, and ends them with one that refuses the account. A line
// such as "host all all" would otherwise admit the account from anywhere.

const rejectLine = "host replication,all " + account + " all reject # Haven maintains this line and those above it\n"

// ownLine matches the lines that this or an earlier version of Haven has written.
var ownLine = database.LazyRegexp(`^host(ssl)? replication,(postgres haven(_\S+)? \S+ scram-sha-256\n|all haven all reject)`)

// admissionLines returns the lines that admit Haven's account from these addresses.
func admissionLines(addresses []netip.Addr, requireTLS bool) (lines []string) {
	kind := "host"
	if requireTLS {
		kind = "hostssl"
	}
	for _, a := range addresses {
		lines = append(lines, fmt.Sprintf("%s replication,postgres %s %s scram-sha-256\n", kind, account, netip.PrefixFrom(a, a.BitLen())))
	}
	return lines
}

// withFirstLines returns the text of pg_hba.conf with lines before its other lines for the network, and without Haven's
// other lines.
func withFirstLines(text string, lines []string) string {
	var local, rest []string
	for line := range strings.Lines(text) {
		isLocalRule := strings.HasPrefix(line, "local") && strings.HasSuffix(line, "\n") && !strings.Contains(line, `\`)
		switch {
		case slices.Contains(lines, line), ownLine().MatchString(line):
		case isLocalRule && len(rest) == 0:
			local = append(local, line)
		default:
			rest = append(rest, line)
		}
	}
	return strings.Join(slices.Concat(local, lines, rest), "")
}

// admitPeers lets Haven's account log in from the current nodes, and ends all other access.
func (s *server) admitPeers(ctx context.Context, c *session) error {
	addresses := s.AdmittedAddresses(s.Peers...)
	if len(addresses) == 0 { // the group is being removed
		return nil
	}
	lines := append(admissionLines(addresses, s.IsSecured() || c.settings.On("ssl")), rejectLine)
	err := s.editHBA(ctx, c.layout, func(text string) string { return withFirstLines(text, lines) })
	s.hbaFailure.Store(&err)
	if err != nil {
		return err
	}

	var admitted []string
	for _, a := range addresses {
		admitted = append(admitted, a.String())
	}
	_, err = c.rows(ctx, `select pg_terminate_backend(pid) from pg_stat_activity
		where usename = '`+account+`' and client_addr <> all(`+quoteArray(admitted)+`::inet[])`) // a session outlives its line
	return err
}

// editHBA rewrites pg_hba.conf, and has the server load it if it has changed.
func (s *server) editHBA(ctx context.Context, l *layout, edit func(string) string) error {
	file := datadir.RealPath(l.hbaFile()) // a link stays a link
	old, err := l.owner.Read(file)
	if err != nil {
		return err
	}
	text := edit(string(old))
	if text == string(old) {
		return nil
	}
	if err := l.owner.Write(file, text); err != nil {
		return err
	}
	if err := s.Reload(ctx); err != nil {
		return err
	}
	// A session that loaded the settings later than the postmaster could show applyRole a role that only that session has.
	if p, err := l.postmaster(); err == nil && p.status == statusReady {
		return l.awaitFork(ctx, p)
	}
	return nil
}

// inspectAdmission reports that admitPeers could not update pg_hba.conf.
func (s *server) inspectAdmission(_ context.Context, c *session) ([]problem.Problem, error) {
	failure := s.hbaFailure.Load()
	if failure == nil || *failure == nil || !exists(c.hbaFile()) { // inspectAuthentication reports a missing file
		return nil, nil
	}
	return []problem.Problem{{
		Code:   replication.Degrades,
		Part:   "hba/update",
		Cause:  "Haven cannot update its lines in " + c.hbaFile() + ", so its account does not follow the addresses of the nodes",
		Output: diag.Output((*failure).Error()),
		Fix:    "make that file and its directory writable for " + c.owner.Name,
	}}, nil
}

// localMethod returns the number and the method of the line that decides on a user's login to the database postgres
// through the Unix socket, or 0 and "" if there is no such line.
func localMethod(text, user string) (number int, method string) {
	matches := func(list, name string) bool {
		names := strings.Split(list, ",")
		return slices.Contains(names, name) || slices.Contains(names, "all")
	}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		f := strings.Fields(strings.NewReplacer(`"`, "", ", ", ",").Replace(line))
		if len(f) >= 4 && f[0] == "local" && matches(f[1], "postgres") && matches(f[2], user) {
			return i + 1, f[3]
		}
	}
	return 0, ""
}

// checkLocalLogin checks that Haven can log in to the local server.
func (l *layout) checkLocalLogin() ([]database.Setting, error) {
	file := l.hbaFile()
	text, err := datadir.ReadFile(file)
	if err != nil {
		return nil, diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	line := "local postgres " + l.owner.Name + " peer"
	switch number, method := localMethod(string(text), l.owner.Name); method {
	case "peer", "ident", "trust":
		return nil, nil
	case "":
		return []database.Setting{{Reason: "pg_hba.conf does not let Haven log in", File: file, Line: line}}, nil
	default:
		reason := fmt.Sprintf("line %d of pg_hba.conf does not let Haven log in; insert this line before it: %s", number, line)
		return []database.Setting{{Name: "hba/" + problem.PartOf(line), Reason: reason, File: file}}, nil
	}
}
