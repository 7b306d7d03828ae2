package api

import "slices"

// Evidence is what a node knows from experience about whether a group starts on it. The zero value means that it has
// none. No decision reads it.
type Evidence struct {
	Kind      EvidenceKind `json:"kind,omitempty"`
	Timestamp int64        `json:"timestamp,omitempty"` // in Unix milliseconds, by that node's clock
	Took      int64        `json:"start_ms,omitempty"`  // the duration of the start, for EvidenceRehearsed
	// Partial says how far the services have come in a rehearsal that they cannot pass on the owner either.
	Partial string `json:"partial,omitempty"`
	// NotRehearsed names the resources that a rehearsal has left out, or says why it has proven nothing.
	NotRehearsed string `json:"not_rehearsed,omitempty"`
}

// EvidenceKind says where Evidence comes from.
type EvidenceKind string

// The kinds of evidence. All but the last expire when the group's definition, its files or the node's packages change.
const (
	EvidenceRan       EvidenceKind = "ran"       // the group was started on the node, and ran until Timestamp
	EvidenceRehearsed EvidenceKind = "rehearsed" // it has passed a rehearsal
	EvidencePartial   EvidenceKind = "partial"   // it has come as far in a rehearsal as on its owner
	EvidenceFailed    EvidenceKind = "failed"    // it has failed one, and has not been started since
)

// Omission names a resource that cannot be rehearsed. It never counts as passed.
type Omission struct {
	Resource string `json:"resource"`
	Reason   string `json:"reason"` // a short clause, such as "its data is not on the standby"
}

// RehearsalFailure is the failure of one resource in a rehearsal.
type RehearsalFailure struct {
	Resource string `json:"resource"`
	Action   Action `json:"action"`           // Start, Monitor or Stop
	Cause    string `json:"cause"`            // in Haven's words
	Output   Output `json:"output,omitempty"` // the service's own error, which may have a secret

	// Progress is empty after a failed stop, and from a node with version 0.3.0.
	Progress Progress   `json:"progress,omitempty"`
	Network  NetworkUse `json:"network,omitempty"`
	// Program is the file that cannot be executed, if that is known.
	Program string `json:"program,omitempty"`
	// Waited is how long the sandbox was idle between the resource's start and its failure, in milliseconds. Unlike the time
	// that has passed, it is about the same on a slow and on a fast node.
	Waited int64 `json:"waited_ms,omitempty"`
}

// Progress is how far a service has come that has failed in a rehearsal.
type Progress string

// The degrees of progress, in ascending order.
const (
	ProgressNotInstalled Progress = "not-installed" // a program, a library or a user is missing
	ProgressNotExecuted  Progress = "not-executed"  // a step before the service's own program has failed
	ProgressExited       Progress = "exited"
	ProgressStarting     Progress = "starting" // the start has not completed
	ProgressRunning      Progress = "running"  // the service runs, and its check fails
)

var progressOrder = []Progress{ProgressNotInstalled, ProgressNotExecuted, ProgressExited, ProgressStarting, ProgressRunning}

// Known reports whether p is one of the constants.
func (p Progress) Known() bool { return slices.Contains(progressOrder, p) }

// Before reports whether p is less far than other. Both must be Known.
func (p Progress) Before(other Progress) bool {
	return slices.Index(progressOrder, p) < slices.Index(progressOrder, other)
}

// IsAlive reports whether the service was still there when the rehearsal stopped waiting for it.
func (p Progress) IsAlive() bool { return p == ProgressStarting || p == ProgressRunning }

// NetworkUse says whether a service has tried to reach another machine or a name server in a rehearsal.
type NetworkUse string

// The values of NetworkUse.
const (
	NetworkUntried NetworkUse = "untried"
	NetworkTried   NetworkUse = "tried"
	NetworkUnclear NetworkUse = "unclear" // the attempts may be those of its check, or of an earlier service
)
