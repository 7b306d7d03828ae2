package api

import "slices"

// Evidence is what a node knows from experience about whether it can start a group. The zero value means that the node
// has no such experience. No decision depends on evidence.
type Evidence struct {
	// Kind says what is known about the node that would take over: the group "ran" there, was "rehearsed" there, had a
	// "partial" rehearsal, or has "failed" a rehearsal.
	Kind EvidenceKind `json:"kind,omitempty"`
	// Timestamp is when that happened, in Unix milliseconds by that node's clock.
	Timestamp int64 `json:"timestamp,omitempty"`
	// Took is how long the start took in a rehearsal that has passed, in milliseconds.
	Took int64 `json:"start_ms,omitempty"`
	// Partial says how far the services got in a rehearsal that also fails on the node that runs the group.
	Partial string `json:"partial,omitempty"`
	// NotRehearsed names the resources that a rehearsal has left out, or says why the rehearsal was inconclusive.
	NotRehearsed string `json:"not_rehearsed,omitempty"`
}

// EvidenceKind says where Evidence comes from.
type EvidenceKind string

// The kinds of evidence. All but EvidenceFailed expire when the group's definition, its files or the node's packages
// change.
const (
	EvidenceRan       EvidenceKind = "ran"       // the group was started on the node, and ran until Timestamp
	EvidenceRehearsed EvidenceKind = "rehearsed" // the group has passed a rehearsal
	EvidencePartial   EvidenceKind = "partial"   // the group's rehearsal got as far on this node as on the owner
	EvidenceFailed    EvidenceKind = "failed"    // the group has failed a rehearsal, and has not been started since
)

// Omission names a resource that cannot be rehearsed. Such a resource never counts as having passed.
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

	// Progress says how far the resource got: "not-installed", "not-executed", "exited", "starting" or "running".
	//
	// It is empty after a failed stop.
	Progress Progress `json:"progress,omitempty"`
	// Network says whether the resource has tried to use the network: "tried", "untried" or "unclear".
	Network NetworkUse `json:"network,omitempty"`
	// Program is the file that cannot be executed, if that is known.
	Program string `json:"program,omitempty"`
	// Waited is how long the sandbox was idle between the resource's start and its failure, in milliseconds. Unlike the
	// elapsed time, the idle time is about the same on a slow node and on a fast one.
	Waited int64 `json:"waited_ms,omitempty"`
}

// Progress is how far a service got before it failed in a rehearsal.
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

// Before reports whether p is an earlier stage than other. Both must be Known.
func (p Progress) Before(other Progress) bool {
	return slices.Index(progressOrder, p) < slices.Index(progressOrder, other)
}

// IsAlive reports whether the service was still starting or running when the rehearsal stopped waiting.
func (p Progress) IsAlive() bool { return p == ProgressStarting || p == ProgressRunning }

// NetworkUse says whether a service has tried to reach another machine or a name server in a rehearsal.
type NetworkUse string

// The values of NetworkUse.
const (
	NetworkUntried NetworkUse = "untried"
	NetworkTried   NetworkUse = "tried"
	NetworkUnclear NetworkUse = "unclear" // the attempts may have come from the service's check, or from an earlier service
)
