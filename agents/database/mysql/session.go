package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"haven/agents/database"
	"haven/agents/database/internal/certificate"
	"haven/internal/diag"
	"haven/internal/process"
)

// The servers' error numbers.
const (
	errTooManyConnections = 1040
	errDenied             = 1045
	errShutdown           = 1053
	errSyntax             = 1064
	errNoThread           = 1094
	errHostRefused        = 1130
	errNoTable            = 1146
	errNoVariable         = 1193
	errNoPlugin           = 1524 // MySQL gives an unknown user a plugin at random
	errNoPassword         = 1698
	errNoSupervisor       = 3707 // MySQL has shut down after a clone, and cannot restart itself
)

func hasErrorNumber(err error, numbers ...uint16) bool {
	refusal, ok := errors.AsType[*driver.MySQLError](err)
	return ok && slices.Contains(numbers, refusal.Number)
}

// transientErrors are those that a shutdown, a KILL or load causes (MariaDB, "Error Code Reference"):
// ER_CON_COUNT_ERROR, ER_SERVER_SHUTDOWN, ER_CANT_CREATE_THREAD, ER_LOCK_WAIT_TIMEOUT, ER_LOCK_DEADLOCK,
// ER_QUERY_INTERRUPTED, ER_CONNECTION_KILLED, ER_STATEMENT_TIMEOUT, and MySQL's ER_QUERY_TIMEOUT.
var transientErrors = []uint16{1040, 1053, 1135, 1205, 1213, 1317, 1927, 1969, 3024}

// IsLastingError implements database.Server.
func (s *server) IsLastingError(err error) bool {
	answer, ok := errors.AsType[*driver.MySQLError](err)
	return ok && !slices.Contains(transientErrors, answer.Number)
}

func isAccessDenied(err error) bool {
	return hasErrorNumber(err, errDenied, errNoPassword, errHostRefused, errNoPlugin)
}

// session is one connection to a server. The writes of a local session do not go into the binary log.
type session struct {
	db      *sql.DB
	conn    *sql.Conn
	socket  net.Conn // underlies conn
	version string
	maria   bool
	trusted certificate.Chain // by which a remote server has proved itself
}

var (
	toMySQL   = strings.NewReplacer("change master", "change replication source", "master", "source", "slave", "replica")
	fromMySQL = strings.NewReplacer("source", "master", "replica_", "slave_")
)

// login says how to log in to a server.
type login struct {
	user, password string
	// inspect gets the server's certificates before the login, and may refuse them. Over TCP it makes TLS mandatory. If
	// it is nil, any server is accepted.
	inspect func(certificate.Chain) error
}

func (as login) open(ctx context.Context, network, address string) (*session, error) {
	conf := driver.NewConfig()
	conf.Net = network
	conf.Addr = address
	conf.User = as.user
	conf.Passwd = as.password
	conf.InterpolateParams = true // CHANGE MASTER and CREATE USER take no placeholders
	conf.Logger = &driver.NopLogger{}
	if network == "tcp" {
		conf.Timeout = 2 * time.Second
	}
	if as.inspect != nil {
		conf.TLS = tlsConfig(as.inspect)
		conf.AllowFallbackToPlaintext = network != "tcp"
	} else if network == "tcp" {
		conf.TLSConfig = "preferred"
	}

	c := new(session)
	conf.DialFunc = func(ctx context.Context, network, address string) (_ net.Conn, err error) {
		c.socket, err = new(net.Dialer).DialContext(ctx, network, address)
		return c.socket, err
	}
	connector, err := driver.NewConnector(conf)
	if err != nil {
		return nil, err
	}

	c.db = sql.OpenDB(connector)
	c.conn, err = c.db.Conn(ctx)
	if err == nil {
		err = c.conn.QueryRowContext(ctx, "select @@version").Scan(&c.version)
	}
	if err != nil {
		c.close()
		if hasErrorNumber(err, errTooManyConnections) {
			err = database.ErrBusy
		}
		return nil, diag.Errorf("cannot log in at %s as %s: %w", address, as.user, err)
	}
	c.maria = strings.Contains(c.version, "MariaDB")
	return c, nil
}

func (c *session) close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	_ = c.db.Close()
}

// localLogin is a way to log in to one process of the local server.
type localLogin struct {
	server  process.ID
	options *options
}

// connect logs in to the local server as its administrator. Reading the option files takes longer than the login, so it
// first repeats what has worked for the same process.
func (s *server) connect(ctx context.Context) (*session, error) {
	if last := s.lastLogin.Load(); last != nil && !last.server.Exited() {
		c, err := s.connectAs(ctx, last.options, last.options.login)
		if err == nil || ctx.Err() != nil || errors.Is(err, database.ErrBusy) {
			return c, err
		}
	}
	s.lastLogin.Store(nil)
	command, _ := s.Service.StartCommand() // readOptions reports the error
	o, err := s.readOptions()
	if err != nil {
		return nil, err
	}
	c, err := s.connectAs(ctx, o, o.login)
	if err == nil && command.Main.PID != 0 {
		s.lastLogin.Store(&localLogin{server: command.Main, options: o})
	}
	return c, err
}

func (s *server) connectAs(ctx context.Context, o *options, as login) (*session, error) {
	c, err := as.open(ctx, "unix", o.socket())
	if _, closed := errors.AsType[*net.OpError](err); closed && ctx.Err() == nil {
		pid, _ := s.Service.PID(ctx)
		socket := listeningSocket(pid) // the options may have changed since the server started
		if socket != "" {
			c, err = as.open(ctx, "unix", socket)
		} else if pid != 0 { // the server creates its socket only after crash recovery
			return nil, diag.Errorf("%w: %w", database.ErrStarting, err)
		}
	}
	if isAccessDenied(err) {
		return nil, diag.Errorf("access denied; allow root to log in through the socket, or put its password in the [client] section of %s: %w",
			loginFile, err)
	}
	if err != nil {
		return nil, err
	}
	if err := c.run(ctx, "set sql_log_bin = 0, autocommit = 1, sql_mode = '', lock_wait_timeout = 30"); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// withSession runs do in a local session. On a full server it waits for the one connection that is reserved for
// administrators, which Observe may be using.
func (s *server) withSession(ctx context.Context, do func(*session, status) error) error {
	var c *session
	var err error
	_, _ = process.Await(ctx, time.Second, func() (bool, error) {
		c, err = s.connect(ctx)
		return !errors.Is(err, database.ErrBusy), nil
	})
	if err != nil {
		return err
	}
	defer c.close()
	st, err := c.status(ctx)
	if err != nil {
		return err
	}
	return do(c, st)
}

// endpoint returns where a peer's server listens. port is the local server's port.
func endpoint(p database.Peer, link int, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(p.Addresses[link], cmp.Or(p.Port, port))
}

func (c *session) translate(statement string) string {
	if c.maria {
		return statement
	}
	return toMySQL.Replace(statement)
}

// exec runs a statement. It keeps the arguments out of its error, because they may be secret.
func (c *session) exec(ctx context.Context, statement string, args ...any) error {
	statement = c.translate(statement)
	_, err := c.conn.ExecContext(ctx, statement, args...)
	if len(args) > 0 && hasErrorNumber(err, errSyntax) {
		return diag.Errorf("the server does not support a statement: %s", statement)
	}
	if err != nil {
		return diag.Errorf("statement failed: %s: %w", statement, err)
	}
	return nil
}

func (c *session) run(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if err := c.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// rows returns the rows by the names of their columns, in lower case. NULL is "".
func (c *session) rows(ctx context.Context, query string, args ...any) (all []map[string]string, err error) {
	query = c.translate(query)
	defer func() {
		if err != nil {
			err = diag.Errorf("query failed: %.40s: %w", query, err)
		}
	}()
	rows, err := c.conn.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	fields := make([]any, len(names))
	for i := range fields {
		names[i] = fromMySQL.Replace(strings.ToLower(names[i]))
		fields[i] = new(sql.NullString)
	}

	for rows.Next() {
		if err := rows.Scan(fields...); err != nil {
			return nil, err
		}
		row := map[string]string{}
		for i, name := range names {
			row[name] = fields[i].(*sql.NullString).String
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// row returns the first row, or nil.
func (c *session) row(ctx context.Context, query string, args ...any) (map[string]string, error) {
	rows, err := c.rows(ctx, query, args...)
	if len(rows) == 0 {
		return nil, err
	}
	return rows[0], err
}

// column returns the values of a query that has one column.
func (c *session) column(ctx context.Context, query string, args ...any) (values []string, err error) {
	rows, err := c.rows(ctx, query, args...)
	for _, row := range rows {
		for _, value := range row {
			values = append(values, value)
		}
	}
	return values, err
}

// variables returns the answer to SHOW VARIABLES or SHOW STATUS.
func (c *session) variables(ctx context.Context, query string) (map[string]string, error) {
	rows, err := c.rows(ctx, query)
	pairs := map[string]string{}
	for _, row := range rows {
		pairs[fromMySQL.Replace(strings.ToLower(row["variable_name"]))] = row["value"]
	}
	return pairs, err
}

// withoutSuperReadOnly lets do write although MySQL's super_read_only may be on. Ordinary accounts stay locked out
// meanwhile.
func (c *session) withoutSuperReadOnly(ctx context.Context, do func() error) error {
	vars, err := c.variables(ctx, "show global variables like 'super_read_only'")
	if err != nil {
		return err
	}
	if vars["super_read_only"] != "ON" {
		return do()
	}
	if err := c.run(ctx, "set global super_read_only = 0"); err != nil {
		return err
	}
	err = do()
	restoreErr := c.run(ctx, "set global super_read_only = 1")
	return errors.Join(err, restoreErr)
}

// peek returns the values of a query with one column, or nil unless the local server answers within a second.
func (o *options) peek(ctx context.Context, query string) []string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := o.login.open(ctx, "unix", o.socket())
	if err != nil {
		return nil
	}
	defer c.close()
	values, _ := c.column(ctx, query) // the settings are also checked while the server is stopped
	return values
}
