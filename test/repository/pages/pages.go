// Package pages reads the Markdown pages of the repository, for the tests that keep them true.
//
// Its own tests check what holds for every page: links, the index, the width of prose, the
// configurations, and that a test runs each command of a how-to. docs/internals/extending.md has the rules.
package pages

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

// Page is one Markdown file.
type Page struct {
	Path   string  // from the top of the repository, such as "docs/how-to/nfs.md"
	Lines  int     // number of lines
	Prose  []Line  // all lines outside of fenced blocks
	Blocks []Block // the fenced blocks
}

// Line is a line of a page, without its newline.
type Line struct {
	Number int // from 1
	Text   string
}

// Block is a fenced block.
type Block struct {
	Line     int    // of the opening fence
	Language string // the first word after the fence
	Untested bool   // the second word is "untested": no test can run these commands
	Text     string // without the fences, and without their indentation
}

// All returns the pages in root, the top of the repository, and those below its docs, etc/examples and test/bench.
func All(t testing.TB, root string) []Page {
	t.Helper()
	paths, err := fs.Glob(os.DirFS(root), "*.md")
	if err != nil || len(paths) == 0 {
		t.Fatalf("there is no page in %s: %v", root, err)
	}
	for _, dir := range []string{"docs", "etc/examples", "test/bench"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == ".md" {
				paths = append(paths, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	var all []Page
	for _, path := range paths {
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Fatal(err)
		}
		page, err := parse(path, string(text))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page)
	}
	return all
}

func parse(path, text string) (Page, error) {
	page := Page{Path: path}
	var open *Block
	indentation := ""
	for line := range strings.Lines(text) {
		page.Lines++
		before, info, fence := strings.Cut(line, "```")
		fence = fence && strings.TrimSpace(before) == ""
		switch {
		case fence && open == nil:
			language, rest, _ := strings.Cut(strings.TrimSpace(info), " ")
			open = &Block{Line: page.Lines, Language: language, Untested: rest == "untested"}
			indentation = before
		case fence:
			page.Blocks = append(page.Blocks, *open)
			open = nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indentation)
		default:
			page.Prose = append(page.Prose, Line{page.Lines, strings.TrimSuffix(line, "\n")})
		}
	}
	if open != nil { // no test would see the rest of the page
		return page, fmt.Errorf("%s:%d: the block has no end", path, open.Line)
	}
	return page, nil
}

// Command is a simple command of a shell: "a | b && c" has three.
type Command struct {
	Line  int      // in the page
	Words []string // verbatim, with quotes; without redirections and variable assignments
}

// Commands returns the commands of a block in the language sh, and none for other blocks. It fails on a
// shell syntax error.
func (b Block) Commands() ([]Command, error) {
	if b.Language != "sh" {
		return nil, nil
	}
	script, err := syntax.NewParser().Parse(strings.NewReader(b.Text), "")
	if err != nil {
		return nil, err
	}
	var commands []Command
	syntax.Walk(script, func(node syntax.Node) bool {
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 {
			command := Command{Line: b.Line + int(call.Pos().Line())}
			for _, word := range call.Args {
				command.Words = append(command.Words, b.Text[word.Pos().Offset():word.End().Offset()])
			}
			commands = append(commands, command)
		}
		return true
	})
	return commands, nil
}
