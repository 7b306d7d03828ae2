package api

import (
	"cmp"
	"slices"
	"strings"

	"haven/config"
)

// Status is this node's view of the whole cluster, as `haven status` shows it.
type Status struct {
	Version     uint64 `json:"version"` // of the coordinator's view; rises with every change
	Cluster     string `json:"cluster"`
	Node        string `json:"node"`                  // the node that made this status
	Coordinator string `json:"coordinator,omitempty"` // empty: none known
	Term        uint64 `json:"term"`
	Index       uint64 `json:"index"`  // newest log entry applied here
	Quorum      bool   `json:"quorum"` // a coordinator with a majority is in contact with this node
	Alone       bool   `json:"alone"`  // the coordinator is one of two nodes and decides alone
	// FailureTolerance is how many more voters can fail at once without stopping decisions. It is 0
	// without a coordinator.
	FailureTolerance int    `json:"failure_tolerance"`
	LogID            string `json:"log_id"`            // the first eight digits of the lineage
	Digest           string `json:"digest"`            // of the configuration in force
	Waiting          string `json:"waiting,omitempty"` // why there is no coordinator
	// Stuck is for how long this daemon's loop has not run, in milliseconds, if that is longer than deadtime.
	// The rest of the status is as old. The daemon fills it in.
	Stuck int64 `json:"stuck_ms,omitempty"`
	// Unit is this daemon's systemd unit if that is not havend: havend@NAME. The daemon fills it in.
	Unit string `json:"unit,omitempty"`
	// Unheard lists the voters that this node does not hear, if that is the reason for Waiting.
	Unheard []string `json:"unheard,omitempty"`
	// Lost lists the voters that are not heard or have an empty store, if the others are no majority.
	// When an operator has confirmed all of them, the cluster recovers.
	Lost []string `json:"lost,omitempty"`
	// Recovered is when that last happened, in Unix milliseconds.
	Recovered int64 `json:"recovered,omitempty"`
	// LogUnwritable says why nothing can be decided although there is a majority: too many
	// of its nodes cannot write.
	LogUnwritable string `json:"log_unwritable,omitempty"`
	Lag

	// Removed lists the nodes that have been removed from the cluster, but whose daemons still run.
	Removed []string `json:"removed,omitempty"`
	// DuplicateNodes lists the nodes whose name two machines use.
	DuplicateNodes []string `json:"twins,omitempty"`

	// Maintenance means that the whole cluster is in maintenance.
	Maintenance bool `json:"maintenance,omitempty"`
	// OrderedBy says who gave the orders in force, and when. The key is OrderKey.
	OrderedBy map[string]OrderOrigin `json:"ordered_by,omitempty"`
	// ServerOrders lists the orders in force about real servers.
	ServerOrders ServerOrders `json:"server_orders,omitempty"`
	// Pending is the digest of a configuration that is stored but not in force yet.
	Pending string `json:"pending,omitempty"`
	// Timing is a change of keepalive and deadtime that is under way, or nil.
	Timing *TimingChange `json:"timing,omitempty"`
	// Devices has the results of this node's checks of the fence devices.
	Devices []DeviceStatus `json:"devices,omitempty"`

	// Checks has the result of each check on each node that runs it.
	Checks []CheckStatus `json:"checks,omitempty"`

	Nodes  []NodeStatus  `json:"nodes"`
	Groups []GroupStatus `json:"groups"`
}

// CheckStatus is a check on one node.
type CheckStatus struct {
	Name   string     `json:"name"`
	Node   string     `json:"node"`
	State  CheckState `json:"state"`
	Reason string     `json:"reason,omitempty"` // what failed, or the last output of a passing check
	Since  int64      `json:"since,omitempty"`  // of the state, in Unix milliseconds by the node's own clock
	// Group is set for a check of type replica: the group whose database it looks at.
	Group string `json:"group,omitempty"`
}

// AllChecks returns Checks, followed by the checks of the resources on their owners, named GROUP/RESOURCE.
func (s *Status) AllChecks() []CheckStatus {
	all := slices.Clone(s.Checks)
	for _, g := range s.Groups {
		for _, r := range g.Resources {
			if r.Check != "" {
				all = append(all, CheckStatus{Name: g.Name + "/" + r.Name, Node: r.Node, State: r.Check, Reason: r.Reason})
			}
		}
	}
	return all
}

// OnWitness reports whether this is the status of a witness, which takes no orders.
func (s *Status) OnWitness() bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == s.Node && n.Witness })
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
	// SilentSince is when a silent node last answered, in Unix milliseconds by the
	// coordinator's clock.
	SilentSince int64 `json:"silent_since,omitempty"`
	// Silent is the time since then, in milliseconds. The daemon fills it in.
	Silent int64 `json:"silent_ms,omitempty"`
	Starts int   `json:"starts,omitempty"` // restarts of its daemon within a minute, in NodeRestarting
	// ClockAhead is the offset of its clock from the coordinator's, in milliseconds; negative if it
	// is behind. It is 0 within five seconds.
	ClockAhead int64 `json:"clock_ahead_ms,omitempty"`
	// Ended is the exit reason of an absent node's daemon. The local daemon fills it in.
	Ended string `json:"ended,omitempty"`
	Late  int    `json:"late,omitempty"` // silences longer than warntime since the coordinator was elected

	Maintenance bool `json:"maintenance,omitempty"`
	// Fenced means that it was fenced, or confirmed to be off, and has not come back since.
	Fenced   bool           `json:"fenced,omitempty"`
	Fencing  *FencingStatus `json:"fencing,omitempty"`     // it is to be fenced
	Watchdog int64          `json:"watchdog_ms,omitempty"` // armed, with this timeout
	NoPing   bool           `json:"no_ping,omitempty"`     // it reaches none of the ping hosts
	// Leftovers lists the resources, as GROUP/RESOURCE, that could not be stopped there and whose group is
	// not in the log. Their configuration was dropped when a partition healed.
	Leftovers []string `json:"leftovers,omitempty"`
	// Forgotten means that an operator has declared it lost, and it has not come back since.
	Forgotten bool `json:"forgotten,omitempty"`
	// DiskFault is why the node cannot write the cluster's log. DiskLow warns of low disk
	// space.
	DiskFault string `json:"disk_fault,omitempty"`
	DiskLow   string `json:"disk_low,omitempty"`
	// Shortage is why it may be unable to run its agents.
	Shortage Shortage `json:"shortage,omitzero"`
	// Key is zero if it has one key, which its key file has too, or the node is offline.
	Key KeyStatus `json:"key,omitzero"`
	// File is zero if its file is the configuration in force, or the node is offline.
	File FileStatus `json:"file,omitzero"`
	// NoAddress lists its addresses in [nodes] that its machine does not have, with commas between them.
	NoAddress string `json:"no_address,omitempty"`
	// SealedWith is, for a witness that is present, the KeyMark of the key that its log is sealed with.
	SealedWith string `json:"sealed_with,omitempty"`
}

// FileStatus says how a node's configuration file differs from the configuration in force.
type FileStatus struct {
	State   FileState `json:"state"`
	Path    string    `json:"path"`
	Reason  string    `json:"reason,omitempty"`  // the error, in FileBroken and FileUnwritten
	Refused string    `json:"refused,omitempty"` // why a reload of this file has changed nothing
	// ByHand means that Haven cannot write the file: this node, or the configuration in force, uses
	// heartbeat's files.
	ByHand bool `json:"by_hand,omitempty"`
}

// FileState is what a node has found in its configuration file.
type FileState string

// The states of a file that is not the configuration in force.
const (
	FileEarlier   FileState = "earlier"   // an earlier configuration of the cluster
	FileEdited    FileState = "edited"    // a configuration that the cluster does not know
	FileMissing   FileState = "missing"   // there is no such file
	FileBroken    FileState = "broken"    // it cannot be read, or has errors
	FileUnwritten FileState = "unwritten" // it is to be replaced, and that has failed; it is retried
)

// FileDiffers reports whether this node's file is not the configuration in force.
func (s Status) FileDiffers() bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == s.Node && n.File.State != "" })
}

// FencingStatus describes fencing that has not succeeded yet.
type FencingStatus struct {
	State    FencingState `json:"state"`
	Why      string       `json:"why"` // why the node has to be fenced
	Executor string       `json:"executor,omitempty"`
	Tries    int          `json:"tries,omitempty"`  // failed attempts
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
	// After names the groups that it runs after, as configured. StoppedWith is one of those, or of theirs,
	// that is stopped by order.
	After       []string `json:"after,omitempty"`
	StoppedWith string   `json:"stopped_with,omitempty"`
	// HasServices means that the group has resources other than addresses, which may fail right
	// after their start.
	HasServices bool `json:"has_services,omitempty"`
	// Needs are the checks that the group needs, as configured.
	Needs []config.Need `json:"needs,omitempty"`
	// Apart names the groups that must not share its node, whichever of the two says so.
	Apart []string `json:"apart,omitempty"`
	Moved string   `json:"moved,omitempty"` // node of a `move` in force
	// Home is the node that the group returns to after a timed move; empty if the move lasts
	// until `clear`.
	Home string `json:"home,omitempty"`
	// Maintenance: nothing is started, stopped or monitored. Unmanaged: nothing is
	// started or stopped.
	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`
	// Pinned says why the group must stay on its owner for now; see CopyState.Sole.
	Pinned string `json:"pinned,omitempty"`
	// Database is nil unless the group has a replicated database.
	Database *DatabaseStatus `json:"database,omitempty"`
	// Stranded says which node the running group cannot do without, and why; empty if it would
	// survive the loss of any one.
	Stranded string `json:"stranded,omitempty"`
	// Diverged lists copies of its data that were written during a partition, and have changes
	// that the owner's copy lacks.
	Diverged []DivergedCopy `json:"diverged,omitempty"`
	// Permanent means that the owner has made its addresses outlive its daemon.
	Permanent bool  `json:"permanent,omitempty"`
	Bans      []Ban `json:"bans,omitempty"`

	Resources []ResourceStatus `json:"resources"`
	// Elsewhere lists its resources that are active on other nodes: briefly after a
	// partition, or while an order prevents their stop. It needs contact with a coordinator.
	Elsewhere []ResourceStatus `json:"elsewhere,omitempty"`
	Failures  []Failure        `json:"failures,omitempty"`
	// AwaitHooks means that a node still runs the hooks that follow a start, or a stop on purpose.
	AwaitHooks bool `json:"await_hooks,omitempty"`
	// HookFailures lists the hooks whose last run has failed, since the last cleanup.
	HookFailures []HookFailure `json:"hook_failures,omitempty"`
	// Interference lists the resources over which Haven and another program keep undoing each other's work.
	Interference []Interference `json:"interference,omitempty"`
	// NextTry is when a group that runs nowhere because of failures is retried, in Unix
	// milliseconds by the coordinator's clock; 0: it is not.
	NextTry int64 `json:"next_try,omitempty"`
	// Uninspected lists the nodes that have not yet reported whether they can run the current
	// definition.
	Uninspected []string `json:"uninspected,omitempty"`
	// Why explains the placement, one reason a node, most preferred first.
	Why []Reason `json:"why"`
}

// ShouldRun reports whether no order keeps the group stopped: neither its own, nor one for a group that it runs after.
func (g GroupStatus) ShouldRun() bool { return g.Wanted && g.StoppedWith == "" }

// Movable reports whether a node other than the owner could run the group.
func (g GroupStatus) Movable() bool {
	return slices.ContainsFunc(g.Why, func(r Reason) bool {
		return r.Node != "" && r.Node != g.Owner && !r.Excludes()
	})
}

// ResourceStatus is one resource on the owner, or where it was last seen.
type ResourceStatus struct {
	Name   string        `json:"name"`
	Agent  string        `json:"agent"`
	Node   string        `json:"node,omitempty"`
	State  ResourceState `json:"state"`
	Reason string        `json:"reason,omitempty"`
	Detail string        `json:"detail,omitempty"` // of CopyState
	// Unmonitored means that its agent cannot tell whether it runs, so a failure goes unnoticed.
	Unmonitored bool `json:"unmonitored,omitempty"`
	// Unchecked means that the resource was started, and its agent can no longer be run to
	// monitor or stop it. Reason says why.
	Unchecked bool `json:"unchecked,omitempty"`
	// Check is empty if the resource has no check. It is failed while the resource's monitor fails,
	// and unknown while it is not monitored.
	Check CheckState `json:"check,omitempty"`
	// Changing means that it is an address that a new configuration adds or removes while the group keeps running.
	Changing bool `json:"changing,omitempty"`
}

// OrderOrigin is who ordered something, and when in Unix milliseconds.
type OrderOrigin struct {
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// OrderKey is the key of an order in Status.OrderedBy: the verb and the group, or the node if there
// is no group.
func OrderKey(v Verb, group, node string) string {
	return strings.TrimSpace(string(v) + " " + cmp.Or(group, node))
}

// Ban is an operator's order that keeps a group off a node.
type Ban struct {
	Node      string `json:"node"`
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// Failure counts the failures of a resource on a node.
type Failure struct {
	Resource  string `json:"resource"`
	Node      string `json:"node"`
	Count     int    `json:"count"`
	Limit     int    `json:"limit"`
	Fatal     bool   `json:"fatal,omitempty"` // a failed start, which excludes the node until cleanup or failure_timeout
	Action    Action `json:"action"`
	Reason    string `json:"reason"`
	Timestamp int64  `json:"timestamp"`       // of the last one
	Index     uint64 `json:"index,omitempty"` // entry of the last one
	// Until is when it expires (failure_timeout), in Unix milliseconds by the coordinator's
	// clock; 0: only after a cleanup. Only a Status has it.
	Until int64 `json:"until,omitempty"`
}

// Excludes reports whether the failure keeps the group off its node until it expires or is cleaned up.
func (f Failure) Excludes() bool {
	return f.Fatal || f.Limit > 0 && f.Count >= f.Limit
}

// Shortage says that this node may be unable to run its agents: it is out of descriptors, processes,
// memory or room in /run. The zero value means that there is none.
type Shortage struct {
	Text string `json:"text"` // follows the node's name: "has no free memory"
	Fix  string `json:"fix"`  // what to do on that node
}
