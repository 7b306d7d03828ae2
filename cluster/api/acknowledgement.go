package api

import (
	"slices"

	"haven/problem"
)

// MaxAcknowledgements limits the acknowledgements in force, because every status update carries all of them.
const MaxAcknowledgements = 1000

// Acknowledgement is an operator's statement that a problem is known. The problem stays visible, and does not count
// for the health, the readiness or the alerts. No decision of the cluster depends on it.
type Acknowledgement struct {
	problem.Key
	// Level and Since are those of the problem when it was acknowledged.
	Level problem.Level `json:"level"`
	Since int64         `json:"since,omitempty"`
	// Until is when it ends, in Unix milliseconds. With 0 it ends when the problem changes: when that clears, recurs
	// or becomes more severe.
	Until  int64  `json:"until,omitempty"`
	Reason string `json:"reason"`
	// GivenOn is the node whose status had the problem. It ends the acknowledgement, or the coordinator in its absence.
	GivenOn   string `json:"given_on"`
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// AcknowledgementOf returns the acknowledgement that covers a problem now. None covers a problem that has become more
// severe.
func (s *Status) AcknowledgementOf(p problem.Problem) (Acknowledgement, bool) {
	i := slices.IndexFunc(s.Acknowledgements, func(a Acknowledgement) bool { return a.Key == p.Key() })
	if i < 0 {
		return Acknowledgement{}, false
	}
	a := s.Acknowledgements[i]
	lasts := a.Until > s.Timestamp || a.Until == 0 && p.Since <= a.Since
	return a, lasts && p.Level <= a.Level
}
