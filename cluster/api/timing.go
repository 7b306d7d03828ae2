package api

// TimingChange is a change of keepalive and deadtime that is under way.
type TimingChange struct {
	Keepalive int64 `json:"keepalive_ms"` // as configured
	Deadtime  int64 `json:"deadtime_ms"`  // as configured
	// DeadtimeInUse is how long a node must be silent meanwhile before it counts as lost.
	DeadtimeInUse int64 `json:"deadtime_in_use_ms"`
	// WaitsFor lists the nodes that have not confirmed the newest step.
	WaitsFor []string `json:"waits_for,omitempty"`
}
