package config

// ChangeKind classifies a Change.
type ChangeKind string

// The kinds of changes. The first three apply to groups and directors.
const (
	ChangeAdded    ChangeKind = "added"
	ChangeChanged  ChangeKind = "changed"
	ChangeRemoved  ChangeKind = "removed"
	ChangeSettings ChangeKind = "settings" // something outside the groups and their resources
)

// Change describes one difference between two configurations.
type Change struct {
	What  string     `json:"what"`            // a sentence without a full stop
	Group string     `json:"group,omitempty"` // empty for settings
	Kind  ChangeKind `json:"kind"`
}
