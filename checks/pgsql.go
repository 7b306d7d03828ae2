package checks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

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
// With verify the connection uses TLS and the server's certificate must be
// valid. Otherwise a login uses TLS where the server has it, and any
// certificate will do.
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
	if err := validateQuery(t.Check, m); err != nil {
		return nil, err
	}
	if strings.ContainsRune(t.Check.Database, 0) {
		return nil, diag.New("the database name contains a NUL byte")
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

// pgStartup starts a login. It returns nil if the server asks for credentials,
// or refuses in a way that shows it works.
func pgStartup(conn io.ReadWriter, database string) error {
	if database == "" {
		database = "postgres"
	}
	start := []byte("\x00\x00\x00\x00\x00\x03\x00\x00" + "user\x00haven\x00" + "database\x00" + database + "\x00" + "application_name\x00haven\x00\x00")
	binary.BigEndian.PutUint32(start, uint32(len(start)))
	if _, err := conn.Write(start); err != nil {
		return stepError("sending the startup message", err)
	}
	r := bufio.NewReader(conn)
	for {
		kind, body, err := readPgMessage(r)
		if err != nil {
			return stepError("the answer to the startup message", err)
		}
		switch kind {
		case 'v': // it speaks another minor version: the real answer follows
			continue
		case 'R':
			if len(body) == 4 && binary.BigEndian.Uint32(body) == 0 {
				_, _ = conn.Write([]byte{'X', 0, 0, 0, 4}) // logged in: send Terminate
			}
			return nil
		case 'E':
			code, message := pgError(body)
			// 28…: invalid authorization; 3D000: no such database.
			if strings.HasPrefix(code, "28") || code == "3D000" {
				return nil
			}
			return diag.Errorf("the server refuses connections: %s %s", code, excerpt([]byte(message)))
		}
		return diag.Errorf("the answer to the startup message has the unknown type %q", kind)
	}
}

// readPgMessage reads one message. It allocates as data arrives, not by the
// announced length.
func readPgMessage(r *bufio.Reader) (kind byte, body []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n < 4 || n > maxPgMessage {
		return 0, nil, diag.Errorf("%s is not a PostgreSQL message", excerpt(head[:]))
	}
	var b bytes.Buffer
	if _, err := io.CopyN(&b, r, int64(n-4)); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	return head[0], b.Bytes(), nil
}

// pgError returns the SQLSTATE and the message of an ErrorResponse.
func pgError(body []byte) (code, message string) {
	code = "no code"
	for len(body) > 0 && body[0] != 0 {
		text, rest, _ := bytes.Cut(body[1:], []byte{0})
		switch body[0] {
		case 'C':
			code = string(bytes.ToValidUTF8(text[:min(len(text), 5)], []byte("?")))
		case 'M':
			message = string(text)
		}
		body = rest
	}
	return code, message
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
	if i := strings.LastIndex(text, "\n"); i >= 0 { // the driver lists one attempt per line
		text = strings.TrimSpace(text[i:])
	}
	return diag.Errorf("%s: %s", what, text)
}
