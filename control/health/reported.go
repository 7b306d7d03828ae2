package health

import (
	"haven/cluster/api"
	"haven/problem"
)

// ReportedBy returns the problems that a NoticeProblem of a ProblemTracker stands for, worst first. h is the
// verdict that the tracker has observed. For any other notice it returns nil.
func (h Verdict) ReportedBy(n api.Notice) []problem.Problem {
	if n.Kind != api.NoticeProblem {
		return nil
	}
	var problems []problem.Problem
	for _, p := range h.Problems {
		if p.Group == n.Group && p.Node == n.Peer && p.Part == n.Link {
			problems = append(problems, p)
		}
	}
	return problems
}
