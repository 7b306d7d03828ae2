package api

// StuckDisk is a disk of a group that has I/O waiting and completes none of it.
type StuckDisk struct {
	Node string `json:"node"`
	Disk string `json:"disk"` // the disk's path on Node
	// For is a lower bound of how long the disk has been stuck, and Timeout is storage_timeout. Both are in milliseconds.
	For     int64 `json:"for"`
	Timeout int64 `json:"timeout"`
	// InUse means that the node runs the group, or cannot stop it. Otherwise the node is a standby, and the remaining
	// fields are empty.
	InUse bool `json:"in_use,omitempty"`
	// Standby is the node that could take the group over without harm to the rest of the cluster, if there is one.
	Standby string `json:"standby,omitempty"`
	// Obstacle says why the group does not fail over automatically. It is empty if the group will fail over.
	Obstacle string `json:"obstacle,omitempty"`
}

// SlowReplica is a copy of a group's replicated storage whose disk is much slower than that of another copy, and keeps the
// writes waiting.
type SlowReplica struct {
	Node string `json:"node"`
	// Latency is the mean time that the disk on Node has needed for a request, in milliseconds.
	Latency int64 `json:"latency_ms"`
	// Peer is the node with the fastest disk, and PeerLatency is the Latency of that disk.
	Peer        string `json:"peer"`
	PeerLatency int64  `json:"peer_latency_ms"`
	// Disconnect is the command that disconnects the slow copy, to be run on Node.
	Disconnect string `json:"disconnect"`
}
