package health

import "haven/cluster/api"

// ReportedBy returns the problems that a NoticeProblem of a ProblemTracker stands for, worst first. h is the
// verdict that the tracker has observed. For any other notice it returns nil.
func (h Verdict) ReportedBy(n api.Notice) []Problem {
	if n.Kind != api.NoticeProblem {
		return nil
	}
	var problems []Problem
	for _, p := range h.Problems {
		if p.subject.group == n.Group && p.subject.node == n.Peer && p.subject.link == n.Link {
			problems = append(problems, p)
		}
	}
	return problems
}
