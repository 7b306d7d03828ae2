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
