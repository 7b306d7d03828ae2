package config

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

// This package's tests link no agent, so they show that a word means the same in every program.
func TestArgumentsOfAWord(t *testing.T) {
	for word, want := range map[string][]string{
		"route::default::fe80::1::dev=wan":     {"default", "fe80::1", "dev=wan"},
		"IPsrcaddr::2001:db8::5":               {"2001:db8::5"},
		"ocf:heartbeat:IPsrcaddr::2001:db8::5": {"2001:db8::5"},
		"IPv6addr::2001:db8::5/64":             {"2001:db8::5/64"},
		"other::2001:db8::5":                   {"2001:db8", "5"},
	} {
		if r, _ := ParseWord(word); !slices.Equal(r.Args, want) {
			t.Errorf("%s has the arguments %q, want %q", word, r.Args, want)
		}
	}
}

func TestDescribe(t *testing.T) {
	for word, want := range map[string]Description{
		"answer::61000":                   {Ports: []int{61000}},
		"answer::0":                       {},
		"primary::mariadb":                {Database: true, Unit: "mariadb"},
		"Dummy":                           {Inert: true},
		"ocf:heartbeat:Dummy":             {},
		"exec::sleep::9":                  {Command: "sleep 9"},
		"Filesystem::/dev/a::/srv/":       {MountPoint: "/srv"},
		"ocf:x:Filesystem::directory=/v/": {MountPoint: "/v"},
		"nfs":                             {Files: []string{"/etc/nfs.conf", "/etc/nfs.conf.d"}},
		"realserver::2001:db8::5":         {Loopback: []netip.Addr{netip.MustParseAddr("2001:db8::5")}},
		"LVSSyncDaemonSwap::master":       {SyncsConnections: true},
	} {
		if r, _ := ParseWord(word); !reflect.DeepEqual(r.Describe(), want) {
			t.Errorf("%s: got %+v, want %+v", word, r.Describe(), want)
		}
	}
}
