package alerts

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/wneessen/go-mail"

	"haven/config"
)

// mailer hands mails to a mail server.
type mailer struct {
	sender
	alert config.Alert
	roots *x509.CertPool // nil: the system's
}

// send mails the events to each address that is not in arrived, within the
// deadline of ctx. Each address gets its own mail, so that a refused one does
// not affect the others.
func (p *mailer) send(ctx context.Context, events []Event, arrived map[string]bool) error {
	var mails []*mail.Msg
	var to []string
	for _, address := range p.alert.Email {
		if arrived[address] {
			continue
		}
		m, err := p.message(address, events)
		if err != nil {
			return permanentError{err}
		}
		mails = append(mails, m)
		to = append(to, address)
	}
	c, err := p.client(ctx)
	if err != nil {
		return err
	}
	err = c.DialAndSendWithContext(ctx, mails...)
	var refused, missed []string
	for i, m := range mails {
		var e *mail.SendError
		switch {
		case m.IsDelivered():
			arrived[to[i]] = true
		case errors.As(m.SendError(), &e) && !e.IsTemp() && e.ErrorCode() >= 500:
			refused = append(refused, to[i])
		default:
			missed = append(missed, to[i])
		}
	}
	switch {
	case len(refused)+len(missed) == 0:
		return nil // only QUIT can have failed
	case len(missed) == 0:
		return permanentError{fmt.Errorf("mail server %s refuses the mail to %s: %w", p.alert.SMTP, strings.Join(refused, ", "), err)}
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) || pastDeadline(ctx):
		return fmt.Errorf("mail server %s did not take the mail to %s in time (timeout %s): %w",
			p.alert.SMTP, strings.Join(missed, ", "), config.FormatDuration(p.alert.Timeout), err)
	}
	return fmt.Errorf("mail server %s did not take the mail to %s: %w", p.alert.SMTP, strings.Join(append(missed, refused...), ", "), err)
}

// pastDeadline reports whether the deadline is reached. The connection times out just
// before ctx does.
func pastDeadline(ctx context.Context) bool {
	t, ok := ctx.Deadline()
	return ok && time.Until(t) < 10*time.Millisecond
}

func (p *mailer) client(ctx context.Context) (*mail.Client, error) {
	host, port, err := net.SplitHostPort(p.alert.SMTP)
	if err != nil {
		return nil, permanentError{err}
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return nil, permanentError{err}
	}
	// Unverified TLS still stops passive eavesdropping. Mail servers do the same.
	security := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12, InsecureSkipVerify: p.alert.TLS == config.TLSOffered, RootCAs: p.roots}
	policy := mail.TLSOpportunistic
	switch p.alert.TLS {
	case config.TLSRequired:
		policy = mail.TLSMandatory
	case config.TLSNone:
		policy = mail.NoTLS
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(p.alert.Timeout)
	}
	options := []mail.Option{
		mail.WithPort(number), mail.WithTLSConfig(security), mail.WithTLSPolicy(policy), mail.WithHELO(helo(p.Node)),
		mail.WithTimeout(max(time.Until(deadline), time.Millisecond)), mail.WithoutNoop(), mail.WithoutSMTPUTF8(),
		mail.WithDialContextFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			b := &bounded{Conn: c, until: deadline}
			if p.alert.TLS != config.TLSImplicit {
				return b, nil
			}
			t := tls.Client(b, security)
			if err := t.HandshakeContext(ctx); err != nil {
				c.Close()
				return nil, err
			}
			return t, nil
		}),
	}
	if p.alert.User != "" {
		password, err := config.ReadSecret(p.alert.PasswordFile)
		if err != nil {
			return nil, fmt.Errorf("read the password of %s at the mail server: %w", p.alert.User, err)
		}
		options = append(options, mail.WithUsername(p.alert.User), mail.WithPassword(password), mail.WithSMTPAuth(p.login()))
	}
	c, err := mail.NewClient(host, options...)
	if err != nil {
		return nil, permanentError{err}
	}
	return c, nil
}

// login lets the library choose a mechanism, which never sends a password in
// clear. The configuration allows a login without TLS only to localhost.
func (p *mailer) login() mail.SMTPAuthType {
	if p.alert.TLS == config.TLSNone {
		return mail.SMTPAuthPlainNoEnc
	}
	return mail.SMTPAuthAutoDiscover
}

// helo turns a node name into a valid host name.
func helo(node string) string {
	return strings.ReplaceAll(node, "_", "-")
}

func (p *mailer) message(to string, events []Event) (*mail.Msg, error) {
	m := mail.NewMsg()
	from := p.alert.From
	if from == "" {
		from = "haven@" + helo(p.Node)
	}
	if err := m.From(from); err != nil {
		return nil, fmt.Errorf("from %q: %w", from, err)
	}
	if err := m.To(to); err != nil {
		return nil, fmt.Errorf("email %q: %w", to, err)
	}
	m.Subject(p.subject(events))
	m.SetDateWithValue(time.Now())
	m.SetMessageIDWithValue(fmt.Sprintf("%d.%s@haven", time.Now().UnixNano(), helo(p.Node)))
	// So that no vacation program answers it (RFC 3834).
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetGenHeader("X-Haven-Cluster", p.Cluster)
	m.SetBodyString(mail.TypeTextPlain, p.body(events))
	return m, nil
}

// subject names the most severe event and counts the others.
func (p *mailer) subject(events []Event) string {
	worst := events[0]
	for _, e := range events[1:] {
		if !worst.Level.AtLeast(e.Level) {
			worst = e
		}
	}
	text := worst.Text
	if r := []rune(text); len(r) > 120 {
		text = string(r[:119]) + "…"
	}
	text = fmt.Sprintf("[%s] %s: %s", p.Cluster, strings.ToUpper(string(worst.Level)), text)
	if n := len(events) - 1; n > 0 {
		text += fmt.Sprintf(" (and %d more)", n)
	}
	return text
}

func (p *mailer) body(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		b.WriteString(e.line() + "\n")
	}
	fmt.Fprintf(&b, "\nSent by node %s of cluster %s on %s, alert %s.\nSee haven status for the current state and haven history for other events.\n",
		p.Node, p.Cluster, events[0].At.Format("2006-01-02 (MST)"), p.Alert)
	return b.String()
}

// bounded is a connection whose deadline cannot be moved past until, so a
// server that answers slowly gains no time.
type bounded struct {
	net.Conn
	until time.Time
}

func (b *bounded) earlier(t time.Time) time.Time {
	if t.IsZero() || t.After(b.until) {
		return b.until
	}
	return t
}

func (b *bounded) SetDeadline(t time.Time) error      { return b.Conn.SetDeadline(b.earlier(t)) }
func (b *bounded) SetReadDeadline(t time.Time) error  { return b.Conn.SetReadDeadline(b.earlier(t)) }
func (b *bounded) SetWriteDeadline(t time.Time) error { return b.Conn.SetWriteDeadline(b.earlier(t)) }
