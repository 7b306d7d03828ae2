package api

import (
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// DatabaseStatus is the replicated database of a group.
type DatabaseStatus struct {
	Resource string `json:"resource"`
	// Engine is the kind of database, for display, such as "PostgreSQL 15".
	Engine string `json:"engine,omitempty"`
	// Replication is "synchronous", "strict" or "asynchronous".
	Replication config.Replication `json:"replication"`
	// Primary is the node that has the primary, or had it last. It is empty before the first promotion.
	Primary string `json:"primary,omitempty"`
	// Exposure says what the loss of the primary's node would cost now: "none" (nothing), "lag" (the newest writes),
	// "unsafe" (see the findings), "alone" (there would be no failover), or "waiting" (nothing, but commits are waiting
	// for a replica).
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
	// Node is the node of the server.
	Node string `json:"node"`
	// Role is "primary", "replica", "detached", "starting", "stopped", "copying" or "rewinding". It is empty if the
	// role is unknown.
	Role replication.Role `json:"role,omitempty"`
	// InSync is true if the cluster has recorded this replica as in sync, so that it can be promoted.
	InSync bool `json:"in_sync,omitempty"`
	// Connected is true if the primary lists this server among its replicas.
	Connected bool `json:"connected,omitempty"`
	// Lag is the age of the oldest write that a connected replica has not applied, in milliseconds, rounded down to
	// whole seconds.
	Lag int64 `json:"lag_ms,omitempty"`
	// Position is how much of the last primary's history the server has. It is set only while there is no primary.
	Position uint64 `json:"position,omitempty"`
	// PositionUnit is the unit of "position": "bytes" or "transactions". It is empty if the position is unknown.
	PositionUnit replication.Unit `json:"position_unit,omitempty"`
	// OtherDatabase is true if the server holds a different database from the one that the last primary had.
	OtherDatabase bool `json:"foreign,omitempty"`
	// Empty is true if the server has no data of any application.
	//
	// This field and the following ones are copied from replication.Report.
	Empty bool `json:"empty,omitempty"`
	// Error says what is wrong with the server.
	Error  string `json:"error,omitempty"`
	Output Output `json:"output,omitempty"`
	// Fix says what to run or do on the server's node.
	Fix string `json:"fix,omitempty"`
	// NeedsCopy is true if the fix ends with a new copy of the data.
	NeedsCopy bool `json:"needs_copy,omitempty"`
	// Progress says how far a copy, a rewind, a recovery or a promotion has come.
	Progress string `json:"progress,omitempty"`
	// DivergedBackups lists the paths on the server's node that hold data which the primary may be missing.
	DivergedBackups []string `json:"diverged_backups,omitempty"`
	// BackupTimes says for each of those paths when it was last changed, in Unix milliseconds.
	BackupTimes map[string]int64 `json:"backup_times,omitempty"`
	// Version is the version of the server, for display, such as "PostgreSQL 15.8".
	Version string `json:"version,omitempty"`
	// Findings lists the server's problems, including those found by comparison with the primary. The most serious comes
	// first.
	Findings []problem.Problem `json:"findings,omitempty"`
}
