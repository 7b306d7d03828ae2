package haventoml_test

import (
	"net/netip"
	"strings"
	"testing"

	"haven/checks"
	"haven/config"
	"haven/config/haventoml"
)

// TestChecksHaveProbes: checks.Prepare accepts every combination of check type and key that
// Parse accepts. Otherwise a valid file would fail only at run time.
func TestChecksHaveProbes(t *testing.T) {
	needs := map[config.CheckType]string{
		config.CheckRadius: `, login = "x", password = "x", secret = "x"`,
		config.CheckExec:   `, command = ["/bin/true"]`,
	}
	keys := []string{"", `, interval = "1s"`, `, retry = 1`, `, connects = 2`, `, address = "10.0.0.9"`,
		`, port = 8080`, `, source = "10.0.0.11"`, `, path = "/x?y=%20"`, `, host = "www.example.com"`,
		`, method = "HEAD"`, `, method = "OPTIONS"`, `, status = [200, "300-399"]`, `, digest = "md5:0123456789abcdef0123456789abcdef"`,
		`, redirects = true`, `, proxy = "10.0.0.8:3128"`, `, proxy = "[2001:db8::1]:3128"`,
		`, verify = true`, `, server_name = "x"`, `, send = "x"`, `, send = "tcp"`, `, expect = "x"`,
		`, match = "^x$"`, `, send = "cn=x", expect = "x"`, `, send = "x", login = "x"`,
		`, login = "x"`, `, password = "x"`, `, login = "x", password = "x"`, `, login = "x", password_file = "/etc/p"`, `, database = "x"`,
		`, secret = "y"`, `, record = "SOA"`, `, record = "ANY"`, `, record = "NAPTR"`, `, login = "x", behind = "30s"`,
		`, convention = "keepalived"`, `, user = "nobody"`}
	allowed := 0
	for _, kind := range config.CheckTypes {
		for _, key := range keys {
			check := `{ type = "` + string(kind) + `"` + needs[kind] + key + " }"
			l, err := haventoml.Parse("haven.toml",
				[]byte("cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n[ipvs.w]\nvirtual = \"10.0.0.100:80\"\nservers = [\"10.0.0.21\"]\ncheck = "+check+"\n"))
			if err != nil {
				if key == "" {
					t.Errorf("%s: %v", check, err)
				}
				continue
			}
			allowed++
			target := checks.Target{Server: netip.MustParseAddrPort("10.0.0.21:80"), Check: l.Cluster.Directors[0].Check}
			if _, err := checks.Prepare(target, checks.Options{}); err != nil && !strings.Contains(err.Error(), "this check has no runner for programs") {
				t.Errorf("%s parses, but Prepare rejects it: %v", check, err)
			}
		}
	}
	if allowed < 150 {
		t.Errorf("%d of %d combinations are allowed", allowed, len(config.CheckTypes)*len(keys))
	}
}
