package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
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

// probeAccount has the password of the others, and no privileges. A login through the socket shows whether the accounts
// still have the current password, whatever the server listens on.
const probeAccount = sharedAccount + "_probe"

// anyHost is the host of the accounts that Haven 0.5 has created.
const anyHost = "%"

// accounts has the hosts of each user. The servers have one account for each pair.
type accounts map[string][]string

// wantedAccounts returns the shared account of all nodes, and the per-node accounts of these peers.
func (s *server) wantedAccounts(peers []database.Peer) accounts {
	hostsOf := func(peers ...database.Peer) (hosts []string) {
		for _, a := range s.AdmittedAddresses(peers...) {
			hosts = append(hosts, a.String())
		}
		return hosts
	}
	want := accounts{sharedAccount: hostsOf(s.Peers...)}
	for _, p := range peers {
		want[nodeAccount(p)] = hostsOf(p)
	}
	return want
}

// ensureAccounts makes the shared account usable from the current nodes, and ensures that exactly these peers have
// per-node accounts.
func (s *server) ensureAccounts(ctx context.Context, c *session, peers []database.Peer) error {
	if len(s.Peers) == 0 { // the group is being removed
		return nil
	}
	usable, err := s.passwordWorks(ctx)
	if err != nil {
		return err
	}
	needsTLS := s.IsSecured()
	have, fit, err := c.accounts(ctx, needsTLS)
	if err != nil {
		return err
	}
	want := s.wantedAccounts(peers)
	for user, hosts := range have { // first, because commits may be waiting for another replica
		if want[user] == nil {
			if err := c.dropAccounts(ctx, user, hosts); err != nil {
				return err
			}
		}
	}

	hasLostHost := false
	for user, hosts := range want {
		missing := hosts
		if usable {
			missing = except(hosts, fit[user])
		}
		if err := c.createAccounts(ctx, user, missing, s.password(), needsTLS); err != nil {
			return err
		}
		former := except(have[user], hosts)
		if err := c.dropAccounts(ctx, user, former); err != nil {
			return err
		}
		hasLostHost = hasLostHost || len(former) > 0
	}
	if !usable { // last, because only this account's password is tested
		if err := c.createAccounts(ctx, probeAccount, []string{"localhost"}, s.password(), false); err != nil {
			return err
		}
	}

	// A connection outlives its account.
	return c.killSessions(ctx, func(other client) bool {
		return isHavenAccount(other.user) && (want[other.user] == nil || hasLostHost && !other.isFrom(ctx, want[other.user]))
	})
}

// except returns the elements of all that are not in others.
func except(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(host string) bool { return slices.Contains(others, host) })
}

// accounts returns the shared and the per-node accounts. An account for a name or a pattern is an administrator's. fit has
// those that require TLS, or those that do not, as needsTLS says.
func (c *session) accounts(ctx context.Context, needsTLS bool) (all, fit accounts, err error) {
	// A comparison with ssl_type in SQL would fail if MariaDB's view has another collation than this session.
	rows, err := c.rows(ctx, "select user, host, ssl_type from mysql.user where user like ?", sharedAccount+"%")
	all, fit = accounts{}, accounts{}
	for _, row := range rows {
		user, host := row["user"], row["host"]
		address, _ := netip.ParseAddr(host)
		if !isHavenAccount(user) || host != anyHost && !address.IsValid() {
			continue
		}
		all[user] = append(all[user], host)
		if requiresTLS := row["ssl_type"] != ""; requiresTLS == needsTLS {
			fit[user] = append(fit[user], host)
		}
	}
	return all, fit, err
}

// nodeAccounts returns the users of the replicas that may acknowledge.
func (c *session) nodeAccounts(ctx context.Context) ([]string, error) {
	all, _, err := c.accounts(ctx, false)
	delete(all, sharedAccount)
	return slices.Collect(maps.Keys(all)), err
}

func (s *server) passwordWorks(ctx context.Context) (bool, error) {
	o, err := s.readOptions()
	if err != nil {
		return false, err
	}
	c, err := login{user: probeAccount, password: s.password()}.open(ctx, "unix", o.socket())
	if err != nil {
		return errors.Is(err, database.ErrBusy), ctx.Err() // a full server is asked again later
	}
	c.close()
	return true, nil
}

// accountList returns a user's accounts for a statement. Neither the user nor a host can contain a quote.
func accountList(user string, hosts []string, suffix string) string {
	var list []string
	for _, host := range hosts {
		list = append(list, user+"@'"+host+"'"+suffix)
	}
	return strings.Join(list, ", ")
}

func (c *session) dropAccounts(ctx context.Context, user string, hosts []string) error {
	if len(hosts) == 0 {
		return nil
	}
	return c.withoutSuperReadOnly(ctx, func() error { return c.run(ctx, "drop user if exists "+accountList(user, hosts, "")) })
}

// privilegesOf returns the global privileges of one of Haven's users.
func (c *session) privilegesOf(user string) string {
	const shared = "replication slave, replication client, select, event, process"
	switch {
	case user == probeAccount:
		return "usage"
	case user != sharedAccount:
		return "replication slave"
	case c.maria:
		return shared + ", slave monitor, reload, lock tables"
	}
	return shared + ", backup_admin"
}

// createAccounts creates or replaces a user's accounts for these hosts. It creates them under a temporary name first,
// so that they never exist without their privileges.
func (c *session) createAccounts(ctx context.Context, user string, hosts []string, password string, needsTLS bool) error {
	if len(hosts) == 0 {
		return nil
	}
	const draft = sharedAccount + "_new"
	drafts := accountList(draft, hosts, "")
	create := "create user " + accountList(draft, hosts, " identified by ?")
	if needsTLS {
		create += " require ssl"
	}
	var renames []string
	for _, host := range hosts {
		renames = append(renames, fmt.Sprintf("%s@'%s' to %s@'%[2]s'", draft, host, user))
	}

	return c.withoutSuperReadOnly(ctx, func() error {
		if err := c.run(ctx, "drop user if exists "+drafts); err != nil {
			return err
		}
		if err := c.exec(ctx, create+" password expire never", slices.Repeat([]any{password}, len(hosts))...); err != nil {
			return err
		}
		// The statement is not translated, because MySQL has kept the privilege's name.
		if _, err := c.conn.ExecContext(ctx, "grant "+c.privilegesOf(user)+" on *.* to "+drafts); err != nil {
			return diag.Errorf("cannot grant the account %s its privileges: %w", user, err)
		}
		return c.run(ctx, "drop user if exists "+accountList(user, hosts, ""), "rename user "+strings.Join(renames, ", "))
	})
}

// client is another session of a server.
type client struct {
	user, command string
	host          string // a name or an address, with the port
}

// isFrom reports whether the client is connected from one of the hosts of an account.
func (other client) isFrom(ctx context.Context, hosts []string) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	name := other.host[:max(strings.LastIndex(other.host, ":"), 0)]
	addresses, _ := net.DefaultResolver.LookupHost(ctx, name) // a node that is disconnected by mistake logs in again
	return slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(addresses, host) })
}

// killSessions ends the other sessions that match.
func (c *session) killSessions(ctx context.Context, match func(client) bool) error {
	sessions, err := c.rows(ctx, "select id, user, host, command from information_schema.processlist where id <> connection_id()")
	for _, other := range sessions {
		if !match(client{user: other["user"], command: other["command"], host: other["host"]}) {
			continue
		}
		if err := c.exec(ctx, "kill connection "+other["id"]); err != nil && !hasErrorNumber(err, errNoThread) {
			return err
		}
	}
	return err
}

// checkAnonymous reports anonymous accounts for remote hosts, such as the one that mariadb-install-db creates for the
// node's name. The server may prefer such an account to Haven's. checkAnonymous returns nil if the server does not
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
