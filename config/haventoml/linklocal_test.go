package haventoml_test

import (
	"testing"

	"haven/config/haventoml"
)

// TestLinkLocal: an IPv6 link-local address is used twice only on the same interface.
func TestLinkLocal(t *testing.T) {
	const head = "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n[groups]\n"
	const table = "\n[resources.gw]\nagent = \"IPv6addr\"\nparams = { ip = \"fe80::1\", nic = \"lan\" }"
	for groups, valid := range map[string]bool{
		`a = "n1 fe80::1/64/lan fe80::1/64/dmz"`:                         true,
		"a = \"n1 fe80::1/64/lan\"\nb = \"n1 IPv6addr::fe80::1/64/dmz\"": true,
		"a = \"n1 fe80::1/64/lan\"\nb = \"n1 fe80::1/128/lan\"":          false,
		`a = "n1 fe80::1/64/lan fe80::1/64"`:                             false,
		`a = "n1 fd00::1/64/lan fd00::1/64/dmz"`:                         false,
		`a = "n1 gw fe80::1/64/dmz"` + table:                             true,
		`a = "n1 gw fe80::1/64/lan"` + table:                             false,
	} {
		if _, err := haventoml.Parse("haven.toml", []byte(head+groups+"\n")); err == nil != valid {
			t.Errorf("%s: %v", groups, err)
		}
	}
}
