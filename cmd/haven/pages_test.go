package main

import (
	"regexp"
	"strings"
	"testing"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/root"
	"haven/test/repository/pages"
)

// Every haven command on every page exists, and has the flags that the page gives it.
func TestDocsNameRealCommands(t *testing.T) {
	inline := regexp.MustCompile("`haven ([a-z][^`]*)`")
	for _, page := range pages.All(t, "../..") {
		if page.Path == "CHANGELOG.md" {
			continue // it names commands that are gone
		}
		for _, block := range page.Blocks {
			commands, err := block.Commands()
			if err != nil {
				t.Errorf("%s:%d: %v", page.Path, block.Line, err)
			}
			for _, command := range commands {
				if command.Words[0] == "haven" {
					realCommand(t, page.Path, command.Line, command.Words[1:])
				}
			}
		}
		for _, line := range page.Prose {
			for _, m := range inline.FindAllStringSubmatch(line.Text, -1) {
				first, _, _ := strings.Cut(m[1], "|")
				realCommand(t, page.Path, line.Number, strings.Fields(strings.TrimSuffix(first, `\`)))
			}
		}
	}
}

func realCommand(t *testing.T, page string, line int, words []string) {
	t.Helper()
	root := root.Command(&cli.Env{})
	root.InitDefaultHelpCmd()
	root.InitDefaultVersionFlag()
	cmd, rest, _ := root.Find(words)
	cmd.InitDefaultHelpFlag()
	if len(rest) > 0 && cmd.HasSubCommands() && regexp.MustCompile(`^[a-z][a-z-]*$`).MatchString(rest[0]) && !strings.Contains(cmd.Use, "GROUP") {
		t.Errorf("%s:%d: %s has no command %s", page, line, cmd.CommandPath(), rest[0])
	}
	for _, word := range rest {
		if word == "--" { // the rest is for another command
			break
		}
		if m := regexp.MustCompile(`^\[?--([a-z-]+)`).FindStringSubmatch(word); m != nil && cmd.Flag(m[1]) == nil {
			t.Errorf("%s:%d: %s has no flag --%s", page, line, cmd.CommandPath(), m[1])
		}
	}
}
