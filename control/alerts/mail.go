package alerts

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/wneessen/go-mail"

	"haven/config"
	"haven/internal/mailclient"
	"haven/internal/phrase"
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
		return permanentError{fmt.Errorf("mail server %s rejected the mail to %s: %w",
			p.alert.SMTP, strings.Join(refused, ", "), err)}
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) || pastDeadline(ctx):
		return fmt.Errorf("sending mail to %s via %s timed out after %s: %w",
			strings.Join(missed, ", "), p.alert.SMTP, config.FormatDuration(p.alert.Timeout), err)
	}
	return fmt.Errorf("failed to send mail to %s via %s: %w",
		strings.Join(append(missed, refused...), ", "), p.alert.SMTP, err)
}

// pastDeadline reports whether the deadline is reached. The connection times out just
// before ctx does.
func pastDeadline(ctx context.Context) bool {
	t, ok := ctx.Deadline()
	return ok && time.Until(t) < 10*time.Millisecond
}

func (p *mailer) client(ctx context.Context) (*mail.Client, error) {
	host, _, err := net.SplitHostPort(p.alert.SMTP)
	if err != nil {
		return nil, permanentError{err}
	}

	security := &tls.Config{
		ServerName: host,
		MinVersion: tls.VersionTLS12,
		RootCAs:    p.roots,
		// Unverified TLS still stops passive eavesdropping. Mail servers do the same.
		InsecureSkipVerify: p.alert.TLS == config.TLSOffered,
	}
	server := mailclient.Server{Address: p.alert.SMTP, Timeout: p.alert.Timeout}
	policy := mail.TLSOpportunistic
	switch p.alert.TLS {
	case config.TLSRequired:
		policy = mail.TLSMandatory
	case config.TLSNone:
		policy = mail.NoTLS
	case config.TLSImplicit:
		server.ImplicitTLS = security
	}

	options := []mail.Option{mail.WithTLSConfig(security), mail.WithTLSPolicy(policy), mail.WithHELO(helo(p.Node))}
	if p.alert.User != "" {
		password, err := config.ReadSecret(p.alert.PasswordFile)
		if err != nil {
			return nil, fmt.Errorf("failed to read the SMTP password of %s: %w", p.alert.User, err)
		}
		options = append(options, mail.WithUsername(p.alert.User), mail.WithPassword(password),
			mail.WithSMTPAuth(p.authType()))
	}
	c, err := mailclient.New(ctx, server, options...)
	if err != nil {
		return nil, permanentError{err}
	}
	return c, nil
}

// authType lets the library choose a mechanism, which never sends a password in
// clear. The configuration allows a login without TLS only to localhost.
func (p *mailer) authType() mail.SMTPAuthType {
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
	from := p.alert.From
	if from == "" {
		from = "haven@" + helo(p.Node)
	}
	m, err := mailclient.NewMessage(from, to, p.subject(events), p.body(events))
	if err != nil {
		return nil, err
	}
	m.SetMessageIDWithValue(fmt.Sprintf("%d.%s@haven", time.Now().UnixNano(), helo(p.Node)))
	m.SetGenHeader("X-Haven-Cluster", p.Cluster)
	return m, nil
}

// subject names the most urgent event and counts the others.
func (p *mailer) subject(events []Event) string {
	first := slices.MaxFunc(events, func(a, b Event) int { return cmp.Compare(urgency(a), urgency(b)) })
	text := phrase.Shorten(first.title(p.sender), maxSubject)
	if n := len(events) - 1; n > 0 {
		text += fmt.Sprintf(" (and %d more)", n)
	}
	return text
}

// maxSubject limits the characters of a subject. The prefix and a problem's headline fit.
const maxSubject = 150

// urgency ranks a recovery below any warning, so that RESOLVED never hides a new problem in the same mail.
func urgency(e Event) int {
	return slices.Index([]string{resolvedLabel, "WARN", "ERROR"}, e.label())
}

func (p *mailer) body(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		b.WriteString(e.mailText() + "\n")
	}
	fmt.Fprintf(&b, "\nSent by node %s of cluster %s on %s, alert %s.\nRun haven status for the current state, and haven history for all events.\n",
		p.Node, p.Cluster, events[0].At.Format("2006-01-02 (MST)"), p.Alert)
	return b.String()
}
