package checks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"haven/config"
)

// listen starts a TCP server on loopback and returns its address. It serves one connection
// at a time.
func listen(t testing.TB, serve func(conn net.Conn)) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn.SetDeadline(time.Now().Add(10 * time.Second))
			serve(conn)
			conn.Close()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// listenUDP starts a UDP server that replies with the datagrams that answer returns.
func listenUDP(t testing.TB, answer func(packet []byte) [][]byte) netip.AddrPort {
	t.Helper()
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 65535)
		for {
			n, from, err := conn.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			for _, a := range answer(buf[:n]) {
				conn.WriteToUDPAddrPort(a, from)
			}
		}
	}()
	t.Cleanup(func() { conn.Close(); <-done })
	return conn.LocalAddr().(*net.UDPAddr).AddrPort()
}

// once probes a server once.
func once(t testing.TB, to netip.AddrPort, c config.HealthCheck) Result {
	t.Helper()
	if c.Timeout == 0 {
		c.Timeout = 5 * time.Second
	}
	p, err := Prepare(Target{Server: to, Check: c}, Options{})
	if err != nil {
		t.Fatalf("%+v: %v", c, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), c.Timeout)
	defer cancel()
	return p.Probe(ctx)
}

// wantResult compares a result with a reason, empty for up.
func wantResult(t testing.TB, v Result, reason string) {
	t.Helper()
	if v.OK != (reason == "") || v.Reason != reason || v.Weight != NoWeight {
		t.Errorf("up %v with reason %q (weight %d), want up %v with reason %q", v.OK, v.Reason, v.Weight, reason == "", reason)
	}
}

// act runs a server script: it sends "S: …" lines and expects "C: …" lines exactly. The
// client must send nothing after the script ends.
func act(t testing.TB, conn net.Conn, script string) {
	r := bufio.NewReader(conn)
	for line := range strings.Lines(script) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "S: "); ok {
			io.WriteString(conn, text+"\r\n")
		} else if text, ok := strings.CutPrefix(line, "C: "); ok {
			got, err := r.ReadString('\n')
			if err != nil || got != text+"\r\n" {
				t.Errorf("the client sent %q (%v), want %q", got, err, text)
				return
			}
		} else if line == "reset" {
			conn.(*net.TCPConn).SetLinger(0)
			return
		} else if line == "close" {
			return
		} else if line != "" {
			t.Errorf("unknown script line %q", line)
		}
	}
	if rest, err := io.ReadAll(r); err == nil && len(rest) > 0 {
		t.Errorf("the client sent %q after the script ended", rest)
	}
}

// TestDialogues probes healthy and failing servers of the line-based protocols.
func TestDialogues(t *testing.T) {
	t.Parallel()
	login := func(c config.CheckType) config.HealthCheck {
		return config.HealthCheck{Type: c, Login: "joe", Password: `s"e\c ret`}
	}
	for _, c := range []struct {
		name   string
		check  config.HealthCheck
		script string
		reason string
	}{
		{"smtp", config.HealthCheck{Type: "smtp"}, "S: 220-mail ready\nS: 220 really\nC: HELO [127.0.0.1]\nS: 250-mail\nS: 250 SIZE\nC: QUIT", ""},
		{"smtp by name", config.HealthCheck{Type: "smtp", Host: "lb.example"}, "S: 220 mail\nC: HELO lb.example\nS: 250 mail\nC: QUIT", ""},
		{"smtp busy", config.HealthCheck{Type: "smtp"}, "S: 421 too busy", `the greeting is "421 too busy", not 220`},
		{"smtp refuses HELO", config.HealthCheck{Type: "smtp"}, "S: 220 mail\nC: HELO [127.0.0.1]\nS: 550-who\nS: 550 are you",
			`the answer to HELO [127.0.0.1] is "550-who", not 250`},
		{"smtp is something else", config.HealthCheck{Type: "smtp"}, "S: SSH-2.0-OpenSSH",
			`the greeting is "SSH-2.0-OpenSSH", not a valid reply in this protocol`},
		{"smtp hangs up", config.HealthCheck{Type: "smtp"}, "S: 220-mail\nclose", "waiting for the rest of the greeting: connection closed by the server"},
		{"smtp resets", config.HealthCheck{Type: "smtp"}, "S: 220 mail\nC: HELO [127.0.0.1]\nreset",
			"waiting for the answer to HELO [127.0.0.1]: connection reset by the server"},

		{"pop", config.HealthCheck{Type: "pop"}, "S: +OK ready\nC: QUIT", ""},
		{"pop bare", config.HealthCheck{Type: "pop"}, "S: +OK\nC: QUIT", ""},
		{"pop login", login("pop"), "S: +OK\nC: USER joe\nS: +OK\nC: PASS s\"e\\c ret\nS: +OK 3 messages\nC: QUIT", ""},
		{"pop refuses", login("pop"), "S: +OK\nC: USER joe\nS: +OK\nC: PASS s\"e\\c ret\nS: -ERR [AUTH] no", `the answer to PASS is "-ERR [AUTH] no", not +OK`},
		{"pop is down", config.HealthCheck{Type: "pop"}, "S: -ERR no disk", `the greeting is "-ERR no disk", not +OK`},
		{"pop is something else", config.HealthCheck{Type: "pop"}, "S: +OKAY", `the greeting is "+OKAY", not +OK`},

		{"imap", config.HealthCheck{Type: "imap"}, "S: * OK [CAPABILITY IMAP4rev1] ready\nC: h2 LOGOUT", ""},
		{"imap lower case", config.HealthCheck{Type: "imap"}, "S: * ok ready\nC: h2 LOGOUT", ""},
		{"imap login", login("imap"), "S: * OK\nC: h1 LOGIN \"joe\" \"s\\\"e\\\\c ret\"\nS: * CAPABILITY X\nS: h1 OK in\nC: h2 LOGOUT", ""},
		{"imap preauthenticated", login("imap"), "S: * PREAUTH hello joe\nC: h2 LOGOUT", ""},
		{"imap refuses", login("imap"), "S: * OK\nC: h1 LOGIN \"joe\" \"s\\\"e\\\\c ret\"\nS: h1 NO [AUTHENTICATIONFAILED] no",
			`the answer to LOGIN is "NO [AUTHENTICATIONFAILED] no", not OK`},
		{"imap ends", login("imap"), "S: * OK\nC: h1 LOGIN \"joe\" \"s\\\"e\\\\c ret\"\nS: * BYE shutting down",
			`the answer to LOGIN is "* BYE shutting down"`},
		{"imap is full", config.HealthCheck{Type: "imap"}, "S: * BYE too many", `the greeting is "* BYE too many", not * OK`},

		{"nntp", config.HealthCheck{Type: "nntp"}, "S: 201 news, no posting\nC: QUIT", ""},
		{"nntp login", login("nntp"), "S: 200 news\nC: AUTHINFO USER joe\nS: 381 more\nC: AUTHINFO PASS s\"e\\c ret\nS: 281 in\nC: QUIT", ""},
		{"nntp needs no password", login("nntp"), "S: 200 news\nC: AUTHINFO USER joe\nS: 281 in\nC: QUIT", ""},
		{"nntp refuses", login("nntp"), "S: 200 news\nC: AUTHINFO USER joe\nS: 481 no", `the answer to AUTHINFO USER is "481 no", not 381`},
		{"nntp is down", config.HealthCheck{Type: "nntp"}, "S: 400 for a while", `the greeting is "400 for a while", not 200 or 201`},

		{"ftp", config.HealthCheck{Type: "ftp"}, "S: 220 ftp\nC: USER anonymous\nS: 331 mail?\nC: PASS haven@\nS: 230-hello\nS:  you\nS: 230 in\nC: QUIT", ""},
		{"ftp in a while", config.HealthCheck{Type: "ftp"}, "S: 120 wait\nS: 220 ftp\nC: USER anonymous\nS: 230 in\nC: QUIT", ""},
		{"ftp refuses", login("ftp"), "S: 220 ftp\nC: USER joe\nS: 331 ?\nC: PASS s\"e\\c ret\nS: 530 no", `the answer to PASS is "530 no", not 230`},
		{"ftp refuses anonymous", config.HealthCheck{Type: "ftp"},
			"S: 220 ftp\nC: USER anonymous\nS: 530 no", `the answer to USER anonymous is "530 no", not 331`},
		{"ftp no such file", config.HealthCheck{Type: "ftp", Send: "x"},
			"S: 220 ftp\nC: USER anonymous\nS: 230 in\nC: TYPE I\nS: 500 no", `the answer to TYPE I is "500 no", not 200`},
		{"ftp no passive mode", config.HealthCheck{Type: "ftp", Send: "x"},
			"S: 220 ftp\nC: USER anonymous\nS: 230 in\nC: TYPE I\nS: 200 ok\nC: EPSV\nS: 500 no\nC: PASV\nS: 425 no",
			`the answer to PASV is "425 no": it contains no port`},
		{"ftp invalid port", config.HealthCheck{Type: "ftp", Send: "x"},
			"S: 220 ftp\nC: USER anonymous\nS: 230 in\nC: TYPE I\nS: 200 ok\nC: EPSV\nS: 229 (|||70000|)",
			`the answer to EPSV is "229 (|||70000|)": it contains no port`},

		{"redis", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: +PONG", ""},
		{"redis login", config.HealthCheck{Type: "redis", Password: "x"}, "C: *2\nC: $4\nC: AUTH\nC: $1\nC: x\nS: +OK\nC: *1\nC: $4\nC: PING\nS: +PONG", ""},
		{"redis user", config.HealthCheck{Type: "redis", Login: "u", Password: "x"},
			"C: *3\nC: $4\nC: AUTH\nC: $1\nC: u\nC: $1\nC: x\nS: -WRONGPASS no", `the answer to AUTH is "WRONGPASS no"`},
		{"redis wants a password", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: -NOAUTH no", `the answer to PING is "NOAUTH no"`},
		{"redis loads", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: -LOADING data", `the answer to PING is "LOADING data"`},
		{"redis role", config.HealthCheck{Type: "redis", Send: "ROLE", Expect: "master"},
			"C: *1\nC: $4\nC: ROLE\nS: *3\nS: $6\nS: master\nS: :12\nS: *1\nS: *2\nS: $1\nS: a\nS: $-1", ""},
		{"redis other role", config.HealthCheck{Type: "redis", Send: "ROLE", Match: "^master"},
			"C: *1\nC: $4\nC: ROLE\nS: *2\nS: $5\nS: slave\nS: :12", `the answer to ROLE: "slave\n12" does not match "^master"`},
		{"redis is something else", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: HTTP/1.1 400",
			`the answer to PING: "HTTP/1.1 400" is not a Redis reply`},
		{"redis announces too much", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: $999999999999",
			`the answer to PING: a string has more than 1 MiB`},
		{"redis says something else", config.HealthCheck{Type: "redis"}, "C: *1\nC: $4\nC: PING\nS: +PANG", `the answer to PING is "PANG", not PONG`},

		{"simpletcp", config.HealthCheck{Type: "simpletcp", Send: "hello\r\n", Expect: "b"}, "C: hello\nS: abc", ""},
		{"simpletcp greeting", config.HealthCheck{Type: "simpletcp"}, "S: hi", ""},
		{"simpletcp goes on", config.HealthCheck{Type: "simpletcp", Match: "(?m)^two$"},
			"S: one\nS: two\nS: three", `"one\r\ntwo\r\nthree" does not match "(?m)^two$"`},
		{"simpletcp other", config.HealthCheck{Type: "simpletcp", Expect: "x"}, "S: abc", `"abc" does not contain "x"`},
		{"simpletcp nothing", config.HealthCheck{Type: "simpletcp"}, "close", "waiting for an answer: connection closed by the server"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			to := listen(t, func(conn net.Conn) { act(t, conn, c.script) })
			wantResult(t, once(t, to, c.check), c.reason)
		})
	}
}

// mailCertificate returns a self-signed certificate for name, and a CA file that holds it.
func mailCertificate(t testing.TB, name string) (tls.Certificate, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, &c, &c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "authority.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, file
}

// imaps and pops use TLS. The certificate is verified only if Verify is set.
func TestDialogueTLS(t *testing.T) {
	t.Parallel()
	pair, authority := mailCertificate(t, "mail.example")
	serve := func(conn net.Conn) {
		s := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{pair}})
		io.WriteString(s, "* OK +OK\r\n")
		io.Copy(io.Discard, s)
		s.Close()
	}
	to := listen(t, serve)
	check := config.HealthCheck{Type: config.CheckIMAPS}
	wantResult(t, once(t, to, check), "")
	check.Verify, check.CA, check.ServerName = true, authority, "mail.example"
	wantResult(t, once(t, to, check), "")
	check.ServerName = "other.example"
	if v := once(t, to, check); v.OK || !strings.Contains(v.Reason, "other.example") {
		t.Errorf("another name: %+v", v)
	}
	check = config.HealthCheck{Type: config.CheckPOPS}
	wantResult(t, once(t, to, check), `the greeting is "* OK +OK", not +OK`)
	clear := listen(t, func(conn net.Conn) { act(t, conn, "S: +OK\nclose") })
	if v := once(t, clear, check); v.OK || !strings.HasPrefix(v.Reason, "TLS: ") {
		t.Errorf("without TLS: %+v", v)
	}
}

// TestFTPFetches fetches a file in passive mode, with EPSV and with PASV.
func TestFTPFetches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, passive, content, reason string }{
		{"EPSV", "epsv", "all is well\n", ""},
		{"PASV", "pasv", "all is well\n", ""},
		{"other content", "epsv", "nothing is well\n", `the file status: "nothing is well" does not contain "all is"`},
		{"too long", "epsv", strings.Repeat("all is well\n", 100000), "the file status exceeds 1 MiB: use a small file for the check"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			data := listen(t, func(conn net.Conn) { io.WriteString(conn, c.content) })
			passive := "C: EPSV\nS: 229 here (|||" + fmt.Sprint(data.Port()) + "|)"
			if c.passive == "pasv" {
				// The reply names another host. The probe must ignore that address.
				passive = "C: EPSV\nS: 500 what\nC: PASV\nS: 227 here (192,0,2,1," + fmt.Sprint(data.Port()>>8) + "," + fmt.Sprint(data.Port()&255) + ")."
			}
			end := "\nS: 226 done\nC: QUIT"
			if c.reason != "" {
				end = "\nS: 226 done"
			}
			to := listen(t, func(conn net.Conn) {
				act(t, conn, "S: 220 ftp\nC: USER joe\nS: 331 ?\nC: PASS x\nS: 230 in\nC: TYPE I\nS: 200 ok\n"+passive+"\nC: RETR status\nS: 150 comes"+end)
			})
			check := config.HealthCheck{Type: config.CheckFTP, Login: "joe", Password: "x", Send: "status", Expect: "all is"}
			wantResult(t, once(t, to, check), c.reason)
		})
	}
	// An aborted transfer fails the check, even if data arrived.
	data := listen(t, func(conn net.Conn) { io.WriteString(conn, "all is") })
	to := listen(t, func(conn net.Conn) {
		act(t, conn, "S: 220 ftp\nC: USER anonymous\nS: 230 in\nC: TYPE I\nS: 200 ok\nC: EPSV\nS: 229 (|||"+
			fmt.Sprint(data.Port())+"|)\nC: RETR status\nS: 150 comes\nS: 426 broken")
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckFTP, Send: "status"}), `the end of RETR status is "426 broken", not 226`)
}

// A probe reads its password from the file each time. A line break could inject a command, so
// such a password is refused, in the file or in the configuration.
func TestSecretFiles(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	write := func(text string, mode os.FileMode) {
		t.Helper()
		if err := errors.Join(os.WriteFile(file, []byte(text), mode), os.Chmod(file, mode)); err != nil {
			t.Fatal(err)
		}
	}
	want := make(chan string, 1)
	to := listen(t, func(conn net.Conn) { act(t, conn, "S: +OK\nC: USER joe\nS: +OK\n"+<-want) })
	check := config.HealthCheck{Type: config.CheckPOP, Login: "joe", PasswordFile: file}
	probe, err := Prepare(Target{Server: to, Check: check}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []string{"one", "two"} {
		write(p+"\n", 0o600)
		want <- "C: PASS " + p + "\nS: +OK\nC: QUIT"
		wantResult(t, probe.Probe(t.Context()), "")
	}
	want <- ""
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckPOP, Login: "joe", Password: "x\r\nDELE 1"}),
		"nothing was sent: the login, password or send value contains a line break")
	to = listen(t, func(net.Conn) {})
	for _, c := range []struct {
		text   string
		mode   os.FileMode
		reason string
	}{
		{"x", 0o604, "read " + file + ": mode 0604 lets others read or change it; run: chmod 600 " + file},
		{"x\r\nDELE 1\n", 0o600, "read " + file + ": it has more than one line"},
	} {
		write(c.text, c.mode)
		wantResult(t, once(t, to, check), "request not sent: cannot read the secret: "+c.reason)
	}
}

// Prepare rejects invalid checks before any server is contacted.
func TestInvalidChecks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		check config.HealthCheck
		want  string
	}{
		{config.HealthCheck{Type: "dns", Record: "B"}, `record "B" is not a DNS record type such as A, AAAA, PTR, SOA, NS, MX, TXT or SRV`},
		{config.HealthCheck{Type: "dns", Send: "a..b"}, `send "a..b" is not a DNS name`},
		{config.HealthCheck{Type: "dns", Match: "("}, "match \"(\" is not a regular expression: error parsing regexp: missing closing ): `(`"},
		{config.HealthCheck{Type: "radius", Login: "x"}, "the radius check needs the secret it shares with the server: secret or secret_file"},
		{config.HealthCheck{Type: "sip", Send: "OPTIONS"}, `send "OPTIONS": for a sip check, send selects the transport, udp or tcp`},
		{config.HealthCheck{Type: "sip", Login: "a\r\nb"}, `"a\r\nb" cannot be part of a SIP address`},
		{config.HealthCheck{Type: "ldap", Login: "cn=x"}, "the ldap check has a login but no password: set password or password_file"},
		{config.HealthCheck{Type: "ldap", Expect: "x"}, "expect and match of an ldap check apply to the DN of an entry: name it in send"},
		{config.HealthCheck{Type: "ftp", Expect: "x"}, "expect and match of an ftp check apply to a file: name it in send"},
	} {
		_, err := Prepare(Target{Server: netip.MustParseAddrPort("127.0.0.1:9"), Check: c.check}, Options{})
		if err == nil || err.Error() != c.want {
			t.Errorf("%s: %v, want %s", c.check.Type, err, c.want)
		}
	}
}

// A hostile server costs a probe no more than its timeout, and little memory.
func TestHostileServers(t *testing.T) {
	checks := []config.HealthCheck{
		{Type: "smtp"}, {Type: "ftp"}, {Type: "imap"}, {Type: "imaps"}, {Type: "pop"}, {Type: "pops"}, {Type: "nntp"}, {Type: "ldap"}, {Type: "ldaps"},
		{Type: "mysql"}, {Type: "mysql", Login: "x", Send: "select 1"}, {Type: "pgsql"}, {Type: "pgsql", Login: "x", Send: "select 1"}, {Type: "redis"},
		{Type: "simpletcp", Send: "x", Expect: "yyyy"}, {Type: "sip", Send: "tcp"},
	}
	endless := func(text string) func(net.Conn) {
		text = strings.Repeat(text, 64<<10/len(text))
		return func(conn net.Conn) {
			for {
				if _, err := io.WriteString(conn, text); err != nil {
					return
				}
			}
		}
	}
	garbage := make([]byte, 100<<10)
	for i := range garbage {
		garbage[i] = byte(i * i >> 3)
	}
	for _, h := range []struct {
		name  string
		serve func(net.Conn)
	}{
		{"silent", func(conn net.Conn) { io.Copy(io.Discard, conn) }},
		{"line without end", endless("a")},
		{"lines without end", endless("220-a\r\n")},
		{"untagged without end", endless("* OK\r\n")},
		{"lengths without end", endless("*9999\r\n")},
		{"BER without end", endless("\x30\x80")},
		{"numbers without end", endless("\x02\x00")},
		{"zeros without end", endless("\x00")},
		{"ones without end", endless("\xff")},
		{"garbage", func(conn net.Conn) { conn.Write(garbage) }},
		{"drip", func(conn net.Conn) {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for range tick.C {
				if _, err := conn.Write([]byte("2")); err != nil {
					return
				}
			}
		}},
		{"reset", func(conn net.Conn) { conn.(*net.TCPConn).SetLinger(0) }},
	} {
		to := listen(t, h.serve)
		for _, c := range checks {
			c.Timeout = 150 * time.Millisecond
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			start := time.Now()
			v := once(t, to, c)
			took := time.Since(start)
			runtime.ReadMemStats(&after)
			if v.OK != (c.Type == "imap" && strings.HasPrefix(h.name, "untagged")) || !v.OK && v.Reason == "" || len(v.Reason) > 400 {
				t.Errorf("%s, %s: %+v", h.name, c.Type, v)
			}
			if took > c.Timeout+5*time.Second { // margin for a busy machine
				t.Errorf("%s, %s: took %v of %v", h.name, c.Type, took, c.Timeout)
			}
			// TotalAlloc includes freed memory, and is higher with the race detector.
			if n := after.TotalAlloc - before.TotalAlloc; n > 64<<20 {
				t.Errorf("%s, %s: took %d MiB", h.name, c.Type, n>>20)
			}
		}
	}
}

// said is a fake connection: tests give it fixed server output and discard the writes.
type said struct {
	io.Reader
	io.Writer
}

// FuzzDialogues feeds arbitrary server output to each line-based protocol. A server is up
// only if its output contains the protocol's success reply.
func FuzzDialogues(f *testing.F) {
	for _, s := range []string{
		"220-a\r\n220 b\r\n250 c\r\n", "220 a\r\n331 b\r\n230 c\r\n200 d\r\n229 (|||9|)\r\n",
		"* OK\r\n* X\r\nh1 OK\r\n", "+OK\r\n+OK\r\n+OK\r\n", "200 a\r\n381 b\r\n281 c\r\n", "+PONG\r\n",
		"*2\r\n$1\r\na\r\n*1\r\n:5\r\n", "SIP/2.0 200 OK\r\nCall-ID: x\r\nl: 3\r\n\r\nabc", "", "\n", "220", "$5\r\nabc",
	} {
		f.Add([]byte(s))
	}
	none, err := newMatcher(config.HealthCheck{})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		talk := func(name, word string, converse func(*dialogue) error) {
			err := converse(newDialogue(said{bytes.NewReader(text), io.Discard}))
			if err == nil && !bytes.Contains(bytes.ToUpper(text), []byte(word)) {
				t.Errorf("%s: up without %q", name, word)
			}
			if err != nil && (err.Error() == "" || len(err.Error()) > 1000) {
				t.Errorf("%s: the reason has %d bytes", name, len(err.Error()))
			}
		}
		talk("smtp", "250", func(d *dialogue) error { return checkSMTP(d, "x") })
		talk("pop", "+OK", func(d *dialogue) error { return checkPOP(d, "a", "b") })
		talk("imap", "* ", func(d *dialogue) error { return checkIMAP(d, "a", "b") })
		talk("nntp", "2", func(d *dialogue) error { return checkNNTP(d, "a", "b") })
		talk("ftp", "230", func(d *dialogue) error { return ftpLogin(d, "a", "b") })
		talk("ftp", "226", func(d *dialogue) error {
			_, err := ftpFetch(d, "x", func(p uint16) (net.Conn, error) {
				if p == 0 {
					t.Error("a connection to port 0")
				}
				here, there := net.Pipe()
				there.Close()
				return here, nil
			})
			return err
		})
		talk("redis", "PONG", func(d *dialogue) error {
			return checkRedis(said{d.r, d.w}, "", "", []string{"PING"}, none)
		})
		if a, err := readSIP(bufio.NewReader(bytes.NewReader(text))); err == nil && (a.code < 100 || a.code > 699) {
			t.Errorf("sip: the code %d", a.code)
		}
	})
}
