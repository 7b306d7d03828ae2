package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"haven/config"
	"haven/internal/diag"
)

func init() { register(config.CheckPgSQL, preparePgSQL) }

// pgsqlProbe logs in to PostgreSQL. With a query in send one row must match;
// its columns are separated by tabs.
//
// Without a login the check begins to log in as haven and hangs up when the
// server asks for credentials or refuses the user, as pg_isready does: the
// server is up. A server that is starting, stopping, recovering or out of connections
// reports that instead, and is down.
//
// With verify the connection uses TLS and the server's certificate must be valid. Otherwise a login uses TLS where the
// server offers TLS, and any certificate will do.
type pgsqlProbe struct {
	t     Target
	to    netip.AddrPort
	match matcher
	tls   *tls.Config
}

// maxPgMessage is longer than any row that a check should fetch.
const maxPgMessage = 64 << 10

func preparePgSQL(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	c, err := tlsConfig(t, "")
	if err != nil {
		return nil, err
	}
	return &pgsqlProbe{t, to, m, c}, nil
}

func (p *pgsqlProbe) Probe(ctx context.Context) Result {
	pass, err := password(p.t.Check)
	if err != nil {
		return resultOf(err)
	}
	conn, err := dial(ctx, p.t)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	if p.t.Check.Login != "" || p.t.Check.Verify {
		conn, err = p.negotiateTLS(ctx, conn)
		if err != nil {
			return resultOf(err)
		}
	}
	if p.t.Check.Login == "" {
		return resultOf(pgStartup(conn, p.t.Check.Database))
	}
	return resultOf(p.loginAndQuery(ctx, conn, pass))
}

// negotiateTLS asks for TLS (PostgreSQL, "Frontend/Backend Protocol", SSL Session Encryption).
func (p *pgsqlProbe) negotiateTLS(ctx context.Context, conn net.Conn) (net.Conn, error) {
	yes, err := pgRequestTLS(conn)
	if err != nil {
		return nil, err
	}
	if !yes {
		if p.t.Check.Verify {
			return nil, diag.New("verify: the server does not support TLS")
		}
		return conn, nil
	}
	return startTLS(ctx, conn, p.tls)
}

// pgRequestTLS asks whether the server speaks TLS. It reads one byte, no more:
// further unencrypted data could be injected.
func pgRequestTLS(conn io.ReadWriter) (bool, error) {
	if _, err := conn.Write([]byte{0, 0, 0, 8, 4, 210, 22, 47}); err != nil {
		return false, stepError("requesting TLS", err)
	}
	var b [1]byte
	if _, err := io.ReadFull(conn, b[:]); err != nil {
		return false, stepError("the answer to the TLS request", err)
	}
	switch b[0] {
	case 'S':
		return true, nil
	case 'N':
		return false, nil
	}
	return false, diag.Errorf("the server answered the TLS request with %q, not S or N: it does not speak the protocol of PostgreSQL", b[0])
}

// pgStartup starts a login. It returns nil if the server asks for credentials, or refuses in a way that shows that the
// server works.
func pgStartup(conn io.ReadWriter, database string) (err error) {
	defer recoverAsError(&err)
	client := pgproto3.NewFrontend(conn, conn)
	client.SetMaxBodyLen(maxPgMessage)
	client.Send(&pgproto3.StartupMessage{
		ProtocolVersion: pgproto3.ProtocolVersion30,
		Parameters:      map[string]string{"user": "haven", "database": cmp.Or(database, "postgres"), "application_name": "haven"},
	})
	if err := client.Flush(); err != nil {
		return stepError("sending the startup message", err)
	}
	answer, err := client.Receive()
	if err != nil {
		return stepError("the answer to the startup message", err)
	}
	switch answer := answer.(type) {
	case *pgproto3.AuthenticationOk:
		client.Send(&pgproto3.Terminate{})
		_ = client.Flush() // only to keep a lost connection out of the server's log
		return nil
	case pgproto3.AuthenticationResponseMessage:
		return nil
	case *pgproto3.ErrorResponse:
		// 28…: invalid authorization; 3D000: no such database.
		if strings.HasPrefix(answer.Code, "28") || answer.Code == "3D000" {
			return nil
		}
		return diag.Errorf("the server refuses connections: %.5s %s", answer.Code, excerpt([]byte(answer.Message)))
	}
	return diag.New("the server does not speak the protocol of PostgreSQL")
}

// loginAndQuery logs in over a connection and runs the query.
func (p *pgsqlProbe) loginAndQuery(ctx context.Context, conn net.Conn, pass string) (err error) {
	defer recoverAsError(&err)
	// Override the daemon's environment and the files of its user.
	c, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d user=haven database=postgres password=none sslmode=disable target_session_attrs=any",
		p.to.Addr(), p.to.Port()))
	if err != nil {
		return diag.Errorf("the daemon's PG… environment variables are invalid: %w", err)
	}
	c.User = p.t.Check.Login
	c.Password = pass
	c.Database = p.t.Check.Database
	if c.Database == "" {
		c.Database = c.User // as psql does
	}
	c.RuntimeParams = map[string]string{"application_name": "haven"}
	c.MaxProtocolMessageBodyLen = maxPgMessage
	c.Fallbacks = nil
	c.ConnectTimeout = 0

	once := make(chan net.Conn, 1)
	once <- conn
	c.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		select {
		case conn := <-once:
			return conn, nil
		default: // the driver dials again only to cancel the query, which closing does too
			return nil, diag.New("a check has one connection")
		}
	}
	c.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

	pg, err := pgconn.ConnectConfig(ctx, c)
	if err != nil {
		return describePgError("login as "+c.User, err)
	}
	defer pg.Close(ctx)
	if p.t.Check.Send == "" {
		return nil
	}
	rows := pg.ExecParams(ctx, p.t.Check.Send, nil, nil, nil, nil)
	return matchRows(p.match, func() (string, error) {
		if !rows.NextRow() {
			if _, err := rows.Close(); err != nil {
				return "", describePgError("the query", err)
			}
			return "", io.EOF
		}
		values := rows.Values()
		fields := make([]string, len(values))
		for i, v := range values {
			fields[i] = string(v)
			if v == nil {
				fields[i] = "NULL"
			}
		}
		return strings.Join(fields, "\t"), nil
	})
}

// describePgError rewords a driver error for operators.
func describePgError(what string, err error) error {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return diag.Errorf("%s: %s %s %s", what, refused.Severity, refused.Code, excerpt([]byte(refused.Message)))
	}
	_, isNet := errors.AsType[net.Error](err)
	if isNet || isAnyOf(err, io.EOF, io.ErrUnexpectedEOF, context.DeadlineExceeded, errResponseTooLarge) {
		return stepError(what, err)
	}
	text := err.Error()
	_, lastAttempt, hasSeveral := strings.CutLast(text, "\n") // the driver lists one attempt per line
	if hasSeveral {
		text = strings.TrimSpace(lastAttempt)
	}
	return diag.Errorf("%s: %s", what, text)
}
