package checks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"haven/config"
	"haven/test/support/machine"
)

// mysqlPacket prefixes body with a MySQL packet header.
func mysqlPacket(number byte, body string) []byte {
	return append([]byte{byte(len(body)), byte(len(body) >> 8), byte(len(body) >> 16), number}, body...)
}

// mysqlGreeting is the first packet of a server.
var mysqlGreeting = mysqlPacket(0, "\x0a8.0.0-test\x00"+"\x01\x00\x00\x00"+"12345678\x00"+"\x00\x82"+"\x2d"+
	"\x02\x00"+"\x08\x00"+"\x15"+strings.Repeat("\x00", 10)+"123456789012\x00"+"mysql_native_password\x00")

// serveMySQL answers every login with one packet.
func serveMySQL(answer string) func(net.Conn) {
	return func(conn net.Conn) {
		conn.Write(mysqlGreeting)
		head := make([]byte, 4)
		if _, err := io.ReadFull(conn, head); err != nil {
			return
		}
		io.CopyN(io.Discard, conn, int64(head[0])|int64(head[1])<<8|int64(head[2])<<16)
		conn.Write(mysqlPacket(2, answer))
		io.Copy(io.Discard, conn)
	}
}

func TestMySQL(t *testing.T) {
	t.Parallel()
	ok := "\x00\x00\x00\x02\x00\x00\x00"
	denied := "\xff\x15\x04#28000Access denied for user 'haven'"
	for _, c := range []struct {
		name   string
		check  config.HealthCheck
		serve  func(net.Conn)
		reason string
	}{
		{"no login, access denied", config.HealthCheck{}, serveMySQL(denied), ""},
		{"no login, access granted", config.HealthCheck{}, serveMySQL(ok), ""},
		{"login", config.HealthCheck{Login: "joe", Password: "x"}, serveMySQL(ok), ""},
		{"login denied", config.HealthCheck{Login: "joe", Password: "x"}, serveMySQL(denied), `login as joe: error 1045: "Access denied for user 'haven'"`},
		{"server is full", config.HealthCheck{}, func(conn net.Conn) {
			conn.Write(mysqlPacket(0, "\xff\x10\x04Too many connections"))
		}, `login as haven: error 1040: "Too many connections"`},
		{"node is blocked", config.HealthCheck{}, func(conn net.Conn) {
			conn.Write(mysqlPacket(0, "\xff\x69\x04Host '10.0.0.1' is blocked"))
		}, `login as haven: error 1129: "Host '10.0.0.1' is blocked"`},
		{"node is not allowed", config.HealthCheck{}, func(conn net.Conn) {
			conn.Write(mysqlPacket(0, "\xff\x6a\x04Host '10.0.0.1' is not allowed to connect"))
		}, ""},
		{"hangs up", config.HealthCheck{}, func(conn net.Conn) { conn.Write(mysqlGreeting[:20]) }, "connection closed by the server"},
		{"something else", config.HealthCheck{}, func(conn net.Conn) { io.WriteString(conn, "220 smtp\r\n") },
			"the server announces a packet of 3158578 bytes: it does not speak the protocol of MySQL, or the check's query returns too much data"},
		{"malformed greeting", config.HealthCheck{}, func(conn net.Conn) { conn.Write(mysqlPacket(9, "senseless")) },
			"the server does not speak the protocol of MySQL"},
		{"no TLS", config.HealthCheck{Verify: true}, serveMySQL(ok), "TLS requested but server does not support TLS"},
		{"silent", config.HealthCheck{Timeout: 100 * time.Millisecond}, func(conn net.Conn) { io.Copy(io.Discard, conn) }, "timed out"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Type = config.CheckMySQL
			wantResult(t, once(t, listen(t, c.serve), c.check), c.reason)
		})
	}
}

// servePg is a fake PostgreSQL server built from the driver's message types.
func servePg(t *testing.T, secure byte, answers func(b *pgproto3.Backend, start *pgproto3.StartupMessage)) func(net.Conn) {
	return func(conn net.Conn) {
		b := pgproto3.NewBackend(conn, conn)
		m, err := b.ReceiveStartupMessage()
		if _, asked := m.(*pgproto3.SSLRequest); asked {
			conn.Write([]byte{secure})
			m, err = b.ReceiveStartupMessage()
		}
		start, ok := m.(*pgproto3.StartupMessage)
		if !ok {
			t.Logf("the first message is %T: %v", m, err)
			return
		}
		answers(b, start)
		if err := b.Flush(); err != nil {
			t.Error(err)
		}
		io.Copy(io.Discard, conn)
	}
}

func TestPgSQL(t *testing.T) {
	t.Parallel()
	refuse := func(code string) func(*pgproto3.Backend, *pgproto3.StartupMessage) {
		return func(b *pgproto3.Backend, _ *pgproto3.StartupMessage) {
			b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: "because"})
		}
	}
	enter := func(b *pgproto3.Backend, start *pgproto3.StartupMessage) {
		if start.Parameters["user"] != "joe" || start.Parameters["database"] != "shop" {
			b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: fmt.Sprint(start.Parameters)})
			return
		}
		b.Send(&pgproto3.AuthenticationOk{})
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		b.Flush()
		for {
			m, err := b.Receive()
			if err != nil {
				return
			}
			if _, last := m.(*pgproto3.Sync); last {
				break
			}
		}
		b.Send(&pgproto3.ParseComplete{})
		b.Send(&pgproto3.BindComplete{})
		b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("a")}, {Name: []byte("b")}}})
		b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("1"), nil}})
		b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("2"), []byte("two")}})
		b.Send(&pgproto3.CommandComplete{CommandTag: []byte("SELECT 2")})
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	}
	query := config.HealthCheck{Login: "joe", Database: "shop", Send: "select"}
	with := func(c config.HealthCheck, expect, match string) config.HealthCheck {
		c.Expect, c.Match = expect, match
		return c
	}
	for _, c := range []struct {
		name   string
		check  config.HealthCheck
		serve  func(net.Conn)
		reason string
	}{
		{"asks for a password", config.HealthCheck{}, servePg(t, 'N', func(b *pgproto3.Backend, _ *pgproto3.StartupMessage) {
			b.Send(&pgproto3.AuthenticationMD5Password{})
		}), ""},
		{"lets in", config.HealthCheck{}, servePg(t, 'N', func(b *pgproto3.Backend, _ *pgproto3.StartupMessage) { b.Send(&pgproto3.AuthenticationOk{}) }), ""},
		{"no line in pg_hba.conf", config.HealthCheck{}, servePg(t, 'N', refuse("28000")), ""},
		{"no such database", config.HealthCheck{}, servePg(t, 'N', refuse("3D000")), ""},
		{"starts", config.HealthCheck{}, servePg(t, 'N', refuse("57P03")), `the server refuses connections: 57P03 "because"`},
		{"is full", config.HealthCheck{}, servePg(t, 'N', refuse("53300")), `the server refuses connections: 53300 "because"`},
		{"login refused", query, servePg(t, 'N', refuse("28P01")), `login as joe: FATAL 28P01 "because"`},
		{"query", query, servePg(t, 'N', enter), ""},
		{"second row", with(query, "", "^2\ttwo$"), servePg(t, 'N', enter), ""},
		{"NULL", with(query, "NULL", ""), servePg(t, 'N', enter), ""},
		{"no row fits", with(query, "three", ""), servePg(t, 'N', enter),
			`none of the 2 rows matches: the first "1\tNULL" does not contain "three"`},
		{"no TLS", config.HealthCheck{Verify: true}, servePg(t, 'N', refuse("28000")), "verify: the server does not support TLS"},
		{"something else", config.HealthCheck{Login: "x"}, func(conn net.Conn) { io.WriteString(conn, "220 smtp\r\n") },
			`the server answered the TLS request with '2', not S or N: it does not speak the protocol of PostgreSQL`},
		{"something else without a login", config.HealthCheck{}, func(conn net.Conn) { act(t, conn, "S: 220 smtp\nclose") }, ""},
		{"silent", config.HealthCheck{Timeout: 100 * time.Millisecond},
			func(conn net.Conn) { io.Copy(io.Discard, conn) }, "the answer to the startup message: timed out"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Type = config.CheckPgSQL
			v := once(t, listen(t, c.serve), c.check)
			if c.name == "something else without a login" {
				// The reason varies: a close with unread data causes a reset.
				if v.OK || v.Reason == "" {
					t.Errorf("%+v", v)
				}
				return
			}
			wantResult(t, v, c.reason)
		})
	}
}

// The probe logs in over TLS, and verifies the certificate if Verify is set.
func TestPgSQLTLS(t *testing.T) {
	t.Parallel()
	pair, authority := mailCertificate(t, "db.example")
	to := listen(t, func(conn net.Conn) {
		ask := make([]byte, 8)
		if _, err := io.ReadFull(conn, ask); err != nil {
			return
		}
		conn.Write([]byte{'S'})
		s := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{pair}})
		b := pgproto3.NewBackend(s, s)
		if _, err := b.ReceiveStartupMessage(); err != nil {
			return // the client rejected the certificate
		}
		b.Send(&pgproto3.AuthenticationOk{})
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		b.Flush()
		io.Copy(io.Discard, s)
	})
	check := config.HealthCheck{Type: config.CheckPgSQL, Login: "joe"}
	wantResult(t, once(t, to, check), "")
	check.Verify, check.CA, check.ServerName = true, authority, "db.example"
	wantResult(t, once(t, to, check), "")
	check.Login = ""
	wantResult(t, once(t, to, check), "")
	check.ServerName = "other.example"
	if v := once(t, to, check); v.OK || !strings.Contains(v.Reason, "other.example") {
		t.Errorf("another name: %+v", v)
	}
}

// saying returns a connection whose server sends text, discards its input and closes.
func saying(text []byte) net.Conn {
	here, there := net.Pipe()
	go io.Copy(io.Discard, there)
	go func() { there.Write(text); there.Close() }()
	return here
}

// FuzzDatabases feeds arbitrary server output to mysqlConn, pgStartup and both drivers.
func FuzzDatabases(f *testing.F) {
	f.Add(mysqlGreeting, 3)
	f.Add(append(bytes.Clone(mysqlGreeting), mysqlPacket(2, "\xff\x15\x04#28000no")...), 7)
	rows := bytes.Clone(mysqlGreeting)
	for i, p := range []string{
		"\x00\x00\x00\x02\x00\x00\x00", "", "\x01",
		"\x03def\x00\x00\x00\x01n\x00\x0c\x3f\x00\x01\x00\x00\x00\x08\x81\x00\x00\x00\x00", "\xfe\x00\x00\x02\x00",
		"\x011", "\xfe\x00\x00\x02\x00",
	} {
		if p != "" {
			rows = append(rows, mysqlPacket([]byte{2, 0, 1, 2, 3, 4, 5}[i], p)...)
		}
	}
	f.Add(rows, 5)
	f.Add([]byte("E\x00\x00\x00\x11C57P03\x00Mno\x00\x00"), 100)
	f.Add([]byte("R\x00\x00\x00\x08\x00\x00\x00\x05"), 1)
	f.Add([]byte("v\x00\x00\x00\x04R\x00\x00\x00\x08\x00\x00\x00\x00"), 1)
	f.Fuzz(func(t *testing.T, stream []byte, size int) {
		var w mysqlConn
		var err error
		for rest := stream; len(rest) > 0 && err == nil; {
			n := min(max(size, 1), len(rest))
			err = w.scanPackets(rest[:n])
			rest = rest[n:]
		}
		// For comparison, parse the stream in one piece.
		longest := 0
		for rest := stream; len(rest) >= 4; {
			n := int(rest[0]) | int(rest[1])<<8 | int(rest[2])<<16
			longest = max(longest, n)
			if n > len(rest)-4 {
				break
			}
			rest = rest[4+n:]
		}
		if (err != nil) != (longest > maxMySQLPacket) {
			t.Errorf("a packet of %d bytes: %v", longest, err)
		}
		if err := pgStartup(said{bytes.NewReader(stream), io.Discard}, ""); err == nil && !bytes.ContainsAny(stream, "RE") {
			t.Errorf("PostgreSQL up after %q", stream)
		}
		// The drivers, over the same bytes.
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		my, err := prepareMySQL(Target{Server: netip.MustParseAddrPort("127.0.0.1:3306"),
			Check: config.HealthCheck{Type: config.CheckMySQL, Login: "x", Send: "select 1"}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		conf := my.(*mysqlProbe).conf.Clone()
		conf.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return &mysqlConn{Conn: newLimitedConn(ctx, saying(stream))}, nil
		}
		if err := my.(*mysqlProbe).loginAndQuery(ctx, conf); err == nil && len(stream) < len(mysqlGreeting) {
			t.Errorf("MySQL up after %q", stream)
		}
		here := saying(stream)
		defer here.Close()
		p := &pgsqlProbe{
			t:  Target{Check: config.HealthCheck{Type: config.CheckPgSQL, Login: "x", Send: "select 1"}},
			to: netip.MustParseAddrPort("127.0.0.1:5432"),
		}
		if err := p.loginAndQuery(ctx, newLimitedConn(ctx, here), ""); err == nil && !bytes.ContainsRune(stream, 'D') {
			t.Errorf("a row in %q", stream)
		}
		if ctx.Err() != nil {
			t.Error("a probe kept waiting after the server closed")
		}
	})
}

// databaseServer runs a real server as user nobody until the test ends. It waits for a log
// line that contains ready.
func databaseServer(t *testing.T, ready string, words ...string) {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	cmd.Dir = "/"
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = in
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGQUIT) // stops either server at once, with its children
		defer time.AfterFunc(5*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
		out.Close()
	})
	out.SetReadDeadline(time.Now().Add(time.Minute))
	var log []string
	for r := bufio.NewScanner(out); r.Scan(); {
		log = append(log, r.Text())
		if strings.Contains(r.Text(), ready) {
			go io.Copy(io.Discard, out)
			out.SetReadDeadline(time.Time{})
			return
		}
	}
	t.Fatalf("%s does not become ready:\n%s", words[0], strings.Join(log, "\n"))
}

// asNobody runs a program as user nobody and waits for it.
func asNobody(t *testing.T, stdin string, words ...string) {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	cmd.Dir, cmd.Stdin = "/", strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(words, " "), err, out)
	}
}

// needDatabase skips the test if the programs are missing or cannot run as user nobody.
func needDatabase(t *testing.T, programs ...string) (dir string, to netip.AddrPort) {
	t.Helper()
	machine.Require(t, machine.SecondUser, machine.Chown)
	machine.Need(t, programs...)
	dir, err := os.MkdirTemp("/tmp", "haven-checks-") // only root can enter t.TempDir's parents
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := errors.Join(os.Chmod(dir, 0o700), os.Chown(dir, 65534, 65534)); err != nil {
		t.Fatal(err)
	}
	return dir, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), machine.FreePort(t))
}

// mariaServer starts MariaDB and initialises it with the SQL lines.
func mariaServer(t *testing.T, lines []string, options ...string) (dir string, to netip.AddrPort) {
	t.Helper()
	dir, to = needDatabase(t, "/usr/sbin/mariadbd", "/usr/bin/mariadb-install-db")
	tmpdir := "--tmpdir=" + dir // a server that starts deletes the temporary tables of all others in that directory
	asNobody(t, "", "/usr/bin/mariadb-install-db", "--no-defaults", "--datadir="+dir+"/data", tmpdir,
		"--auth-root-authentication-method=normal", "--skip-test-db")
	start := filepath.Join(dir, "start.sql")
	lines = append(lines, "drop user if exists ''@localhost;", "drop user if exists ''@`"+hostname(t)+"`;")
	if err := os.WriteFile(start, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	databaseServer(t, "ready for connections",
		append([]string{"/usr/sbin/mariadbd", "--no-defaults", "--datadir=" + dir + "/data", "--socket=" + dir + "/socket", "--pid-file=" + dir + "/pid",
			tmpdir, "--bind-address=0.0.0.0", fmt.Sprintf("--port=%d", to.Port()), "--init-file=" + start}, options...)...)
	return dir, to
}

// TestRealMariaDB probes a real MariaDB. Probes without a login must not count towards
// max_connect_errors.
func TestRealMariaDB(t *testing.T) {
	t.Parallel()
	_, to := mariaServer(t, []string{
		"create database shop;", "create table shop.t (n int, s varchar(9));", "insert into shop.t values (1, null), (2, 'two');",
		"create user joe@'%' identified by 's3cret';", "grant select on shop.* to joe@'%';",
	}, "--max-connect-errors=3")
	databaseChecks(t, config.CheckMySQL, to, `login as joe: error 1045: "Access denied for user 'joe'@'`)
	// MariaDB never blocks loopback clients, so use the node's own address.
	if own := ownAddress(); own.IsValid() {
		for range 10 {
			wantResult(t, once(t, netip.AddrPortFrom(own, to.Port()), config.HealthCheck{Type: config.CheckMySQL}), "")
		}
		// For comparison: a client that disconnects after the greeting gets blocked.
		for range 10 {
			conn, err := net.Dial("tcp", netip.AddrPortFrom(own, to.Port()).String())
			if err != nil {
				t.Fatal(err)
			}
			conn.Read(make([]byte, 4096))
			conn.Close()
		}
		if v := once(t, netip.AddrPortFrom(own, to.Port()), config.HealthCheck{Type: config.CheckMySQL}); !strings.Contains(v.Reason, "1129") {
			t.Logf("this server does not block clients that disconnect early: %+v", v) // it could not resolve this node's name
		}
	}
}

func hostname(t *testing.T) string {
	t.Helper()
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	return name
}

// ownAddress is an IPv4 address of this machine that is not the loopback interface's.
func ownAddress() netip.Addr {
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// TestRealPostgreSQL probes a real PostgreSQL with SCRAM authentication.
func TestRealPostgreSQL(t *testing.T) {
	t.Parallel()
	bin := machine.PostgreSQL(t)
	dir, to := needDatabase(t, bin+"postgres", bin+"initdb")
	asNobody(t, "", bin+"initdb", "--no-sync", "--auth=trust", "--username=root", "-D", dir+"/data")
	asNobody(t, "create database shop;\ncreate user joe password 's3cret';\n", bin+"postgres", "--single", "-D", dir+"/data", "postgres")
	asNobody(t, "create table t (n int, s text);\ninsert into t values (1, null), (2, 'two');\ngrant select on t to joe;\n",
		bin+"postgres", "--single", "-D", dir+"/data", "shop")
	if err := os.WriteFile(dir+"/data/pg_hba.conf", []byte("host all joe 127.0.0.1/32 scram-sha-256\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	databaseServer(t, "ready to accept connections", bin+"postgres", "-D", dir+"/data", "-c",
		"listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-p", fmt.Sprint(to.Port()))
	databaseChecks(t, config.CheckPgSQL, to, `login as joe: FATAL 28P01 "password authentication failed for user \"joe\""`)
}

// databaseChecks runs the cases that MariaDB and PostgreSQL share.
func databaseChecks(t *testing.T, kind config.CheckType, to netip.AddrPort, denied string) {
	t.Helper()
	login := config.HealthCheck{Type: kind, Login: "joe", Password: "s3cret", Database: "shop"}
	for _, c := range []struct {
		send, match, reason string
	}{
		{"", "", ""},
		{"select n, s from t order by n", "", ""},
		{"select n, s from t order by n", "^2\ttwo$", ""},
		{"select n, s from t order by n", "^1\tNULL$", ""},
		{"select n from t where n = 1", "2", `the row "1" does not match "2"`},
		{"select n from t where n = 3", "", "the query returned no rows"},
	} {
		check := login
		check.Send, check.Match = c.send, c.match
		wantResult(t, once(t, to, check), c.reason)
	}
	check := login
	check.Send = "select x from t"
	if v := once(t, to, check); v.OK || !strings.HasPrefix(v.Reason, "the query: ") {
		t.Errorf("a column that is not there: %+v", v)
	}
	check = login
	check.Password = "x"
	if v := once(t, to, check); v.OK || !strings.HasPrefix(v.Reason, denied) {
		t.Errorf("a wrong password: %+v", v)
	}
	wantResult(t, once(t, to, config.HealthCheck{Type: kind}), "")
}
