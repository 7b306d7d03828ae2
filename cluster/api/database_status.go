package api

import (
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// DatabaseStatus is the replicated database of a group.
type DatabaseStatus struct {
	Resource    string             `json:"resource"`
	Engine      string             `json:"engine,omitempty"` // for display: "PostgreSQL 15"
	Replication config.Replication `json:"replication"`
	// Primary is the node that has the primary, or had it last; empty before the first promotion.
	Primary string `json:"primary,omitempty"`
	// Exposure says what the loss of the primary's node would cost now.
	Exposure Exposure `json:"exposure,omitempty"`
	// Switchover is set while the primary prepares for a planned move. The group keeps running meanwhile.
	Switchover *replication.Switchover `json:"switchover,omitempty"`
	// Servers has one entry for each of the group's nodes, in their order.
	Servers []DatabaseServer `json:"servers"`
}

// Exposure is what the loss of a primary's node would cost. It is empty while there is no primary.
type Exposure string

// The values of Exposure.
const (
	ExposureNone    Exposure = "none"    // a replica takes over, with every acknowledged write
	ExposureLag     Exposure = "lag"     // a replica takes over, without the writes that it has not received
	ExposureUnsafe  Exposure = "unsafe"  // a replica is in sync, but a server's finding puts the failover or writes at risk
	ExposureAlone   Exposure = "alone"   // only the primary has the newest writes, so no replica takes over
	ExposureWaiting Exposure = "waiting" // no write would be lost, but no commit is acknowledged until a replica is back
)

// DatabaseServer is the server of a database on one node.
type DatabaseServer struct {
	Node string           `json:"node"`
	Role replication.Role `json:"role,omitempty"` // empty: unknown
	// InSync means that the log lists this replica as in sync, so that it can be promoted.
	InSync bool `json:"in_sync,omitempty"`
	// Connected means that the primary lists this server among its replicas. Lag is then the age of the oldest write that
	// the replica has not applied, in milliseconds, rounded down to whole seconds.
	Connected bool  `json:"connected,omitempty"`
	Lag       int64 `json:"lag_ms,omitempty"`
	// Position is how much of the last primary's history the server has, counted in PositionUnit. Both are set only while
	// there is no primary, and PositionUnit is empty if the position is unknown.
	Position     uint64           `json:"position,omitempty"`
	PositionUnit replication.Unit `json:"position_unit,omitempty"`
	// OtherDatabase means that the server holds a different database from the one that the last primary had.
	OtherDatabase bool `json:"foreign,omitempty"`
	// The following fields are copied from replication.Report.
	Empty           bool             `json:"empty,omitempty"`
	Error           string           `json:"error,omitempty"`
	Output          Output           `json:"output,omitempty"`
	Fix             string           `json:"fix,omitempty"`
	NeedsCopy       bool             `json:"needs_copy,omitempty"`
	Progress        string           `json:"progress,omitempty"`
	DivergedBackups []string         `json:"diverged_backups,omitempty"`
	BackupTimes     map[string]int64 `json:"backup_times,omitempty"`
	Version         string           `json:"version,omitempty"`
	// Findings lists the server's problems, including those found by comparison with the primary. The most serious comes
	// first.
	Findings []problem.Problem `json:"findings,omitempty"`
}
