package api

// Evidence is what a node knows from experience about whether a group starts on it. The zero value means that it has
// none. No decision reads it.
type Evidence struct {
	Kind      EvidenceKind `json:"kind,omitempty"`
	Timestamp int64        `json:"timestamp,omitempty"` // in Unix milliseconds, by that node's clock
	Took      int64        `json:"start_ms,omitempty"`  // the duration of the start, for EvidenceRehearsed
	// NotRehearsed names the resources that a rehearsal has left out, or says why it has proven nothing.
	NotRehearsed string `json:"not_rehearsed,omitempty"`
}

// EvidenceKind says where Evidence comes from.
type EvidenceKind string

// The kinds of evidence. The first two expire when the group's definition, its files or the node's packages change.
const (
	EvidenceRan       EvidenceKind = "ran"       // the group was started on the node, and ran until Timestamp
	EvidenceRehearsed EvidenceKind = "rehearsed" // it has passed a rehearsal
	EvidenceFailed    EvidenceKind = "failed"    // it has failed one, and has not been started since
)

// Omission names a resource that cannot be rehearsed. It never counts as passed.
type Omission struct {
	Resource string `json:"resource"`
	Reason   string `json:"reason"` // a short clause, such as "its data is not on the standby"
}

// RehearsalFailure is the first operation of a rehearsal that has failed.
type RehearsalFailure struct {
	Resource string `json:"resource"`
	Action   Action `json:"action"`           // Start, Monitor or Stop
	Cause    string `json:"cause"`            // in Haven's words
	Output   Output `json:"output,omitempty"` // the service's own error, which may have a secret
}
