package checks

import (
	"haven/config"
	"haven/internal/diag"
)

func init() {
	register(config.CheckNNTP, withLogin(checkNNTP))
}

// checkNNTP expects a 200 or 201 greeting (RFC 3977, 5.1), and with a login a
// successful AUTHINFO USER and PASS (RFC 4643, 2.3). Any other greeting, such
// as 400, means no service.
func checkNNTP(d *dialogue, login, pass string) error {
	r, err := d.readReply("the greeting")
	if err != nil {
		return err
	}
	if r.code/100 != 2 {
		return diag.Errorf("the greeting is %s, not 200 or 201", excerpt([]byte(r.text)))
	}
	if login != "" {
		if err := d.writeLine("AUTHINFO USER " + login); err != nil {
			return err
		}
		r, err := d.readReply("the answer to AUTHINFO USER")
		switch {
		case err != nil:
			return err
		case r.code == 381:
			err = d.command("AUTHINFO PASS "+pass, "AUTHINFO PASS", 281)
		case r.code != 281: // no password is wanted
			err = diag.Errorf("the answer to AUTHINFO USER is %s, not 381", excerpt([]byte(r.text)))
		}
		if err != nil {
			return err
		}
	}
	_ = d.writeLine("QUIT")
	return nil
}
