package checks

import (
	"strings"

	"haven/config"
	"haven/internal/diag"
)

func init() {
	register(config.CheckIMAP, withLogin(checkIMAP))
	register(config.CheckIMAPS, withLogin(checkIMAP))
}

// checkIMAP expects an OK or PREAUTH greeting and, with a login, a successful
// LOGIN (RFC 9051, 7.1 and 6.2.3). A greeting of BYE refuses the connection.
func checkIMAP(d *dialogue, login, pass string) error {
	line, err := d.readLine("the greeting")
	if err != nil {
		return err
	}
	greeting := imapStatus(line, "*")
	if greeting != "OK" && greeting != "PREAUTH" {
		return diag.Errorf("the greeting is %s, not * OK", excerpt([]byte(line)))
	}
	if login != "" && greeting == "OK" {
		if err := d.writeLine("h1 LOGIN " + imapQuote(login) + " " + imapQuote(pass)); err != nil {
			return err
		}
		// Skip untagged responses. The connection's read limit bounds the loop.
		for {
			line, err = d.readLine("the answer to LOGIN")
			if err != nil {
				return err
			}
			if strings.HasPrefix(line, "h1 ") {
				break
			}
			if !strings.HasPrefix(line, "* ") || imapStatus(line, "*") == "BYE" {
				return diag.Errorf("the answer to LOGIN is %s", excerpt([]byte(line)))
			}
		}
		if imapStatus(line, "h1") != "OK" {
			return diag.Errorf("the answer to LOGIN is %s, not OK", excerpt([]byte(strings.TrimPrefix(line, "h1 "))))
		}
	}
	_ = d.writeLine("h2 LOGOUT")
	return nil
}

// imapStatus returns the word after the tag, in capitals; empty if the line has another tag.
func imapStatus(line, tag string) string {
	rest, ok := strings.CutPrefix(line, tag+" ")
	if !ok {
		return ""
	}
	word, _, _ := strings.Cut(rest, " ")
	return strings.ToUpper(word)
}

// imapQuote writes a quoted string (RFC 9051, 4.3).
func imapQuote(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
}
