package haventoml

import (
	"strings"
	"testing"

	"haven/config"
)

func TestWithdrawals(t *testing.T) {
	nothing := func(*config.Resource, *config.Group, *config.Cluster) []string { return nil }
	const before = `cluster = "c"
[nodes]
n1 = ["10.0.0.11"]
[groups]
web = "n1 10.0.0.100/24 10.0.0.101/24 ipvs::shop"
[ipvs.shop]
virtual = ["10.0.0.100:80", "10.0.0.100:443"]
servers = ["10.0.0.21", "10.0.0.22"]
`
	old, err := Parse("", []byte(before))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ old, new, want string }{
		{"web =", "www =", ""},
		{"101/24", "101/23 10.0.0.102/24", ""},
		{"101/24", "110/24", "the virtual IP 10.0.0.101"},
		{`, "10.0.0.100:443"`, "", "the virtual service tcp 10.0.0.100:443"},
		{`"10.0.0.22"`, `"10.0.0.23"`, "the real server 10.0.0.22 of tcp 10.0.0.100:80; the real server 10.0.0.22 of tcp 10.0.0.100:443"},
		{`"10.0.0.22"`, `"10.0.0.22", "10.0.0.23"`, ""},
	} {
		next, err := Parse("", []byte(strings.Replace(before, test.old, test.new, 1)))
		if err != nil {
			t.Fatal(err)
		}
		got := config.Withdrawals(&old.Cluster, &next.Cluster, func(string) bool { return true }, nothing)
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%s to %s: got %q, want %q", test.old, test.new, got, test.want)
		}
		if got := config.Withdrawals(&old.Cluster, &next.Cluster, func(string) bool { return false }, nothing); got != nil {
			t.Errorf("%s to %s: a stopped group loses %q", test.old, test.new, got)
		}
	}
}
