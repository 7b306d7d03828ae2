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
	// Group is the group that was rehearsed.
	Group string `json:"group"`
	// Node is the node on which the group was rehearsed.
	Node string `json:"node"`
	// Verdict is "passed", "failed", "unproven" (the group cannot be rehearsed on that node, or only in part) or
	// "postponed" (a node was busy or offline).
	Verdict RehearsalVerdict `json:"verdict"`
	// Reason explains a rehearsal that is unproven, postponed or failed.
	Reason string `json:"reason,omitempty"`
	// Took is how long the start took, in milliseconds.
	Took int64 `json:"start_ms,omitempty"`
	// Omitted lists each "resource" that was left out, with the "reason".
	Omitted []api.Omission `json:"omitted,omitempty"`
	// Failure names the "resource" and the "action" that have failed in the sandbox, with the "cause" and the "output".
	// It counts against the node only if the verdict says so.
	Failure *api.RehearsalFailure `json:"failure,omitempty"`
	// Failures lists that failure and the failures of the other resources, in start order. A rehearsal continues after
	// a failure.
	Failures []api.RehearsalFailure `json:"failures,omitempty"`
	// Partial is true if the rehearsal is unproven, but got as far as on the node that runs the group. "reason" says
	// how far that is.
	Partial bool `json:"partial,omitempty"`
	// Control is true if the node has rehearsed as the group's owner, for comparison.
	Control bool `json:"control,omitempty"`
	// Problems lists the problems of a failed rehearsal, and anything outside the sandbox that would prevent the start.
	Problems []problem.Problem `json:"problems,omitempty"`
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
