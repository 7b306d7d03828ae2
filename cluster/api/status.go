package api

import (
	"cmp"
	"slices"
	"strings"
)

// Status is this node's view of the whole cluster, as `haven status` shows it.
type Status struct {
	Version uint64 `json:"version"` // of the coordinator's view; rises with every change
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Node is the node that has answered.
	Node string `json:"node"`
	// ClusterVersion is the minor version whose commands and keys the cluster accepts, such as 6 for Haven 0.6. It rises
	// when all members run a newer one, and is 0 until the cluster has formed.
	ClusterVersion ClusterVersion `json:"cluster_version,omitempty"`
	// Coordinator is the node that makes the cluster's decisions, or empty if none is known.
	Coordinator string `json:"coordinator,omitempty"`
	Term        uint64 `json:"term"`
	Index       uint64 `json:"index"` // the newest log entry that Node has applied
	// Quorum is true if this node is in contact with a coordinator that has a majority. Otherwise the rest of the
	// status may be out of date.
	Quorum bool `json:"quorum"`
	// Alone is true if one node of a two-node cluster continues without its peer.
	Alone bool `json:"alone"`
	// ViewLag is how many entries this node has applied that the coordinator's view does not include yet. The
	// nodes and groups are from that view.
	ViewLag uint64 `json:"view_lag,omitempty"`
	// Absent lists the voting nodes that have shut down or have been offline for a while, if one more loss would cost
	// the quorum.
	//
	// This node then keeps its groups that require nothing, also without quorum.
	Absent []string `json:"absent,omitempty"`
	// FailureTolerance is how many more voters can fail at once without stopping decisions. It is 0
	// without a coordinator.
	FailureTolerance int    `json:"failure_tolerance"`
	LogID            string `json:"log_id"`            // the first eight digits of the lineage
	Digest           string `json:"digest"`            // of the active configuration
	Waiting          string `json:"waiting,omitempty"` // why there is no coordinator
	// Relay is set if enough voters are healthy, but they are only known to reach each other through one node.
	Relay RelayDependency `json:"relay,omitzero"`
	// Stuck is how long this daemon's event loop has not run, in milliseconds, if that is longer than deadtime. The rest of
	// the status dates from the loop's last run. The daemon fills it in.
	Stuck int64 `json:"stuck_ms,omitempty"`
	// Timestamp is when the status was read, in Unix milliseconds.
	//
	// The daemon fills it in.
	Timestamp int64 `json:"timestamp,omitempty"`
	// Unit is this daemon's systemd unit, such as havend@NAME, or empty for the unit havend. The daemon fills it in.
	Unit string `json:"unit,omitempty"`
	// Unreachable lists the voters that this node does not hear, if that is the reason for Waiting.
	Unreachable []string `json:"unreachable,omitempty"`
	// Lost lists the voting nodes that are silent or have lost their cluster state, if the others are not a majority.
	// The cluster recovers when you name all of them in "haven node confirm-fenced".
	Lost []string `json:"lost,omitempty"`
	// Recovered is when the cluster last recovered from the loss of its majority, in Unix milliseconds.
	Recovered int64 `json:"recovered,omitempty"`
	// LogUnwritable says why nothing can be decided although there is a majority: too many
	// of its nodes cannot write.
	LogUnwritable string `json:"log_unwritable,omitempty"`
	Lag

	// Removed lists the nodes that have been removed from the cluster, but whose daemons are still running.
	Removed []string `json:"removed,omitempty"`
	// DuplicateNodes lists the node names that two machines are using.
	DuplicateNodes []string `json:"duplicate_nodes,omitempty"`

	// Maintenance is true if the whole cluster is in maintenance.
	Maintenance bool `json:"maintenance,omitempty"`
	// Stopped means that an operator has stopped the whole cluster.
	Stopped bool `json:"stopped,omitempty"`
	// Overrides says who gave each command that is still in effect, and when. Each key, such as "stop web", has an
	// object with "by" and "timestamp". Its field "automatic" is true if a script has run "haven node standby --or".
	//
	// The keys come from OverrideKey.
	Overrides map[string]OverrideOrigin `json:"overrides,omitempty"`
	// ServerOverrides lists the requests in force about real servers.
	ServerOverrides ServerOverrides `json:"server_overrides,omitempty"`
	// Jobs lists the newest run of each systemd timer in a group.
	Jobs []JobRun `json:"jobs,omitempty"`
	// Acknowledgements lists the acknowledgements of problems, oldest first.
	Acknowledgements []Acknowledgement `json:"acknowledgements,omitempty"`
	// Discarded lists each "node" that has lost commands or a configuration when it rejoined, until an operator
	// acknowledges that.
	Discarded []DiscardedChanges `json:"discarded,omitempty"`
	// LastChange is the active version of the configuration, without its Changes and Text. It is zero on a witness.
	LastChange ConfigVersion `json:"last_change,omitzero"`
	// Pending is the digest of a configuration that is stored but not in force yet.
	Pending string `json:"pending,omitempty"`
	// Preparing says what the pending configuration waits for, unless that configuration changes the voters. The text is a
	// clause such as "waiting for n2 to confirm the change".
	Preparing string `json:"preparing,omitempty"`
	// Deadtime is the deadtime of the active configuration, in milliseconds.
	Deadtime int64 `json:"deadtime_ms,omitempty"`
	// Timing is the change of keepalive and deadtime in the pending configuration, or nil.
	Timing *TimingChange `json:"timing,omitempty"`
	// Devices has the results of this node's checks of the fence devices.
	Devices []DeviceStatus `json:"devices,omitempty"`

	// Checks has the result of each check on each node that runs it.
	Checks []CheckStatus `json:"checks,omitempty"`

	Nodes  []NodeStatus  `json:"nodes"`
	Groups []GroupStatus `json:"groups"`
}

// FindNode returns the node with that name, or a zero NodeStatus and false.
func (s *Status) FindNode(name string) (NodeStatus, bool) {
	i := slices.IndexFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == name })
	if i < 0 {
		return NodeStatus{}, false
	}
	return s.Nodes[i], true
}

// FindGroup returns the group with that name, or a zero GroupStatus and false. For many lookups, use Indexed.
func (s *Status) FindGroup(name string) (GroupStatus, bool) {
	for i := range s.Groups {
		if s.Groups[i].Name == name {
			return s.Groups[i], true
		}
	}
	return GroupStatus{}, false
}

// IsPresent reports whether the node exists and is in contact.
func (s *Status) IsPresent(node string) bool {
	n, _ := s.FindNode(node)
	return n.IsPresent()
}

// InMaintenance reports whether the cluster, the group or the node is in maintenance. node may be empty.
func (s *Status) InMaintenance(g GroupStatus, node string) bool {
	n, _ := s.FindNode(node)
	return s.Maintenance || g.Maintenance || n.Maintenance
}

// NewestCopy returns the node that is known to have the only complete copy of a resource's data. The result is empty if the
// cluster only assumes that, or has no quorum.
func (s *Status) NewestCopy(group, resource string) string {
	g, _ := s.FindGroup(group)
	if !s.Quorum || !slices.Contains(g.Outdated, resource) {
		return ""
	}
	return g.Newest[resource]
}

// IsManaged reports whether Haven may start and stop the group on the node, which may be empty.
func (s *Status) IsManaged(g GroupStatus, node string) bool {
	return !g.Unmanaged && !s.InMaintenance(g, node)
}

// AllChecks returns Checks, followed by the checks of the resources on their owners, named GROUP/RESOURCE.
func (s *Status) AllChecks() []CheckStatus {
	all := slices.Clone(s.Checks)
	for _, g := range s.Groups {
		for _, r := range g.Resources {
			if r.Check != "" {
				all = append(all, CheckStatus{Name: g.Name + "/" + r.Name, Node: r.Node, State: r.Check, Reason: r.Reason, Output: r.Output})
			}
		}
	}
	return all
}

// OnWitness reports whether this is the status of a witness, which takes no requests.
func (s *Status) OnWitness() bool {
	self, _ := s.FindNode(s.Node)
	return self.Witness
}

// FileDiffers reports whether this node's file is not the active configuration.
func (s Status) FileDiffers() bool {
	self, _ := s.FindNode(s.Node)
	return self.HasProblem(ProblemFileDiffers)
}

// CheckStatus is a check on one node.
type CheckStatus struct {
	// Name is the name of the check, or GROUP/RESOURCE for the check of a resource.
	Name string `json:"name"`
	// Node is the node on which the check runs.
	Node string `json:"node"`
	// State is "ok", "failed" or "unknown".
	State CheckState `json:"state"`
	// Reason says why the check has failed.
	Reason string `json:"reason,omitempty"`
	// Output is what the program or the server has answered.
	Output Output `json:"output,omitempty"`
	// Since is when the state last changed, in Unix milliseconds by the clock of that node.
	Since int64 `json:"since,omitempty"`
	// Everywhere is the systemd unit that Haven keeps running on every node for this check, if there is one.
	Everywhere string `json:"everywhere,omitempty"`
	// Instance says why such a unit fails its check: "restarting", "unhealthy" or "down". It is empty if that is not known.
	Instance InstanceState `json:"instance,omitempty"`
	// Group is set for a check of type replica, and names the group whose database is checked.
	Group string `json:"group,omitempty"`
}

// DeviceStatus is a fence device.
type DeviceStatus struct {
	Name    string     `json:"name"`
	Agent   string     `json:"agent"`
	Targets []string   `json:"targets"`
	State   CheckState `json:"state"`
	// FailedTargets lists the targets that this node cannot fence with the device.
	FailedTargets []string `json:"failed_targets,omitempty"`
	// Reason says what has failed. For a device that works, it names a setting that the agent would ignore or misread.
	Reason string `json:"reason,omitempty"`
	Output Output `json:"output,omitempty"`
	// Fix says what to change in the device's settings, if that is known.
	Fix string `json:"fix,omitempty"`
}

// OverrideOrigin says who requested an override, and when in Unix milliseconds.
type OverrideOrigin struct {
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
	Automatic bool   `json:"automatic,omitempty"` // see Request.Automatic
}

// OverrideKey returns the key of a request in Status.Overrides: the verb and the group, or the node if there
// is no group.
func OverrideKey(v Verb, group, node string) string {
	return strings.TrimSpace(string(v) + " " + cmp.Or(group, node))
}

// Lag says where the replication of the log is stuck. Every heartbeat carries the Lag, because a network that drops large
// packets may not deliver the whole status.
type Lag struct {
	// Behind lists the nodes that answer heartbeats, but have lagged behind the cluster state for some seconds.
	//
	// They are missing an entry or a view.
	Behind []string `json:"behind,omitempty"`
	// Stalled is true if a change to the cluster state could not be committed for some seconds.
	Stalled bool `json:"stalled,omitempty"`
}

// TimingChange is a change of keepalive and deadtime that is in progress.
type TimingChange struct {
	// Keepalive is the new keepalive, in milliseconds.
	Keepalive int64 `json:"keepalive_ms"`
	// Deadtime is the new deadtime, in milliseconds.
	Deadtime int64 `json:"deadtime_ms"`
	// DeadtimeInUse is how long a node must be silent to count as lost while the change is in progress, in
	// milliseconds.
	DeadtimeInUse int64 `json:"deadtime_in_use_ms"`
	// WaitsFor lists the nodes that have not confirmed the change yet.
	WaitsFor []string `json:"waits_for,omitempty"`
}

// RelayDependency says that the quorum may not survive the loss of Node, because Candidate, which would then have to
// be the coordinator, is not known to reach the voters in Unreached without that node.
type RelayDependency struct {
	Node      string   `json:"node"`
	Candidate string   `json:"candidate"`
	Unreached []string `json:"unreachable"`
}
