package checks

import (
	"net"

	"haven/config"
)

func init() {
	register(config.CheckSMTP, func(t Target, _ Options) (Probe, error) {
		return dialogueProbe(t, func(conn net.Conn) error { return checkSMTP(newDialogue(conn), heloName(t, conn)) })
	})
}

// checkSMTP expects a greeting (220) and a successful HELO (250); it sends no
// mail (RFC 5321, 3.1 and 4.1.1.1). Unlike EHLO, HELO works with every
// server.
func checkSMTP(d *dialogue, name string) error {
	if err := d.expect("the greeting", 220); err != nil {
		return err
	}
	if err := d.command("HELO "+name, "HELO "+name, 250); err != nil {
		return err
	}
	// QUIT keeps the server from logging a lost connection. The answer is
	// ignored.
	_ = d.writeLine("QUIT")
	return nil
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
