package fencing

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/resources"
	"haven/test/support/machine"
)

// Every example of fence devices in the manual must be valid and match its agents' metadata.
// Missing password files are ignored.
func TestDocsConfigurationsAreRight(t *testing.T) {
	var blocks [][]string
	for _, page := range []string{"how-to/fencing.md", "how-to/networks.md", "reference/configuration.md"} {
		text, err := os.ReadFile("../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		blocks = append(blocks, regexp.MustCompile("(?ms)^```toml\n(\\[fencing\\..*?)^```$").FindAllStringSubmatch(string(text), -1)...)
	}
	if len(blocks) < 4 {
		t.Fatalf("%d TOML blocks found", len(blocks))
	}
	_, missing := os.Stat("/usr/sbin/fence_dummy")
	for _, b := range blocks {
		whole := "cluster = \"office\"\n" + b[1] + `
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[groups]
web = { line = "n1 10.0.0.100/24", requires = "fencing" }
`
		l, err := haventoml.Parse("fencing.md", []byte(whole))
		if err != nil {
			t.Errorf("%s\n%v", b[1], err)
			continue
		}
		for _, w := range l.Warnings {
			t.Errorf("%s\n%v", b[1], w)
		}
		if missing != nil {
			continue
		}
		p := &Programs{Runner: resources.Programs{}, Dirs: []string{"/usr/sbin"}}
		mistakes, warnings := p.Check(t.Context(), &l.Cluster, l.At)
		for _, problem := range append(mistakes, warnings...) {
			if !strings.Contains(problem.Headline, "_file: open /etc/haven/") {
				t.Errorf("%s\n%v", b[1], problem)
			}
		}
	}
	if missing != nil {
		machine.Need(t, "/usr/sbin/fence_dummy")
	}
}
