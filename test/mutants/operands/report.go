package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// report prints the mutants that need attention, or all of them, and the totals. It returns an error if a survivor is
// not listed, or a listed one is caught.
func (s *search) report(out io.Writer, survivors list, verbose bool) error {
	counts := map[outcome]int{}
	unlisted, stale := 0, 0
	for _, m := range s.mutants {
		c, caught := s.caught[m]
		reason, listed := survivors[m.name()]
		counts[cmp.Or(c.outcome, passed)]++
		var verdict string
		switch {
		case caught && listed:
			stale++
			verdict = "STALE: listed as a survivor, but caught by " + c.test.name
		case !caught && !listed:
			unlisted++
			verdict = "SURVIVES: " + s.evidence(m)
		case !verbose:
			continue
		case caught:
			verdict = fmt.Sprintf("%s: %s", c.outcome, c.test.name)
		default:
			verdict = "listed: " + reason
		}
		fmt.Fprintf(out, "%s\n\tline %d, %s\n", m.name(), m.line, verdict)
	}
	fmt.Fprintf(out, "%5d mutants\n", len(s.mutants))
	for _, o := range []outcome{violated, crashed, changed} {
		fmt.Fprintf(out, "%5d %s\n", counts[o], o)
	}
	fmt.Fprintf(out, "%5d listed as survivors\n", counts[passed]-unlisted)
	if unlisted > 0 || stale > 0 {
		return fmt.Errorf("%d survivors are not listed in %s, and %d listed ones are caught", unlisted, survivorsFolder, stale)
	}
	return nil
}

// evidence says in which tests a survivor's operand is decisive.
func (s *search) evidence(m *mutant) string {
	tests := s.decisiveTests(m)
	if len(tests) == 0 {
		watched := slices.DeleteFunc(slices.Clone(s.tests), func(t *test) bool { return t.Watched == "" })
		return fmt.Sprintf("never decisive in %d tests", len(watched))
	}
	slices.SortFunc(tests, func(a, b *test) int { return cmp.Or(cmp.Compare(a.Watched, b.Watched), cmp.Compare(a.Cost, b.Cost)) })
	var names []string
	counts := map[survival]int{}
	for _, t := range tests {
		names = append(names, t.name)
		counts[s.survived[trial{m, t}]]++
	}
	return fmt.Sprintf("decisive in %d tests (%d not tried, %d only in a pool), such as %s",
		len(tests), counts[untried], counts[inPool], strings.Join(names[:min(4, len(names))], ", "))
}
