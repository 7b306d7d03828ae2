package main

import (
	"cmp"
	"fmt"
	"io"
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
	var names []string
	for _, t := range s.tests {
		if t.decisive[m.id] {
			names = append(names, t.name)
		}
	}
	if len(names) == 0 {
		return "never decisive"
	}
	return fmt.Sprintf("decisive in %d tests, such as %s", len(names), strings.Join(names[:min(4, len(names))], ", "))
}
