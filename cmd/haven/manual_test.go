package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
)

const manual = "../../docs/reference/commands.md"

// example is a block of the manual that is taken from a golden file:
// <!-- example FILE: COMMAND --> and, below it, the block.
var example = regexp.MustCompile("(?s)(<!-- example ([a-z/-]+): ([^>]*?)(?: #([0-9]+))? -->\n```text\n)(.*?)(```\n)")

// The examples in the manual are what the program prints in the tests.
func TestManualShowsWhatIsPrinted(t *testing.T) {
	text, err := os.ReadFile(manual)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	fresh := example.ReplaceAllStringFunc(string(text), func(block string) string {
		found++
		m := example.FindStringSubmatch(block)
		printed, err := printedBy(m[2], m[3], m[4])
		if err != nil {
			t.Error(err)
			return block
		}
		if m[5] != printed && !*clitest.Update {
			t.Errorf("the manual's example %q (%s) is not what is printed:\n%s--- printed\n%s", m[3], m[2], m[5], printed)
		}
		return m[1] + printed + m[6]
	})
	if want := strings.Count(string(text), "<!-- example"); found != want || found == 0 {
		t.Errorf("%d of %d examples have a block below them", found, want)
	}
	if *clitest.Update {
		if err := os.WriteFile(manual, []byte(fresh), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// printedBy returns the n-th transcript of a command in a golden file.
func printedBy(file, command, n string) (string, error) {
	paths := goldenFiles(file)
	if len(paths) != 1 {
		return "", fmt.Errorf("want one golden file %s, found %q", file, paths)
	}
	text, err := os.ReadFile(paths[0])
	if err != nil {
		return "", err
	}
	nth := 1
	_, _ = fmt.Sscan(n, &nth)
	for _, part := range strings.SplitAfter(string(text), "\n$ haven ") {
		part = strings.TrimPrefix(strings.TrimSuffix(part, "$ haven "), "$ haven ")
		if strings.HasPrefix(part, command+"\n") {
			if nth--; nth == 0 {
				return "$ haven " + part, nil
			}
		}
	}
	return "", fmt.Errorf("testdata/%s.txt has no %q", file, command)
}

// The manual mentions every command and flag that the help shows.
func TestManualIsComplete(t *testing.T) {
	text, err := os.ReadFile(manual)
	if err != nil {
		t.Fatal(err)
	}
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
		if cmd.HasSubCommands() || cmd.Name() == "help" || !cli.IsDocumented(cmd) {
			return
		}
		if !strings.Contains(string(text), "`"+cmd.CommandPath()) {
			t.Errorf("%s is not in the manual", cmd.CommandPath())
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !strings.Contains(string(text), "--"+f.Name) {
				t.Errorf("%s: its flag --%s is not in the manual", cmd.CommandPath(), f.Name)
			}
		})
	}
	walk(root.Command(&cli.Env{}))
}

// goldenFiles returns the golden files of this package and of the commands' packages whose names match a pattern.
func goldenFiles(pattern string) []string {
	own, _ := filepath.Glob("testdata/" + pattern + ".txt") // a bad pattern matches nothing
	others, _ := filepath.Glob("internal/*/testdata/" + pattern + ".txt")
	return append(own, others...)
}
