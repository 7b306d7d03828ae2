package crm_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/crm"
	"haven/cmd/haven/root"
)

func noGroups([]string) api.Status { return api.Status{} }

// No rule drops an operand or a flag that it does not know, except where that cannot change the meaning.
func TestRulesDropNothing(t *testing.T) {
	// These commands change nothing, and take no operands.
	views := []string{"link", "doctor", "cluster quorum"}
	// The last operand of these only selects a part of what Haven shows as a whole.
	selecting := []string{
		"cl_status hbparameter -p *", "corosync get *", "stonith history *", "stonith status|show *", "stonith config *",
		"resource param * show *", "resource operations * *", "configure edit *", "property show|config|list *",
		"resource meta * show *",
		"cluster stop|start|restart|enable|disable *", // it is this node
	}
	for _, pattern := range crm.Patterns() {
		var words, operands []string
		for i, word := range strings.Fields(regexp.MustCompile(`\|\S+|\$|\.\.\.`).ReplaceAllString(pattern, "")) {
			if word == "*" {
				word = fmt.Sprint("operand", i)
				operands = append(operands, word)
			}
			words = append(words, word)
		}
		if slices.Contains(selecting, pattern) {
			operands = operands[:len(operands)-1]
		}
		for _, extra := range [][]string{nil, {"new.toml"}, {"--dry-run"}, {"--timeout", "5s"}, {"--unknown"}} {
			args, matches := crm.Rewrite(pattern, slices.Concat(words, extra))
			if !matches && extra == nil {
				t.Errorf("%q does not match %q", pattern, words)
			}
			line := strings.Join(args, " ")
			for _, word := range slices.Concat(operands, extra) {
				if matches && !strings.Contains(line, word) && !slices.Contains(views, line) {
					t.Errorf("the rule %q drops %s: haven %s", pattern, word, line)
				}
			}
		}
	}
}

// Each rule leads to a command that exists, and so does each command that a hint names.
func TestRulesNameRealCommands(t *testing.T) {
	tree := root.Command(&cli.Env{})
	exists := func(args []string) bool {
		cmd, rest, _ := tree.Find(args)
		return !cmd.HasSubCommands() || len(rest) > 0 && (rest[0] == "--help" || rest[0] == "--version")
	}
	for _, pattern := range crm.Patterns() {
		first := regexp.MustCompile(`\|\S+|\$|\.\.\.`).ReplaceAllString(pattern, "")
		words := strings.Fields(strings.ReplaceAll(first, "*", "x"))
		args, err := crm.Translate(tree, words, noGroups)
		isLevel := len(words) == 1 && len(args) == 1 // such as "ra"
		if err == nil && !exists(args) && !isLevel {
			t.Errorf("%q becomes %q, which does not exist", words, args)
		}
	}
	for _, fix := range crm.Fixes() {
		for _, found := range regexp.MustCompile(`haven ([a-z -]+)(\$?)`).FindAllStringSubmatch(fix, -1) {
			args, _ := crm.Translate(tree, strings.Fields(found[1]), noGroups)
			if found[2] == "" && !exists(args) {
				t.Errorf("the fix %q names no command", fix)
			}
		}
	}
}
