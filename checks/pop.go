package checks

import (
	"net"
	"strings"

	"haven/config"
	"haven/internal/diag"
)

func init() {
	register(config.CheckPOP, func(t Target, _ Options) (Probe, error) {
		dial, err := plainDialer(t)
		if err != nil {
			return nil, err
		}
		return popProbe(t, dial), nil
	})
	register(config.CheckPOPS, func(t Target, _ Options) (Probe, error) {
		dial, err := tlsDialer(t)
		if err != nil {
			return nil, err
		}
		return popProbe(t, dial), nil
	})
}

func popProbe(t Target, dial dialFunc) Probe {
	return dialogueProbe(dial, func(d *dialogue, _ net.Conn) error {
		pass, err := password(t.Check)
		if err != nil {
			return err
		}
		return checkPOP(d, t.Check.Login, pass)
	})
}

// checkPOP expects a +OK greeting and, with a login, a successful USER and
// PASS (RFC 1939, 4 and 7).
func checkPOP(d *dialogue, login, pass string) error {
	if err := popExpectOK(d, "the greeting"); err != nil {
		return err
	}
	if login != "" {
		for _, c := range []struct{ line, name string }{{"USER " + login, "USER"}, {"PASS " + pass, "PASS"}} {
			if err := d.writeLine(c.line); err != nil {
				return err
			}
			if err := popExpectOK(d, "the answer to "+c.name); err != nil {
				return err
			}
		}
	}
	_ = d.writeLine("QUIT")
	return nil
}

func popExpectOK(d *dialogue, what string) error {
	line, err := d.readLine(what)
	if err != nil {
		return err
	}
	if line != "+OK" && !strings.HasPrefix(line, "+OK ") {
		return diag.Errorf("%s is %s, not +OK", what, excerpt([]byte(line)))
	}
	return nil
}
