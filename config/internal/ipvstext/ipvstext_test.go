package ipvstext

import (
	"strings"
	"testing"

	"haven/config"
)

// FuzzServer: a parsed server can be printed and parsed back to the same value.
func FuzzServer(f *testing.F) {
	for _, s := range []string{
		"10.0.0.21:80", "10.0.0.22 weight=2 forward=nat upper=100 lower=50", "10.0.0.30-10.0.0.39:80",
		"[2001:db8::1]:80", "2001:db8::1-2001:db8::9", "local", "local:80", "10.0.0.1->10.0.0.3:80", "10.0.0.1-3",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s := config.RealServer{Forward: config.ForwardRoute, Weight: 1}
		first, last, m := ParseServer(text, &s, strings.Contains(text, "::"))
		if m != nil {
			if m.Headline == "" || m.Fix == "" {
				t.Fatalf("%q: %+v", text, m)
			}
			return
		}
		if n := distance(first.Addr(), last.Addr()); n < 0 || n >= MaxServers || first.Port() != last.Port() {
			t.Fatalf("%q: from %s to %s", text, first, last)
		}
		s.Address = first
		again := config.RealServer{Forward: config.ForwardRoute, Weight: 1}
		a, b, m := ParseServer(FormatServer(s, config.ForwardRoute), &again, first.Addr().Is6())
		again.Address = a
		if m != nil || a != b || again != s {
			t.Fatalf("%q is written %q: %+v, %v", text, FormatServer(s, config.ForwardRoute), again, m)
		}
	})
}

// FuzzVirtual: the same for virtual services.
func FuzzVirtual(f *testing.F) {
	for _, s := range []string{"10.0.0.100:80", "[2001:db8::100]:80/udp", "10.0.0.100:53/sctp", "fwmark:1", "fwmark:0x10/ipv6", "10.0.0.100/24", "80"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, m := ParseVirtual(text, "tcp")
		if m != nil {
			if m.Headline == "" || m.Fix == "" {
				t.Fatalf("%q: %+v", text, m)
			}
			return
		}
		if again, m := ParseVirtual(v.Text(), "tcp"); m != nil || again != v {
			t.Fatalf("%q is written %q: %+v, %v", text, v.Text(), again, m)
		}
	})
}
