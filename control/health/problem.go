package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/internal/phrase"
	"haven/problem"
)

// headline formats a headline. If the result is too long, only the names are shortened.
func headline(format string, names ...any) string {
	const shortestName = 10
	text := fmt.Sprintf(format, names...)
	for limit := problem.MaxHeadline; !problem.Fits(text) && limit >= shortestName; limit-- {
		short := slices.Clone(names)
		for i, value := range names {
			if name, ok := value.(string); ok && len(name) > limit {
				short[i] = phrase.Shorten(name, limit)
			}
		}
		text = fmt.Sprintf(format, short...)
	}
	return text
}

// maxListed is how many names or causes a problem lists.
const maxListed = 3

// abbreviate joins names as "a, b and c", or as "a, b and 198 more".
func abbreviate(names []string) string {
	if len(names) <= maxListed {
		return phrase.And(names)
	}
	const shown = maxListed - 1
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// truncate returns the first few of many lines, and a line that counts the others.
func truncate(all []string) []string {
	if more := len(all) - maxListed; more > 1 {
		return append(slices.Clone(all[:maxListed]), fmt.Sprintf("and %d more", more))
	}
	return all
}

// lines joins texts with newlines. It omits empty and repeated lines.
func lines(texts ...string) string {
	var all []string
	seen := map[string]bool{}
	for line := range strings.SplitSeq(strings.Join(texts, "\n"), "\n") {
		if line != "" && !seen[line] {
			seen[line] = true
			all = append(all, line)
		}
	}
	return strings.Join(all, "\n")
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", "; ") }

// detail returns ": " and the text, or "" if there is none.
func detail(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}
