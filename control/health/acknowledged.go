package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

// Acknowledged is a problem that an operator has acknowledged.
type Acknowledged struct {
	problem.Problem
	Acknowledgement api.Acknowledgement `json:"acknowledgement"`
}

// All returns the problems, followed by the acknowledged ones.
func (h Verdict) All() []problem.Problem {
	all := slices.Clone(h.Problems)
	for _, x := range h.Acknowledged {
		all = append(all, x.Problem)
	}
	return all
}

// summaryWithAcknowledged is the summary of a verdict with acknowledged problems. It does not say what is online or
// running, since those problems may be about just that.
func (h Verdict) summaryWithAcknowledged() string {
	count := phrase.Count(len(h.Acknowledged), "problem")
	if len(h.Problems) > 0 {
		return fmt.Sprintf("%s; %s acknowledged", h.Summary, count)
	}
	return phrase.Shorten(fmt.Sprintf("%s acknowledged: %s", count, h.Acknowledged[0].Headline), maxOKSummary)
}
