package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestNamedCode: the files and functions named in the developer docs exist. If a table row
// starts with a function, the row's other identifiers must appear in that function.
func TestNamedCode(t *testing.T) {
	least := map[string]int{
		"ARCHITECTURE.md": 15, "extending.md": 15, "walkthrough.md": 60,
		"log.md": 20, "one-owner.md": 20, "quorum.md": 20, "groups.md": 20, "changes.md": 20, "daemon.md": 20, "databases.md": 5,
	}
	pages, err := filepath.Glob(root + "/docs/internals/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(pages, root+"/CONTRIBUTING.md", root+"/ARCHITECTURE.md") {
		page := filepath.Base(path)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		named := 0
		for line := range strings.Lines(string(text)) {
			about, of := "", ""
			for i, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(line, -1) {
				file, name, _ := strings.Cut(m[1], ":")
				switch {
				case strings.HasSuffix(file, ".go") && !strings.Contains(file, "…"):
					named++
					code, err := declared(file, name)
					if err != nil {
						t.Errorf("%s: %v", page, err)
					}
					if i == 0 && strings.HasPrefix(line, "| `"+m[1]+"` |") {
						about, of = code, m[1]
					}
				case about != "" && !regexp.MustCompile(`\b`+regexp.QuoteMeta(m[1])+`\b`).MatchString(about):
					t.Errorf("%s: there is no %s in %s", page, m[1], of)
				}
			}
		}
		if named < least[page] {
			t.Errorf("%s names code in only %d places", page, named)
		}
		delete(least, page)
	}
	for page := range least {
		t.Errorf("there is no page %s", page)
	}
}

// declared returns the source of the named function or type, or the whole file if name is
// empty. The path may leave out cluster/ or cluster/internal/.
func declared(file, name string) (string, error) {
	path := filepath.Join(root, file)
	for _, dir := range []string{"cluster", "cluster/internal"} {
		if _, err := os.Stat(path); err != nil {
			path = filepath.Join(root, dir, file)
		}
	}
	source, err := os.ReadFile(path)
	if err != nil || name == "" {
		return string(source), err
	}
	// A declaration is a single line, or ends at the first closing brace in column one.
	found := regexp.MustCompile(`(?m)^(?:func (?:\([^)]*\) )?|type )`+name+`\b(?:.*\}$|[\s\S]*?^\})`).FindAllString(string(source), -1)
	if found == nil {
		return "", fmt.Errorf("there is no %s in %s", name, file)
	}
	return strings.Join(found, "\n"), nil
}
