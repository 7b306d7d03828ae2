package keepalived

import (
	"slices"
	"strings"
	"testing"

	"haven/convert/changeover"
)

func TestOnlyTheUserGivesUpTheFilter(t *testing.T) {
	const (
		refused, tested, absent = "refused", "tested by the plan", "absent"
		ipv6Address             = "virtual_ipaddress {\n2001:db8::1/64\n}\n"
	)
	for _, c := range []struct {
		global, instance string
		priority         int
		want             string
	}{
		{"", oneAddress, 100, absent},
		{"", "no_accept\n" + oneAddress, 100, refused},
		{"", "no_accept\n" + ipv6Address, 100, refused},
		{"vrrp_iptables", "no_accept\n" + oneAddress, 100, refused},
		{"nftables own", "accept\nno_accept\n" + oneAddress, 100, refused},
		{"", "no_accept\naccept\n" + oneAddress, 100, absent},
		{"", "no_accept\n" + oneAddress, addressOwner, absent},
		{"vrrp_strict", "no_accept\n" + oneAddress, 100, refused},
		{"vrrp_strict", oneAddress, 100, tested},
		{"vrrp_strict", ipv6Address, 100, tested},
		{"vrrp_strict", oneAddress, addressOwner, absent},
		{"vrrp_strict", "strict_mode off\n" + oneAddress, 100, absent},
		{"", "strict_mode\n" + oneAddress, 100, tested},
		{"vrrp_strict", "accept\n" + oneAddress, 100, tested},
		{"vrrp_strict", "accept\n" + ipv6Address, 100, absent},
		{"vrrp_strict", "accept\nversion 3\n" + oneAddress, 100, absent},
		{"vrrp_strict\nvrrp_version 3", "accept\n" + oneAddress, 100, absent},
	} {
		converted := convert(t, "global_defs {\n"+c.global+"\n}\n"+vrrp("web", 1, c.priority, c.instance))
		planHas := func(text string) bool {
			return slices.ContainsFunc(converted.Plan.Steps, func(s changeover.Step) bool {
				return strings.Contains(strings.Join(s.Commands, "\n"), text)
			})
		}
		got := absent
		switch {
		case len(converted.Errors) > 0:
			got = refused
		case planHas("are dropped"):
			got = tested
		}
		if got != c.want || planHas("nft") {
			t.Errorf("%+v: the filter is %s: %v", c, got, converted.Plan.Steps)
		}
	}
}

// The owner of the addresses has no filter, but its backup has one.
func TestFilterOfTheBackupAloneIsRefused(t *testing.T) {
	c := convert(t, vrrp("web", 1, addressOwner, "no_accept\n"+oneAddress), vrrp("web", 1, 90, "no_accept\n"+oneAddress))
	if len(c.Errors) != 1 || !strings.HasSuffix(c.Errors[0].File, "n2.conf") {
		t.Errorf("the errors are %v", c.Errors)
	}
}
