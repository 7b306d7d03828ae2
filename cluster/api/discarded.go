package api

// DiscardedChanges is what a node had accepted, and has lost when it rejoined a cluster that had continued without those
// changes. That follows a split brain, or the restore of the other members from a backup.
type DiscardedChanges struct {
	Node string `json:"node"`
	// Requests describes the newest of the lost commands and configurations, oldest first.
	Requests []string `json:"requests"`
	// Configuration is true if a configuration is among the lost changes.
	Configuration bool `json:"configuration,omitempty"`
	// Timestamp is when the changes were discarded, in Unix milliseconds.
	Timestamp int64 `json:"timestamp,omitempty"`
}
