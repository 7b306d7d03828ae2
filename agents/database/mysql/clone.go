package mysql

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/process"
)

// MySQL is copied by its clone plugin. That needs a running server as the recipient, so an empty server is created
// first, which also gives the replica a server_uuid of its own.

// donorHost returns the primary's host for CLONE, which does not accept an IPv6 address.
func (from source) donorHost() string {
	if from.address.Addr().Is6() {
		return from.Node
	}
	return from.address.Addr().String()
}

// checkDonor returns an error if a clone of the primary would fail, or be incomplete.
func checkDonor(ctx context.Context, remote *session, from source) error {
	if _, err := net.DefaultResolver.LookupHost(ctx, from.donorHost()); err != nil {
		return diag.Errorf("MySQL cannot clone from an IPv6 address; add %s to /etc/hosts: %w", from.Node, err)
	}
	plugin, err := remote.row(ctx, "select 1 from information_schema.plugins where plugin_name = 'clone' and plugin_status = 'ACTIVE'")
	if err != nil {
		return err
	}
	if plugin == nil {
		return diag.Errorf("the server on %s runs without the clone plugin; run haven database prepare there", from.Node)
	}
	// An empty MEMORY table is no exception: at the table's first use the replica logs a truncation, which is an errant
	// transaction.
	tables, err := remote.column(ctx, "select concat(table_schema, '.', table_name, ' (', engine, ')')"+userTables+
		" and engine not in ('InnoDB', 'BLACKHOLE', 'FEDERATED') limit 5")
	if len(tables) > 0 {
		return diag.Errorf("MySQL clones only InnoDB tables, and would leave others empty; "+
			"on the primary, run ALTER TABLE … ENGINE = InnoDB for %s", strings.Join(tables, ", "))
	}
	return err
}

// clone fills the directories, and leaves the server running.
func (c *copier) clone(ctx context.Context) error {
	c.progress("creating a new data directory", 0, 0)
	if err := c.runTool(ctx, c.options.initializeCommand()); err != nil {
		return err
	}
	if err := c.plan.RestoreKept(); err != nil { // not earlier, because MySQL initializes only an empty directory
		return err
	}
	if err := c.start(ctx, c.options, login{user: "root"}); err != nil {
		return err
	}
	recipient, err := c.connectAs(ctx, c.options, login{user: "root"})
	if err != nil {
		return err
	}
	defer recipient.close()
	if err := c.prepareRecipient(ctx, recipient); err != nil {
		return err
	}

	statement := "clone instance from ?@?:? identified by ?"
	if c.from.chain != nil {
		statement += " require ssl"
	}
	var lost error // the server ends a clone by shutting down, so a lost connection need not be a failure
	err = c.watch(ctx, func(ctx context.Context) error {
		err := recipient.exec(ctx, statement, sharedAccount, c.from.donorHost(), int(c.from.address.Port()), c.password())
		_, answered := errors.AsType[*driver.MySQLError](err)
		if ctx.Err() != nil || answered && !hasErrorNumber(err, errNoSupervisor, errShutdown) {
			return err
		}
		lost = err
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.confirmClone(ctx); err != nil {
		return errors.Join(err, lost)
	}
	return nil
}

// initializeCommand creates an empty database whose root has no password.
func (o *options) initializeCommand() process.Command {
	// The options that choose the files must come first. The others decide the format of the data.
	var args []string
	for _, prefix := range []string{"--defaults-", "--innodb", "--lower"} {
		for _, arg := range o.args {
			if strings.HasPrefix(arg, prefix) {
				args = append(args, arg)
			}
		}
	}
	args = append(args, "--datadir="+datadir.RealPath(o.dataDir()), "--skip-log-bin", "--initialize-insecure")
	if os.Geteuid() == 0 {
		args = append(args, "--user="+o.owner())
	}
	return process.Command{Path: o.executable, Args: args}
}

func (c *copier) prepareRecipient(ctx context.Context, recipient *session) error {
	if err := recipient.run(ctx, "set global super_read_only = 0"); err != nil {
		return err
	}
	if err := recipient.exec(ctx, "alter user user() identified by ?", c.password()); err != nil {
		return err
	}
	trusted, err := c.saveTrusted(c.from)
	if err != nil {
		return err
	}
	return recipient.exec(ctx, "set global clone_valid_donor_list = ?, global clone_ssl_ca = ?",
		fmt.Sprint(c.from.donorHost(), ":", c.from.address.Port()), trusted)
}

// confirmClone restarts the server, which puts the cloned files in place only if all have arrived. Only then does the
// server have an identity.
func (c *copier) confirmClone(ctx context.Context) error {
	c.progress("starting the server", 0, 0)
	if err := c.Service.Stop(ctx); err != nil { // some units restart the server by themselves
		return err
	}
	if err := c.start(ctx, c.options, c.options.login); err != nil {
		return err
	}
	return c.withSession(ctx, func(local *session, _ status) error {
		identity, err := local.identity(ctx)
		if err == nil && identity != c.from.identity {
			return diag.New("the clone is incomplete; the server's log says why")
		}
		return err
	})
}
