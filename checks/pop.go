package checks

import (
	"strings"

	"haven/config"
	"haven/internal/diag"
)

func init() {
	register(config.CheckPOP, withLogin(checkPOP))
	register(config.CheckPOPS, withLogin(checkPOP))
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
