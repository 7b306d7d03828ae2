package api

import (
	"slices"

	"haven/problem"
)

// NodeStatus is one node.
type NodeStatus struct {
	Name    string    `json:"name"`
	State   NodeState `json:"state"`
	Witness bool      `json:"witness,omitempty"`
	Voter   bool      `json:"voter"`
	Learner bool      `json:"learner,omitempty"`
	Standby bool      `json:"standby,omitempty"` // by request, also while it is away
	Boot    string    `json:"boot,omitempty"`
	// AwaitsVote means that the configuration gives the node a vote, but that it does not count for quorum yet. A node
	// gets its vote after it has joined and caught up, which takes several commits.
	AwaitsVote bool `json:"awaits_vote,omitempty"`
	// Rebooting means that haven node reboot has got its turn, and that the node has not joined with its next boot yet.
	// While it is present, its state is that of a standby.
	Rebooting bool `json:"rebooting,omitempty"`
	// Needed says why an orderly shutdown of the node would now leave a group down, or cost the quorum.
	Needed string `json:"needed,omitempty"`
	// SilentSince is when a silent node last answered, in Unix milliseconds by the
	// coordinator's clock.
	SilentSince int64 `json:"unresponsive_since,omitempty"`
	// Silent is the time since then, in milliseconds. The daemon fills it in.
	Silent int64 `json:"unresponsive_ms,omitempty"`
	Starts int   `json:"starts,omitempty"` // restarts of its daemon within a minute, in NodeRestarting
	// ClockAhead is the offset of its clock from the coordinator's, in milliseconds; negative if it
	// is behind. It is 0 within five seconds.
	ClockAhead int64 `json:"clock_ahead_ms,omitempty"`
	// Ended is the exit reason of an absent node's daemon. The local daemon fills it in.
	Ended Output `json:"exit_reason,omitempty"`
	Late  int    `json:"late_heartbeats,omitempty"` // silences longer than warntime since the coordinator was elected

	Maintenance bool `json:"maintenance,omitempty"`
	// Fenced means that it was fenced, or confirmed to be off, and has not come back since.
	Fenced   bool           `json:"fenced,omitempty"`
	Fencing  *FencingStatus `json:"fencing,omitempty"`     // it is to be fenced
	Watchdog int64          `json:"watchdog_ms,omitempty"` // armed, with this timeout
	Softdog  bool           `json:"softdog,omitempty"`     // it has reported that its watchdog is softdog
	NoPing   bool           `json:"no_ping,omitempty"`     // it reaches none of the ping hosts
	// Unarmed means that the configuration requires a watchdog, and the node has joined without an armed one.
	Unarmed bool `json:"unarmed,omitempty"`
	// Leftovers lists the resources, as GROUP/RESOURCE, that could not be stopped there and whose group is
	// not in the log. Their configuration was dropped when a partition healed.
	Leftovers []string `json:"leftovers,omitempty"`
	// Forgotten means that an operator has declared it lost, and it has not come back since.
	Forgotten bool `json:"forgotten,omitempty"`
	// DiskFault is why the node cannot write the cluster's log.
	DiskFault string `json:"disk_fault,omitempty"`
	// DiskSlow says how slow that disk is, if it is too slow for a failover in time.
	DiskSlow string `json:"disk_slow,omitempty"`
	// Problems are those that the node has found itself, the worst first. It is empty while the node is not in contact.
	Problems []problem.Problem `json:"problems,omitempty"`
	// SealedWith is, for a witness that is present, the KeyMark of the key that its log is sealed with.
	SealedWith string `json:"sealed_with,omitempty"`
	// Member is what the gossip says of it on the node that made the status. It needs no quorum.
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

// MemberStatus is memberlist's view of a node. It is zero for one that this daemon has never met.
type MemberStatus struct {
	Alive     bool     `json:"alive,omitempty"`
	Version   string   `json:"version,omitempty"`     // of its daemon
	Suspected string   `json:"suspected,omitempty"`   // why no planned move or failback goes there
	Paths     []Path   `json:"paths,omitempty"`       // to the members that it reaches without a relay
	Unreached []string `json:"unreachable,omitempty"` // the live members that it does not
}

// Path is the direct connection to another member, over the best link. The values are rounded.
type Path struct {
	Peer string `json:"peer"`
	Loss int    `json:"loss,omitempty"` // packet loss, in percent of the probes; each goes there and back
	RTT  int    `json:"rtt_ms"`         // round-trip time, in milliseconds; at least 1
}

// FileState is what a node has found in its configuration file.
type FileState string

// The states of a file that is not the active configuration.
const (
	FileEarlier   FileState = "earlier"   // an earlier configuration of the cluster
	FileEdited    FileState = "edited"    // a configuration that the cluster does not know
	FileMissing   FileState = "missing"   // there is no such file
	FileBroken    FileState = "broken"    // it cannot be read, or has errors
	FileUnwritten FileState = "unwritten" // it is to be replaced, and that has failed; it is retried
)

// FencingStatus describes fencing that has not succeeded yet.
type FencingStatus struct {
	State    FencingState `json:"state"`
	Why      string       `json:"why"` // why the node has to be fenced
	Executor string       `json:"executor,omitempty"`
	Tries    int          `json:"attempts,omitempty"` // failed attempts
	Reason   string       `json:"reason,omitempty"`   // of the newest failure, and what to do
	Output   Output       `json:"output,omitempty"`
	By       string       `json:"by,omitempty"` // who requested it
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
