package checks

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/go-sql-driver/mysql"

	"haven/config"
	"haven/internal/diag"
)

func init() { register(config.CheckMySQL, prepareMySQL) }

// mysqlProbe logs in to MySQL or MariaDB. With a query in send one row must
// match; its columns are separated by tabs. With behind the replication has
// to run.
//
// Without a login the check tries to log in as haven without a password, and a server that refuses or accepts that
// login is up. Hanging up after the greeting would be simpler, but the server counts that as an error, and blocks the
// node after max_connect_errors (100).
//
// With verify the connection uses TLS and the server's certificate must be
// valid. Otherwise nothing is encrypted: give the check its own user
// without other privileges.
type mysqlProbe struct {
	t     Target
	match matcher
	conf  *mysql.Config

	replication replicationCheck
}

// mysqlRefusals are errors from a working server that rejects an unknown
// user.
var mysqlRefusals = map[uint16]bool{
	1044: true, // access to the database denied
	1045: true, // access denied
	1049: true, // unknown database
	1130: true, // this host may not connect
	1251: true, // the client's authentication is too old for the user
	1524: true, // authentication plugin is not loaded
	1698: true, // access denied, of a user who cannot have a password
}

func prepareMySQL(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	c := mysql.NewConfig()
	c.User = t.Check.Login
	c.DBName = t.Check.Database
	if c.User == "" {
		c.User = "haven"
	}
	c.Net = "tcp"
	c.Addr = to.String()
	c.MaxAllowedPacket = maxResponseBytes // else the server would be asked for its own limit
	c.Logger = &mysql.NopLogger{}         // what the driver would print is in the reason
	c.CheckConnLiveness = false           // no connection is used a second time
	if t.Check.Verify {
		c.TLS, err = tlsConfig(t, "")
		if err != nil {
			return nil, err
		}
	}
	return &mysqlProbe{t: t, match: m, conf: c}, nil
}

func (p *mysqlProbe) Probe(ctx context.Context) Result {
	conf := p.conf.Clone()
	if p.t.Check.Login != "" {
		var err error
		conf.Passwd, err = password(p.t.Check)
		if err != nil {
			return resultOf(err)
		}
	}
	var wire *mysqlConn
	conf.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := dial(ctx, p.t)
		if err != nil {
			return nil, err
		}
		wire = &mysqlConn{Conn: conn, usesTLS: p.t.Check.Verify}
		return wire, nil
	}
	p.replication.detail = ""
	err := p.loginAndQuery(ctx, conf)
	if wire != nil {
		_ = wire.Close() // the driver may not close the connection after an error
	}

	// The driver's error hides why the connection broke.
	if wire != nil && wire.err != nil && isAnyOf(err, mysql.ErrInvalidConn, driver.ErrBadConn) {
		err = wire.err
	}
	if isAnyOf(err, mysql.ErrInvalidConn, mysql.ErrMalformPkt, mysql.ErrPktSync, mysql.ErrPktSyncMul) {
		return failed("the server does not speak the protocol of MySQL")
	}
	v := resultOf(err)
	if v.OK {
		v.Reason = p.replication.detail
	}
	return v
}

func (p *mysqlProbe) loginAndQuery(ctx context.Context, conf *mysql.Config) (err error) {
	defer recoverAsError(&err)
	connector, err := mysql.NewConnector(conf)
	if err != nil {
		return err
	}
	conn, err := connector.Connect(ctx)
	var refused *mysql.MySQLError
	switch {
	case errors.As(err, &refused) && p.t.Check.Login == "" && mysqlRefusals[refused.Number]:
		return nil
	case errors.As(err, &refused):
		return diag.Errorf("login as %s: error %d: %s", conf.User, refused.Number, excerpt([]byte(refused.Message)))
	case err != nil:
		return err
	}
	defer conn.Close()
	queryer, ok := conn.(driver.QueryerContext)
	if !ok {
		return diag.New("the MySQL driver does not support queries")
	}
	if maxLag := p.t.Check.Behind; maxLag > 0 {
		if err := p.replication.check(ctx, queryer, maxLag); err != nil {
			return err
		}
	}
	if p.t.Check.Send == "" {
		return nil
	}
	rows, err := queryer.QueryContext(ctx, p.t.Check.Send, nil)
	if err != nil {
		return mysqlQueryError(err)
	}
	// rows.Close would read to the end; closing the connection is enough.
	row := make([]driver.Value, len(rows.Columns()))
	return matchRows(p.match, func() (string, error) {
		if err := rows.Next(row); err != nil {
			return "", mysqlQueryError(err)
		}
		fields := make([]string, len(row))
		for i, v := range row {
			fields[i] = mysqlText(v)
		}
		return strings.Join(fields, "\t"), nil
	})
}

// mysqlText formats a field as text.
func mysqlText(v driver.Value) string {
	switch v := v.(type) {
	case nil:
		return "NULL"
	case []byte:
		return string(v)
	}
	return fmt.Sprint(v)
}

func mysqlQueryError(err error) error {
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return diag.Errorf("the query: error %d: %s", refused.Number, excerpt([]byte(refused.Message)))
	}
	return err
}

// matchRows returns nil if one of the rows matches. next ends with io.EOF.
func matchRows(m matcher, next func() (string, error)) error {
	var firstMismatch error
	for n := 0; ; n++ {
		text, err := next()
		switch {
		case errors.Is(err, io.EOF) && n == 0:
			return diag.New("the query returned no rows")
		case errors.Is(err, io.EOF) && n == 1:
			return diag.Errorf("the row %w", firstMismatch)
		case errors.Is(err, io.EOF):
			return diag.Errorf("none of the %d rows matches: the first %w", n, firstMismatch)
		case err != nil:
			return err
		}
		mismatch := m.check([]byte(text))
		if mismatch == nil {
			return nil
		}
		if n == 0 {
			firstMismatch = mismatch
		}
	}
}

// mysqlConn checks the announced packet sizes, because the driver allocates that much memory (up to 16 MiB) before the
// data arrives. It also records how the connection ended.
type mysqlConn struct {
	net.Conn
	usesTLS       bool // TLS follows the greeting
	header        [4]byte
	headerLen     int  // bytes of the header read so far
	bodyRemaining int  // unread bytes of the current packet
	encrypted     bool // packets can no longer be inspected
	err           error
}

// maxMySQLPacket is longer than any row that a check should fetch.
const maxMySQLPacket = 64 << 10

func (w *mysqlConn) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if err == nil {
		err = w.scanPackets(b[:n])
	}
	if err != nil {
		w.err = err
	}
	return n, err
}

// scanPackets advances through the packet stream by b.
func (w *mysqlConn) scanPackets(b []byte) error {
	for len(b) > 0 && !w.encrypted {
		if w.bodyRemaining > 0 {
			n := min(w.bodyRemaining, len(b))
			w.bodyRemaining -= n
			b = b[n:]
			w.encrypted = w.usesTLS && w.bodyRemaining == 0
			continue
		}
		w.header[w.headerLen] = b[0]
		w.headerLen++
		b = b[1:]
		if w.headerLen < len(w.header) {
			continue
		}
		w.headerLen = 0
		w.bodyRemaining = int(w.header[0]) | int(w.header[1])<<8 | int(w.header[2])<<16
		if w.bodyRemaining > maxMySQLPacket {
			return diag.Errorf("the server announces a packet of %d bytes: it does not speak the protocol of MySQL, or the check's query returns too much data",
				w.bodyRemaining)
		}
	}
	return nil
}
