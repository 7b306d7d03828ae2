// Package noneignored tests that a converter ignores no word silently.
package noneignored

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/problem"
)

var wordPattern = regexp.MustCompile(`[^\s{}"]+`)

// Check removes each value from text in turn. The output or the problems of read must then
// change, or a problem must already quote the word. Each exception has the form "PART OF
// LINE:WORD"; an empty WORD means all words of the line.
func Check(t *testing.T, text string, read func(text string) (printed string, problems problem.List), exceptions ...string) {
	t.Helper()
	convert := func(text string) (string, problem.List) {
		printed, problems := read(text)
		for _, p := range problems {
			printed += fmt.Sprintln("\n", p.Line, p.Headline, p.Fix)
		}
		return printed, problems
	}
	baseline, problems := convert(text)

	used := map[string]bool{}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		words := wordPattern.FindAllStringIndex(line, -1)
		if len(words) > 1 {
			words = words[1:] // removing the keyword would make it another directive
		}
		for _, at := range words {
			without := slices.Clone(lines)
			without[i] = line[:at[0]] + line[at[1]:]
			w := line[at[0]:at[1]]
			output, _ := convert(strings.Join(without, "\n"))
			quoted := slices.ContainsFunc(problems, func(p problem.Problem) bool {
				return p.Line == i+1 && strings.Contains(p.Excerpt, w)
			})
			if output != baseline || quoted {
				continue
			}
			if exception, ok := findException(exceptions, line, w); ok {
				used[exception] = true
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
		t.Log(baseline)
	}
}

// findException returns the first exception that covers a word of a line.
func findException(exceptions []string, line, word string) (string, bool) {
	for _, exception := range exceptions {
		part, only, _ := strings.Cut(exception, ":")
		if strings.Contains(line, part) && (only == "" || only == word) {
			return exception, true
		}
	}
	return "", false
}
