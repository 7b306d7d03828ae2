package config

import (
	"fmt"

	"haven/problem"
)

// MaxProblems is how many errors, and how many warnings, the readers of other programs' files report.
const MaxProblems = 200

// LimitProblems replaces all that follows the first MaxProblems by a note that there is more. It may modify ps.
func LimitProblems(ps problem.List) problem.List {
	if len(ps) <= MaxProblems {
		return ps
	}
	return append(ps[:MaxProblems], problem.Problem{
		Headline: fmt.Sprintf("there are more than %d such messages, and the rest is not shown", MaxProblems),
		Fix:      "correct or remove the lines that are named, in a copy of the file if necessary, to see the rest",
	})
}
