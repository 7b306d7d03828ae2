// Package crm lets haven understand the command lines of crmsh, pcs and Heartbeat's tools. One table, rules, says for
// each foreign command which command of Haven does the same, or why there is none. The package also expands
// abbreviations, as crmsh does, and corrects typos. Commands that define something become haven define.
package crm

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/internal/phrase"
)

// Translate returns the arguments that make root do what args asks for. Haven's own commands pass unchanged. For a
// foreign command that cannot be run, it returns only the global flags, and a usage error that names the alternative.
// status returns the status of the cluster that the global flags select. status is called only for an ambiguous word.
func Translate(root *cobra.Command, args []string, status func(global []string) api.Status) ([]string, error) {
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		return args, nil
	}
	global, words := cutFlags(root.PersistentFlags(), args)
	leading, file, words := cutLeadingFlags(words)
	words = expand(root, helpAsFlag(root, words))
	selected := func() api.Status { return status(global) }
	for _, r := range rules {
		rest, matches := r.match(words)
		if !matches || r.unless != nil && r.unless(words, selected) {
			continue
		}
		if r.why != "" {
			return global, r.refusal(words)
		}
		words = expand(root, r.rewrite(words, rest))
	}
	words, err := onFile(words, file)
	if err != nil {
		return global, err
	}
	words = append(words, supportedFlags(root, words, leading)...)
	return append(global, flagsFirst(root, words)...), nil
}

// namesGroup reports whether the second word is the name of a group.
func namesGroup(words []string, status func() api.Status) bool {
	s := status()
	_, ok := s.FindGroup(words[1])
	return ok
}

// namesOtherNode reports whether the third word is not this node. While the daemon is stopped, the host name decides.
func namesOtherNode(words []string, status func() api.Status) bool {
	host, _ := os.Hostname() // without a host name, every name is another node's
	return words[2] != cmp.Or(status().Node, host)
}

// setsLine reports whether configure group has a line, and not the name of a resource.
func setsLine(words []string, _ func() api.Status) bool { return len(strings.Fields(words[3])) != 1 }

// deletesGroup reports whether the third word means a group. If primitives have formed a group with the name of one of
// them, the word means that primitive.
func deletesGroup(words []string, status func() api.Status) bool {
	s := status()
	g, ok := s.FindGroup(words[2])
	if !ok {
		return len(s.Nodes) == 0 // without an answer from the daemon, the word may name a group
	}
	return !cli.IsNamedAfterMember(g)
}

// onFile directs a command at the file of pcs -f, if there is one. Such a command must never reach the cluster instead.
func onFile(words []string, file string) ([]string, error) {
	is := func(pattern string) bool {
		_, ok := rule{typed: pattern}.match(words)
		return ok
	}
	switch {
	case file == "":
		return words, nil
	case is("define"):
	case is("configure delete"):
		words[0] = "define"
	case is("configure verify"):
		return append(words, file), nil
	case is("status"), is("configure|resource show|status|constraints"):
		words = []string{"define", "show"}
	default:
		return nil, cli.Usagef("only commands that define something can change the file %s\n"+
			"    fix: haven cluster cib-push %[1]s; then run this command without -f", phrase.Shell(file))
	}
	return slices.Insert(words, 1, "--file="+file), nil
}

// flagsFirst moves the flags of haven define before its operands, which may look like flags. As in cutLeadingFlags, --force
// only skips confirmations.
func flagsFirst(root *cobra.Command, words []string) []string {
	if len(words) == 0 || words[0] != "define" {
		return words
	}
	cmd, _, _ := root.Find(words[:1]) // the command exists
	cmd.InitDefaultHelpFlag()
	flags, operands := cutFlags(cmd.Flags(), words[1:])
	for i, flag := range flags {
		if flag == "--force" || flag == "-F" {
			flags[i] = "--yes"
		}
	}
	return slices.Concat(words[:1], flags, operands)
}

// cutFlags separates the known flags, and their values, from the other words.
func cutFlags(known *pflag.FlagSet, args []string) (flags, words []string) {
	for len(args) > 0 && args[0] != "--" {
		name, _, hasValue := strings.Cut(args[0], "=")
		var flag *pflag.Flag
		if long, isLong := strings.CutPrefix(name, "--"); isLong {
			flag = known.Lookup(long)
		} else if len(name) == 2 && name[0] == '-' {
			flag = known.ShorthandLookup(name[1:])
		}
		length := 1
		switch {
		case flag == nil:
			words = append(words, args[0])
		case flag.NoOptDefVal != "" || hasValue:
			flags = append(flags, args[0])
		case len(args) == 1: // the flag's value is missing, which cobra reports
			words = append(words, args[0])
		default:
			length = 2
			flags = append(flags, args[:length]...)
		}
		args = args[length:]
	}
	return flags, append(words, args...)
}

// cutLeadingFlags removes the flags that crmsh takes before the command, and returns the names of their equivalents, and the file of pcs -f.
// -F and --force only skip confirmations: crmsh users type them by habit, and Haven's --force can accept data loss.
func cutLeadingFlags(words []string) (names []string, file string, rest []string) {
	for len(words) > 0 {
		switch words[0] {
		case "crm", "pcs":
		case "-f":
			if len(words) < 3 || words[1] == "" {
				return names, file, words
			}
			words = words[1:]
			file = words[0]
		case "-w", "--wait":
			names = append(names, "wait")
		case "-F", "--force":
			names = append(names, "yes")
		default:
			return names, file, words
		}
		words = words[1:]
	}
	return names, file, words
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

var placeholder = regexp.MustCompile(`\$(\d)|\$\{(\d):(\w+)\}`)

// fillIn replaces the placeholders of a rule in text.
func fillIn(text string, words []string) string {
	return placeholder.ReplaceAllStringFunc(text, func(found string) string {
		parts := placeholder.FindStringSubmatch(found)
		n, _ := strconv.Atoi(parts[1] + parts[2]) // the pattern has matched a digit
		fallback := parts[3]
		if fallback != "" && (n > len(words) || strings.HasPrefix(words[n-1], "-")) {
			return fallback
		}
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
