package config

import (
	"strings"
	"testing"
)

func TestParseLoopbackAddress(t *testing.T) {
	for _, c := range []struct{ in, want, wrong string }{
		{in: "10.0.0.3", want: "10.0.0.3"},
		{in: "10.0.0.3/32", want: "10.0.0.3"},
		{in: "2001:db8::1/128", want: "2001:db8::1"},
		{in: "10.0.0.3/24", wrong: "write 10.0.0.3"},
		{in: "2001:db8::1/64", wrong: "write 2001:db8::1"},
		{in: "127.0.0.2", wrong: "loopback address"},
		{in: "::1", wrong: "loopback address"},
		{in: "fe80::1", wrong: "cannot be the address of a director"},
		{in: "fe80::1%eth0", wrong: "has a zone"},
		{in: "0.0.0.0", wrong: "cannot be the address"},
		{in: "224.0.0.1", wrong: "cannot be the address"},
		{in: "::ffff:10.0.0.1", wrong: "write the IPv4 address, 10.0.0.1"},
		{in: "", wrong: "is not an IP address"},
		{in: "eth0", wrong: "is not an IP address"},
	} {
		a, err := ParseLoopbackAddress(c.in)
		switch {
		case c.wrong == "" && (err != nil || a.String() != c.want):
			t.Errorf("%q: got %s, %v; want %s", c.in, a, err, c.want)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%q: got %s, %v; want an error with %q", c.in, a, err, c.wrong)
		}
	}
}

func FuzzParseLoopbackAddress(f *testing.F) {
	for _, s := range []string{"10.0.0.3", "10.0.0.3/32", "2001:db8::1/128", "fe80::1%eth0", "::ffff:1.2.3.4", "/", "10.0.0.3/"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseLoopbackAddress(text)
		if err != nil {
			return
		}
		if again, err := ParseLoopbackAddress(a.String()); err != nil || again != a {
			t.Errorf("%q is %s, read back as %s, %v", text, a, again, err)
		}
	})
}
