package api

import (
	"slices"

	"haven/problem"
)

// NodeStatus is the status of one node.
type NodeStatus struct {
	// Name is the name of the node.
	Name string `json:"name"`
	// State is "online", "standby", "maintenance", "restarting", "pending", "leaving", "left", "offline" or "fenced".
	State NodeState `json:"state"`
	// Witness is true if the node is a witness.
	Witness bool `json:"witness,omitempty"`
	// Voter is true if the node has a vote for the quorum.
	Voter   bool   `json:"voter"`
	Learner bool   `json:"learner,omitempty"`
	Standby bool   `json:"standby,omitempty"` // an operator has requested standby; also set while the node is offline
	Boot    string `json:"boot,omitempty"`
	// AwaitsVote means that the configuration gives the node a vote which does not count for quorum yet. A node gets its
	// vote after it has joined and caught up, which takes several commits.
	AwaitsVote bool `json:"awaits_vote,omitempty"`
	// Rebooting is true from the moment when "haven node reboot" begins to move the node's groups until the node has
	// rejoined after its boot.
	//
	// While the node is still present, State is NodeStandby.
	Rebooting bool `json:"rebooting,omitempty"`
	// Needed says why a clean shutdown of the node would now leave a group down, or cost the quorum. Otherwise it is
	// empty.
	Needed string `json:"needed,omitempty"`
	// SilentSince is when a silent node last answered, in Unix milliseconds by the
	// coordinator's clock.
	SilentSince int64 `json:"unresponsive_since,omitempty"`
	// Silent is the time since SilentSince, in milliseconds. The daemon fills it in.
	Silent int64 `json:"unresponsive_ms,omitempty"`
	Starts int   `json:"starts,omitempty"` // restarts of its daemon within a minute, in NodeRestarting
	// ClockAhead is how far the node's clock is ahead of the coordinator's, in milliseconds, and negative for a clock that
	// is behind. An offset of up to five seconds is reported as 0.
	ClockAhead int64 `json:"clock_ahead_ms,omitempty"`
	// Ended is the exit reason of an absent node's daemon. The local daemon fills it in.
	Ended Output `json:"exit_reason,omitempty"`
	Late  int    `json:"late_heartbeats,omitempty"` // silences longer than warntime since the coordinator was elected

	Maintenance bool `json:"maintenance,omitempty"`
	// DaemonRestarting is true from the announcement of a restart of the node's daemon until a later daemon has joined, or
	// the machine has ceased to answer.
	DaemonRestarting bool `json:"daemon_restarting,omitempty"`
	// LeaseWaived means that the node may keep its groups without a lease, because of the restart of a daemon.
	LeaseWaived bool `json:"lease_waived,omitempty"`
	// Fenced means that the node was fenced, or confirmed to be off, and has not come back since.
	Fenced   bool           `json:"fenced,omitempty"`
	Fencing  *FencingStatus `json:"fencing,omitempty"`     // set while the node is to be fenced
	Watchdog int64          `json:"watchdog_ms,omitempty"` // the longest time from a feed of the node's armed watchdog to the reset, or 0
	Softdog  bool           `json:"softdog,omitempty"`     // the node's watchdog is the kernel's softdog
	NoPing   bool           `json:"no_ping,omitempty"`     // the node reaches none of the ping hosts
	// EarliestReset is the timeout of a watchdog whose reset may take longer than that, in milliseconds. Otherwise it is 0.
	EarliestReset int64 `json:"watchdog_earliest_ms,omitempty"`
	// WatchdogTest is the newest test of the node's watchdog.
	WatchdogTest *WatchdogTest `json:"watchdog_test,omitempty"`
	// FailedWatchdogTest is the newest test with a late or missing reset, until a test is passed.
	FailedWatchdogTest *WatchdogTest `json:"failed_watchdog_test,omitempty"`
	// Unarmed means that the configuration requires a watchdog, and the node has joined without an armed one.
	Unarmed bool `json:"unarmed,omitempty"`
	// Leftovers lists the resources, as GROUP/RESOURCE, that the node could not stop and whose group is not in the log.
	// Their configuration was dropped when a partition healed.
	Leftovers []string `json:"leftovers,omitempty"`
	// Forgotten means that an operator has declared the node permanently lost, and that the node has not come back since.
	Forgotten bool `json:"forgotten,omitempty"`
	// DiskFault is why the node cannot write the cluster's log.
	DiskFault string `json:"disk_fault,omitempty"`
	// DiskSlow describes the latency of the disk that stores the cluster state, if that disk would delay a failover.
	DiskSlow string `json:"disk_slow,omitempty"`
	// Problems lists the problems that the node has found by itself, the worst first, and at most 16. The list is empty
	// while the node is not in contact.
	Problems []problem.Problem `json:"problems,omitempty"`
	// SealedWith is, for a witness that is present, the KeyMark of the key that its log is sealed with.
	SealedWith string `json:"sealed_with,omitempty"`
	// Member is what the node that made the status knows about this node from the gossip, which works without quorum.
	Member MemberStatus `json:"member,omitzero"`
}

// IsPresent reports whether the node is in contact.
func (n NodeStatus) IsPresent() bool {
	switch n.State {
	case NodeOnline, NodeStandby, NodeMaintenance, NodeLeaving:
		return true
	}
	return false
}

// HasProblem reports whether the node has found a problem with one of these codes.
func (n NodeStatus) HasProblem(codes ...problem.Code) bool {
	return slices.ContainsFunc(n.Problems, func(p problem.Problem) bool { return slices.Contains(codes, p.Code) })
}

// MemberStatus is memberlist's view of a node. It is zero for a node that this daemon has never met.
type MemberStatus struct {
	// Alive is true if the membership protocol considers the node alive.
	Alive bool `json:"alive,omitempty"`
	// Version is the version of the node's daemon.
	Version string `json:"version,omitempty"`
	// Suspected says why no planned move or failback goes to the node. It is empty for a healthy node.
	Suspected string `json:"suspected,omitempty"`
	// Paths lists each "peer" that the node reaches directly, with the packet "loss" in percent and the round-trip time
	// "rtt_ms". "drops_large" is true if the path loses all large packets.
	Paths []Path `json:"paths,omitempty"`
	// Unreached lists the live nodes that the node does not reach directly.
	Unreached []string `json:"unreachable,omitempty"`
}

// Path is the direct connection to another member, over the best link. The values are rounded.
type Path struct {
	Peer string `json:"peer"`
	Loss int    `json:"loss,omitempty"` // packet loss, in percent of the round trips
	RTT  int    `json:"rtt_ms"`         // round-trip time, in milliseconds; at least 1
	// DropsLarge means that all packets above some size are lost, although the sender's MTU allows them.
	DropsLarge bool `json:"drops_large,omitempty"`
}

// FileState is what a node has found in its configuration file.
type FileState string

// The states of a file that is not the active configuration.
const (
	FileEarlier   FileState = "earlier"   // an earlier configuration of the cluster
	FileEdited    FileState = "edited"    // a configuration that the cluster does not know
	FileMissing   FileState = "missing"   // there is no such file
	FileBroken    FileState = "broken"    // the file cannot be read, or has errors
	FileUnwritten FileState = "unwritten" // the daemon has failed to replace the file, and keeps trying
)

// FencingStatus describes fencing that has not succeeded yet.
type FencingStatus struct {
	// State is "wanted", "delayed", "in-progress" or "failed".
	State FencingState `json:"state"`
	// Why says why the node has to be fenced.
	Why      string `json:"why"`
	Executor string `json:"executor,omitempty"`
	Tries    int    `json:"attempts,omitempty"` // failed attempts
	Reason   string `json:"reason,omitempty"`   // why the last attempt has failed, and what to do
	Output   Output `json:"output,omitempty"`
	By       string `json:"by,omitempty"` // who requested the fencing
}

// Hardware distinguishes machines with the same disk contents, such as clones. An empty field is unknown.
type Hardware struct {
	UUID    string `json:"u,omitempty"` // of the mainboard or the virtual machine
	Address string `json:"a,omitempty"` // MAC address on the first link
}

// Differs reports whether the two are known to be different machines.
func (h Hardware) Differs(o Hardware) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return differ(h.UUID, o.UUID) || differ(h.Address, o.Address)
}
