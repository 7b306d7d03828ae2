// Relink adapts the links of the manual to the directory /usr/share/doc/haven:
//
//	go run ./scripts/relink DIRECTORY
//
// In the repository the pages are in docs, the examples in etc, and the changelog at the top. In DIRECTORY they are
// side by side. A link to a file that is not installed, such as a test, keeps only its text.
package main

import (
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// link matches a relative link. Its groups are the text, the path and the anchor.
var link = regexp.MustCompile(`\[((?:[^][]|\[[^][]*\])*)\]\(([^)#:]+)(#[^)]*)?\)`)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: relink DIRECTORY")
	}
	dir := os.Args[1]
	installed := os.DirFS(dir)
	err := fs.WalkDir(installed, ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(page) != ".md" {
			return err
		}
		text, err := fs.ReadFile(installed, page)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, page), []byte(relink(installed, page, string(text))), 0o644)
	})
	if err != nil {
		log.Fatalf("relink: %v", err)
	}
}

// relink returns the text of an installed page with links that lead to installed files.
func relink(installed fs.FS, page, text string) string {
	return link.ReplaceAllStringFunc(text, func(whole string) string {
		parts := link.FindStringSubmatch(whole)
		label, target, anchor := parts[1], parts[2], parts[3]

		inRepository := path.Join(path.Dir(repositoryPath(page)), target)
		file := installedPath(inRepository)
		if _, err := fs.Stat(installed, file); err != nil || repositoryPath(file) != inRepository {
			return label
		}
		relative, err := filepath.Rel(path.Dir(page), file)
		if err != nil {
			return label
		}
		return "[" + label + "](" + relative + anchor + ")"
	})
}

// repositoryPath returns where an installed file is in the repository.
func repositoryPath(file string) string {
	switch first, _, _ := strings.Cut(file, "/"); first {
	case "CHANGELOG.md", "SECURITY.md":
		return file
	case "ansible", "examples", "grafana", "nagios", "prometheus":
		return path.Join("etc", file)
	}
	return path.Join("docs", file)
}

// installedPath returns where a file of the repository would be installed.
func installedPath(file string) string {
	if rest, ok := strings.CutPrefix(file, "docs/"); ok {
		return rest
	}
	return strings.TrimPrefix(file, "etc/")
}
