package keepalived

import (
	"strings"
	"testing"
)

func TestRouteWord(t *testing.T) {
	for line, want := range map[string]string{
		"203.0.113.0/29 dev eth1 scope link table 7":   "route::203.0.113.0/29::eth1::src=none::table=7",
		"10.9.0.0/16 via 10.0.0.1 metric 0 table main": "route::10.9.0.0/16::10.0.0.1::src=none",
		"default6 via 2001:db8::1":                     "route::::/0::2001:db8::1",
		"inet6 default dev eth1":                       "route::::/0::eth1",
		"10.9.0.0/16 via 10.0.0.1 mtu 1400":            "",
	} {
		if got := routeWord(strings.Fields(line)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
