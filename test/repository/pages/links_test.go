package pages

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// root is the top of the repository.
const root = "../../.."

var (
	link    = regexp.MustCompile(`\]\(([^):]*)\)|<img src="([^":]*)"`)
	heading = regexp.MustCompile(`^#+ (.*)$`)
	noSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// targets returns what a line of the page links to within the repository: paths from its top, some with "#heading".
func (p Page) targets(line Line) []string {
	var all []string
	for _, m := range link.FindAllStringSubmatch(line.Text, -1) {
		if target := m[1] + m[2]; strings.HasPrefix(target, "#") {
			all = append(all, p.Path+target)
		} else {
			all = append(all, path.Join(path.Dir(p.Path), target))
		}
	}
	return all
}

// existing returns a function that reports whether a target, as targets gives them, exists.
func existing(t *testing.T) func(target string) bool {
	headings := map[string]bool{}
	for _, page := range All(t, root) {
		for _, line := range page.Prose {
			if m := heading.FindStringSubmatch(line.Text); m != nil {
				headings[page.Path+"#"+strings.ReplaceAll(noSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
			}
		}
	}
	return func(target string) bool {
		_, err := os.Stat(filepath.Join(root, target))
		return err == nil || headings[target]
	}
}

func TestLinksLeadSomewhere(t *testing.T) {
	exists := existing(t)
	for _, page := range All(t, root) {
		for _, line := range page.Prose {
			for _, target := range page.targets(line) {
				if !exists(target) {
					t.Errorf("%s:%d: there is no %s", page.Path, line.Number, target)
				}
			}
		}
	}
}

// Messages, comments, examples and scenarios name pages too: where they are in the repository, or where the packages install them.
func TestMentionedPagesExist(t *testing.T) {
	exists := existing(t)
	mention := regexp.MustCompile(`(?:\bdocs|/usr/share/doc/haven)/([a-z0-9/-]+\.md(?:#[a-z0-9-]+)?)`)
	pinnedSamples := regexp.MustCompile(`/testdata/v[0-9.]+$`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == ".git" && entry.IsDir() || name == "bin" || name == "dist":
			return fs.SkipDir
		case entry.IsDir() && pinnedSamples.MatchString(name):
			return fs.SkipDir // they never change, and name the pages of their own version
		case !entry.Type().IsRegular():
			return nil
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if bytes.IndexByte(text, 0) >= 0 || !bytes.Contains(text, []byte(".md")) { // a program may be left from another commit
			return err
		}
		for _, m := range mention.FindAllStringSubmatch(string(text), -1) {
			if !exists("docs/"+m[1]) && !exists(m[1]) {
				t.Errorf("%s: there is no %s", name, m[0])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The index for users is the site's navigation. The pages for contributors are reached only through their own index.
func TestTheIndexesHaveEveryPage(t *testing.T) {
	const users, contributors = "docs/contents.md", "docs/internals/README.md"
	all := All(t, root)
	listed := map[string][]string{}
	for _, page := range all {
		for _, line := range page.Prose {
			for _, target := range page.targets(line) {
				file, _, _ := strings.Cut(target, "#")
				listed[page.Path] = append(listed[page.Path], file)
			}
		}
	}
	for _, page := range all {
		index := users
		if strings.HasPrefix(page.Path, "docs/internals/") {
			index = contributors
		}
		if strings.HasPrefix(page.Path, "docs/") && page.Path != index && !slices.Contains(listed[index], page.Path) {
			t.Errorf("%s: %s does not link to it", page.Path, index)
		}
	}
}
