package health

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// MaxHeadline is the longest headline in a Verdict, in characters. With its level it fits a line of 100.
const MaxHeadline = 100 - len("CRIT: ")

// Problem is one fault, with its cause and its fix. Only Output quotes other programs: everything else is
// Haven's own text, which read-only users may see.
type Problem struct {
	Level    Level      `json:"level"`
	Headline string     `json:"text"`             // what is wrong, in one short line
	Cause    string     `json:"cause,omitempty"`  // why, if that is known; one line per cause
	Output   api.Output `json:"output,omitempty"` // what an agent, a script or a server has printed
	Impact   string     `json:"impact,omitempty"` // what follows from it, unless that is obvious
	// Fix has one line per step or alternative. A command ends its line, so that it can be pasted.
	Fix   string `json:"fix,omitempty"`
	Since int64  `json:"since,omitempty"` // in Unix milliseconds, where that is known
	Retry int64  `json:"retry,omitempty"` // next automatic retry, in Unix milliseconds
	Group string `json:"group,omitempty"` // the affected group, if any
	Node  string `json:"node,omitempty"`  // the affected node, if the problem is about one node and no group
	// Plural is what a headline says of several groups or nodes that have this problem, such as "are DOWN".
	// If it is empty, Merge leaves the problem alone.
	Plural string `json:"plural,omitempty"`

	subject          subject // see ProblemTracker
	namesMaintenance bool    // the problem says why Haven leaves the group alone
}

// Brief returns the headline and the cause in one line. It quotes no other program.
func (p Problem) Brief() string { return oneLine(p.Headline + detail(p.Cause)) }

// String returns the headline, the cause and the output in one line, for logs.
func (p Problem) String() string { return oneLine(p.Brief() + detail(string(p.Output))) }

// Fit returns p with a headline of at most MaxHeadline characters. A longer one is shortened, and repeated in full as
// the first cause.
func (p Problem) Fit() Problem {
	if fits(p.Headline) {
		return p
	}
	p.Cause = lines(p.Headline, p.Cause)
	p.Headline = phrase.Shorten(p.Headline, MaxHeadline)
	return p
}

func fits(headline string) bool {
	return utf8.RuneCountInString(headline) <= MaxHeadline && !strings.Contains(headline, "\n")
}

// headline formats a headline. If it is too long, the names in it are shortened, and not what it says about them.
func headline(format string, names ...any) string {
	const shortestName = 10
	text := fmt.Sprintf(format, names...)
	for limit := MaxHeadline; !fits(text) && limit >= shortestName; limit-- {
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
	for line := range strings.SplitSeq(strings.Join(texts, "\n"), "\n") {
		if line != "" && !slices.Contains(all, line) {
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
