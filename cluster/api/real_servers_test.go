package api

import (
	"net/netip"
	"testing"
)

func TestParseServer(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "10.0.0.1:80": "10.0.0.1:80", "::ffff:10.0.0.1": "10.0.0.1", "[::FFFF:10.0.0.1]:80": "10.0.0.1:80",
		"fd00:0::1": "fd00::1", "[fd00::1]:443": "[fd00::1]:443",
		"": "", "10.0.0.1:": "", "10.0.0.1:0": "", "10.0.0.1:65536": "", "web1": "",
		"web1:80": "", "10.0.0.1/24": "", "fe80::1%eth0": "", "[fe80::1%eth0]:80": "",
	} {
		got, err := ParseServer(text)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q is %q, %v; want %q", text, got, err, want)
		}
	}
}

// FuzzParseServer: ParseServer is idempotent, and a request for the parsed name applies to
// that server.
func FuzzParseServer(f *testing.F) {
	for _, s := range []string{"10.0.0.1", "10.0.0.1:80", "[fd00::1]:443", "::ffff:1.2.3.4", "fe80::1%eth0", "1.2.3.4:0"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		name, err := ParseServer(text)
		if err != nil {
			return
		}
		if again, err := ParseServer(name); err != nil || again != name {
			t.Errorf("%q parses to %q, which parses to %q, %v", text, name, again, err)
		}
		var l ServerOverrides
		l = l.With(ServerOverride{Server: name, Want: RequestDrain})
		server, err := netip.ParseAddrPort(name)
		if err != nil {
			server = netip.AddrPortFrom(netip.MustParseAddr(name), 8080)
		}
		if o, ok := l.Of("www", server); !ok || o.Want != RequestDrain {
			t.Errorf("an override for %q does not apply to %s", name, server)
		}
	})
}
