package config

import (
	"fmt"

	"haven/internal/phrase"
	"haven/problem"
)

// MaxProblems is how many errors, and how many warnings, the reader of a file reports.
const MaxProblems = 200

// maxProblemText limits each text of a problem, in bytes. A file may be one long line, which every message would repeat.
const maxProblemText = 4000

// LimitProblems replaces all that follows the first MaxProblems by a note that there is more, and shortens overlong
// texts. It may modify ps.
func LimitProblems(ps problem.List) problem.List {
	if len(ps) > MaxProblems {
		ps = append(ps[:MaxProblems], problem.Problem{
			Headline: fmt.Sprintf("there are more than %d such messages, and the rest is not shown", MaxProblems),
			Fix:      "correct or remove the lines that are named, in a copy of the file if necessary, to see the rest",
		})
	}
	for i := range ps {
		p := &ps[i]
		p.Headline = shorten(p.Headline)
		p.Fix = shorten(p.Fix)
		if len(p.Excerpt) > maxProblemText {
			p.Place = problem.Place{File: p.File, Line: p.Line}
		}
	}
	return ps
}

// shorten returns a text of at most maxProblemText bytes.
func shorten(text string) string {
	if len(text) <= maxProblemText {
		return text
	}
	return phrase.Truncate(text, maxProblemText-len("…"))
}
