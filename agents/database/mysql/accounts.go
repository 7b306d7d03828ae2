package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/internal/diag"
)

// A server accepts the acknowledgement of any replica, but the cluster's log relies only on those in WaitFor. A write
// that only another replica had would be lost in a failover. So a replica acknowledges only when it is logged in with
// a per-node account, and the primary has such accounts only for the replicas that may acknowledge. The others
// replicate with the shared account.

// sharedAccount is the account that all nodes share. The nodes also use this account to query each other's positions
// and to make a copy.
const sharedAccount = "haven"

var nodeAccountPattern = database.LazyRegexp(`^` + sharedAccount + `_\d+$`)

func nodeAccount(p database.Peer) string { return fmt.Sprint(sharedAccount, "_", p.Number) }

func isHavenAccount(user string) bool {
	return user == sharedAccount || nodeAccountPattern().MatchString(user)
}

// password returns the replication password in a form that fits MySQL's limit of 32 characters and the usual rules of
// the password validation plugins.
func (s *server) password() string { return fmt.Sprintf("Hv1-%.28s", s.Password()) }

// ensureAccounts makes the shared account usable, and ensures that exactly these peers have per-node accounts.
func (s *server) ensureAccounts(ctx context.Context, c *session, peers []database.Peer) error {
	usable, err := s.accountWorks(ctx)
	if err != nil {
		return err
	}
	have, err := c.nodeAccounts(ctx)
	if err != nil {
		return err
	}
	var want []string
	for _, p := range peers {
		want = append(want, nodeAccount(p))
	}

	for _, user := range have {
		if !slices.Contains(want, user) {
			if err := c.withoutSuperReadOnly(ctx, func() error { return c.exec(ctx, "drop user ?@'%'", user) }); err != nil {
				return err
			}
		}
	}

	// The shared account comes last, because only its password is tested.
	for _, user := range append(want, sharedAccount) {
		if usable && (user == sharedAccount || slices.Contains(have, user)) {
			continue
		}
		if err := c.withoutSuperReadOnly(ctx, func() error { return c.createAccount(ctx, user, s.password()) }); err != nil {
			return err
		}
	}

	// A connection outlives its account.
	return c.killSessions(ctx, func(user, _ string) bool {
		return nodeAccountPattern().MatchString(user) && !slices.Contains(want, user)
	})
}

// nodeAccounts returns the accounts of the replicas that may acknowledge.
func (c *session) nodeAccounts(ctx context.Context) ([]string, error) {
	return c.column(ctx, "select user from mysql.user where host = '%' and user regexp ?", nodeAccountPattern().String())
}

func (s *server) accountWorks(ctx context.Context) (bool, error) {
	o, err := s.readOptions()
	if err != nil {
		return false, err
	}
	c, err := open(ctx, "unix", o.socket(), sharedAccount, s.password())
	if err != nil {
		return false, ctx.Err() // also if the server is busy: recreating an account does no harm
	}
	c.close()
	return true, nil
}

// createAccount creates the account under a temporary name first, so that the account never exists without its
// privileges.
func (c *session) createAccount(ctx context.Context, user, password string) error {
	const draft = sharedAccount + "_new@'%'"
	privileges := "replication slave"
	if user == sharedAccount {
		privileges += ", replication client, select, event, process"
		if c.maria {
			privileges += ", slave monitor, reload, lock tables"
		} else {
			privileges += ", backup_admin"
		}
	}

	if err := c.run(ctx, "drop user if exists "+draft); err != nil {
		return err
	}
	if err := c.exec(ctx, "create user "+draft+" identified by ? password expire never", password); err != nil {
		return err
	}
	// The statement is not translated, because MySQL has kept the privilege's name.
	if _, err := c.conn.ExecContext(ctx, "grant "+privileges+" on *.* to "+draft); err != nil {
		return diag.Errorf("cannot grant the account %s its privileges: %w", user, err)
	}
	return c.run(ctx, "drop user if exists "+user+"@'%'", "rename user "+draft+" to "+user+"@'%'")
}

// killSessions ends the other sessions that match.
func (c *session) killSessions(ctx context.Context, match func(user, command string) bool) error {
	sessions, err := c.rows(ctx, "select id, user, command from information_schema.processlist where id <> connection_id()")
	for _, other := range sessions {
		if !match(other["user"], other["command"]) {
			continue
		}
		if err := c.exec(ctx, "kill connection "+other["id"]); err != nil && !hasErrorNumber(err, errNoThread) {
			return err
		}
	}
	return err
}

// checkAnonymous reports anonymous accounts for remote hosts, such as the one that mariadb-install-db creates for the
// node's name. The server prefers a specific host to Haven's %. checkAnonymous returns nil if the server does not
// respond.
func checkAnonymous(ctx context.Context, o *options) []database.Setting {
	accounts := o.peek(ctx, "select concat(quote(''), '@', quote(host)) from mysql.user where user = '' and host not in ('localhost', '%')")
	if len(accounts) == 0 {
		return nil
	}
	return []database.Setting{{
		Name:   "anonymous",
		Reason: "an anonymous account can keep the nodes from logging in to each other",
		Fix:    "on the primary, run DROP USER " + strings.Join(accounts, ", "),
	}}
}
