package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"haven/config"
	"haven/internal/diag"
)

func init() { register(config.CheckFTP, prepareFTP) }

// ftpProbe logs in to an FTP server (RFC 959), anonymously if the check has no login. If send names a file, the probe
// fetches that file in passive mode: the whole file must arrive (226) and match.
type ftpProbe struct {
	t     Target
	dial  dialFunc
	match matcher
}

func prepareFTP(t Target, _ Options) (Probe, error) {
	dial, err := dialerFor(t)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	if !m.empty() && t.Check.Send == "" {
		return nil, diag.New("expect and match of an ftp check apply to a file: name it in send")
	}
	return &ftpProbe{t, dial, m}, nil
}

func (p *ftpProbe) Probe(ctx context.Context) Result {
	login := p.t.Check.Login
	pass := "haven@"
	if login == "" {
		login = "anonymous"
	} else {
		var err error
		pass, err = password(p.t.Check)
		if err != nil {
			return resultOf(err)
		}
	}
	conn, err := p.dial(ctx)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	d := newDialogue(conn)
	if err := ftpLogin(d, login, pass); err != nil {
		return resultOf(err)
	}
	if p.t.Check.Send != "" {
		text, err := ftpFetch(d, p.t.Check.Send, func(port uint16) (net.Conn, error) {
			// Ignore the address in the answer: a server must not be able to
			// redirect the probe to another host.
			to, err := endpoint(p.t)
			if err != nil {
				return nil, err
			}
			return dialTo(ctx, "tcp", netip.AddrPortFrom(to.Addr(), port), p.t.Check.Source)
		})
		if err != nil {
			return resultOf(err)
		}
		if err := p.match.check(text); err != nil {
			return failed("the file %s: %s", p.t.Check.Send, err)
		}
	}
	_ = d.writeLine("QUIT")
	return passed()
}

// ftpLogin reads the greeting and logs in (RFC 959, 5.4).
func ftpLogin(d *dialogue, login, pass string) error {
	r, err := d.readReply("the greeting")
	if err == nil && r.code == 120 { // ready in a while
		r, err = d.readReply("the greeting after " + excerpt([]byte(r.text)))
	}
	if err != nil {
		return err
	}
	if r.code != 220 {
		return diag.Errorf("the greeting is %s, not 220", excerpt([]byte(r.text)))
	}
	if err := d.writeLine("USER " + login); err != nil {
		return err
	}
	r, err = d.readReply("the answer to USER " + login)
	switch {
	case err != nil:
		return err
	case r.code == 230: // no password is wanted
		return nil
	case r.code != 331:
		return diag.Errorf("the answer to USER %s is %s, not 331", login, excerpt([]byte(r.text)))
	}
	return d.command("PASS "+pass, "PASS", 230)
}

// ftpFetch fetches a file; open connects to a port of the server.
func ftpFetch(d *dialogue, file string, open func(port uint16) (net.Conn, error)) ([]byte, error) {
	if err := d.command("TYPE I", "TYPE I", 200); err != nil {
		return nil, err
	}
	port, err := ftpPassive(d)
	if err != nil {
		return nil, err
	}
	data, err := open(port)
	if err != nil {
		return nil, stepError(fmt.Sprintf("the data connection to port %d", port), err)
	}
	defer data.Close()
	if err := d.writeLine("RETR " + file); err != nil {
		return nil, err
	}
	r, err := d.readReply("the answer to RETR " + file)
	switch {
	case err != nil:
		return nil, err
	case r.code != 150 && r.code != 125:
		return nil, diag.Errorf("the answer to RETR %s is %s, not 150", file, excerpt([]byte(r.text)))
	}
	text, err := io.ReadAll(data)
	switch {
	case errors.Is(err, errResponseTooLarge):
		return nil, diag.Errorf("the file %s exceeds 1 MiB: use a small file for the check", file)
	case err != nil:
		return nil, stepError("reading the file "+file, err)
	}
	data.Close()
	return text, d.expect("the end of RETR "+file, 226)
}

// ftpPassive asks for a port to fetch from: with EPSV (RFC 2428), which IPv4-only servers may
// not support, then with PASV.
func ftpPassive(d *dialogue) (uint16, error) {
	if err := d.writeLine("EPSV"); err != nil {
		return 0, err
	}
	r, err := d.readReply("the answer to EPSV")
	if err != nil {
		return 0, err
	}
	if r.code == 229 {
		if port, ok := epsvPort(r.text); ok {
			return port, nil
		}
		return 0, diag.Errorf("the answer to EPSV is %s: it contains no port", excerpt([]byte(r.text)))
	}
	if err := d.writeLine("PASV"); err != nil {
		return 0, err
	}
	r, err = d.readReply("the answer to PASV")
	if err != nil {
		return 0, err
	}
	if r.code == 227 {
		if port, ok := pasvPort(r.text); ok {
			return port, nil
		}
	}
	return 0, diag.Errorf("the answer to PASV is %s: it contains no port", excerpt([]byte(r.text)))
}

// epsvPort returns the port of "229 … (|||6446|)"; any printable character may stand for the bar.
func epsvPort(text string) (uint16, bool) {
	_, rest, ok := strings.Cut(text, "(")
	if !ok {
		return 0, false
	}
	rest, _, ok = strings.Cut(rest, ")")
	if !ok || len(rest) < 5 || rest[0] < 33 || rest[0] > 126 {
		return 0, false
	}
	bar := rest[0]
	if rest[1] != bar || rest[2] != bar || rest[len(rest)-1] != bar {
		return 0, false
	}
	return parsePort(rest[3 : len(rest)-1])
}

// pasvPort returns the port of "227 … (h1,h2,h3,h4,p1,p2)"; some servers leave out the brackets.
func pasvPort(text string) (uint16, bool) {
	text = strings.TrimPrefix(text, "227")
	if i := strings.IndexAny(text, "0123456789"); i >= 0 {
		text = text[i:]
	}
	fields := strings.SplitN(text, ",", 7)
	if len(fields) != 6 {
		return 0, false
	}
	last := fields[5]
	if i := strings.IndexFunc(last, func(r rune) bool { return r < '0' || r > '9' }); i >= 0 {
		last = last[:i]
	}
	high, err := strconv.ParseUint(fields[4], 10, 8)
	if err != nil {
		return 0, false
	}
	low, err := strconv.ParseUint(last, 10, 8)
	if err != nil {
		return 0, false
	}
	return uint16(high<<8 | low), high|low != 0
}

func parsePort(s string) (uint16, bool) {
	n, err := strconv.ParseUint(s, 10, 16)
	return uint16(n), err == nil && n != 0
}
