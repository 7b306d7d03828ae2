package checks

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/go-ldap/ldap/v3"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

func init() {
	register(config.CheckLDAP, prepareLDAP)
	register(config.CheckLDAPS, prepareLDAP)
}

// ldapProbe binds to an LDAP server (RFC 4511 and 4513, simple
// authentication), as the DN in login, or else anonymously.
// With a DN in send, that entry must exist, and its DN, as the server writes
// it, must match.
type ldapProbe struct {
	t     Target
	dial  dialFunc
	match matcher
}

// maxLDAPBytes limits the bytes read from an LDAP server: a value of two bytes takes a hundred times as much
// memory when it is decoded.
const maxLDAPBytes = 32 << 10

func prepareLDAP(t Target, _ Options) (Probe, error) {
	dial, err := dialerFor(t)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	if !m.empty() && t.Check.Send == "" {
		return nil, diag.Errorf("expect and match of an %s check apply to the DN of an entry: name it in send", t.Check.Type)
	}
	if t.Check.Send != "" {
		if _, err := ldap.ParseDN(t.Check.Send); err != nil {
			return nil, diag.Errorf("send %q is not a DN: %w", t.Check.Send, err)
		}
	}
	if t.Check.Login != "" && t.Check.Password == "" && t.Check.PasswordFile == "" {
		// RFC 4513, 5.1.2: a bind without a password is unauthenticated and
		// proves nothing.
		return nil, diag.Errorf("the %s check has a login but no password: set password or password_file", t.Check.Type)
	}
	return &ldapProbe{t, dial, m}, nil
}

func (p *ldapProbe) Probe(ctx context.Context) Result {
	pass, err := password(p.t.Check)
	if err != nil {
		return resultOf(err)
	}
	conn, err := p.dial(ctx)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	return resultOf(p.bindAndSearch(ctx, conn, pass))
}

func (p *ldapProbe) bindAndSearch(ctx context.Context, conn net.Conn, pass string) (err error) {
	wire := &ldapConn{Conn: conn, remaining: maxLDAPBytes, ended: make(chan struct{})}
	l := ldap.NewConn(wire, p.t.Check.Type == config.CheckLDAPS)
	l.SetTimeout(process.Remaining(ctx))
	l.Start()
	defer func() {
		// Close the connection first: l.Close waits for its reader, which waits
		// for the server.
		wire.Close()
		l.Close()
	}()
	name := "an anonymous bind"
	if p.t.Check.Login == "" {
		err = l.UnauthenticatedBind("")
	} else {
		name = "the bind as " + p.t.Check.Login
		err = l.Bind(p.t.Check.Login, pass)
	}
	if err != nil {
		return wire.describeError(ctx, name, err)
	}
	if p.t.Check.Send == "" {
		return nil
	}
	found, err := l.Search(ldap.NewSearchRequest(p.t.Check.Send, ldap.ScopeBaseObject,
		ldap.NeverDerefAliases, 1, 0, false, "(objectClass=*)", []string{"1.1"}, nil))
	if err != nil {
		return wire.describeError(ctx, "the search for "+p.t.Check.Send, err)
	}
	if n := len(found.Entries); n != 1 {
		return diag.Errorf("the search for %s returned %d entries, not one", p.t.Check.Send, n)
	}
	if err := p.match.check([]byte(found.Entries[0].DN)); err != nil {
		return diag.Errorf("the DN %w", err)
	}
	return nil
}

// ldapConn limits what is read, and records the read error, which the library flattens to a string.
type ldapConn struct {
	net.Conn
	remaining int
	err       error
	ended     chan struct{} // closed after err is set
}

func (w *ldapConn) Read(b []byte) (n int, err error) {
	if w.remaining <= 0 {
		err = diag.New("the server's response exceeds 32 KiB")
	} else {
		n, err = w.Conn.Read(b[:min(len(b), w.remaining)])
		w.remaining -= n
	}
	if err != nil && w.err == nil {
		w.err = err
		close(w.ended)
	}
	return n, err
}

// describeError rewords a library error for operators.
func (w *ldapConn) describeError(ctx context.Context, what string, err error) error {
	var answered *ldap.Error
	if errors.As(err, &answered) && answered.ResultCode < ldap.ErrorNetwork {
		text := fmt.Sprintf("code %d", answered.ResultCode)
		if s, ok := ldap.LDAPResultCodeMap[answered.ResultCode]; ok {
			text += ", " + s
		}
		if answered.Err != nil && answered.Err.Error() != "" {
			text += ", " + excerpt([]byte(answered.Err.Error()))
		}
		return diag.Errorf("%s: the server returned %s", what, text)
	}
	if ctx.Err() != nil {
		return stepError(what, ctx.Err())
	}
	select {
	case <-w.ended:
		return stepError(what, w.err)
	default:
	}
	return diag.Errorf("%s: the server's response is not LDAP: %s", what, excerpt([]byte(err.Error())))
}
