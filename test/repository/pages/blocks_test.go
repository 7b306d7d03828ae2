package pages

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/config/haventoml"
)

// Every block of TOML is a configuration without mistakes or warnings. It may omit the cluster's name, the nodes and the groups.
func TestConfigurationsAreRight(t *testing.T) {
	for _, page := range All(t, root) {
		for _, block := range page.Blocks {
			if block.Language != "toml" {
				continue
			}
			if loaded, err := haventoml.Parse("haven.toml", []byte(whole(block.Text))); err != nil {
				t.Errorf("%s:%d:\n%v", page.Path, block.Line, err)
			} else if len(loaded.Warnings) > 0 {
				t.Errorf("%s:%d:\n%v", page.Path, block.Line, loaded.Warnings)
			}
		}
	}
}

// whole adds to a part of a configuration what every file needs, and a group for the resources that it defines.
func whole(part string) string {
	has := func(key string) bool { return regexp.MustCompile(`(?m)^\[*` + key + `\b`).MatchString(part) }
	if !has("cluster") {
		part = "cluster = \"office\"\n" + part
	}
	if !has("nodes") {
		part += "[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n"
	}
	if !has("groups") {
		line := "n1 10.0.0.200"
		for _, m := range regexp.MustCompile(`(?m)^\[(?:resources|(ipvs))\.([\w-]+)\]`).FindAllStringSubmatch(part, -1) {
			line += " " + strings.TrimPrefix(m[1]+"::"+m[2], "::")
		}
		part += "[groups]\nlast = \"" + line + "\"\n"
	}
	return part
}

// A page that tells a user what to type names the tests that type it.
func TestATestRunsEachCommand(t *testing.T) {
	for _, page := range All(t, root) {
		tests := page.tests(t)
		isGuide := strings.HasPrefix(page.Path, "docs/start/") || strings.HasPrefix(page.Path, "docs/how-to/")
		if !isGuide && tests == "" {
			continue
		}
		admitted := slices.ContainsFunc(page.Prose, func(l Line) bool { return strings.Contains(l.Text, "Not tested") })
		for _, block := range page.Blocks {
			commands, err := block.Commands()
			if err != nil {
				t.Errorf("%s:%d: %v", page.Path, block.Line, err)
			}
			if block.Untested && !admitted {
				t.Errorf(`%s:%d: the block is untested, and the page does not say "Not tested: …"`, page.Path, block.Line)
			}
			for _, command := range commands {
				if !block.Untested && !command.pattern().MatchString(tests) {
					t.Errorf(`%s:%d: no test after "Tested by" runs %s`, page.Path, command.Line, strings.Join(command.Words, " "))
				}
			}
		}
	}
}

// tests returns the text, without comments, of the files that the page links to from "Tested by" on.
func (p Page) tests(t *testing.T) string {
	from := slices.IndexFunc(p.Prose, func(l Line) bool { return strings.HasPrefix(l.Text, "Tested by") })
	if from < 0 {
		return ""
	}
	var all strings.Builder
	for _, line := range p.Prose[from:] {
		for _, target := range p.targets(line) {
			if strings.Contains(target, ".md") {
				continue
			}
			text, err := os.ReadFile(filepath.Join(root, target))
			if err != nil {
				t.Errorf("%s:%d: %v", p.Path, line.Number, err)
			}
			all.Write(text)
		}
	}
	return likeAPage(regexp.MustCompile(`(?m)^\s*(#|//).*$`).ReplaceAllString(all.String(), ""))
}

// likeAPage removes what a test has to write differently: the labs' network, and that nobody answers apt.
func likeAPage(text string) string {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "\\\n", " ")), " ") + " "
	return strings.NewReplacer("10.77.1.", "10.0.0.", "apt-get ", "apt ", " -y ", " ", " -q ", " ", " -qy ", " ").Replace(text)
}

// pattern matches the command in a test. A word in capitals, such as TOKEN, stands for any word.
func (c Command) pattern() *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.TrimSpace(likeAPage(strings.Join(c.Words, " "))))
	return regexp.MustCompile(regexp.MustCompile(`\b[A-Z][A-Z_]+\b`).ReplaceAllLiteralString(quoted, `\S+`) + `[^\w.-]`)
}
