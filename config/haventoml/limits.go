package haventoml

import (
	"errors"
	"fmt"

	"haven/config"
	"haven/internal/tomltext"
	"haven/problem"
)

// maxNodes is far above what a cluster needs. Each group lists its nodes, so the two numbers multiply.
const maxNodes = 1000

// checkLimits returns a problem.List if a text is too costly to decode.
func checkLimits(name, text string) error {
	exceeded, ok := errors.AsType[*tomltext.LimitError](tomltext.CheckLimits(text))
	if !ok {
		return nil
	}
	return invalidFile(problem.List{{
		File: name, Line: exceeded.Line,
		Headline: exceeded.Reason,
		Fix:      "check that this is the right file; if a program has written it, check that program",
	}})
}

// checkCounts refuses too many nodes or groups before they are read and compared with each other.
func (d *document) checkCounts(values map[string]any) (errs problem.List) {
	if nodes, _ := values["nodes"].(map[string]any); len(nodes) > maxNodes {
		errs = append(errs, problem.Problem{
			Place:    d.at("nodes"),
			Headline: fmt.Sprintf("there are %d nodes; the maximum is %d", len(nodes), maxNodes),
			Fix:      "use several clusters",
		})
	}
	if groups, _ := values["groups"].(map[string]any); len(groups) > maxGroups {
		errs = append(errs, tooManyGroups(d.at("groups"), len(groups)))
	}
	return errs
}

func tooManyGroups(where problem.Place, count int) problem.Problem {
	return problem.Problem{
		Place:    where,
		Headline: fmt.Sprintf("there are %d groups; only up to %d groups are known to start quickly enough", count, maxGroups),
		Fix:      "combine several resources in one group, or use a second cluster",
	}
}

// invalidFile returns the error for a file that has these mistakes.
func invalidFile(errs problem.List) error {
	return config.LimitProblems(errs).Classify(config.Invalid, problem.Crit)
}
