package ldirectord

import (
	"strings"
	"testing"

	"haven/agents/standard"
	"haven/config/haventoml"
	"haven/config/ldirectord"
)

func TestNoPasswordGoesToAnUnverifiedServer(t *testing.T) {
	for directives, keepsLogin := range map[string]bool{
		"service=imaps": true,
		"service=mysql\n    request=\"SELECT 1\"": true,
		"service=imap": false,
		"service=ftp\n    request=\"alive\"\n    receive=\"well\"":                false,
		"service=ldap\n    request=\"o=x\"\n    receive=\"o=x\"\n    checktype=2": false,
	} {
		text := "virtual=10.0.0.100:1000\n    real=10.0.0.21:1000 gate\n    login=\"monitor\"\n    passwd=\"hush\"\n    " + directives + "\n"
		f, err := ldirectord.Parse("ldirectord.cf", []byte(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		c := Convert(f)
		r, err := standard.Source{File: "haven.toml", Text: haventoml.Format(&c.Cluster), RunDir: t.TempDir()}.Read()
		if err != nil {
			t.Fatalf("%s: %v", directives, err)
		}
		check := r.Loaded.Cluster.Directors[0].Check
		if (check.Password != "") != keepsLogin || check.Verify != keepsLogin {
			t.Errorf("%s: the check is %+v", directives, check)
		}
		if !strings.Contains(strings.Join(c.Unsupported, "\n"), "verify = false") {
			t.Errorf("%s: the converter says %q", directives, c.Unsupported)
		}
	}
}
