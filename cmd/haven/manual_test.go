package main

// This file generates docs/reference/commands.md from the tree of commands. The help texts are plain text for a
// terminal, with these conventions:
//
//   - An empty line ends a paragraph, "* " begins an item of a list, and an indented paragraph is kept as it is.
//   - Text in double quotes becomes code. So do flags, paths, variables, [tables], and names with underscores.
//   - A path below /usr/share/doc/haven becomes a link to that page.

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
)

func TestDocsOfCommands(t *testing.T) {
	t.Parallel() // so it runs after the serial tests, whose golden files it quotes
	m := manual{root: root.Command(&cli.Env{})}
	m.common = m.flagsOf("resource stop")
	m.apply = m.flagsOf("configure apply")
	generate(t, "commands", template.FuncMap{
		"overview":    m.overview,
		"globalFlags": func() string { return flagTable(visibleFlags(m.root.PersistentFlags())) },
		"commonFlags": func() string { return flagTable(m.common) },
		"commands":    m.commands,
		"example":     goldenExample,
	})
}

// generate fills in the template of a page of the reference. It fails if the page differs, or with -update writes it.
func generate(t *testing.T, name string, functions template.FuncMap) {
	t.Helper()
	source, err := template.New(name + ".tmpl").Funcs(functions).ParseFiles("testdata/reference/" + name + ".tmpl")
	if err != nil {
		t.Fatal(err)
	}
	var fresh strings.Builder
	if err := source.Execute(&fresh, nil); err != nil {
		t.Fatal(err)
	}

	page := "../../docs/reference/" + name + ".md"
	if *clitest.Update {
		if err := os.WriteFile(page, []byte(fresh.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text, err := os.ReadFile(page); err != nil || string(text) != fresh.String() {
		t.Errorf("%s is out of date, or was edited (read error: %v); run: go test ./cmd/haven -update", page, err)
	}
}

// manual describes a tree of commands in Markdown.
type manual struct {
	root *cobra.Command
	// The flags that many commands share are described only once: in the introduction, or with haven configure apply.
	common, apply []flagRow
}

// documented returns the subcommands that the reference describes, in the order of the help.
func documented(parent *cobra.Command) []*cobra.Command {
	position := func(cmd *cobra.Command) int {
		if cmd.Hidden {
			return len(parent.Groups())
		}
		return slices.IndexFunc(parent.Groups(), func(g *cobra.Group) bool { return g.ID == cmd.GroupID })
	}
	commands := slices.DeleteFunc(slices.Clone(parent.Commands()), func(cmd *cobra.Command) bool { return !isDocumented(cmd) })
	slices.SortStableFunc(commands, func(a, b *cobra.Command) int { return position(a) - position(b) })
	return commands
}

// link returns a link to the section of a command.
func link(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cli.Name(cmd), strings.ReplaceAll(cli.Name(cmd), " ", "-"))
}

func (m manual) overview() string {
	var parts []string
	add := func(title, groupID string) {
		commands := slices.DeleteFunc(documented(m.root), func(cmd *cobra.Command) bool { return cmd.GroupID != groupID })
		parts = append(parts, title, commandTable(commands))
	}
	for _, group := range m.root.Groups() {
		add(group.Title, group.ID)
	}
	add("Mostly for programs, and not listed by `haven --help`:", "")
	return strings.Join(parts, "\n\n")
}

func commandTable(commands []*cobra.Command) string {
	table := "| command | meaning |\n|---|---|"
	for _, cmd := range commands {
		table += fmt.Sprintf("\n| %s | %s |", link(cmd), cell(cmd.Short))
	}
	return table
}

func (m manual) commands() string {
	var parts []string
	for _, cmd := range documented(m.root) {
		parts = append(parts, m.section("##", cmd)...)
		for _, sub := range documented(cmd) {
			parts = append(parts, m.section("###", sub)...)
		}
	}
	return strings.Join(parts, "\n\n")
}

// section returns the heading and the paragraphs about a command.
func (m manual) section(level string, cmd *cobra.Command) []string {
	parts := []string{level + " " + cli.Name(cmd)}
	if !cmd.HasSubCommands() {
		parts = append(parts, fenced("text", strings.TrimSuffix(cmd.UseLine(), " [flags]")))
	}
	for paragraph := range strings.SplitSeq(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n") {
		parts = append(parts, markdown(paragraph))
	}
	if commands := documented(cmd); len(commands) > 1 {
		parts = append(parts, commandTable(commands))
	}
	parts = append(parts, m.describeFlags(cmd)...)

	self, _ := os.Executable() // the handlers for DRBD name the program that prints their help
	text := strings.ReplaceAll(cmd.Example, self, "/usr/bin/haven")
	switch {
	case strings.Contains(text, "drbd.conf"):
		parts = append(parts, fenced("text", text))
	case text != "" && strings.TrimSpace(text) != cmd.CommandPath():
		parts = append(parts, "For example:", fenced("sh", text))
	}
	return parts
}

// describeFlags returns a table of a command's own flags, and a sentence about those that it shares.
func (m manual) describeFlags(cmd *cobra.Command) (parts []string) {
	own := visibleFlags(cmd.LocalFlags())
	take := func(shared []flagRow) (names []string) {
		for _, f := range shared {
			if i := slices.Index(own, f); i >= 0 {
				own = slices.Delete(own, i, i+1)
				names = append(names, "`--"+f.name+"`")
			}
		}
		return names
	}

	shared := ""
	isMissing := func(f flagRow) bool { return !slices.Contains(own, f) }
	if cli.Name(cmd) != "configure apply" && !slices.ContainsFunc(m.apply, isMissing) {
		take(m.apply)
		shared = "This command takes the flags of [`configure apply`](#configure-apply)."
	} else if names := take(m.common); len(names) > 0 {
		shared = "[Common flags](#common-flags): " + strings.Join(names, ", ") + "."
	}
	if len(own) > 0 {
		parts = append(parts, flagTable(own))
	}
	if shared != "" {
		parts = append(parts, shared)
	}
	return parts
}

// flagRow is a flag as the help shows it.
type flagRow struct{ name, syntax, meaning string }

func (m manual) flagsOf(command string) []flagRow {
	cmd, _, _ := m.root.Find(strings.Fields(command)) // the callers name commands that exist
	return visibleFlags(cmd.LocalFlags())
}

func visibleFlags(flags *pflag.FlagSet) (rows []flagRow) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			syntax, meaning := cli.DescribeFlag(f)
			rows = append(rows, flagRow{f.Name, strings.TrimSpace(syntax), meaning})
		}
	})
	return rows
}

func flagTable(rows []flagRow) string {
	table := "| flag | meaning |\n|---|---|"
	for _, f := range rows {
		table += fmt.Sprintf("\n| `%s` | %s |", f.syntax, cell(f.meaning))
	}
	return table
}

// cell turns a line of text into a sentence for a table.
func cell(text string) string {
	sentence := strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
	return strings.ReplaceAll(inline(sentence), "|", `\|`)
}

// fenced returns a block without the indentation that it has in the help.
func fenced(language, text string) string {
	return "```" + language + "\n" + strings.ReplaceAll(strings.TrimSpace(text), "\n  ", "\n") + "\n```"
}

// markdown converts one paragraph of a help text.
func markdown(paragraph string) string {
	if strings.HasPrefix(paragraph, "  ") {
		return fenced("text", paragraph)
	}
	list, isList := strings.CutPrefix(paragraph, "* ")
	if !isList {
		return wrap(inline(paragraph), "", "")
	}
	var items []string
	for item := range strings.SplitSeq(list, "\n* ") {
		items = append(items, wrap(inline(item), "* ", "  "))
	}
	return strings.Join(items, "\n")
}

var markup = regexp.MustCompile(`"[^"]+"` + // quoted text
	`|\B--[a-z][a-z-]*|\B-[a-z]\b` + // a flag
	`|\B~?/[\w./-]*\w` + // a path
	`|\$[A-Z_]+|\[[a-z]+(?:\.NAME)?\]|\b[a-z]+(?:_[a-z]+)+\b`)

// inline converts the markup within a paragraph, and joins its lines.
func inline(text string) string {
	return markup.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(found string) string {
		if page, isPage := strings.CutPrefix(found, "/usr/share/doc/haven/"); isPage {
			return fmt.Sprintf("[%s](%s)", page, strings.TrimPrefix(path.Join("..", page), "../reference/"))
		}
		return "`" + strings.Trim(found, `"`) + "`"
	})
}

// word matches what stays on one line of a page.
var word = regexp.MustCompile("(?:`[^`]*`|\\S)+")

// wrap breaks text at the width of the pages. The first line begins with first, and the others with indent.
func wrap(text, first, indent string) string {
	const columns = 120
	words := word.FindAllString(text, -1)
	lines := []string{first + words[0]}
	for _, next := range words[1:] {
		if last := &lines[len(lines)-1]; utf8.RuneCountInString(*last+" "+next) <= columns {
			*last += " " + next
		} else {
			lines = append(lines, indent+next)
		}
	}
	return strings.Join(lines, "\n")
}

// goldenExample returns a block with what a command prints in a golden file.
func goldenExample(file, command string) (string, error) {
	paths := goldenFiles(file)
	if len(paths) != 1 {
		return "", fmt.Errorf("want one golden file %s, found %q", file, paths)
	}
	text, err := os.ReadFile(paths[0])
	if err != nil {
		return "", err
	}
	for transcript := range strings.SplitSeq("\n"+string(text), "\n$ haven ") {
		if strings.HasPrefix(transcript, command+"\n") {
			return fenced("text", "$ haven "+transcript), nil
		}
	}
	return "", fmt.Errorf("%s has no %q", paths[0], command)
}

// goldenFiles returns the golden files of this package and of the commands' packages whose names match a pattern.
func goldenFiles(pattern string) []string {
	own, _ := filepath.Glob("testdata/" + pattern + ".txt") // a bad pattern matches nothing
	others, _ := filepath.Glob("internal/*/testdata/" + pattern + ".txt")
	return append(own, others...)
}

// isDocumented reports whether the reference describes a command.
func isDocumented(cmd *cobra.Command) bool {
	return !cmd.Hidden || cmd.Annotations[cli.UnlistedAnnotation] != ""
}
