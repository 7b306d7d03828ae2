package standard

import (
	"strings"
	"testing"

	"haven/config/haventoml"
)

const withoutChecks = `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
[groups]
web = { line = "n1 10.0.0.100/24 Dummy" }
`

func TestPasswordGoesOnlyToAVerifiedHost(t *testing.T) {
	const (
		login  = `login = "monitor", password = "sesame"`
		named  = "[checks]\nmail = { " + login
		remote = named + `, address = "10.0.0.21"`
	)
	for _, c := range []struct {
		text     string
		verifies bool
		refusal  string
	}{
		{text: remote + `, type = "imaps" }`, verifies: true},
		{text: remote + `, type = "pgsql", ca = "/etc/haven/ca.pem" }`, verifies: true},
		{text: remote + `, type = "mysql", verify = false }`},
		{text: remote + `, type = "imap" }`, verifies: true, refusal: `use type = "imaps"`},
		{text: remote + `, type = "redis" }`, verifies: true, refusal: "has no TLS"},
		{text: remote + `, type = "redis", verify = false }`},
		{text: remote + `, type = "radius", secret = "shared" }`},
		{text: named + `, type = "imaps" }`},
		{text: named + `, type = "imap", address = "127.0.0.1" }`},
		{text: "[resources.Dummy]\ncheck = { " + login + `, type = "mysql", address = "10.0.0.100" }`},
		{text: "[resources.Dummy]\ncheck = { " + login + `, type = "mysql", address = "10.0.0.21" }`, verifies: true},
		{text: "[ipvs.sql]\nvirtual = \"10.0.0.100:3306\"\nservers = [\"10.0.0.21\"]\ncheck = { " + login + `, type = "mysql" }`, verifies: true},
	} {
		r, err := Source{File: "haven.toml", RunDir: t.TempDir(), Text: withoutChecks + c.text}.Read()
		if r == nil || (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Fatalf("%s: %v", c.text, err)
		}
		if got := r.Loaded.Cluster.AllChecks()[0].Verify; got != c.verifies {
			t.Errorf("%s: verify is %t", c.text, got)
		}
	}
}

func TestRunningCheckKeepsItsLogin(t *testing.T) {
	for _, kind := range []string{"imaps", "imap"} {
		text := withoutChecks + "[checks]\nmail = { login = \"monitor\", password = \"sesame\", address = \"10.0.0.21\", type = \"" + kind + "\" }\n"
		stored, err := haventoml.Parse("haven.toml", []byte(text)) // as version 0.5.0 has stored it
		if err != nil {
			t.Fatal(err)
		}
		r, err := Source{File: "haven.toml", RunDir: t.TempDir(), Text: text, Active: &stored.Cluster}.Read()
		if err != nil || r.Loaded.Cluster.Checks[0].Verify || !strings.Contains(r.Warnings.Error(), "has not proved its identity") {
			t.Errorf("%s: %+v, error %v", kind, r, err)
		}
	}
}
