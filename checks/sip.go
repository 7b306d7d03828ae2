package checks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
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

func init() { register(config.CheckSIP, prepareSIP) }

// sipProbe sends OPTIONS to a SIP server (RFC 3261, 11). The server
// is up if it answers 200. Provisional answers (100 to 199) are skipped.
//
// The probe uses UDP, or TCP with send = "tcp". The check's
// login is the caller, user or user@host; by default haven@ and the source
// address.
type sipProbe struct {
	t       Target
	to      netip.AddrPort
	network string
	match   matcher
}

func prepareSIP(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	p := &sipProbe{t: t, to: to, network: "udp"}
	if s := strings.ToLower(t.Check.Send); s != "" {
		if s != "udp" && s != "tcp" {
			return nil, diag.Errorf("send %q: for a sip check, send selects the transport, udp or tcp",
				t.Check.Send)
		}
		p.network = s
	}
	for _, s := range []string{t.Check.Login, t.Check.Host} {
		if strings.ContainsAny(s, " \t\r\n\x00<>\"") {
			return nil, diag.Errorf("%q cannot be part of a SIP address", s)
		}
	}
	p.match, err = newMatcher(t.Check)
	return p, err
}

func (p *sipProbe) Probe(ctx context.Context) Result {
	conn, err := dialTo(ctx, p.network, p.to, p.t.Check.Source)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	id := rand.Text()
	request := p.buildRequest(conn.LocalAddr().String(), id)
	if p.network == "tcp" {
		return resultOf(p.exchangeOverTCP(conn, request, id))
	}
	return resultOf(exchangeDatagram(ctx, conn, request, func(b []byte) (bool, error) {
		a, err := readSIP(bufio.NewReader(bytes.NewReader(b)))
		if err != nil {
			return false, stepError("invalid reply", err)
		}
		return p.validate(a, id)
	}))
}

// exchangeOverTCP asks over TCP.
func (p *sipProbe) exchangeOverTCP(conn net.Conn, request []byte, id string) error {
	if _, err := conn.Write(request); err != nil {
		return stepError("sending OPTIONS", err)
	}
	r := bufio.NewReader(conn)
	for {
		a, err := readSIP(r)
		if err != nil {
			return stepError("the answer to OPTIONS", err)
		}
		if answer, err := p.validate(a, id); answer {
			return err
		}
	}
}

// buildRequest builds the OPTIONS request.
func (p *sipProbe) buildRequest(local, id string) []byte {
	host := p.t.Check.Host
	if host == "" {
		host = p.to.String()
	}
	user, domain, _ := strings.Cut(p.t.Check.Login, "@")
	if user == "" {
		user = "haven"
	}
	if domain == "" {
		domain = local
	}
	var b strings.Builder
	fmt.Fprintf(&b, "OPTIONS sip:%s SIP/2.0\r\n", host)
	fmt.Fprintf(&b, "Via: SIP/2.0/%s %s;rport;branch=z9hG4bK%s\r\n", strings.ToUpper(p.network), local, id)
	fmt.Fprintf(&b, "Max-Forwards: 70\r\n")
	fmt.Fprintf(&b, "From: <sip:%s@%s>;tag=%s\r\n", user, domain, id[:8])
	fmt.Fprintf(&b, "To: <sip:%s>\r\n", host)
	fmt.Fprintf(&b, "Call-ID: %s\r\n", id)
	fmt.Fprintf(&b, "CSeq: 1 OPTIONS\r\n")
	fmt.Fprintf(&b, "Contact: <sip:%s@%s>\r\n", user, local)
	fmt.Fprintf(&b, "Accept: application/sdp\r\n")
	fmt.Fprintf(&b, "User-Agent: haven\r\n")
	fmt.Fprintf(&b, "Content-Length: 0\r\n\r\n")
	return []byte(b.String())
}

// validate reports whether an answer is the final one to our request, and if so what is wrong with the answer.
func (p *sipProbe) validate(a sipResponse, id string) (answer bool, err error) {
	switch {
	case a.callID != id:
		return false, diag.New("an answer to another call")
	case a.code < 200:
		return false, diag.Errorf("%s, which is not final", excerpt([]byte(a.status)))
	case a.code != 200:
		return true, diag.Errorf("the answer to OPTIONS is %s, not 200", excerpt([]byte(a.status)))
	}
	if err := p.match.check([]byte(a.text)); err != nil {
		return true, diag.Errorf("the answer to OPTIONS: %w", err)
	}
	return true, nil
}

// sipResponse is the head of an answer.
type sipResponse struct {
	code   int
	status string // the first line
	callID string // its Call-ID
	text   string // all lines of the head
}

// readSIP reads the head of an answer and skips its body.
func readSIP(r *bufio.Reader) (sipResponse, error) {
	line, err := readLine(r)
	for err == nil && line == "" { // blank lines may precede a message (RFC 3261, 7.5)
		line, err = readLine(r)
	}
	if err != nil {
		return sipResponse{}, err
	}
	code, ok := sipStatus(line)
	if !ok {
		return sipResponse{}, diag.Errorf("%s is not a SIP response", excerpt([]byte(line)))
	}
	a := sipResponse{code: code, status: line}
	var text strings.Builder
	text.WriteString(line)
	length := uint16(0)
	for {
		line, err = readLine(r)
		if err != nil {
			return sipResponse{}, err
		}
		if line == "" {
			break
		}
		text.WriteString("\n" + line)
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "call-id", "i":
			a.callID = value
		case "content-length", "l":
			length, _ = parsePort(value)
		}
	}
	a.text = text.String()
	if _, err := r.Discard(int(length)); err != nil && !errors.Is(err, io.EOF) {
		return sipResponse{}, err
	}
	return a, nil
}

// sipStatus returns the code of a status line: SIP/2.0 200 OK.
func sipStatus(line string) (int, bool) {
	rest, ok := strings.CutPrefix(line, "SIP/2.0 ")
	digits, _, _ := strings.Cut(rest, " ")
	n, err := strconv.ParseUint(digits, 10, 16)
	validCode := err == nil && len(digits) == 3 && n >= 100 && n <= 699
	return int(n), ok && validCode
}
