package realserver_test

import (
	"os"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
)

// TestDocumentation: the example of docs/how-to/realserver.md can be used as it is, and
// with lvs_support in its place, and no problem is reported.
func TestDocumentation(t *testing.T) {
	b, err := os.ReadFile("../../docs/how-to/realserver.md")
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(string(b), "```toml\n")
	if len(parts) != 2 {
		t.Fatalf("%d examples", len(parts)-1)
	}
	first, _, _ := strings.Cut(parts[1], "```")
	const second = `[resources.vip]
agent = "IPaddr2"
params = { ip = "10.0.0.100", cidr_netmask = "24", lvs_support = "true" }
`
	for _, text := range []string{first, strings.Replace(first, "realserver::10.0.0.100 10.0.0.100/24", "vip", 1) + second} {
		l, err := haventoml.Parse("haven.toml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range agents.Complete(&l.Cluster, standard.New(standard.Options{Dir: t.TempDir()})) {
			if strings.Contains(p.Headline, "IPVS") || strings.Contains(p.Headline, "ip_vs") {
				continue // the local kernel's features do not matter for the page
			}
			t.Errorf("%s: %v", text, p)
		}
		if !l.Cluster.Groups[0].AddressesOnly() {
			_, _ = consistency.DefaultRequires(&l.Cluster, config.Nowhere)
			if !l.Cluster.Groups[0].AddressesOnly() {
				t.Errorf("it is no group of addresses:\n%s", text)
			}
		}
	}
}
