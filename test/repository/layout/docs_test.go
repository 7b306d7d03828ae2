package layout

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestNamedCode: the files, functions and types that the pages for contributors name exist.
func TestNamedCode(t *testing.T) {
	pages, err := filepath.Glob(root + "/docs/internals/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("there is no page in docs/internals: %v", err)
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

// The gate finds the tests of pages by their names.
func TestPagesAreReadByTestDocs(t *testing.T) {
	const needsALab = "test/lab/pairs" // it compares a page with what a real keepalived does
	readsAPage := regexp.MustCompile(`"(\.\./)+[\w/-]+\.md"|ReadFile\("[\w/-]+\.md"|"haven/test/repository/pages"`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") || within(name, "test/repository") || within(name, needsALab) {
			return err
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if readsAPage.Match(text) && !strings.Contains(string(text), "\nfunc TestDocs") {
			t.Errorf("%s reads a page: begin the name of that test with TestDocs, so that the gate runs it", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
