// Package replication defines the messages between the core and the agent of a replicated database, and the two rules
// that protect acknowledged writes: how the set of synchronous replicas changes (Set), and which server may be promoted
// (Election).
//
// The cluster's log says which node is the primary, which replicas its commits wait for, and which
// of them are in sync. Each node's core turns that into a Task. The agent brings the local server
// into that state, and answers with a Report. The agent decides nothing: so no commit is released,
// and no server is promoted, before the log allows it.
package replication

import (
	"time"

	"haven/internal/diag"
	"haven/problem"
)

// Duty is what a node's server is to do.
type Duty string

const (
	// Watch leaves the server alone, and only reports on it. It applies in maintenance, before an
	// adoption is decided, and while this node's log may be old.
	Watch Duty = ""
	// Lead makes the server's commits wait for Task.WaitFor, if it is a primary. Only a start promotes it.
	Lead Duty = "lead"
	// Follow runs the server as a replica of Task.Primary.
	Follow Duty = "follow"
	// Detach runs the server read-only, replicating from nobody, and asks for its position. From
	// that report until the next Task the server acknowledges nothing, and its position does not change.
	Detach Duty = "detach"
)

// Task is the state that the log wants of one node's server. It holds until the next one.
type Task struct {
	Duty Duty
	// Index names the task: each new one of a daemon has a higher one. It means nothing to another daemon or node.
	Index uint64
	// Primary is the node that has the primary, or had it last; empty before the first promotion.
	Primary Machine
	// Identity is the Report.Identity of the primary; empty if it is not known yet.
	Identity string
	// PromotedAt is the position of Primary at its promotion. A server that has never followed Primary has no more of its history.
	PromotedAt Position
	// WaitFor names the replicas whose acknowledgement releases a commit: any one of them. Empty: commits do not wait.
	WaitFor []string
	// InSync names the replicas that together have every acknowledged write. Empty: only Primary has.
	InSync []string
	// Successor is the node that a planned move is about to promote; empty if there is none. It is set only with Lead.
	Successor string
	// MayBeRestored means that the log no longer counts on the replicas, because an operator may have restored a backup on
	// Primary. So the server there may have less data than it once had.
	MayBeRestored bool
	// KeepData forbids a rewind: what this server has and the primary has not may be acknowledged writes.
	KeepData bool
	// Unconfirmed means that Primary is not known to have become writable since its promotion. That may still be
	// withdrawn, so no other server may drop anything because of it.
	Unconfirmed bool
	// Forced means that an operator has accepted a loss for this promotion. The server drops what it cannot apply.
	Forced bool
}

// Role is what a server does now.
type Role string

const (
	RoleUnknown  Role = ""          // it has not been asked, or does not answer
	RoleStopped  Role = "stopped"   // no server runs
	RoleStarting Role = "starting"  // it runs, and takes no connections yet
	RolePrimary  Role = "primary"   // it takes writes
	RoleReplica  Role = "replica"   // it receives a primary's writes
	RoleDetached Role = "detached"  // it is read-only, and receives nothing
	RoleCopying  Role = "copying"   // it gets a new copy of the data
	RoleRewind   Role = "rewinding" // it discards the writes that the primary never got
)

// Report is the state of one node's server. It is sent when it changes, so nothing in it changes with every write.
type Report struct {
	// Index is that of the Task that has been carried out; 0 if none. For Lead, WaitFor is in force
	// in the server, and Replicas was read after that. For Detach it is this node's answer: a Position,
	// or that none is to be had soon. A later report with the same Index may add the Position. For Follow
	// with RoleReplica, the server's history has been found to be the primary's.
	Index  uint64 `json:"i,omitempty"`
	Engine string `json:"e,omitempty"` // for display: "PostgreSQL 15"
	Role   Role   `json:"r,omitempty"`
	// Identity is the same for all copies of one database, and differs between databases; empty if there is no such
	// thing.
	Identity string `json:"d,omitempty"`
	// Source is set only while the server has no Identity yet. It is the node from which an operator or another manager
	// has made it replicate.
	Source string `json:"u,omitempty"`
	// Standalone means that the server was no replica before Haven, and has been neither a replica nor Haven's primary
	// since. It is set only together with an Identity, which the machines that are cloned from one image share.
	Standalone bool `json:"sa,omitempty"`
	// Unpromoted means that the server has not become writable since its last start as a primary began. It is cleared
	// before the server can accept a write.
	Unpromoted bool `json:"up,omitempty"`
	// Empty means that the server has no data of any application, as after its installation, or no database at all.
	Empty bool `json:"em,omitempty"`
	// RolledBack is set only under Lead. The primary no longer has all that it once had, and Task.MayBeRestored is not set.
	RolledBack bool `json:"rb,omitempty"`
	// Position is set only under Detach, and only if the server could be promoted.
	Position Position `json:"p,omitzero"`
	// Received is how much of the last primary's history a read-only server has, under any duty. It is set only while
	// it does not grow, and may be a few seconds old. It ranks the servers for a forced move, and no election uses it.
	Received Position `json:"rc,omitzero"`
	// Replicas is set only under Lead. It has the replicas that are connected, in the order of the group's nodes.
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
	// BackupTimes has, for each of DivergedBackups, when it was last changed, in Unix milliseconds.
	BackupTimes map[string]int64 `json:"kt,omitempty"`
	// Findings has at most MaxFindings entries, the most serious first.
	Findings []problem.Problem `json:"n,omitempty"`
	// Version is the product and its full version, such as "MariaDB 10.11.6". See Findings for it and for Settings.
	Version  string    `json:"v,omitempty"`
	Settings []Setting `json:"c,omitempty"`
	// CommitsHang means that a primary's commits have been waiting for a replica for several seconds.
	CommitsHang bool `json:"h,omitempty"`
}

// IsForeign reports whether the server is known to hold another database than the one with this identity.
func (r Report) IsForeign(identity string) bool {
	answers := r.Role == RolePrimary || r.Role == RoleReplica || r.Role == RoleDetached
	return identity != "" && r.Identity != identity && (r.Identity != "" || answers)
}

// Position is how much of the primary's history a server has, and would keep if it were promoted.
// Positions can be compared only between a primary and servers that have followed it.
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

// Replica is a replica as its primary sees it.
type Replica struct {
	Node string `json:"n"`
	// KeepsUp means that commits can wait for it: it receives, and is close behind. With
	// asynchronous replication its lag is within the limit.
	KeepsUp bool `json:"k,omitempty"`
	// CaughtUp means that it has received all that the primary had when the Task of Report.Index came into force.
	// With asynchronous replication it equals KeepsUp.
	CaughtUp bool `json:"c,omitempty"`
	// Lag is the age of the oldest write that it has not applied, in whole seconds; coarser when it is long.
	Lag time.Duration `json:"l,omitempty"`
}
