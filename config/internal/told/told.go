// Package told tests that a converter ignores no word silently.
package told

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/config"
)

var word = regexp.MustCompile(`[^\s{}"]+`)

// EveryWord removes each value from text in turn. The output or the problems of read must then
// change, or a problem must already quote the word. unsaid lists the exceptions as "PART OF
// LINE:WORD"; an empty WORD means all words of the line.
func EveryWord(t *testing.T, text string, read func(text string) (printed string, said config.Problems), unsaid ...string) {
	t.Helper()
	all := func(text string) (string, config.Problems) {
		printed, said := read(text)
		for _, p := range said {
			printed += fmt.Sprintln("\n", p.Line, p.What, p.Fix)
		}
		return printed, said
	}
	whole, said := all(text)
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
			if now, _ := all(strings.Join(without, "\n")); now != whole || slices.ContainsFunc(said, func(p config.Problem) bool { return p.Line == i+1 && strings.Contains(p.Excerpt, w) }) {
				continue
			}
			if u := slices.IndexFunc(unsaid, func(u string) bool {
				part, only, _ := strings.Cut(u, ":")
				return strings.Contains(line, part) && (only == "" || only == w)
			}); u >= 0 {
				used[unsaid[u]] = true
				continue
			}
			t.Errorf("line %d: %s: %q is ignored without a warning", i+1, strings.TrimSpace(line), w)
		}
	}
	for _, u := range unsaid {
		if !used[u] {
			t.Errorf("the exception %q is no longer needed", u)
		}
	}
	if t.Failed() {
		t.Log(whole)
	}
}
