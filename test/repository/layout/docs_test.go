package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestNamedCode: the files, functions and types that the pages for contributors name exist.
func TestNamedCode(t *testing.T) {
	pages, err := filepath.Glob(root + "/docs/internals/*.md")
	if err != nil {
		t.Fatal(err)
	}
	reference := regexp.MustCompile("`([^`:…\\s]+\\.go)(?::([^`]+))?`")
	for _, page := range append(pages, root+"/CONTRIBUTING.md", root+"/ARCHITECTURE.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range reference.FindAllStringSubmatch(string(text), -1) {
			if err := checkDeclared(m[1], m[2]); err != nil {
				t.Errorf("%s: %v", filepath.Base(page), err)
			}
		}
	}
}

// checkDeclared fails unless the file exists, and declares the function or type, if one is named. The path may leave out
// cluster/ or cluster/internal/.
func checkDeclared(file, name string) error {
	path := filepath.Join(root, file)
	for _, dir := range []string{"cluster", "cluster/internal"} {
		if _, err := os.Stat(path); err != nil {
			path = filepath.Join(root, dir, file)
		}
	}
	source, err := os.ReadFile(path)
	if err != nil || name == "" {
		return err
	}
	declaration := regexp.MustCompile(`(?m)^(func (\([^)]*\) )?|type )` + regexp.QuoteMeta(name) + `\b`)
	if !declaration.Match(source) {
		return fmt.Errorf("there is no %s in %s", name, file)
	}
	return nil
}
