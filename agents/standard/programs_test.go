package standard

import (
	"fmt"
	"strings"
	"testing"
)

// A check that cannot run fails on every node. Verify says so before a group depends on it.
func TestCheckThatCannotRun(t *testing.T) {
	const file = "cluster = \"c\"\n[nodes]\nn1 = [\"192.0.2.1\"]\n[groups]\nweb = { line = \"n1 Dummy\", needs = [\"up\"] }\n[checks.up]\ntype = \"exec\"\n"
	for keys, want := range map[string]string{
		`command = ["/bin/sh"]`:                          "",
		`command = ["/no/such/check"]`:                   `check "up" will fail: /no/such/check was not found on this node`,
		"command = [\"/bin/sh\"]\nuser = \"nosuchuser\"": `check "up" will fail: there is no user nosuchuser`,
	} {
		r, err := Source{File: "haven.toml", Text: file + keys}.Read()
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.Warnings); !strings.Contains(got, want) || want == "" && strings.Contains(got, "will fail") {
			t.Errorf("%s: %s", keys, got)
		}
	}
}
