package mysql

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// privilege is a global privilege that Haven's account needs to promote a server and to demote it again.
type privilege struct {
	name    string
	inSuper bool // SUPER includes it, except from MariaDB 11 on
}

// The privileges control replication, change variables, end the sessions of clients, and maintain the accounts of the
// replicas ("Privileges Provided by MySQL" in MySQL's manual, and "GRANT" in MariaDB's).
var (
	commonPrivileges = []privilege{
		{"SELECT", false}, {"RELOAD", false}, {"PROCESS", false}, {"EVENT", false}, {"CREATE USER", false}, {"REPLICATION SLAVE", false},
	}
	mysqlPrivileges = []privilege{{"REPLICATION_SLAVE_ADMIN", true}, {"SYSTEM_VARIABLES_ADMIN", true}, {"CONNECTION_ADMIN", true}}
	mariaPrivileges = []privilege{
		{"SUPER", false}, {"READ_ONLY ADMIN", false},
		{"REPLICATION SLAVE ADMIN", true}, {"REPLICATION MASTER ADMIN", true}, {"CONNECTION ADMIN", true}, {"BINLOG ADMIN", true},
	}
)

const grantOption = "GRANT OPTION"

// globalGrant matches a row of SHOW GRANTS for global privileges, and those privileges.
var globalGrant = regexp.MustCompile(`^GRANT (.+?) ON \*\.\* TO `)

// inspectPrivileges reports the privileges that a promotion would need, and that the session's account lacks.
func (c *session) inspectPrivileges(ctx context.Context) ([]problem.Problem, error) {
	grants, err := c.column(ctx, "show grants") // this includes the active roles
	if err != nil {
		return nil, err
	}
	missing := missingPrivileges(grants, c.maria, releaseOf(c.version))
	if len(missing) == 0 {
		return nil, nil
	}
	row, err := c.row(ctx, "select current_user() account")
	if err != nil {
		return nil, err
	}
	list := strings.Join(missing, ", ")
	return []problem.Problem{{
		Code:   replication.BreaksFailover,
		Part:   "privileges",
		Cause:  "the account with which Haven logs in lacks privileges that a promotion needs: " + list,
		Output: diag.Output("the account is " + row["account"]),
		Fix:    "as another administrator, run this SQL on the primary, with that account in place of ACCOUNT: GRANT " + list + " ON *.* TO ACCOUNT",
	}}, nil
}

// missingPrivileges returns the names of the needed privileges that the rows of SHOW GRANTS do not have.
func missingPrivileges(grants []string, maria bool, release string) (missing []string) {
	held := map[string]bool{}
	for _, grant := range grants {
		match := globalGrant.FindStringSubmatch(grant)
		if match == nil {
			continue
		}
		for name := range strings.SplitSeq(match[1], ",") {
			held[strings.TrimSpace(name)] = true
		}
		if strings.Contains(grant, " WITH "+grantOption) {
			held[grantOption] = true
		}
	}

	needed := slices.Concat(commonPrivileges, mysqlPrivileges)
	superCounts := held["SUPER"]
	if maria {
		needed = slices.Concat(commonPrivileges, mariaPrivileges)
		superCounts = held["SUPER"] && strings.HasPrefix(release, "10.")
	}
	for _, p := range needed {
		if !held["ALL PRIVILEGES"] && !held[p.name] && (!p.inSuper || !superCounts) {
			missing = append(missing, p.name)
		}
	}
	if !held[grantOption] {
		missing = append(missing, grantOption)
	}
	return missing
}
