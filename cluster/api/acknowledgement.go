package api

import (
	"slices"

	"haven/problem"
)

// MaxAcknowledgements limits the acknowledgements in force, because every status update carries all of them.
const MaxAcknowledgements = 1000

// Acknowledgement is an operator's statement that a problem is known. The problem stays visible, but does not affect the
// health or the alerts. Neither a group's readiness nor any decision of the cluster depends on an acknowledgement.
type Acknowledgement struct {
	problem.Key
	// Level and Since are those of the problem when it was acknowledged.
	Level problem.Level `json:"level"`
	Since int64         `json:"since,omitempty"`
	// Until is when the acknowledgement ends, in Unix milliseconds. If it is 0, the acknowledgement lasts until the
	// problem clears, occurs again or becomes more severe.
	Until int64 `json:"until,omitempty"`
	// Reason says why the operator has acknowledged the problem.
	Reason string `json:"reason"`
	// GivenOn is the node whose status showed the problem. That node ends the acknowledgement; while the node is absent,
	// the coordinator does.
	GivenOn string `json:"given_on"`
	// By is the user who has acknowledged the problem.
	By string `json:"by"`
	// Timestamp is when the problem was acknowledged, in Unix milliseconds.
	Timestamp int64 `json:"timestamp"`
}

// AcknowledgementOf returns the acknowledgement that covers a problem now. A problem that has become more severe is no
// longer covered.
func (s *Status) AcknowledgementOf(p problem.Problem) (Acknowledgement, bool) {
	i := slices.IndexFunc(s.Acknowledgements, func(a Acknowledgement) bool { return a.Key == p.Key() })
	if i < 0 {
		return Acknowledgement{}, false
	}
	a := s.Acknowledgements[i]
	lasts := a.Until > s.Timestamp || a.Until == 0 && p.Since <= a.Since
	return a, lasts && p.Level <= a.Level
}
