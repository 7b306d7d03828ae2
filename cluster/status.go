package cluster

import (
	"slices"
	"strings"

	"haven/config"
)

// Status is what this node knows about the whole cluster, for people and for
// `haven status`. It is a copy: the caller may keep it.
type Status struct {
	Version     uint64 `json:"version"` // of the coordinator's view; rises with every change
	Cluster     string `json:"cluster"`
	Node        string `json:"node"`                  // who answers
	Coordinator string `json:"coordinator,omitempty"` // empty: none known
	Term        uint64 `json:"term"`
	Index       uint64 `json:"index"`  // newest log entry applied here
	Quorum      bool   `json:"quorum"` // a coordinator with a majority is in contact with this node
	Alone       bool   `json:"alone"`  // the coordinator is the last of two that decide
	// Bears is how many more of the nodes that vote can be lost at once while the rest goes on
	// deciding: 0 also where no coordinator is known.
	Bears   int    `json:"losses_borne"`
	Lineage string `json:"history_id"` // of the lineage: first eight digits
	Digest  string `json:"digest"`     // of the configuration in force
	// FileDiffers says that this node's file is not the configuration in force.
	FileDiffers bool   `json:"file_differs,omitempty"`
	Waiting     string `json:"waiting,omitempty"` // why there is no cluster yet: who is missed
	// Undecidable says why nothing can be decided although there is a majority: too many
	// of its nodes cannot write.
	Undecidable string `json:"undecidable,omitempty"`

	// Maintenance says that the whole cluster is in maintenance.
	Maintenance bool `json:"maintenance,omitempty"`
	// Hands says who gave the orders that still hold, and when; by HandKey.
	Hands map[string]Hand `json:"ordered_by,omitempty"`
	// Servers are the orders about real servers of directors that hold.
	Servers ServerOrders `json:"server_orders,omitempty"`
	// Pending is the digest of a configuration that is stored but not in force yet.
	Pending string `json:"pending,omitempty"`
	// Devices are the fence devices as this node's own checks found them.
	Devices []DeviceStatus `json:"devices,omitempty"`

	// Checks are the configured checks, each with what every node that runs it says.
	Checks []CheckStatus `json:"checks,omitempty"`

	Nodes  []NodeStatus  `json:"nodes"`
	Groups []GroupStatus `json:"groups"`
}

// CheckStatus is a check on one node.
type CheckStatus struct {
	Name   string     `json:"name"`
	Node   string     `json:"node"`
	State  CheckState `json:"state"`
	Reason string     `json:"reason,omitempty"` // what failed; of one that is ok its last words, if any
	Since  int64      `json:"since,omitempty"`  // of the state, in Unix milliseconds by the node's own clock
}

// NodeStatus is one node.
type NodeStatus struct {
	Name    string    `json:"name"`
	State   NodeState `json:"state"`
	Witness bool      `json:"witness,omitempty"`
	Voter   bool      `json:"voter"`
	Learner bool      `json:"learner,omitempty"`
	Standby bool      `json:"standby,omitempty"` // by order, also while it is away
	Boot    string    `json:"boot,omitempty"`
	// SilentSince is when the coordinator last had an answer of a silent node, in
	// Unix milliseconds by its own clock.
	SilentSince int64 `json:"silent_since,omitempty"`
	// Silent is how long that was ago when the status was asked for, in
	// milliseconds; the daemon fills it in.
	Silent int64 `json:"silent_ms,omitempty"`
	Starts int   `json:"starts,omitempty"` // how often its daemon has started again within a minute, while it is restarting
	// Ahead is by how many milliseconds its clock is ahead of the coordinator's, where that
	// is more than five seconds; negative: behind.
	Ahead int64 `json:"clock_ahead_ms,omitempty"`
	// Ended is why its daemon has ended last, in its own words, while it is not there; the
	// daemon that is asked fills it in.
	Ended string `json:"ended,omitempty"`
	Late  int    `json:"late,omitempty"` // silences longer than warntime since the coordinator was elected

	Maintenance bool `json:"maintenance,omitempty"`
	// Fenced says that it was fenced, or confirmed to be off, and has not come back since.
	Fenced   bool           `json:"fenced,omitempty"`
	Shot     *FencingStatus `json:"shot,omitempty"`        // it is to be fenced
	Watchdog int64          `json:"watchdog_ms,omitempty"` // armed, with this timeout
	NoPing   bool           `json:"no_ping,omitempty"`     // it reaches none of the ping hosts
	// DiskFault is why the node cannot write its part of the cluster's log; DiskLow how
	// little room is left for that, where it is little.
	DiskFault string `json:"disk_fault,omitempty"`
	DiskLow   string `json:"disk_low,omitempty"`
}

// FencingStatus is a shot at a node that has not succeeded yet.
type FencingStatus struct {
	State    FencingState `json:"state"`
	Why      string       `json:"why"` // why the node has to be fenced
	Executor string       `json:"executor,omitempty"`
	Tries    int          `json:"tries,omitempty"`  // that failed
	Reason   string       `json:"reason,omitempty"` // of the newest failure, and what to do
	By       string       `json:"by,omitempty"`     // who ordered it
}

// DeviceStatus is a fence device.
type DeviceStatus struct {
	Name    string     `json:"name"`
	Agent   string     `json:"agent"`
	Targets []string   `json:"targets"`
	State   CheckState `json:"state"`
	Reason  string     `json:"reason,omitempty"`
}

// GroupStatus is one group.
type GroupStatus struct {
	Name  string     `json:"name"`
	Line  string     `json:"line"` // as configured
	State GroupState `json:"state"`
	Owner string     `json:"owner,omitempty"`
	Grant uint64     `json:"grant,omitempty"` // index of the newest entry about its ownership
	// Wanted is false after `resource stop`.
	Wanted   bool   `json:"wanted"`
	Requires string `json:"requires"`
	// Services says that it has more than addresses: something that may end right after
	// its start.
	Services bool `json:"services,omitempty"`
	// Needs are the checks that the group needs, as configured.
	Needs []config.Need `json:"needs,omitempty"`
	Moved string        `json:"moved,omitempty"` // node of a `move` in force
	// Home is where the group goes back to by itself when that move ends; empty: it stays
	// until `clear`.
	Home string `json:"home,omitempty"`
	// Maintenance: nothing is started, stopped or monitored. Unmanaged: nothing is
	// started or stopped.
	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`
	// Bound says why the group must not leave its owner by choice just now: Sole of
	// the owner's Standing.
	Bound string `json:"bound,omitempty"`
	// Parted are other copies of its data, with something in them that is not in the owner's:
	// both nodes had written while they were apart.
	Parted []PartedCopy `json:"parted,omitempty"`
	// Permanent says that the owner has made its addresses outlive its daemon.
	Permanent bool  `json:"permanent,omitempty"`
	Bans      []Ban `json:"bans,omitempty"`

	Resources []ResourceStatus `json:"resources"`
	// Elsewhere is what further nodes say they have of the group, known while a
	// coordinator is in contact: for a moment after two halves have met again, and
	// for as long as an order keeps it from being stopped there.
	Elsewhere []ResourceStatus `json:"elsewhere,omitempty"`
	Failures  []Failure        `json:"failures,omitempty"`
	// NextTry is when a group that runs nowhere because of failures is tried again, in
	// Unix milliseconds by the coordinator's clock; 0: it is not.
	NextTry int64 `json:"next_try,omitempty"`
	// Looking are the nodes that have not said yet whether they have what the group needs as
	// the configuration in force has it.
	Looking []string `json:"looking,omitempty"`
	// Why explains the placement, one reason a node, most preferred first.
	Why []Reason `json:"why"`
}

// Movable reports whether another node than the owner could have the group.
func (g GroupStatus) Movable() bool {
	return slices.ContainsFunc(g.Why, func(w Reason) bool { return w.Node != "" && w.Node != g.Owner && !w.Excludes() })
}

// ResourceStatus is one resource on the owner, or where it was last seen.
type ResourceStatus struct {
	Name   string        `json:"name"`
	Agent  string        `json:"agent"`
	Node   string        `json:"node,omitempty"`
	State  ResourceState `json:"state"`
	Reason string        `json:"reason,omitempty"`
	Detail string        `json:"detail,omitempty"` // of Standing
}

// Hand is who ordered something, and when in Unix milliseconds.
type Hand struct {
	By   string `json:"by"`
	Wall int64  `json:"wall"`
}

// HandKey is the key of an order in Status.Hands: the verb and the group, or
// the node where there is no group.
func HandKey(v Verb, group, node string) string {
	if group != "" {
		node = group
	}
	return strings.TrimSpace(string(v) + " " + node)
}

// Ban keeps a group off a node, by hand.
type Ban struct {
	Node string `json:"node"`
	By   string `json:"by"`
	Wall int64  `json:"wall"`
}

// Failure counts what went wrong with a resource on a node.
type Failure struct {
	Resource string `json:"resource"`
	Node     string `json:"node"`
	Count    int    `json:"count"`
	Limit    int    `json:"limit"`
	Fatal    bool   `json:"fatal,omitempty"` // a failed start: this node is out of the question until cleanup or failure_timeout
	Action   Action `json:"action"`
	Reason   string `json:"reason"`
	Wall     int64  `json:"wall"`            // of the last one
	Index    uint64 `json:"index,omitempty"` // entry of the last one
	// Until is when it is forgotten by itself (failure_timeout), in Unix milliseconds by
	// the coordinator's clock; 0: only after a cleanup. Only a Status has it.
	Until int64 `json:"until,omitempty"`
}

// Excludes reports whether the failure keeps the group off its node until it is forgotten.
func (f Failure) Excludes() bool {
	return f.Fatal || f.Limit > 0 && f.Count >= f.Limit
}
