package legacy

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Node is the replicated state of one node.
type Node struct {
	RaftID     uint64       `json:"raft_id,omitempty"`
	Joined     bool         `json:"in"`              // false if it has left cleanly, is known to be off, or never joined
	Boot       string       `json:"boot,omitempty"`  // the boot id with which it last joined
	Start      string       `json:"start,omitempty"` // the daemon start with which it last joined
	EverJoined bool         `json:"ever_joined,omitempty"`
	Standby    bool         `json:"standby,omitempty"`
	Hardware   api.Hardware `json:"hardware,omitzero"` // of Boot

	// Offline means that it is Joined, but has been silent for a minute; see AbsentVoters.
	Offline bool `json:"offline,omitempty"`
	// Unconfirmed means that the sole voter has booted alone, and does not know what this node has done
	// meanwhile; see AwaitedAfterBoot.
	Unconfirmed bool `json:"unconfirmed,omitempty"`

	// StandbyUntilReboot means that Standby ends when the node joins after a reboot.
	StandbyUntilReboot bool `json:"standby_until_reboot,omitempty"`
	// Rebooting means that it is the node's turn to reboot; see RejectReboot. It leaves Standby as it is.
	Rebooting bool `json:"rebooting,omitempty"`

	Maintenance bool `json:"maintenance,omitempty"`
	// OldStopTime is how long the node may still feed its watchdog under an earlier configuration.
	OldStopTime OldStopTime `json:"old_stop_time,omitzero"`
	// ThawIndex is the entry that ended a maintenance or an adoption, until the node has applied it.
	ThawIndex uint64 `json:"thaw_index,omitempty"`
	// SelfFenceIndex is the entry that made its watchdog its fence device, until the node has applied it.
	SelfFenceIndex uint64 `json:"self_fence_index,omitempty"`

	FencedBoot string        `json:"fenced_boot,omitempty"` // the boot in which it was fenced, or confirmed to be off
	ResetBoot  string        `json:"reset_boot,omitempty"`  // the boot that its watchdog resets after a failed stop
	Fencing    *FenceJob     `json:"fencing,omitempty"`     // it is to be fenced
	Watchdog   time.Duration `json:"watchdog,omitempty"`    // armed in Boot, with this timeout
	// Retired is the last definition of a node that is no longer configured. It stays a member
	// until it has stopped everything, left or been fenced.
	Retired *config.Node `json:"retired,omitempty"`
	// Devices lists the fence devices of a node that is Retired.
	Devices []config.FenceDevice `json:"devices,omitempty"`
	// Forgotten means that an operator has declared the node lost. It loses its vote, and its
	// store no longer counts.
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

func (n *Node) endStandby() {
	n.Standby = false
	n.StandbyUntilReboot = false
}

// HasJoined reports whether the log has admitted this boot and daemon start of the node. n may be nil.
func (n *Node) HasJoined(boot, start string) bool {
	return n != nil && n.Joined && n.Boot == boot && n.Start == start
}
