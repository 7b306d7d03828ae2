package keepalived

import (
	"fmt"
	"testing"
)

// The nodes' addresses come from the files, where these leave no doubt.
func TestNodeAddresses(t *testing.T) {
	source := func(a string) string { return "unicast_src_ip " + a + "\n" }
	peers := func(a string) string { return "unicast_peer {\n" + a + "\n}\n" }
	for _, test := range []struct {
		lines []string
		want  string
	}{
		{[]string{"", ""}, "[][]"},
		{[]string{source("10.0.0.11"), source("10.0.0.12")}, "[10.0.0.11][10.0.0.12]"},
		{[]string{source("10.0.0.11"), source("10.0.0.11")}, "[][]"},
		{[]string{peers("10.0.0.12"), peers("10.0.0.11")}, "[10.0.0.11][10.0.0.12]"},
		{[]string{source("fd00::11") + peers("fd00::11\nfd00::12"), peers("fd00::11\nfd00::12")}, "[fd00::11][fd00::12]"},
		{[]string{source("fe80::11"), source("fe80::12")}, "[][]"},
		{[]string{peers("10.0.0.12\n10.0.0.13"), peers("10.0.0.11\n10.0.0.13"), peers("10.0.0.11\n10.0.0.12")}, "[10.0.0.11][10.0.0.12][10.0.0.13]"},
	} {
		var texts []string
		for _, lines := range test.lines {
			texts = append(texts, "vrrp_instance web {\n"+lines+"virtual_ipaddress {\n10.0.0.100\n}\n}\n")
		}
		got := ""
		for _, n := range convert(t, texts...).Cluster.Nodes {
			got += fmt.Sprint(n.Addresses)
		}
		if got != test.want {
			t.Errorf("%q: %s, want %s", test.lines, got, test.want)
		}
	}
}
