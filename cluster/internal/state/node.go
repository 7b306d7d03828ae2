package state

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Node is the replicated state of one node.
type Node struct {
	RaftID     uint64       `json:"raft_id,omitempty"`
	Joined     bool         `json:"in"`              // false if the node has left cleanly, is known to be off, or never joined
	Boot       string       `json:"boot,omitempty"`  // the boot id at the last join
	RunID      string       `json:"start,omitempty"` // the daemon's run ID at the last join
	EverJoined bool         `json:"ever_joined,omitempty"`
	Standby    bool         `json:"standby,omitempty"`
	Hardware   api.Hardware `json:"hardware,omitzero"` // as reported at the last join

	// Mark is the highest mark that the node is known to have stored; see MarkRecord.
	Mark uint64 `json:"mark,omitempty"`

	// Offline means that the node has shut down, was fenced or has been silent for a while, and has not answered since.
	// Offline is not the opposite of Joined, because a returning node votes before joining. See AbsentVoters.
	Offline bool `json:"offline,omitempty"`
	// AbsenceEnded is the entry that says that an absent voter is back, or 0 once this node has applied that entry.
	// Until then, this node would keep groups running without quorum; see MayKeepWithoutQuorum.
	AbsenceEnded uint64 `json:"absence_ended,omitempty"`
	// Unconfirmed means that the sole voter has booted alone, and does not know what this node has done
	// meanwhile; see AwaitedAfterBoot.
	Unconfirmed bool `json:"unconfirmed,omitempty"`

	// StandbyUntilReboot means that Standby ends when the node joins after a reboot.
	StandbyUntilReboot bool `json:"standby_until_reboot,omitempty"`
	// Rebooting means that the node has the turn to reboot; see RejectReboot. Rebooting is independent of Standby.
	Rebooting bool `json:"rebooting,omitempty"`

	Maintenance bool `json:"maintenance,omitempty"`
	// ThawIndex is the entry that ended a maintenance or an adoption, or 0 once the node has applied that entry.
	ThawIndex uint64 `json:"thaw_index,omitempty"`

	Waiver Waiver `json:"waiver,omitzero"`

	FencedBoot string        `json:"fenced_boot,omitempty"` // the boot in which the node was fenced, or confirmed to be off
	ResetBoot  string        `json:"reset_boot,omitempty"`  // the boot that the watchdog resets for a failed stop or a hung disk
	Fencing    *FenceJob     `json:"fencing,omitempty"`     // set while the node is to be fenced
	Watchdog   time.Duration `json:"watchdog,omitempty"`    // the timeout of the watchdog that is armed in Boot, or 0
	// Pausable means that the watchdog that the node has armed last stands still while its virtual machine is paused.
	Pausable bool `json:"pausable,omitempty"`
	// WatchdogTest is the newest test. FailedWatchdogTest is the newest with a late or missing reset, until one is passed.
	WatchdogTest       WatchdogTest `json:"watchdog_test,omitzero"`
	FailedWatchdogTest WatchdogTest `json:"failed_watchdog_test,omitzero"`
	// Retired is the last definition of a node that is no longer configured. The node stays a member until it has
	// stopped all groups, left or been fenced.
	Retired *config.Node `json:"retired,omitempty"`
	// Devices lists the fence devices of a node that is Retired.
	Devices []config.FenceDevice `json:"devices,omitempty"`
	// Forgotten means that an operator has declared the node lost. The node's vote is removed, and the node's store no
	// longer counts.
	Forgotten bool `json:"forgotten,omitempty"`
	// Predecessor is zero unless the node's machine has been replaced.
	Predecessor Predecessor `json:"predecessor,omitzero"`
}

// Node returns a copy of a node's state, or the zero value for an unknown node.
func (s *State) Node(name string) Node {
	if n := s.Nodes[name]; n != nil {
		return *n
	}
	return Node{}
}

// ensureNode returns a node's state for modification, and adds the node if it is unknown.
func (s *State) ensureNode(name string) *Node {
	n := s.Nodes[name]
	if n == nil {
		n = new(Node)
		s.Nodes[name] = n
	}
	return n
}

// Evacuated reports whether a request keeps all groups off the node.
func (n Node) Evacuated() bool { return n.Standby || n.Rebooting }

func (n *Node) endStandby() {
	n.Standby = false
	n.StandbyUntilReboot = false
}

// HasJoined reports whether the log has admitted this boot and run ID of the node. n may be nil.
func (n *Node) HasJoined(boot, runID string) bool {
	return n != nil && n.Joined && n.Boot == boot && n.RunID == runID
}

// WhyAbsent completes the sentence "NODE …" for a node that is not Joined, or is leaving. n may be nil.
func (n *Node) WhyAbsent() string {
	switch {
	case n == nil || !n.EverJoined:
		return "has not joined yet"
	case n.Joined:
		return "is shutting down"
	case n.Forgotten:
		return "was declared lost"
	case n.FencedBoot != "":
		return "has been fenced"
	}
	return "has shut down"
}
