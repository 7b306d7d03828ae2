// Package noneignored tests that a converter ignores no word silently.
package noneignored

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/config"
)

var word = regexp.MustCompile(`[^\s{}"]+`)

// Check removes each value from text in turn. The output or the problems of read must then
// change, or a problem must already quote the word. unsaid lists the exceptions as "PART OF
// LINE:WORD"; an empty WORD means all words of the line.
func Check(t *testing.T, text string, read func(text string) (printed string, problems config.Problems), exceptions ...string) {
	t.Helper()
	all := func(text string) (string, config.Problems) {
		printed, problems := read(text)
		for _, p := range problems {
			printed += fmt.Sprintln("\n", p.Line, p.What, p.Fix)
		}
		return printed, problems
	}
	whole, problems := all(text)
	used := map[string]bool{}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		words := word.FindAllStringIndex(line, -1)
		if len(words) > 1 {
			words = words[1:] // removing the keyword would make it another directive
		}
		for _, at := range words {
			without := slices.Clone(lines)
			without[i] = line[:at[0]] + line[at[1]:]
			w := line[at[0]:at[1]]
			if now, _ := all(strings.Join(without, "\n")); now != whole ||
				slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Line == i+1 && strings.Contains(p.Excerpt, w) }) {
				continue
			}
			if u := slices.IndexFunc(exceptions, func(u string) bool {
				part, only, _ := strings.Cut(u, ":")
				return strings.Contains(line, part) && (only == "" || only == w)
			}); u >= 0 {
				used[exceptions[u]] = true
				continue
			}
			t.Errorf("line %d: %s: %q is ignored without a warning", i+1, strings.TrimSpace(line), w)
		}
	}
	for _, u := range exceptions {
		if !used[u] {
			t.Errorf("the exception %q is no longer needed", u)
		}
	}
	if t.Failed() {
		t.Log(whole)
	}
}
