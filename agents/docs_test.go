package agents_test

import (
	"os"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// TestDocumentation checks docs/reference/agents.md against the agents: its resource words are
// accepted, and it lists every parameter with its default.
func TestDocumentation(t *testing.T) {
	b, err := os.ReadFile("../docs/reference/agents.md")
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	reg := newNode(t).registry(false)

	var words []string
	for _, rest := range strings.Split(text, "```words\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		words = append(words, strings.Fields(block)...)
	}
	if len(words) < 20 {
		t.Fatalf("only %d examples of words", len(words))
	}
	for _, word := range words {
		r, _ := config.ParseWord(word)
		name := r.Agent
		for _, p := range agents.Complete(cluster(r), reg) {
			if p.Level == problem.Warn && (p.Code == agents.MissingPrerequisite || name == "drbddisk" || name == "ldirectord" || name == "ipvs") {
				continue // the reader supplies the program, the kernel, drbd.conf and ldirectord.cf
			}
			if p.Level == problem.Warn && name == "realserver" && strings.Contains(p.Headline, "is not a virtual IP of the group") {
				continue // the word stands alone here
			}
			t.Errorf("%s: %v", word, p)
		}
	}
	for _, name := range reg.Names() {
		info, err := reg.Info(name)
		if err != nil {
			t.Fatal(err)
		}
		section := text
		if _, after, ok := strings.Cut(text, "\nForm: `"+info.Metadata.Usage+"`"); ok && info.Metadata.Usage != "" {
			section, _, _ = strings.Cut(after, "\n## ")
		}
		for _, p := range info.Metadata.Params {
			_, row, ok := strings.Cut(section, "\n| `"+p.Name+"` | ")
			row, _, _ = strings.Cut(row, "\n")
			if !ok {
				t.Errorf("%s: parameter %s is not documented", name, p.Name)
			} else if d := strings.Replace(p.Default, "RUNDIR", "/run/haven", 1); d != "" && !strings.HasPrefix(strings.ReplaceAll(row, "`", ""), d+" |") {
				t.Errorf("%s: parameter %s: documented as %q, default is %q", name, p.Name, row, d)
			}
		}
		if m := info.Metadata; m.Usage != "" && !strings.Contains(text, "\nForm: `"+m.Usage+"`") {
			t.Errorf("%s: usage %q is not documented", name, m.Usage)
		}
	}
}
