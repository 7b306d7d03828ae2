package api

// Lag says where the cluster's log does not move. Every beat carries it, because a view may be too
// long to arrive.
type Lag struct {
	// Behind lists the nodes that answer heartbeats, but have lacked an entry or a view for some seconds.
	Behind []string `json:"behind,omitempty"`
	// Stalled means that an entry has not been committed for some seconds.
	Stalled bool `json:"stalled,omitempty"`
}
