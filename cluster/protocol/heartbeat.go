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
	RaftID   uint64        `json:"i"`           // the receiver's id in the log
	Announce []string      `json:"g,omitempty"` // groups the node should announce again
	Sample   int64         `json:"c,omitempty"` // the newest SampleCopies.Number that the coordinator has asked for
	// NoMajority means that the coordinator hears no majority. The heartbeat asks for an answer but does
	// not delay an election.
	NoMajority bool `json:"d,omitempty"`
	// Timing determines when the receiver considers the coordinator lost, and for how long the receiver's answer promises
	// not to vote. It is zero if it equals Message.Timing, which is the case except during a change of the timing.
	Timing config.Timing `json:"tm,omitzero"`
	api.Lag
}

// Answer is a node's reply to a Heartbeat. A node also sends one on its own when it needs an Echo.
type Answer struct {
	Term       uint64        `json:"t"`
	Heartbeat  clock.Instant `json:"b"`          // Sent of the newest heartbeat of this term, as received
	NoMajority clock.Instant `json:"e,omitzero"` // the same for heartbeats marked NoMajority
	Sent       clock.Instant `json:"s"`          // on this node's clocks; comes back in the Echo
	Applied    uint64        `json:"a"`          // the newest log entry that the sender has applied
	View       uint64        `json:"v"`          // newest View received
	// AppliedInMemory is the newest applied entry if the sender's disk does not have that entry yet, and otherwise 0.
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
	Disk           DiskState     `json:"z,omitzero"`   // the disk of this node's store
	Shortage       bool          `json:"sh,omitempty"` // see ShortageChanged
	Installing     bool          `json:"in,omitempty"` // see InstallationChanged
	DuplicateNodes []string      `json:"t2,omitempty"` // the node names that this node hears from two machines
	Hardware       api.Hardware  `json:"hw,omitzero"`  // set until this node has joined

	// Mark is the Identity.Mark that this node has stored. BeganEmpty means that this daemon has found no store, and has
	// stored no mark since.
	Mark       uint64 `json:"mk,omitempty"`
	BeganEmpty bool   `json:"be,omitempty"`

	// EarliestReset and Pausable are WatchdogArmed.Earliest and WatchdogArmed.Pausable.
	EarliestReset time.Duration `json:"we,omitempty"`
	Pausable      bool          `json:"wp,omitempty"`
	// OnlyUnreliable is WatchdogArmed.OnlyUnreliable.
	OnlyUnreliable bool `json:"wo,omitempty"`
	// WatchdogTest is the entry of the test for which this node does not feed its watchdog, or 0. Unfed is then the time
	// since the last feed.
	WatchdogTest uint64        `json:"wt,omitempty"`
	Unfed        time.Duration `json:"wu,omitempty"`

	// OldLease means that this node's lease differs from the lease that the newest echo gives under the present timing.
	OldLease bool `json:"ol,omitempty"`

	// FailedDevices names the fence devices whose newest check from this node has failed.
	FailedDevices []string `json:"fd,omitempty"`
	// StillFenceable lists the targets for which one of those devices works all the same.
	StillFenceable []DeviceTarget `json:"sf,omitempty"`
	// RefusesDeviceFor lists the targets for which this node refuses to call a fence device; see FenceHealth.Refused.
	RefusesDeviceFor []string `json:"rd,omitempty"`

	// Rejoining means that this node has abandoned a lineage, and waits for the decision about
	// the groups it still runs.
	Rejoining bool `json:"h,omitempty"`
	// Overruled means that this node has abandoned its lineage because the others have recovered from quorum loss without
	// it. The node then has no claim to the groups that it still runs.
	Overruled bool `json:"ov,omitempty"`
	// Dropped lists the requests in the log that this node has given up. Those that the cluster lacks go into its history.
	Dropped          []api.Notice `json:"d,omitempty"`
	AbandonedLineage string       `json:"f,omitempty"` // the name of the abandoned lineage
	// FormerStorage has the records of replicated data in the abandoned lineage, until this node has joined.
	FormerStorage []state.Storage `json:"db,omitempty"`
}

// Differs reports whether the conditions differ in a way that matters to placement or to the status.
func (c *Condition) Differs(d *Condition) bool {
	switch {
	case c.Probed != d.Probed, c.Leaving != d.Leaving, c.Watchdog != d.Watchdog:
		return true
	case c.NoPing != d.NoPing, c.Installing != d.Installing, !slices.Equal(c.DuplicateNodes, d.DuplicateNodes):
		return true
	case c.Disk != d.Disk, c.Shortage != d.Shortage, c.Softdog != d.Softdog, c.Mark != d.Mark:
		return true
	case c.Pausable != d.Pausable, c.OnlyUnreliable != d.OnlyUnreliable, c.Unfed != d.Unfed:
		return true
	}
	return !slices.Equal(c.FailedDevices, d.FailedDevices) || !slices.Equal(c.StillFenceable, d.StillFenceable)
}

// DeviceTarget names a fence device and one of its targets.
type DeviceTarget struct {
	Device string `json:"d"`
	Target string `json:"t"`
}

// DeviceFails reports whether the node has found that a fence device cannot fence the target.
func (c Condition) DeviceFails(device, target string) bool {
	return slices.Contains(c.FailedDevices, device) && !slices.Contains(c.StillFenceable, DeviceTarget{Device: device, Target: target})
}

// Echo is the coordinator's reply to an Answer, and returns the time at which the node sent that Answer. The node's lease
// lasts for one grace period from that time.
type Echo struct {
	Term    uint64        `json:"t"`
	Boot    string        `json:"b"` // with RunID, the daemon that Sent came from
	RunID   string        `json:"d"`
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

// Permission names an action that the coordinator must confirm right before a node begins the action. Either Start or
// Fence is set.
type Permission struct {
	Start   string `json:"s,omitempty"` // the group to start
	StartID string `json:"i,omitempty"` // see GroupReport.Start
	Fence   string `json:"f,omitempty"` // the node to fence
}

// ProbeRequest asks a node to find out whether it runs groups that other nodes are starting, and to answer in
// GroupReport.ProbedFor. The coordinator repeats the request with each heartbeat, until the starts have ended.
type ProbeRequest struct {
	Starts []Start `json:"s"`
}

// Start is one start of a group by its owner.
type Start struct {
	Group string `json:"g"`
	ID    string `json:"i"` // see GroupReport.Start
}
