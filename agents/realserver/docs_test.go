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

// TestDocsExampleIsRight: the example of docs/how-to/ipvs.md can be used as it is, and
// with lvs_support in its place, and no problem is reported.
func TestDocsExampleIsRight(t *testing.T) {
	b, err := os.ReadFile("../../docs/how-to/ipvs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(b), "## Prepare a real server\n")
	_, example, found := strings.Cut(section, "```toml\n")
	if !found {
		t.Fatal("the page has no example for a real server")
	}
	example, _, _ = strings.Cut(example, "```")
	first := `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
` + example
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
