package agents_test

import (
	"os"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
	"haven/test/support/golden"
)

const reference = "../docs/reference/agents.md"

func TestDocsWordsAreAccepted(t *testing.T) {
	b, err := os.ReadFile(reference)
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
}

// The tables of parameters in the reference are generated from the agents' metadata.
func TestDocsListEveryParameter(t *testing.T) {
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	reg := newNode(t).registry(false)
	tables := map[string]string{}
	for _, name := range reg.Names() {
		info, err := reg.Info(name)
		if err != nil {
			t.Fatal(err)
		}
		m := info.Metadata
		if form := "Form: `" + m.Usage + "`"; !strings.Contains(string(text), "\n"+form) {
			t.Errorf("%s needs a section about %s, with a paragraph that begins with: %s", reference, m.Name, form)
		}
		if len(m.Params) > 0 {
			tables[m.Name] = parameterTable(m)
		}
	}
	golden.Tables(t, reference, "./agents", tables)
}

func parameterTable(m agents.Metadata) string {
	table := "| parameter | default | meaning |\n|---|---|---|\n"
	for _, p := range m.Params {
		value := strings.Replace(p.Default, "RUNDIR", "/run/haven", 1)
		if p.Required {
			value = "required"
		} else if value != "" && !strings.Contains(value, " ") {
			value = "`" + value + "`"
		}
		table += golden.Row("`"+p.Name+"`", value, p.Doc)
	}
	return table
}
