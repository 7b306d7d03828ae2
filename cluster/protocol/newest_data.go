package protocol

// CopyReport describes a node's copy of a resource's data.
type CopyReport struct {
	Resource string `json:"r"`
	// Sole means that the resource runs here and no other copy is complete.
	Sole bool `json:"s,omitempty"`
	// PeerUpToDateAt is this node's applied index when it saw another complete copy, or 0.
	PeerUpToDateAt uint64 `json:"w,omitempty"`
}
