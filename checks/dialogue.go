package checks

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"

	"haven/internal/diag"
)

// dialogue is a line-based exchange of commands and replies. Its errors name
// the failed step and can be used as reasons.
type dialogue struct {
	r *bufio.Reader
	w io.Writer
}

func newDialogue(conn io.ReadWriter) *dialogue {
	return &dialogue{r: bufio.NewReader(conn), w: conn}
}

// writeLine sends one line.
func (d *dialogue) writeLine(line string) error {
	// A newline in a user name or password would inject a command.
	if strings.ContainsAny(line, "\r\n\x00") {
		return diag.New("nothing was sent: the login, password or send value contains a line break")
	}
	if _, err := io.WriteString(d.w, line+"\r\n"); err != nil {
		return stepError("sending a command", err)
	}
	return nil
}

// readLine reads one line; what names the line in the error.
func (d *dialogue) readLine(what string) (string, error) {
	line, err := readLine(d.r)
	if err != nil {
		return "", stepError("waiting for "+what, err)
	}
	return line, nil
}

// reply is an SMTP, FTP or NNTP reply, with its three-digit code.
type reply struct {
	code int
	text string // the first line, whole
}

// readReply reads a reply, which may have several lines (RFC 5321, 4.2.1; RFC 959, 4.2): "220-…" begins a reply that
// "220 …" ends. The lines between are skipped.
func (d *dialogue) readReply(what string) (reply, error) {
	line, err := d.readLine(what)
	if err != nil {
		return reply{}, err
	}
	r := reply{text: line}
	code, more, ok := parseReplyLine(line)
	if !ok {
		return reply{}, diag.Errorf("%s is %s, not a valid reply in this protocol", what, excerpt([]byte(line)))
	}
	r.code = code
	for more {
		line, err = d.readLine("the rest of " + what)
		if err != nil {
			return reply{}, err
		}
		if next, still, ok := parseReplyLine(line); ok && next == code {
			more = still
		}
	}
	return r, nil
}

// parseReplyLine returns the code of one line, and whether more lines follow.
func parseReplyLine(line string) (code int, more, ok bool) {
	if len(line) < 3 {
		return 0, false, false
	}
	if len(line) > 3 && line[3] != ' ' && line[3] != '-' {
		return 0, false, false
	}
	n, err := strconv.ParseUint(line[:3], 10, 16)
	if err != nil || n < 100 || n > 599 {
		return 0, false, false
	}
	return int(n), len(line) > 3 && line[3] == '-', true
}

// command sends a line and expects a reply with the code; what names the command
// without its secrets.
func (d *dialogue) command(line, what string, code int) error {
	if err := d.writeLine(line); err != nil {
		return err
	}
	return d.expect("the answer to "+what, code)
}

// expect reads a reply and checks its code.
func (d *dialogue) expect(what string, code int) error {
	r, err := d.readReply(what)
	if err != nil {
		return err
	}
	if r.code != code {
		return diag.Errorf("%s is %s, not %d", what, excerpt([]byte(r.text)), code)
	}
	return nil
}

// dialFunc connects to the server of a check; the connection has the same limits as a connection from dial.
type dialFunc func(context.Context) (net.Conn, error)

// dialogueProbe returns a probe that connects over TCP, calls talk and closes.
func dialogueProbe(t Target, talk func(net.Conn) error) (Probe, error) {
	dial, err := dialerFor(t)
	if err != nil {
		return nil, err
	}
	return ProbeFunc(func(ctx context.Context) Result {
		conn, err := dial(ctx)
		if err != nil {
			return resultOf(err)
		}
		defer conn.Close()
		return resultOf(talk(conn))
	}), nil
}

// withLogin returns the Constructor for a line-based protocol whose check has nothing but a login and a password.
func withLogin(talk func(d *dialogue, login, pass string) error) Constructor {
	return func(t Target, _ Options) (Probe, error) {
		return dialogueProbe(t, func(conn net.Conn) error {
			pass, err := password(t.Check)
			if err != nil {
				return err
			}
			return talk(newDialogue(conn), t.Check.Login, pass)
		})
	}
}

// dialerFor returns the dialer for a check, with implicit TLS if the check's type requires TLS.
func dialerFor(t Target) (dialFunc, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	if t.Check.Type.IsImplicitTLS() {
		c, err := tlsConfig(t, "")
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (net.Conn, error) { return dialTLS(ctx, t, c) }, nil
	}
	return func(ctx context.Context) (net.Conn, error) { return dialTo(ctx, "tcp", to, t.Check.Source) }, nil
}

// maxLine is the length in bytes of the longest line that a probe reads.
const maxLine = 64 << 10

// errLongLine aborts a line that exceeds maxLine.
var errLongLine = diag.New("the server sent a line of more than 64 KiB")

// readLine reads one line of a text protocol without its line end. A line of
// more than maxLine bytes is an error; so is one that is cut off.
func readLine(r *bufio.Reader) (string, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		if len(line)+len(part) > maxLine {
			return "", errLongLine
		}
		switch {
		case err == nil && line == nil:
			return string(bytes.TrimRight(part, "\r\n")), nil
		case err == nil:
			return string(bytes.TrimRight(append(line, part...), "\r\n")), nil
		case !errors.Is(err, bufio.ErrBufferFull):
			if len(part)+len(line) > 0 && errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return "", err
		}
		line = append(line, part...)
	}
}
