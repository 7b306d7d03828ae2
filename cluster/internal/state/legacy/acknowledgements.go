package legacy

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// acknowledge gives or ends acknowledgements. The core only stores them. Their notice is not a NoticeOrder, because they
// must not decide which side of a partition is kept; see OrderedAfter.
func acknowledge(s *State, o *appliedOrder) {
	named := map[problem.Key]bool{}
	for _, a := range o.Acknowledgements {
		named[a.Key] = true
	}
	next := slices.DeleteFunc(slices.Clone(s.Acknowledgements), func(a api.Acknowledgement) bool { return named[a.Key] })
	if o.Verb == api.RequestAcknowledge {
		for _, a := range o.Acknowledgements {
			a.By = o.By
			a.Timestamp = o.notice.Timestamp
			next = append(next, a)
		}
	}

	switch {
	case len(next) > api.MaxAcknowledgements:
		s.refuse(o, Refuse(api.CodeUnsatisfied, "at most %d problems can be acknowledged: end some first", api.MaxAcknowledgements))
		return
	case len(named) == 0, o.Verb == api.RequestUnacknowledge && len(next) == len(s.Acknowledgements):
		return // nothing for the history
	}
	s.Acknowledgements = next

	first := o.Acknowledgements[0]
	what := first.Key.String()
	if len(named) > 1 {
		what += fmt.Sprintf(" and %d more", len(named)-1)
	}
	o.notice.Kind = api.NoticeAcknowledged
	o.notice.Code = first.Code
	o.notice.Text = "acknowledged " + what + ": " + first.Reason
	if o.Verb == api.RequestUnacknowledge {
		o.notice.Text = "ended the acknowledgement of " + what
	}
}
