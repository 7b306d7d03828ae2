// Package crm lets haven understand the command lines of crmsh, pcs and Heartbeat's tools. One table, rules, says for
// each foreign command which command of Haven does the same, or why there is none. The package also expands
// abbreviations, as crmsh does, and corrects typos.
package crm

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
)

// Translate returns the arguments that make root do what args asks for. Haven's own commands pass unchanged. For a
// foreign command that cannot be run, it returns only the global flags, and a usage error that names the alternative.
// isGroup reports whether the cluster that the global flags select has a group. It is called only for an ambiguous word.
func Translate(root *cobra.Command, args []string, isGroup func(global []string, name string) bool) ([]string, error) {
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		return args, nil
	}
	global, words := cutGlobalFlags(root, args)
	leading, words := cutLeadingFlags(words)
	words = expand(root, helpAsFlag(root, words))
	for _, r := range rules {
		rest, matches := r.match(words)
		if !matches || r.unlessGroup && isGroup(global, words[1]) {
			continue
		}
		if r.why != "" {
			return global, r.refusal(words)
		}
		words = expand(root, r.rewrite(words, rest))
	}
	return slices.Concat(global, words, supportedFlags(root, words, leading)), nil
}

// cutGlobalFlags separates the flags that all commands have, and their values, from the other words.
func cutGlobalFlags(root *cobra.Command, args []string) (global, words []string) {
	for len(args) > 0 && args[0] != "--" {
		long, isLong := strings.CutPrefix(args[0], "--")
		name, _, hasValue := strings.Cut(long, "=")
		flag := root.PersistentFlags().Lookup(name)
		length := 1
		switch {
		case !isLong || flag == nil:
			words = append(words, args[0])
		case flag.NoOptDefVal != "" || hasValue:
			global = append(global, args[0])
		case len(args) == 1: // its value is missing, which cobra reports
			words = append(words, args[0])
		default:
			length = 2
			global = append(global, args[:length]...)
		}
		args = args[length:]
	}
	return global, append(words, args...)
}

// cutLeadingFlags removes the flags that crmsh takes before the command, and returns the names of their equivalents.
// -F and --force only skip confirmations: crmsh users type them by habit, and Haven's --force can accept data loss.
func cutLeadingFlags(words []string) (names, rest []string) {
	for len(words) > 0 {
		switch words[0] {
		case "crm", "pcs":
		case "-w", "--wait":
			names = append(names, "wait")
		case "-F", "--force":
			names = append(names, "yes")
		default:
			return names, words
		}
		words = words[1:]
	}
	return names, words
}

// supportedFlags returns those of the named flags that the command has.
func supportedFlags(root *cobra.Command, words, names []string) (flags []string) {
	cmd, _, err := root.Find(words)
	for _, name := range names {
		if err == nil && cmd.Flags().Lookup(name) != nil {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}

// helpAsFlag turns "help resource move" and "resource help move" into "resource move --help".
func helpAsFlag(root *cobra.Command, words []string) []string {
	if len(words) < 2 {
		return words
	}
	if words[0] == "help" {
		return slices.Concat(words[1:], []string{"--help"})
	}
	level, _, err := root.Find(words[:1])
	if words[1] == "help" && err == nil && level.HasSubCommands() {
		return slices.Concat(words[:1], words[2:], []string{"--help"})
	}
	return words
}

// match reports whether the rule applies to a command line, and returns a copy of the words that follow the match.
func (r rule) match(words []string) (rest []string, ok bool) {
	patterns := strings.Fields(r.typed)
	for i, pattern := range patterns {
		switch {
		case pattern == "$":
			return nil, len(words) == i
		case pattern == "...":
			return slices.DeleteFunc(slices.Clone(words[i:]), func(word string) bool { return word != "--help" && word != "-h" }), true
		case i == len(words) || !matchWord(pattern, words[i]):
			return nil, false
		}
	}
	return slices.Clone(words[len(patterns):]), true
}

// rewrite returns the command line that replaces words. rest is the result of match.
func (r rule) rewrite(words, rest []string) []string {
	if r.flags != nil {
		rest = r.flags(rest)
	}
	replacement := strings.Fields(r.run)
	for i := range replacement {
		replacement[i] = fillIn(replacement[i], words)
	}
	return append(replacement, rest...)
}

func matchWord(pattern, word string) bool {
	if pattern == "*" {
		return !strings.HasPrefix(word, "-")
	}
	return slices.ContainsFunc(strings.Split(pattern, "|"), func(alternative string) bool {
		prefix, isPrefix := strings.CutSuffix(alternative, "*")
		return word == alternative || isPrefix && strings.HasPrefix(word, prefix)
	})
}

var placeholder = regexp.MustCompile(`\$\d`)

// fillIn replaces each $N in text by the Nth word.
func fillIn(text string, words []string) string {
	return placeholder.ReplaceAllStringFunc(text, func(found string) string {
		n, _ := strconv.Atoi(found[1:]) // it is a digit
		return words[n-1]
	})
}

func (r rule) refusal(words []string) error {
	text := r.why
	if r.fix != "" {
		text += "\n    fix: " + r.fix
	}
	return cli.Usagef("%s", fillIn(text, words))
}
