package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestRoute(t *testing.T) {
	for _, c := range []struct {
		word, want string // want: to, via, interface, source, table, metric; or a part of the error
		expires    bool
	}{
		{"route::default::203.0.113.1", "0.0.0.0/0 203.0.113.1  203.0.113.2 0 0", true},
		{"route::10.9.0.1::10.0.0.254::metric=5", "10.9.0.1/32 10.0.0.254  10.0.0.1 0 5", true},
		{"route::10.9.0.0/16::wan", "10.9.0.0/16 - wan 203.0.113.2 0 0", true},
		{"route::10.9.0.0/16::192.0.2.1", "10.9.0.0/16 192.0.2.1  - 0 0", false},
		{"route::10.9.0.0/16::192.0.2.1::src=10.0.0.1", "10.9.0.0/16 192.0.2.1  10.0.0.1 0 0", true},
		{"route::10.9.0.0/16::10.0.0.254::src=none", "10.9.0.0/16 10.0.0.254  - 0 0", false},
		{"route::default::10.0.0.254::table=7::src=10.0.0.1", "0.0.0.0/0 10.0.0.254  10.0.0.1 7 0", false},
		{"route::default::fe80::1::dev=wan", "::/0 fe80::1 wan - 0 0", true},
		{"route::::/0::2001:db8::::src=2001:db8::5::table=7", "::/0 2001:db8::  2001:db8::5 7 0", true},
		{"route::2001:db8:9::/48::dev=wg0", "2001:db8:9::/48 - wg0 - 0 0", true},
		{"IPsrcaddr::10.0.0.1", "0.0.0.0/0 -  10.0.0.1 0 0", true},
		{"IPsrcaddr::2001:db8::5", "::/0 -  2001:db8::5 0 0", true},
		{"ocf:heartbeat:IPsrcaddr::ipaddress=10.0.0.7::cidr_netmask=24", "0.0.0.0/0 -  10.0.0.7 0 0", false},
		{"route", "takes a destination", false},
		{"route::10.9.0.1/16::10.0.0.254", "host bits", false},
		{"route::default::10.0.0.300", "not the address of a gateway", false},
		{"route::default::fe80::1", "needs its interface", false},
		{"route::default::10.0.0.254::tabel=7", `no parameter "tabel"`, false},
		{"route::default::10.0.0.254::table=x", "expected a number", false},
	} {
		g, mistakes := NewGroup("gw", "n1 10.0.0.1/24 203.0.113.2/29/wan "+c.word, 1, []Node{{Name: "n1"}}, nil)
		if len(mistakes) > 0 {
			t.Fatal(mistakes)
		}
		x, err := ParseRoute(g.Resources[2], g.Resources[:2])
		got := strings.ReplaceAll(fmt.Sprintf("%s %s %s %s %d %d", x.To, x.Via, x.Interface, x.Source, x.Table, x.Metric), "invalid IP", "-")
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %s, %v; want %s", c.word, got, err, c.want)
		}
		g.Resources[0].Address, g.Resources[1].Address = true, true
		cluster := Cluster{Groups: []Group{g}}
		if cluster.Relate(); cluster.Groups[0].AddressesOnly() != c.expires {
			t.Errorf("%s: AddressesOnly is %v", c.word, !c.expires)
		}
	}
}

// A running route must restart if another address becomes its source, and only then.
func TestImpliedSource(t *testing.T) {
	for addresses, want := range map[string]string{
		"10.0.0.1/24":             "10.0.0.1",
		"10.0.0.1/24 10.0.0.2/24": "10.0.0.1",
		"10.0.0.2/24 10.0.0.1/24": "10.0.0.2",
		"192.0.2.1/24":            "",
	} {
		g, _ := NewGroup("gw", "n1 "+addresses+" route::10.9.0.0/16::10.0.0.254", 1, []Node{{Name: "n1"}}, nil)
		cluster := Cluster{Groups: []Group{g}}
		cluster.Relate()
		if got := g.Resources[len(g.Resources)-1].Implied; got != want {
			t.Errorf("after %s: got %q, want %q", addresses, got, want)
		}
	}
}
