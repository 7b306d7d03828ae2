// Package mailclient sets up go-mail's SMTP client for alerts and the agent MailTo, so that a slow or stalled
// mail server cannot hold up the caller.
package mailclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/wneessen/go-mail"
)

// Server describes the connection to a mail server.
type Server struct {
	Address     string        // host:port
	Timeout     time.Duration // of the whole session, if the context has no deadline
	ImplicitTLS *tls.Config   // if set, the connection begins with a TLS handshake (RFC 8314)
}

// New returns a client for one session, which ends when ctx does. go-mail by itself applies its timeout to
// each step anew, and uses the context only to dial. New does not connect, so an error means invalid arguments.
func New(ctx context.Context, server Server, options ...mail.Option) (*mail.Client, error) {
	host, portText, err := net.SplitHostPort(server.Address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, err
	}

	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(server.Timeout)
	}

	dial := func(dialCtx context.Context, network, address string) (net.Conn, error) {
		tcp, err := new(net.Dialer).DialContext(dialCtx, network, address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() {
			if errors.Is(ctx.Err(), context.Canceled) { // at the deadline, a timeout is the clearer error
				tcp.Close()
			}
		})
		conn := &deadlineConn{Conn: tcp, limit: deadline}
		if server.ImplicitTLS == nil {
			return conn, nil
		}

		secure := tls.Client(conn, server.ImplicitTLS)
		if err := secure.HandshakeContext(dialCtx); err != nil {
			tcp.Close()
			return nil, err
		}
		return secure, nil
	}

	common := []mail.Option{
		mail.WithPort(port),
		mail.WithTimeout(max(time.Until(deadline), time.Millisecond)),
		mail.WithDialContextFunc(dial),
		mail.WithoutNoop(),
		mail.WithoutSMTPUTF8(),
	}
	return mail.NewClient(host, append(common, options...)...)
}

// NewMessage returns a plain-text mail. It has a single recipient, because go-mail gives up the whole mail if
// the server refuses one of several.
func NewMessage(from, to, subject, body string) (*mail.Msg, error) {
	m := mail.NewMsg()
	if err := m.From(from); err != nil {
		return nil, fmt.Errorf("from %q: %w", from, err)
	}
	if err := m.To(to); err != nil {
		return nil, fmt.Errorf("email %q: %w", to, err)
	}
	m.Subject(subject)
	m.SetDateWithValue(time.Now())
	m.SetGenHeader("Auto-Submitted", "auto-generated") // so that no vacation program answers the mail (RFC 3834)
	m.SetBodyString(mail.TypeTextPlain, body)
	return m, nil
}

// deadlineConn is a connection whose deadline cannot be moved past limit.
type deadlineConn struct {
	net.Conn
	limit time.Time
}

func (c *deadlineConn) clamp(t time.Time) time.Time {
	if t.IsZero() || t.After(c.limit) {
		return c.limit
	}
	return t
}

func (c *deadlineConn) SetDeadline(t time.Time) error     { return c.Conn.SetDeadline(c.clamp(t)) }
func (c *deadlineConn) SetReadDeadline(t time.Time) error { return c.Conn.SetReadDeadline(c.clamp(t)) }
func (c *deadlineConn) SetWriteDeadline(t time.Time) error {
	return c.Conn.SetWriteDeadline(c.clamp(t))
}
