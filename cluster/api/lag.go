package api

// Lag says where the replication of the log is stuck. Every heartbeat carries it, because the whole status may be
// too large to arrive.
type Lag struct {
	// Behind lists the nodes that answer heartbeats, but have been missing an entry or a view for some seconds.
	Behind []string `json:"behind,omitempty"`
	// Stalled means that an entry has not been committed for some seconds.
	Stalled bool `json:"stalled,omitempty"`
}
