package alerts

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"haven/config"
)

// mailServer implements as much SMTP as alerts need.
type mailServer struct {
	*testing.T
	net.Listener
	starttls, implicit, login bool
	refuse                    map[string]string // address → the answer to its RCPT
	silentAt                  string            // the verb that is never answered; "greeting": send nothing at all
	drip                      bool              // the greeting comes byte by byte, for ever

	certificate tls.Certificate
	mu          sync.Mutex
	mails       []received
	ended       sync.WaitGroup
}

// received is a mail that the server has accepted.
type received struct {
	from, to, data string
	encrypted      bool
	user, password string
}

func (s *mailServer) start(t *testing.T) *mailServer {
	t.Helper()
	s.T = t
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	s.certificate = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	if s.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	s.ended.Go(func() {
		for {
			c, err := s.Accept()
			if err != nil {
				return
			}
			stop := context.AfterFunc(t.Context(), func() { c.Close() })
			s.ended.Go(func() { defer stop(); defer c.Close(); s.talk(c) })
		}
	})
	t.Cleanup(func() { s.Close(); s.ended.Wait() })
	return s
}

func (s *mailServer) tls() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{s.certificate}}
}

func (s *mailServer) talk(c net.Conn) {
	var m received
	if s.implicit {
		c, m.encrypted = tls.Server(c, s.tls()), true
	}
	in := bufio.NewReader(c)
	say := func(lines ...string) { fmt.Fprintf(c, "%s\r\n", strings.Join(lines, "\r\n")) }
	hang := func() { io.Copy(io.Discard, in) }
	switch {
	case s.silentAt == "greeting":
		hang()
		return
	case s.drip:
		for {
			if _, err := fmt.Fprint(c, "2"); err != nil {
				return
			}
			select {
			case <-time.After(20 * time.Millisecond): // simulates a slow server
			case <-s.Context().Done():
				return
			}
		}
	}
	say("220 mail.example.org")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		verb = strings.ToUpper(verb)
		if verb == s.silentAt {
			hang()
			return
		}
		switch verb {
		case "EHLO":
			answer := []string{"250-mail.example.org", "250-8BITMIME"}
			if s.starttls && !m.encrypted {
				answer = append(answer, "250-STARTTLS")
			}
			if s.login {
				answer = append(answer, "250-AUTH PLAIN LOGIN")
			}
			say(append(answer, "250 ENHANCEDSTATUSCODES")...)
		case "STARTTLS":
			say("220 go on")
			t := tls.Server(c, s.tls())
			if t.HandshakeContext(s.Context()) != nil {
				return
			}
			c, in, m.encrypted = t, bufio.NewReader(t), true
		case "AUTH":
			b, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(rest, "PLAIN "))
			parts := strings.Split(string(b), "\x00")
			if len(parts) != 3 {
				say("535 5.7.8 no")
				continue
			}
			m.user, m.password = parts[1], parts[2]
			say("235 welcome")
		case "MAIL":
			m.from = address(rest)
			say("250 ok")
		case "RCPT":
			m.to = address(rest)
			if no := s.refuse[m.to]; no != "" {
				say(no)
			} else {
				say("250 ok")
			}
		case "DATA":
			say("354 go on")
			var b strings.Builder
			for {
				line, err := in.ReadString('\n')
				if err != nil {
					return
				}
				if line == ".\r\n" {
					break
				}
				b.WriteString(strings.TrimPrefix(line, "."))
			}
			m.data = b.String()
			s.mu.Lock()
			s.mails = append(s.mails, m)
			s.mu.Unlock()
			say("250 taken")
		case "QUIT":
			say("221 bye")
			return
		default:
			say("250 ok")
		}
	}
}

func address(path string) string {
	_, path, _ = strings.Cut(path, "<")
	path, _, _ = strings.Cut(path, ">")
	return path
}

func (s *mailServer) taken() []received {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]received(nil), s.mails...)
}

func (s *mailServer) mailer(change func(*config.Alert)) *mailer {
	a := config.Alert{Name: "ops", Email: []string{"ops@example.org"}, SMTP: s.Addr().String(), TLS: config.TLSOffered, Timeout: 10 * time.Second}
	if change != nil {
		change(&a)
	}
	return &mailer{sender: office, alert: a}
}

func (p *mailer) once(t *testing.T, timeout time.Duration, events ...Event) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return p.send(ctx, events, map[string]bool{})
}

var (
	at   = time.Date(2026, 3, 14, 3, 0, 7, 0, time.UTC)
	lost = Event{Kind: config.AlertNode, What: "lost", Level: config.AlertError, Node: "n1", Text: "n1 is silent: no heartbeat for 2s on any link", At: at}
	move = Event{
		Kind: config.AlertGroup, What: "moved", Level: config.AlertWarn, Group: "web", Node: "n2",
		Text: "web is taken over from n1 by n2: n1 is lost – größte Not", At: at.Add(time.Second),
	}
)

func TestAMail(t *testing.T) {
	s := (&mailServer{starttls: true}).start(t)
	if err := s.mailer(nil).once(t, 10*time.Second, move, lost); err != nil {
		t.Fatal(err)
	}
	mails := s.taken()
	if len(mails) != 1 || mails[0].from != "haven@n2" || mails[0].to != "ops@example.org" || !mails[0].encrypted {
		t.Fatalf("%+v", mails)
	}
	m, err := mail.ReadMessage(strings.NewReader(mails[0].data))
	if err != nil {
		t.Fatal(err)
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil || subject != "[office via n2] ERROR: n1 is silent: no heartbeat for 2s on any link (and 1 more)" {
		t.Errorf("subject %q, %v", subject, err)
	}
	for header, want := range map[string]string{
		"Auto-Submitted": "auto-generated", "X-Haven-Cluster": "office", "To": "<ops@example.org>", "From": "<haven@n2>",
	} {
		if got := m.Header.Get(header); got != want {
			t.Errorf("%s: %q, want %q", header, got, want)
		}
	}
	if _, err := m.Header.Date(); err != nil || m.Header.Get("Message-Id") == "" {
		t.Errorf("date %v, message id %q", err, m.Header.Get("Message-Id"))
	}
	b, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		t.Fatal(err)
	}
	const want = `03:00:08  WARN  web is taken over from n1 by n2: n1 is lost – größte Not
03:00:07  ERROR  n1 is silent: no heartbeat for 2s on any link

Sent by node n2 of cluster office on 2026-03-14 (UTC), alert ops.
Run haven status for the current state, and haven history for all events.
`
	if got := strings.ReplaceAll(string(b), "\r\n", "\n"); strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("body:\n%s\nwant:\n%s", got, want)
	}
}

func TestMailTLSAndLogin(t *testing.T) {
	password := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(password, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	login := func(a *config.Alert) { a.User, a.PasswordFile = "haven", password }
	for _, x := range []struct {
		name      string
		server    *mailServer
		tls       config.MailTLS
		login     bool
		trusted   bool
		encrypted bool
		wrong     string // expected in the error; empty: the mail is sent
	}{
		{name: "nothing offered, nothing asked", server: &mailServer{}, tls: config.TLSOffered},
		{name: "offered, untrusted certificate", server: &mailServer{starttls: true}, tls: config.TLSOffered, encrypted: true},
		{name: "offered and not wanted", server: &mailServer{starttls: true}, tls: config.TLSNone},
		{name: "required and not offered", server: &mailServer{}, tls: config.TLSRequired, wrong: "STARTTLS"},
		{name: "required, untrusted certificate", server: &mailServer{starttls: true}, tls: config.TLSRequired, wrong: "certificate"},
		{name: "required and good", server: &mailServer{starttls: true}, tls: config.TLSRequired, trusted: true, encrypted: true},
		{name: "implicit, untrusted certificate", server: &mailServer{implicit: true}, tls: config.TLSImplicit, wrong: "certificate"},
		{name: "implicit and good", server: &mailServer{implicit: true}, tls: config.TLSImplicit, trusted: true, encrypted: true},
		{name: "a login", server: &mailServer{starttls: true, login: true}, tls: config.TLSRequired, trusted: true, encrypted: true, login: true},
		{name: "a login over implicit TLS", server: &mailServer{implicit: true, login: true},
			tls: config.TLSImplicit, trusted: true, encrypted: true, login: true},
		{name: "a cleartext login on localhost", server: &mailServer{login: true}, tls: config.TLSNone, login: true},
		{name: "a login that is not offered", server: &mailServer{starttls: true}, tls: config.TLSOffered, login: true, wrong: "AUTH"},
	} {
		t.Run(x.name, func(t *testing.T) {
			s := x.server.start(t)
			p := s.mailer(func(a *config.Alert) {
				a.TLS = x.tls
				if x.login {
					login(a)
				}
			})
			if x.trusted {
				p.roots = x509.NewCertPool()
				p.roots.AppendCertsFromPEM(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.certificate.Certificate[0]}))
			}
			err := p.once(t, 10*time.Second, lost)
			if x.wrong != "" {
				if err == nil || !strings.Contains(err.Error(), x.wrong) || !strings.Contains(err.Error(), s.Addr().String()) {
					t.Errorf("the error is %v", err)
				}
				if got := s.taken(); len(got) > 0 {
					t.Errorf("mail was sent: %+v", got)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			got := s.taken()
			if len(got) != 1 || got[0].encrypted != x.encrypted {
				t.Fatalf("%+v", got)
			}
			if x.login && (got[0].user != "haven" || got[0].password != "s3cret") {
				t.Errorf("login %q %q", got[0].user, got[0].password)
			}
		})
	}
}

// A world-readable password file is reported as an error, and no mail is sent.
func TestThePasswordIsOpenToOthers(t *testing.T) {
	password := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(password, []byte("s3cret\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s := (&mailServer{login: true}).start(t)
	p := s.mailer(func(a *config.Alert) { a.TLS, a.User, a.PasswordFile = config.TLSNone, "haven", password })
	if err := p.once(t, 10*time.Second, lost); err == nil || !strings.Contains(err.Error(), "chmod 600 "+password) {
		t.Errorf("the error is %v", err)
	}
	if got := s.taken(); len(got) > 0 {
		t.Errorf("mail was sent: %+v", got)
	}
}

// A refused address does not hold up the other recipients, and a retry sends them no
// duplicate.
func TestOneAddressIsRefused(t *testing.T) {
	s := (&mailServer{refuse: map[string]string{"gone@example.org": "550 5.1.1 no such mailbox"}}).start(t)
	p := s.mailer(func(a *config.Alert) { a.Email = []string{"gone@example.org", "ops@example.org"} })
	err := p.once(t, 10*time.Second, lost)
	var f permanentError
	if !errors.As(err, &f) || !strings.Contains(err.Error(), "gone@example.org") ||
		strings.Contains(err.Error(), "to ops@example.org") || !strings.Contains(err.Error(), "no such mailbox") {
		t.Errorf("the error is %v", err)
	}
	if got := s.taken(); len(got) != 1 || got[0].to != "ops@example.org" {
		t.Errorf("%+v", got)
	}

	s = (&mailServer{refuse: map[string]string{"full@example.org": "452 4.2.2 mailbox full"}}).start(t)
	p = s.mailer(func(a *config.Alert) { a.Email = []string{"full@example.org", "ops@example.org"} })
	arrived := map[string]bool{}
	for range 2 {
		if err := p.send(t.Context(), []Event{lost}, arrived); err == nil || errors.As(err, &f) {
			t.Errorf("the error is %v", err)
		}
	}
	s.mu.Lock()
	s.refuse = nil
	s.mu.Unlock()
	if err := p.send(t.Context(), []Event{lost}, arrived); err != nil {
		t.Error(err)
	}
	if got := s.taken(); len(got) != 2 || got[0].to != "ops@example.org" || got[1].to != "full@example.org" {
		t.Errorf("%+v", got)
	}
}

func TestAMailServerThatHangsCostsItsDeadline(t *testing.T) {
	for _, x := range []struct {
		name   string
		server *mailServer
		tls    config.MailTLS
	}{
		{"says nothing", &mailServer{silentAt: "greeting"}, config.TLSOffered},
		{"drips", &mailServer{drip: true}, config.TLSOffered},
		{"no handshake", &mailServer{silentAt: "greeting"}, config.TLSImplicit},
		{"EHLO", &mailServer{silentAt: "EHLO"}, config.TLSOffered},
		{"STARTTLS", &mailServer{starttls: true, silentAt: "STARTTLS"}, config.TLSOffered},
		{"MAIL", &mailServer{silentAt: "MAIL"}, config.TLSOffered},
		{"RCPT", &mailServer{silentAt: "RCPT"}, config.TLSOffered},
		{"DATA", &mailServer{silentAt: "DATA"}, config.TLSOffered},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			s := x.server.start(t)
			p := s.mailer(func(a *config.Alert) { a.TLS = x.tls })
			began := time.Now()
			err := p.once(t, 500*time.Millisecond, lost)
			if took := time.Since(began); took < 400*time.Millisecond || took > 10*time.Second {
				t.Errorf("it took %v", took)
			}
			var f permanentError
			if err == nil || errors.As(err, &f) || !strings.Contains(err.Error(), "timed out") {
				t.Errorf("the error is %v", err)
			}
		})
	}
}

func TestAMailServerThatIsNotThere(t *testing.T) {
	s := (&mailServer{}).start(t)
	s.Close()
	err := s.mailer(nil).once(t, 10*time.Second, lost)
	var f permanentError
	if err == nil || errors.As(err, &f) || !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), s.Addr().String()) {
		t.Errorf("the error is %v", err)
	}
}

// An accepted mail counts as sent even if the server never answers QUIT.
func TestNoGoodbye(t *testing.T) {
	s := (&mailServer{silentAt: "QUIT"}).start(t)
	if err := s.mailer(nil).once(t, time.Second, lost); err != nil {
		t.Error(err)
	}
	if got := s.taken(); len(got) != 1 {
		t.Errorf("%+v", got)
	}
}

// FuzzEvent checks that an event's content cannot inject mail headers or environment
// variables.
func FuzzEvent(f *testing.F) {
	f.Add("n1 is silent", "web", "from")
	f.Add("x\r\nBcc: all@example.org\r\n\r\n.\r\n", "a\x00b", "=?utf-8?q?x?=")
	f.Add(strings.Repeat("ü", 5000), "", "\xff\xfe")
	f.Fuzz(func(t *testing.T, text, group, field string) {
		e := Event{Kind: config.AlertGroup, Level: config.AlertWarn, Text: text, Cause: text, Fix: text, Group: group,
			Fields: map[string]string{field: text}}.sanitized("n1", at)
		seen := map[string]bool{}
		for _, v := range e.environment(office) {
			name, value, ok := strings.Cut(v, "=")
			if !ok || seen[name] || strings.ContainsAny(value, "\x00\n\r") || len(v) > maxText+100 ||
				strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" {
				t.Fatalf("variable %q", v)
			}
			seen[name] = true
		}
		if d := e.jsonLine(office); strings.Count(d, "\n") != 1 {
			t.Fatalf("document %q", d)
		}
		p := &mailer{sender: office, alert: config.Alert{Name: "ops", Email: []string{"ops@example.org"}}}
		m, err := p.message("ops@example.org", []Event{e, e})
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		if _, err := m.WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		got, err := mail.ReadMessage(strings.NewReader(b.String()))
		if err != nil {
			t.Fatal(err)
		}
		for header := range got.Header {
			switch header {
			case "From", "To", "Subject", "Date", "Message-Id", "Mime-Version", "Auto-Submitted",
				"X-Haven-Cluster", "Content-Type", "Content-Transfer-Encoding", "User-Agent", "X-Mailer":
			default:
				t.Fatalf("header %q", header)
			}
		}
	})
}
