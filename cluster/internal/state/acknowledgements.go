package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// acknowledge adds or removes acknowledgements of problems, which the core only stores. The notice has a kind of its
// own, because an acknowledgement must not decide which side of a partition is kept; see RequestedAfter.
func (s *State) acknowledge(req *appliedRequest) {
	named := map[problem.Key]bool{}
	for _, a := range req.Acknowledgements {
		named[a.Key] = true
	}
	next := slices.DeleteFunc(slices.Clone(s.Acknowledgements), func(a api.Acknowledgement) bool { return named[a.Key] })
	if req.Verb == api.RequestAcknowledge {
		for _, a := range req.Acknowledgements {
			// Discarded changes are in the past, so nothing but a lasting acknowledgement can end that problem.
			if a.Code == api.ProblemDiscarded && a.Until == 0 && s.clearDiscarded(a.Node) {
				continue
			}
			a.By = req.By
			a.Timestamp = req.notice.Timestamp
			next = append(next, a)
		}
	}

	switch {
	case len(next) > api.MaxAcknowledgements:
		s.refuse(req, Refuse(api.CodeUnsatisfied, "at most %d problems can be acknowledged: "+
			"remove some acknowledgements first with haven problem unack", api.MaxAcknowledgements))
		return
	case len(named) == 0, req.Verb == api.RequestUnacknowledge && len(next) == len(s.Acknowledgements):
		return // nothing for the history
	}
	s.Acknowledgements = next

	first := req.Acknowledgements[0]
	what := first.Key.String()
	if len(named) > 1 {
		what += fmt.Sprintf(" and %d more", len(named)-1)
	}
	req.notice.Kind = api.NoticeAcknowledged
	req.notice.Code = first.Code
	req.notice.Text = "acknowledged " + what + ": " + first.Reason
	if req.Verb == api.RequestUnacknowledge {
		req.notice.Text = "ended the acknowledgement of " + what
	}
}
