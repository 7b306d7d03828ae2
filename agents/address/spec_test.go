package address

import (
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"haven/config"
)

func TestParse(t *testing.T) {
	for _, c := range []struct{ in, want, wrong string }{
		{in: "10.0.0.3", want: "10.0.0.3"},
		{in: "10.0.0.3/24", want: "10.0.0.3/24"},
		{in: "10.0.0.3/255.255.255.0", want: "10.0.0.3/24"},
		{in: "10.0.0.3/24/eth0", want: "10.0.0.3/24/eth0"},
		{in: "10.0.0.3/24/eth0:1", want: "10.0.0.3/24/eth0:1"},
		{in: "10.0.0.3/24/eth0/10.0.0.255", want: "10.0.0.3/24/eth0/10.0.0.255"},
		{in: "10.0.0.3/24/10.0.0.255", want: "10.0.0.3/24/10.0.0.255"},
		{in: "10.0.0.3//eth0", want: "10.0.0.3//eth0"},
		{in: "10.0.0.3/24/", want: "10.0.0.3/24"},
		{in: "2001:db8::1", want: "2001:db8::1"},
		{in: "2001:db8::1/64/eth0", want: "2001:db8::1/64/eth0"},
		{in: "10.0.0.300", wrong: `"10.0.0.300" is not an IP address`},
		{in: "", wrong: "is not an IP address"},
		{in: "10.0.0.3/33", wrong: "from 1 to 32"},
		{in: "10.0.0.3/0", wrong: "from 1 to 32"},
		{in: "10.0.0.3/-1", wrong: "from 1 to 32"},
		{in: "10.0.0.3/255.0.255.0", wrong: "not a contiguous netmask"},
		{in: "10.0.0.3/24/eth0/x/y", wrong: "too many fields"},
		{in: "10.0.0.3/24/eth0/eth1", wrong: "expected an IPv4 address"},
		{in: "10.0.0.3/24/0eth/10.0.0.255", wrong: "starts with a digit"},
		{in: "10.0.0.3/24/10.0.0.2555", wrong: "expected an IPv4 address"},
		{in: "10.0.0.3/24/averylonginterface", wrong: "not a valid interface name"},
		{in: "10.0.0.3/24/eth0:averylonglabel", wrong: "longer than 15"},
		{in: "10.0.0.3/24/eth0:", wrong: "label"},
		{in: "2001:db8::1/64/eth0:1", wrong: "have no labels"},
		{in: "2001:db8::1/64/eth0/10.0.0.255", wrong: "for an IPv4 address"},
		{in: "fe80::1%eth0/64", wrong: "zone"},
		{in: "::ffff:10.0.0.1", wrong: "write the IPv4 address"},
		{in: "0.0.0.0", wrong: "cannot be an address of a node"},
		{in: "224.0.0.18", wrong: "cannot be an address of a node"},
		{in: "255.255.255.255", wrong: "cannot be an address of a node"},
	} {
		s, err := Parse(c.in)
		switch {
		case c.wrong == "" && err != nil:
			t.Errorf("%q: %v", c.in, err)
		case c.wrong == "" && s.String() != c.want:
			t.Errorf("%q: got %s, want %s", c.in, s, c.want)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%q: got %v, %v; want an error with %q", c.in, s, err, c.wrong)
		}
	}
}

func TestFromResource(t *testing.T) {
	params := func(kv ...string) map[string]string {
		m := map[string]string{}
		for i := 0; i < len(kv); i += 2 {
			m[kv[i]] = kv[i+1]
		}
		return m
	}
	for _, c := range []struct {
		r           config.Resource
		want, wrong string
	}{
		{r: config.Resource{Agent: "IPaddr", Args: []string{"10.0.0.3/24/eth0"}}, want: "10.0.0.3/24/eth0"},
		{r: config.Resource{Agent: "10.0.0.3/24"}, want: "10.0.0.3/24"},
		{r: config.Resource{Agent: "IPv6addr", Args: []string{"2001:db8", "1/64"}}, want: "2001:db8::1/64"}, // cut at its "::"
		{r: config.Resource{Agent: "2001:db8", Args: []string{"1/64"}}, want: "2001:db8::1/64"},
		{r: config.Resource{Agent: "2001:db8::1/64"}, want: "2001:db8::1/64"},
		{r: config.Resource{Agent: "IPaddr2", Params: params("ip", "10.0.0.3", "cidr_netmask", "24", "nic",
			"eth0", "iflabel", "web", "broadcast", "10.0.0.255")}, want: "10.0.0.3/24/eth0:web/10.0.0.255"},
		{r: config.Resource{Agent: "IPaddr2", Params: params("ip", "10.0.0.3", "cidr_netmask", "255.255.0.0")}, want: "10.0.0.3/16"},
		{r: config.Resource{Agent: "IPv6addr", Params: params("ipv6addr", "2001:db8::1", "cidr_netmask", "64", "nic", "eth0")}, want: "2001:db8::1/64/eth0"},
		{r: config.Resource{Agent: "IPaddr2"}, wrong: "no address given"},
		{r: config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3"}, Params: params("ip", "10.0.0.4")}, wrong: "given twice"},
		{r: config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3/24"}, Params: params("cidr_netmask", "24")}, wrong: "netmask is given twice"},
		{r: config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3//eth0"}, Params: params("nic", "eth1")}, wrong: "interface is given twice"},
		{r: config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3"}, Params: params("netmask", "24")}, wrong: `unknown parameter "netmask"`},
		{r: config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3"}, Params: params("label", "x")}, wrong: "needs an interface"},
	} {
		s, err := FromResource(c.r)
		switch {
		case c.wrong == "" && err != nil:
			t.Errorf("%+v: %v", c.r, err)
		case c.wrong == "" && s.String() != c.want:
			t.Errorf("%+v: got %s, want %s", c.r, s, c.want)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%+v: got %v, %v; want an error with %q", c.r, s, err, c.wrong)
		}
	}
}

// TestWrittenAndRead writes any valid address and reads the same one back.
func TestWrittenAndRead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Spec{Bits: -1}
		if rapid.Bool().Draw(t, "v4") {
			b := rapid.SliceOfN(rapid.Byte(), 4, 4).Draw(t, "addr")
			b[0] = b[0]%223 + 1
			s.Addr = netip.AddrFrom4([4]byte(b))
			if rapid.Bool().Draw(t, "broadcast") {
				s.Broadcast = netip.AddrFrom4([4]byte(rapid.SliceOfN(rapid.Byte(), 4, 4).Draw(t, "bcast")))
			}
		} else {
			b := rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "addr")
			b[0] = 0x20
			s.Addr = netip.AddrFrom16([16]byte(b))
		}
		if rapid.Bool().Draw(t, "mask") {
			s.Bits = rapid.IntRange(1, s.Addr.BitLen()).Draw(t, "bits")
		}
		if rapid.Bool().Draw(t, "nic") {
			s.Interface = rapid.StringMatching(`[a-z][a-z0-9.@_-]{0,7}`).Draw(t, "name")
			if s.Addr.Is4() && rapid.Bool().Draw(t, "labelled") {
				s.Label = rapid.StringMatching(`[a-z0-9:]{1,6}`).Draw(t, "label")
			}
		}
		got, err := Parse(s.String())
		if err != nil || got != s {
			t.Fatalf("%s: read back as %+v, %v", s, got, err)
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{
		"10.0.0.3/24/eth0:1/10.0.0.255", "2001:db8::1/64/eth0", "10.0.0.3/255.255.255.0", "10.0.0.3//", "////",
		"1.2.3.4/24/5.6.7.8", "::/0", "10.0.0.3/24/\x00",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(s.String()); err != nil || again != s {
			t.Errorf("%q is %+v, written %s, read back as %+v, %v", text, s, s, again, err)
		}
	})
}
