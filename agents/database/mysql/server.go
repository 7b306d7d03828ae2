// Package mysql is the dialect for MariaDB 10.5 and MySQL 8.0.26, and later ones.
//
// Replication uses GTIDs. Replication is semi-synchronous with the wait point AFTER_SYNC, and never falls back by
// itself. Statements and names are written in MariaDB's syntax, which a session translates for MySQL. Nothing that
// Haven writes goes into the binary log, so such a write never waits for a replica and never moves a position.
package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"haven/agents"
	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
)

// Dialect is MariaDB or MySQL, whichever is installed.
var Dialect = database.Dialect{
	Units:  []string{"mariadb", "mysql", "mysqld", "mariadb@*", "mysql@*", "mysqld@*"},
	Params: []agents.Param{{Name: "config", Doc: "the server's option file, if its unit starts it through a script"}},
	Open:   func(i database.Instance) database.Server { return &server{Instance: i} },
}

type server struct {
	database.Instance
	// plugins are the libraries that the server had loaded when it was last asked. Validate needs the list while the
	// server is stopped.
	plugins atomic.Value // []string
	tables  tableWatch
	// lastLogin is how connect has last reached the server; nil if it has not.
	lastLogin atomic.Pointer[localLogin]
}

// self returns the local node, or the zero value if it is not one of the group's.
func (s *server) self() database.Peer {
	for _, p := range s.Peers {
		if p.Node == s.Node {
			return p
		}
	}
	return database.Peer{}
}

// Observe implements database.Server.
func (s *server) Observe(ctx context.Context) (database.State, error) {
	if err := s.checkNotWiped(); err != nil {
		return database.State{}, err
	}
	c, err := s.connect(ctx)
	if err != nil {
		return database.State{}, err
	}
	defer c.close()
	st, err := c.status(ctx)
	if err != nil {
		return database.State{}, err
	}
	identity, err := c.identity(ctx)
	if err != nil {
		return database.State{}, err
	}
	schemas, err := c.column(ctx, `select 1 from information_schema.schemata
		where schema_name not in ('mysql', 'sys', 'information_schema', 'performance_schema', '#mysql50#lost+found') limit 1`)
	return database.State{
		Engine:   c.engine(),
		Role:     st.role(),
		Identity: identity,
		Source:   s.sourceNode(ctx, st),
		Empty:    len(schemas) == 0,
		Port:     st.port(),
	}, err
}

// status is a snapshot of a server's variables and replication status.
type status struct {
	vars  map[string]string // those of statusVariables that the server has
	slave map[string]string // SHOW SLAVE STATUS; nil if the server has no primary
}

const statusVariables = `'read_only', 'super_read_only', 'event_scheduler', 'port', 'server_id', 'log_bin', 'log_slave_updates',
	'rpl_semi_sync_master_enabled', 'rpl_semi_sync_slave_enabled'`

func (c *session) status(ctx context.Context) (st status, err error) {
	st.vars, err = c.variables(ctx, "show global variables where variable_name in ("+statusVariables+")")
	if err == nil {
		st.slave, err = c.row(ctx, "show slave status")
	}
	return st, err
}

func (st status) on(variable string) bool { return st.vars[variable] == "ON" }

func (st status) port() uint16 {
	port, _ := strconv.ParseUint(st.vars["port"], 10, 16)
	return uint16(port)
}

// isReceiving reports whether the I/O thread runs, connected or not.
func (st status) isReceiving() bool { return st.slave != nil && st.slave["slave_io_running"] != "No" }

func (st status) isApplying() bool { return st.slave["slave_sql_running"] == "Yes" }

// isStreaming reports whether a replica is connected with Haven's settings, and applies what it gets.
func (st status) isStreaming() bool {
	user := st.slave["master_user"]
	configured := isHavenAccount(user) && (user == sharedAccount || st.on("rpl_semi_sync_slave_enabled"))
	return st.slave["slave_io_running"] == "Yes" && st.isApplying() && configured
}

// role returns the server's role. A replica that predates Haven counts as a replica even if it is writable, as many
// are: such a server must not be adopted as the primary.
func (st status) role() replication.Role {
	switch {
	case st.isReceiving() && (st.on("read_only") || !isHavenAccount(st.slave["master_user"])):
		return replication.RoleReplica
	case st.on("read_only"):
		return replication.RoleDetached
	}
	return replication.RolePrimary
}

// isQuiesced reports whether nothing but replication and privileged accounts can write.
func (st status) isQuiesced() bool {
	return st.on("read_only") && st.vars["super_read_only"] != "OFF" && !st.on("event_scheduler")
}

// checkBinlog returns an error unless the server could be a primary with replicas.
func (st status) checkBinlog() error {
	if st.on("log_bin") && st.on("log_slave_updates") {
		return nil
	}
	return diag.New("the server runs without log_bin or log_slave_updates; run haven database prepare to set them")
}

// identityTable holds a random identifier of the database. The servers have nothing that distinguishes one database
// from another, and two that were set up alike even have the same GTIDs.
const identityTable = "mysql.haven_identity"

// identity returns the database's identifier, or "" if the server has no identifier.
func (c *session) identity(ctx context.Context) (string, error) {
	row, err := c.row(ctx, "select id from "+identityTable)
	if hasErrorNumber(err, errNoTable) {
		return "", nil
	}
	return row["id"], err
}

func (c *session) setIdentity(ctx context.Context, identity string) error {
	return c.withoutSuperReadOnly(ctx, func() error {
		const create = "create table if not exists " + identityTable + " (id varchar(64) primary key) engine = InnoDB"
		if err := c.run(ctx, create); err != nil {
			return err
		}
		if err := c.run(ctx, "begin", "delete from "+identityTable); err != nil {
			return err
		}
		if err := c.exec(ctx, "insert into "+identityTable+" values (?)", identity); err != nil {
			return errors.Join(err, c.run(ctx, "rollback"))
		}
		return c.run(ctx, "commit")
	})
}

func (c *session) engine() string {
	name := "MySQL"
	if c.maria {
		name = "MariaDB"
	}
	major, rest, _ := strings.Cut(c.version, ".")
	minor, _, _ := strings.Cut(rest, ".")
	return fmt.Sprintf("%s %s.%s", name, major, minor)
}
