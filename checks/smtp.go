package checks

import (
	"bufio"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"strings"

	"haven/config"
	"haven/internal/diag"
)

func init() {
	register(config.CheckSMTP, func(t Target, _ Options) (Probe, error) {
		return dialogueProbe(t, func(conn net.Conn) error { return checkSMTP(conn, heloName(t, conn)) })
	})
}

// checkSMTP expects a greeting (220) and a successful HELO (250); it sends no
// mail (RFC 5321, 3.1 and 4.1.1.1). Unlike EHLO, HELO works with every
// server.
func checkSMTP(conn io.ReadWriter, name string) error {
	r := textproto.NewReader(bufio.NewReader(conn))
	if err := expectReply(r, "the greeting", 220); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "HELO "+name+"\r\n"); err != nil {
		return stepError("sending HELO", err)
	}
	if err := expectReply(r, "the answer to HELO "+name, 250); err != nil {
		return err
	}
	// QUIT keeps the server from logging a lost connection. The answer is
	// ignored.
	_, _ = io.WriteString(conn, "QUIT\r\n")
	return nil
}

// expectReply reads a reply, and checks its code. Each of its lines begins with that, and all but the last continue with
// a hyphen (RFC 5321, 4.2.1). what names the reply in the error.
func expectReply(r *textproto.Reader, what string, code int) error {
	for {
		line, err := r.ReadLine()
		if err != nil {
			return stepError("waiting for "+what, err)
		}
		rest, ok := strings.CutPrefix(line, strconv.Itoa(code))
		if !ok {
			return diag.Errorf("%s is %s, not %d", what, excerpt([]byte(line)), code)
		}
		if !strings.HasPrefix(rest, "-") {
			return nil
		}
	}
}

// heloName returns the check's host, or else the source address as a literal,
// which RFC 5321 allows for clients without a name.
func heloName(t Target, conn net.Conn) string {
	if t.Check.Host != "" {
		return t.Check.Host
	}
	if a, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		if a.IP.To4() == nil {
			return "[IPv6:" + a.IP.String() + "]"
		}
		return "[" + a.IP.String() + "]"
	}
	return "localhost"
}
