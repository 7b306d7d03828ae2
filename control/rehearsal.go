package control

import (
	"context"
	"net/http"

	"haven/cluster/api"
	"haven/control/internal/wire"
	"haven/problem"
)

// RehearsalRequest asks a node to rehearse a group.
type RehearsalRequest struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// ID is unique to the rehearsal. The same request again waits for its end, and begins no other.
	ID string `json:"id"`
}

// RehearsalVerdict says how a rehearsal has ended.
type RehearsalVerdict string

// The verdicts of a rehearsal.
const (
	RehearsalPassed RehearsalVerdict = "passed"
	RehearsalFailed RehearsalVerdict = "failed"
	// RehearsalUnproven means that the group cannot be rehearsed on the node, or only in part; see Rehearsal.Partial.
	RehearsalUnproven RehearsalVerdict = "unproven"
	// RehearsalPostponed means that there is no result, but a later attempt may have one: a node was busy or
	// unreachable.
	RehearsalPostponed RehearsalVerdict = "postponed"
	// RehearsalPending means that the rehearsal has not ended yet.
	RehearsalPending RehearsalVerdict = "pending"
)

// Rehearsal is the outcome of starting a group in a sandbox on one node.
type Rehearsal struct {
	Group   string           `json:"group"`
	Node    string           `json:"node"`
	Verdict RehearsalVerdict `json:"verdict"`
	Reason  string           `json:"reason,omitempty"`   // explains an unproven, postponed or failed rehearsal
	Took    int64            `json:"start_ms,omitempty"` // the duration of the start
	Omitted []api.Omission   `json:"omitted,omitempty"`
	// Failure is what has failed in the sandbox. It counts against the node only if the verdict says so.
	Failure *api.RehearsalFailure `json:"failure,omitempty"`
	// Failures has Failure and the failures of the other resources, in start order: a rehearsal continues after a
	// failure.
	Failures []api.RehearsalFailure `json:"failures,omitempty"`
	// Partial qualifies RehearsalUnproven: the node has come as far as the owner, and Reason says how far that is.
	Partial bool `json:"partial,omitempty"`
	// Control is true if the node has rehearsed as the group's owner, for comparison. Version 0.3.0 never sets this
	// field.
	Control bool `json:"control,omitempty"`
	// Problems are the problems of a failed rehearsal, and the obstacles outside the sandbox.
	Problems []problem.Problem `json:"problems,omitempty"`
}

// AllFailures returns Failures, or the one failure that a node with version 0.3.0 reports.
func (r Rehearsal) AllFailures() []api.RehearsalFailure {
	if len(r.Failures) == 0 && r.Failure != nil {
		return []api.RehearsalFailure{*r.Failure}
	}
	return r.Failures
}

// Rehearse has a node rehearse a group, and waits until the rehearsal or ctx ends.
func (c *Client) Rehearse(ctx context.Context, r RehearsalRequest) (Rehearsal, error) {
	for {
		outcome, err := call[Rehearsal](ctx, c, wire.RehearsalTimeout, http.MethodPost, "/v1/rehearsals", r)
		if err != nil || outcome.Verdict != RehearsalPending {
			return outcome, err
		}
	}
}
