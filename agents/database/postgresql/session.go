package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/diag"
	"haven/internal/process"
)

// agentAppName is the application_name of Haven's own connections. No node has a name with a space.
const agentAppName = "haven agent"

// SQLSTATEs (PostgreSQL, "Error Codes").
const (
	invalidAuthorization  = "28000"
	invalidPassword       = "28P01"
	tooManyConnections    = "53300"
	cannotConnectNow      = "57P03"
	undefinedFile         = "58P01"
	insufficientPrivilege = "42501"
	wrongObjectType       = "42809"
)

// session is a connection to a server.
type session struct {
	conn *pgconn.PgConn
	*layout
	openedAt  time.Time
	idle      *time.Timer // see closeWhenIdle
	onPrimary bool        // the server is known to be a primary
}

// row is a row of a result; NULL is empty.
type row []string

func (r row) isTrue(column int) bool { return r[column] == "t" }

func (r row) number(column int) uint64 {
	n, _ := strconv.ParseUint(r[column], 10, 64)
	return n
}

// connect logs in to the local server as its superuser.
func (s *server) connect(ctx context.Context) (*session, error) {
	l, err := s.locate()
	if err != nil {
		return nil, err
	}
	c, err := l.connect(ctx)
	if errors.Is(err, errStopped) && l.isWiped() {
		return nil, database.ErrWiped
	}
	return c, err
}

// connect logs in. For the settings in keep, the session has the server's values instead of Haven's.
func (l *layout) connect(ctx context.Context, keep ...string) (*session, error) {
	return l.connectDatabase(ctx, "postgres", keep...)
}

func (l *layout) connectDatabase(ctx context.Context, name string, keep ...string) (*session, error) {
	p, err := l.postmaster()
	if err != nil {
		return nil, err
	}
	if p.status != statusReady { // a login would only add a line to the server's log
		return nil, database.ErrStarting
	}

	if p.socketDir == "" {
		return nil, diag.New("PostgreSQL has no Unix socket; set unix_socket_directories, and restart it")
	}

	c, err := clientConfig("host=/ sslmode=disable")
	if err != nil {
		return nil, err
	}
	c.User = l.owner.Name
	c.Database = name
	maps.Copy(c.RuntimeParams, superuserSettings)
	for _, name := range keep {
		delete(c.RuntimeParams, name)
	}
	c.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return l.dial(ctx, p) }

	conn, err := pgconn.ConnectConfig(ctx, c)
	if hasCode(err, insufficientPrivilege) { // only a superuser may log in with superuserSettings
		return nil, diag.Errorf("the role %s must be a superuser, or Haven cannot promote this server; "+
			"as another superuser, run on the primary: ALTER ROLE %[1]s SUPERUSER", diag.Own(c.User))
	}
	if hasCode(err, tooManyConnections) {
		// Waiting commits can use up all connections, and Haven must log in to release them. A replication connection
		// counts against max_wal_senders instead.
		c.RuntimeParams["replication"] = "database"
		conn, err = pgconn.ConnectConfig(ctx, c)
		if err != nil {
			return nil, database.ErrBusy
		}
	}
	if hasCode(err, cannotConnectNow) {
		return nil, diag.Errorf("%w: %w", database.ErrStarting, connectCause(err))
	}
	if hasCode(err, invalidAuthorization) || hasCode(err, invalidPassword) {
		return nil, diag.Errorf("cannot log in to PostgreSQL as %s; make `local postgres %s peer` the first line of %s, and reload the server: %w",
			c.User, c.User, l.hbaFile(), connectCause(err))
	}
	if err != nil {
		return nil, diag.Errorf("cannot log in to PostgreSQL as %s: %w", c.User, connectCause(err))
	}
	return newSession(ctx, conn, l)
}

// dial connects to the server's socket as the server's user.
func (l *layout) dial(ctx context.Context, p postmaster) (conn net.Conn, err error) {
	dir := p.socketDir
	if !strings.HasPrefix(dir, "@") { // the abstract namespace
		dir = datadir.AbsPath(l.data, dir)
	}
	err = l.owner.RunAs(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, ".s.PGSQL."+p.port))
		return err
	})
	return conn, err
}

// awaitFork returns when the postmaster has started a process for a new connection. That process answers the question
// whether the connection may use TLS, which costs much less than a login.
func (l *layout) awaitFork(ctx context.Context, p postmaster) error {
	question, err := new(pgproto3.SSLRequest).Encode(nil)
	if err != nil {
		return err
	}
	conn, err := l.dial(ctx, p)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if _, err := conn.Write(question); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

// newSession prepares a connection that accepts SQL. It closes the connection if that fails.
func newSession(ctx context.Context, conn *pgconn.PgConn, l *layout) (*session, error) {
	c := &session{conn: conn, layout: l, openedAt: time.Now()}
	if err := c.disableNewerTimeouts(ctx); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// clientConfig overrides the daemon's environment and the files of its user.
func clientConfig(conninfo string) (*pgconn.Config, error) {
	c, err := pgconn.ParseConfig("user=" + account + " dbname=postgres password=none target_session_attrs=any " + conninfo)
	if err != nil {
		return nil, diag.Errorf("the daemon's PG… environment variables are invalid: %w", err)
	}
	c.RuntimeParams = maps.Clone(clientSettings)
	c.RuntimeParams["application_name"] = agentAppName
	return c, nil
}

// conninfo returns the connection string for a peer, without the password, for the server and its programs.
func (s *server) conninfo(p database.Peer) string {
	return s.endpoint(p) + s.proofOptions(p, "/nonexistent")
}

// endpoint returns the part of a connection string that says where to log in.
func (s *server) endpoint(p database.Peer) string {
	port := cmp.Or(uint32(p.Port), s.port.Load(), defaultPort)
	return fmt.Sprintf("host=%s port=%d user=%s connect_timeout=3", p.Addresses[0], port, account)
}

// connectTo logs in to a peer with the replication account. A replication connection accepts no SQL, but does not
// count against max_connections.
func (s *server) connectTo(ctx context.Context, p database.Peer, replication bool) (*session, error) {
	c, err := clientConfig(s.endpoint(p) + cmp.Or(s.proofOptions(p, "''"), " sslmode=prefer"))
	if err != nil {
		return nil, err
	}
	c.Password = s.Password()
	c.RuntimeParams["replication"] = strconv.FormatBool(replication)
	conn, err := pgconn.ConnectConfig(ctx, c)
	if err != nil {
		return nil, diag.Errorf("cannot log in to the primary on %s at %s: %w", p.Node, p.Addresses[0], connectCause(err))
	}
	if replication {
		return &session{conn: conn}, nil
	}
	return newSession(ctx, conn, nil)
}

// transientClasses are the classes of SQLSTATEs that a shutdown, load or a recovery conflict causes.
var transientClasses = []string{"08", "40", "53", "57"}

// IsLastingError implements database.Server.
func (s *server) IsLastingError(err error) bool {
	answer, ok := errors.AsType[*pgconn.PgError](err)
	return ok && !slices.ContainsFunc(transientClasses, func(class string) bool { return strings.HasPrefix(answer.Code, class) })
}

func hasCode(err error, code string) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && refusal.Code == code
}

// connectCause returns the cause of a connection error, without the driver's list of attempts.
func connectCause(err error) error {
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refusal
	}
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		return failure.Err
	}
	return err
}

func (c *session) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.conn.Close(ctx)
}

// rows runs statements, and returns the result of the last one.
func (c *session) rows(ctx context.Context, sql string) ([]row, error) {
	results, err := c.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, diag.Errorf("PostgreSQL statement failed: %w", err)
	}
	var rows []row
	for _, values := range results[len(results)-1].Rows {
		r := make(row, len(values))
		for i, v := range values {
			r[i] = string(v)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// row runs a query that must return exactly one row.
func (c *session) row(ctx context.Context, sql string) (row, error) {
	rows, err := c.rows(ctx, sql)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, diag.Errorf("PostgreSQL returned %d rows instead of one", len(rows))
	}
	return rows[0], nil
}

// queryBool evaluates an SQL condition.
func (c *session) queryBool(ctx context.Context, condition string) (bool, error) {
	r, err := c.row(ctx, "select "+condition)
	return err == nil && r.isTrue(0), err
}

// quoteLiteral quotes text as an SQL string constant.
func quoteLiteral(text string) string { return "E'" + pgconf.Escape(text) + "'" }

func quoteArray(texts []string) string {
	var list []string
	for _, text := range texts {
		list = append(list, quoteLiteral(text))
	}
	return "array[" + strings.Join(list, ",") + "]::text[]"
}

// await polls until done returns true or an error, or the context ends.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	_, err := awaitFor(ctx, math.MaxInt64, what, done)
	return err
}

// awaitFor is process.Await with an error that says what was waited for.
func awaitFor(ctx context.Context, limit time.Duration, what string, done func() (bool, error)) (bool, error) {
	ok, err := process.Await(ctx, limit, done)
	if err != nil && ctx.Err() != nil {
		err = diag.Errorf("waiting for %s: %w", diag.Own(what), err)
	}
	return ok, err
}
