// Package replication defines the messages between the core and the agent of a replicated database, and the two rules
// that protect acknowledged writes: how the set of synchronous replicas changes (Set), and which server may be promoted
// (Election).
//
// The cluster's log says which node is the primary, which replicas a commit waits for, and which replicas are in sync.
// Each node's core derives a Task from the log. The agent brings the local server into that state, and answers with a
// Report. The agent decides nothing, so no commit is released and no server is promoted without the log's permission.
package replication

import (
	"time"

	"haven/internal/diag"
	"haven/problem"
)

// Duty is what a node's server is to do.
type Duty string

const (
	// Watch leaves the server alone, and only reports the server's state. This duty applies in maintenance, before an
	// adoption is decided, and while this node's log may be outdated.
	Watch Duty = ""
	// Lead makes the commits of a primary wait for Task.WaitFor. Lead does not promote a server; only a start of the
	// resource does.
	Lead Duty = "lead"
	// Follow runs the server as a replica of Task.Primary.
	Follow Duty = "follow"
	// Detach runs the server read-only and without replication, and asks for the server's position. From that report
	// until the next Task, the server acknowledges nothing, and the position does not change.
	Detach Duty = "detach"
)

// Task is the state that the log wants of one node's server. A task holds until the next task.
type Task struct {
	Duty Duty
	// Index identifies the task, and increases with each new task of a daemon. The indexes of different daemons cannot
	// be compared.
	Index uint64
	// Primary is the machine of the current or most recent primary, or zero before the first promotion.
	Primary Machine
	// Identity is the Report.Identity of the primary, or empty while unknown.
	Identity string
	// PromotedAt is the position at which Primary was promoted. A server that has never followed Primary shares no
	// history with Primary beyond that position.
	PromotedAt Position
	// WaitFor names the synchronous replicas. An acknowledgement from any one replica releases a commit. If the list is
	// empty, commits do not wait.
	WaitFor []string
	// InSync names the replicas that together have every acknowledged write. If the list is empty, only Primary is
	// known to have all writes.
	InSync []string
	// Successor is the node that a planned move is about to promote, or empty. Successor is set only with Lead.
	Successor string
	// MayBeRestored means that the log no longer counts on the replicas, because an operator may have restored a backup
	// on Primary. So the primary may have less data than before.
	MayBeRestored bool
	// KeepData forbids a rewind, and any other loss of writes, because this server may have acknowledged writes that the
	// primary lacks.
	KeepData bool
	// Provisional means that Primary is not known to have become writable since the promotion. The promotion may still
	// be withdrawn, so no other server may discard data yet.
	Provisional bool
	// Forced means that an operator has accepted a loss for this promotion. The server drops what it cannot apply.
	Forced bool
}

// Role is what a server does now.
type Role string

const (
	RoleUnknown  Role = ""          // the server has not been asked, or does not answer
	RoleStopped  Role = "stopped"   // no server runs
	RoleStarting Role = "starting"  // the server runs, but accepts no connections yet
	RolePrimary  Role = "primary"   // the server accepts writes
	RoleReplica  Role = "replica"   // the server receives a primary's writes
	RoleDetached Role = "detached"  // the server is read-only, and receives nothing
	RoleCopying  Role = "copying"   // the server is getting a new copy of the data
	RoleRewind   Role = "rewinding" // the server is discarding the writes that the primary never got
)

// Report is the state of one node's server. Every change of a report is sent, so no field may change with every write.
type Report struct {
	// Index identifies the Task that has been carried out, or is 0. For Lead, that means that WaitFor is in effect in
	// the server, and that Replicas was read afterwards. For Detach, the report is this node's answer in the election:
	// either Position is set, or no position is to be expected soon. A later report with the same Index may add the
	// Position. For Follow with RoleReplica, the server's history has been found to match the primary's.
	Index  uint64 `json:"i,omitempty"`
	Engine string `json:"e,omitempty"` // for display: "PostgreSQL 15"
	Role   Role   `json:"r,omitempty"`
	// Identity is the same for all copies of one database, and differs between databases. A server may have no
	// identity.
	Identity string `json:"d,omitempty"`
	// Source is the node from which the server is set up to replicate, if the engine can tell. Source matters only while
	// the cluster state knows no primary: in a new cluster, and after an upgrade.
	Source string `json:"u,omitempty"`
	// Standalone means that the server was no replica before Haven took charge, and has been neither a replica nor
	// Haven's primary since. Standalone is set only together with an Identity, which all machines that are cloned from
	// one image share.
	Standalone bool `json:"sa,omitempty"`
	// Unpromoted means that the server has not become writable since the last promotion began. The flag is cleared
	// before the server can accept a write.
	Unpromoted bool `json:"up,omitempty"`
	// Empty means that the server has no data of any application, as after its installation, or no database at all.
	Empty bool `json:"em,omitempty"`
	// RolledBack means that the server has lost data. Under Lead it is set until Task.MayBeRestored accepts the loss.
	// Under Detach such a server has no Position, unless it is the primary and Task.MayBeRestored is set.
	RolledBack bool `json:"rb,omitempty"`
	// Position is set only under Detach, and only if the server could be promoted.
	Position Position `json:"p,omitzero"`
	// Received is how much of the last primary's history a read-only server has, under any duty. The position is set
	// only while not advancing, and may be a few seconds old. Received ranks the servers for a forced move, and is not
	// used in elections.
	Received Position `json:"rc,omitzero"`
	// Replicas lists the connected replicas, in the order of the group's nodes. The list is set only under Lead.
	Replicas []Replica `json:"s,omitempty"`
	// Switchover is set only under Lead, and only if the task has a Successor.
	Switchover Switchover `json:"w,omitzero"`
	// Error says why the server cannot do its duty, or could not be promoted. Fix says what
	// to run or do on this node; empty if none is known, or if the problem is transient.
	Error  string      `json:"t,omitempty"`
	Fix    string      `json:"m,omitempty"`
	Output diag.Output `json:"o,omitempty"` // what the server has said about Error
	// NeedsCopy means that Fix ends with a new copy of the data.
	NeedsCopy bool `json:"nc,omitempty"`
	// Progress is one line about a copy, a rewind, a recovery or a long promotion that is running.
	Progress string `json:"g,omitempty"`
	// DivergedBackups lists files and directories with data that this node had and the primary has not.
	DivergedBackups []string `json:"k,omitempty"`
	// BackupTimes has the time of the last change of each path in DivergedBackups, in Unix milliseconds.
	BackupTimes map[string]int64 `json:"kt,omitempty"`
	// Findings has at most MaxFindings entries, the most serious first.
	Findings []problem.Problem `json:"n,omitempty"`
	// Version is the product and the full version, such as "MariaDB 10.11.6". The function Findings compares Version
	// and Settings between the servers.
	Version  string    `json:"v,omitempty"`
	Settings []Setting `json:"c,omitempty"`
	// CommitsHang means that a primary's commits have been waiting for a replica for several seconds.
	CommitsHang bool `json:"h,omitempty"`
}

// HasOtherDatabase reports whether the server is known to hold another database than the one with this identity.
func (r Report) HasOtherDatabase(identity string) bool {
	answers := r.Role == RolePrimary || r.Role == RoleReplica || r.Role == RoleDetached
	return identity != "" && r.Identity != identity && (r.Identity != "" || answers)
}

// Position is how much of the primary's history a server has, and would keep after a promotion. Positions can be
// compared only between a primary and the servers that have followed that primary. An unknown position has the Offset
// 0, so it is never ahead of another position.
type Position struct {
	Known  bool   `json:"k,omitempty"`
	Offset uint64 `json:"o,omitempty"`
	Unit   Unit   `json:"u,omitempty"`
}

// Unit is what a Position counts.
type Unit string

// The units of a Position.
const (
	Bytes        Unit = "bytes"
	Transactions Unit = "transactions"
)

// Replica is the primary's view of one replica.
type Replica struct {
	Node string `json:"n"`
	// KeepsUp means that commits can wait for the replica, which is receiving and is close behind. With asynchronous
	// replication, KeepsUp means that the lag is within the limit.
	KeepsUp bool `json:"k,omitempty"`
	// CaughtUp means that the replica has received all that the primary had when the Task of Report.Index took effect.
	// With asynchronous replication, CaughtUp equals KeepsUp.
	CaughtUp bool `json:"c,omitempty"`
	// Lag is the age of the oldest write that the replica has not applied, in whole seconds. A long lag is rounded more
	// coarsely.
	Lag time.Duration `json:"l,omitempty"`
}
