package protocol

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// Heartbeat is sent by the coordinator to every node, once per keepalive.
type Heartbeat struct {
	Term     uint64        `json:"t"`
	Sent     clock.Instant `json:"s"` // on the coordinator's clocks; comes back in the Answer
	Applied  uint64        `json:"a"`
	RaftID   uint64        `json:"i"`           // the id this node has in the log
	Announce []string      `json:"g,omitempty"` // groups the node should announce again
	Sample   int64         `json:"c,omitempty"` // the newest request for the state of the copies; see SampleCopies
	// NoMajority means that the coordinator hears no majority. The heartbeat asks for an answer but does
	// not delay an election.
	NoMajority bool `json:"d,omitempty"`
	// Timing says when the node misses the coordinator, and how long its answer promises not to vote. It is zero if that
	// is Message.Timing, as it is except during a change.
	Timing config.Timing `json:"tm,omitzero"`
	api.Lag
}

// Answer is a node's reply to a Heartbeat. A node also sends one on its own when it needs an Echo.
type Answer struct {
	Term       uint64        `json:"t"`
	Heartbeat  clock.Instant `json:"b"`          // Sent of the newest heartbeat of this term, as received
	NoMajority clock.Instant `json:"e,omitzero"` // the same for heartbeats marked NoMajority
	Sent       clock.Instant `json:"s"`          // on this node's clocks; comes back in the Echo
	Applied    uint64        `json:"a"`          // newest log entry applied here
	View       uint64        `json:"v"`          // newest View received
	// AppliedInMemory is the newest applied entry if that is beyond what is on disk; otherwise 0.
	AppliedInMemory uint64 `json:"i,omitempty"`
	// Busy means that raft's own response may be waiting for a slow disk.
	Busy bool `json:"u,omitempty"`
	// Leaderless means that raft on this node knows no leader. The coordinator then sends raft's own heartbeat at once.
	Leaderless bool `json:"ll,omitempty"`
	// Extensions counts how often this daemon has helped to extend a lease without a coordinator; see Hello.Extends.
	Extensions uint64 `json:"ex,omitempty"`
	// MissedEcho means that an echo is overdue. The coordinator then sends the next heartbeat early.
	MissedEcho      bool            `json:"me,omitempty"`
	WitnessProgress WitnessProgress `json:"kept,omitzero"` // of a witness

	// Ask lists the starts and fencing attempts that wait for confirmation.
	Ask []Permission `json:"q,omitempty"`

	Report
	Condition
}

// Condition is the state of a node, apart from its groups.
type Condition struct {
	Probed         bool          `json:"p"`            // all resources have been probed, or are overdue
	Fencings       []FenceReport `json:"o,omitempty"`  // this node's fencing attempts, until the log has their results
	Watchdog       time.Duration `json:"w,omitempty"`  // timeout of the armed watchdog, or 0
	Softdog        bool          `json:"sd,omitempty"` // that watchdog is softdog
	NoPing         bool          `json:"k,omitempty"`  // this node reaches none of the ping hosts
	Leaving        bool          `json:"x,omitempty"`
	Disk           DiskState     `json:"z,omitzero"`   // of its store
	Shortage       bool          `json:"sh,omitempty"` // see ShortageChanged
	DuplicateNodes []string      `json:"t2,omitempty"` // names that it hears from two machines
	Hardware       api.Hardware  `json:"hw,omitzero"`  // of this machine, until it has joined

	// OldLease means that its lease is not the one that the newest echo gives under the present timing.
	OldLease bool `json:"ol,omitempty"`

	// FailedDevices names the fence devices whose newest check from this node has failed.
	FailedDevices []string `json:"fd,omitempty"`

	// Rejoining means that this node has abandoned a lineage, and waits for the decision about
	// the groups it still runs.
	Rejoining bool `json:"h,omitempty"`
	// Overruled means that it has done so for a recovery, and has no claim to those groups.
	Overruled bool `json:"ov,omitempty"`
	// Dropped lists the requests that were lost with that lineage. They go into the winner's
	// history.
	Dropped          []api.Notice `json:"d,omitempty"`
	AbandonedLineage string       `json:"f,omitempty"` // that lineage
	// FormerDatabases has the records of the databases in that lineage, until this node has joined.
	FormerDatabases []state.Storage `json:"db,omitempty"`
}

// Differs reports whether the conditions differ in a way that matters to placement or to the status.
func (c *Condition) Differs(d *Condition) bool {
	switch {
	case c.Probed != d.Probed, c.Leaving != d.Leaving, c.Watchdog != d.Watchdog:
		return true
	case c.NoPing != d.NoPing, !slices.Equal(c.DuplicateNodes, d.DuplicateNodes):
		return true
	case c.Disk != d.Disk, c.Shortage != d.Shortage, c.Softdog != d.Softdog:
		return true
	}
	return !slices.Equal(c.FailedDevices, d.FailedDevices)
}

// Echo returns a node's send time to it. The node's lease lasts for one grace from that time.
type Echo struct {
	Term    uint64        `json:"t"`
	Boot    string        `json:"b"` // with Start, the daemon that Sent came from
	Start   string        `json:"d"`
	Sent    clock.Instant `json:"s"`
	Version uint64        `json:"r"` // newest report received
	Grants  []GrantIndex  `json:"g,omitempty"`
	Stay    bool          `json:"stay,omitempty"` // the node is leaving, but its vote is still needed
}

// GrantIndex names the newest entry about a group's ownership.
type GrantIndex struct {
	For   Permission `json:"g"`
	Index uint64     `json:"i"`
}

// Permission names an action that a node must have confirmed by the coordinator right
// before it begins. Exactly one field is set.
type Permission struct {
	Start string `json:"s,omitempty"` // the group to start
	Fence string `json:"f,omitempty"` // the node to fence
}
