package api

import (
	"slices"
	"time"

	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// GroupStatus is the status of one resource group.
type GroupStatus struct {
	// Name is the name of the group.
	Name string `json:"name"`
	Line Output `json:"line"` // as configured; its arguments may be secret
	// State is "running", "starting", "stopping", "stopped", "waiting", "failed", "blocked" or "unknown".
	State GroupState `json:"state"`
	// Owner is the node that the group is assigned to.
	Owner string `json:"owner,omitempty"`
	Grant uint64 `json:"grant,omitempty"` // the newest log entry about the group's ownership
	// Kept means that the entry Grant has started nothing, but has left the group running on its owner.
	Kept bool `json:"kept,omitempty"`
	// StopPending means that the coordinator is about to stop the group on its owner, as for a failback.
	StopPending bool `json:"stop_pending,omitempty"`
	// Wanted is true if the group should run. It is false after "haven resource stop", and while the whole cluster is
	// stopped.
	Wanted bool `json:"wanted"`
	// Suspended means that only the stop of the whole cluster keeps the group from running.
	Suspended bool   `json:"suspended,omitempty"`
	Requires  string `json:"requires"`
	// RunsOnce means that an isolated owner ends the group before another node starts it, although the group requires
	// nothing.
	RunsOnce bool `json:"runs_once,omitempty"`
	// Removed is true if the group is no longer configured, and is listed only until every node has confirmed that it
	// has stopped.
	Removed bool `json:"removed,omitempty"`
	// After lists the groups that must run before this group, as configured.
	After []string `json:"after,omitempty"`
	// StoppedWith is a group that this group depends on, directly or indirectly, and that an operator has stopped,
	// wholly or in part.
	StoppedWith string `json:"stopped_with,omitempty"`
	// HasServices means that the group has resources other than addresses, which may fail right
	// after their start.
	HasServices bool `json:"has_services,omitempty"`
	// Needs are the checks that the group needs, as configured.
	Needs []config.Need `json:"needs,omitempty"`
	// Apart names the groups that must not share a node with this group, whichever of the two has the setting.
	Apart []string `json:"apart,omitempty"`
	Moved string   `json:"moved,omitempty"` // node of a `move` in force
	// Home is the node that the group returns to after a timed move; empty if the move lasts
	// until `clear`.
	Home string `json:"home,omitempty"`
	// Maintenance is true if the group is in maintenance, so that nothing is started, stopped or monitored.
	Maintenance bool `json:"maintenance,omitempty"`
	// Unmanaged is true if the group is monitored, but not started or stopped.
	Unmanaged bool `json:"unmanaged,omitempty"`
	// Pinned says why the group must stay on its owner for now; see CopyState.Sole.
	Pinned string `json:"pinned,omitempty"`
	// Database is present only if the group has a replicated database. It has the fields of "haven database", except
	// "group", "can_take_over" and "why_not".
	Database *DatabaseStatus `json:"database,omitempty"`
	// Outage describes an unplanned stop, until the group runs again or an operator stops it. If "lost" is true, the
	// "node" was lost. If "resource" is set, that resource has failed on the node, and "reason" says why. With neither,
	// the group has stopped on the node for another reason, such as a loss of quorum.
	//
	// While State is unknown, the group may turn out to have been running all along.
	Outage *Outage `json:"outage,omitempty"`
	// Takeover is the node that would take the running group over if its node were lost now. It is empty if no node
	// would.
	//
	// Stranded then says why.
	Takeover string `json:"takeover,omitempty"`
	// Risks lists what may keep that failover from working. Each entry has a "code" and a "text", and the "node" if the
	// cause is on just one node. "health" has a problem with the same code and subject.
	//
	// See Transition.
	Risks []problem.Problem `json:"risks,omitempty"`
	// Evidence is what the node in Takeover knows about its ability to start the group.
	Evidence Evidence `json:"evidence,omitzero"`
	// Stranded says which node the running group cannot do without, and why. It is empty if the group would survive the
	// loss of any single node.
	Stranded string `json:"single_point_of_failure,omitempty"`
	// ManualFailover is true if a standby is ready, but a failover would wait until an operator confirms that the
	// failed node is off. It is false if manual fencing is configured.
	//
	// Nothing could prove that a lost owner has stopped the group.
	ManualFailover bool `json:"manual_failover,omitempty"`
	// ExposedStorage names a resource that the owner could still write after a pause of its virtual machine. A failover
	// then waits for fencing or for an operator, and not for the owner's watchdog.
	ExposedStorage string `json:"exposed_storage,omitempty"`
	// ManualTakeover is the node that would take the group over after the confirmation, if ManualFailover is true.
	ManualTakeover string `json:"manual_takeover,omitempty"`
	// SelfFencing is true if the group's storage locks out the node that used it before, so that a failover would not
	// wait for that node's watchdog.
	SelfFencing bool `json:"self_fencing,omitempty"`
	// WaitsForWatchdog is true if a failover would wait for the timeout of the owner's watchdog.
	WaitsForWatchdog bool `json:"waits_for_watchdog,omitempty"`
	// WhyNotSelfFencing is the resource that makes a failover wait for the watchdog, although the group has such
	// storage.
	WhyNotSelfFencing string `json:"why_not_self_fencing,omitempty"`
	// Newest names, for each resource with replicated storage, the only node that has the newest data. That node's machine
	// may have been replaced since.
	Newest map[string]string `json:"newest,omitempty"`
	// Outdated lists the resources in Newest whose other replica is known to lack writes. For the rest, the cluster only
	// assumes that, or both replicas have been written.
	Outdated []string `json:"outdated,omitempty"`
	// Diverged lists the copies of the group's data that were written during a partition, and have changes that the owner's
	// copy lacks.
	Diverged []DivergedCopy `json:"diverged,omitempty"`
	// Mismatches lists the replicated resources whose copies stay disconnected after a restore from a backup. "restored" is
	// the node whose copy Haven is going to overwrite, and is absent if an operator has to choose.
	Mismatches []Mismatch `json:"mismatches,omitempty"`
	// DoubleMounts lists each "resource" that was found active on a "node" while the "owner" had it too, until a cleanup.
	DoubleMounts []StrayStorage `json:"double_mounts,omitempty"`
	// StuckDisks lists the group's disks that complete no I/O, at most one for each node. The list is empty without contact
	// with a coordinator.
	StuckDisks []StuckDisk `json:"stuck_disks,omitempty"`
	// SlowReplica is present if the disk of one replica holds up the group's writes. It is absent without contact with a
	// coordinator.
	SlowReplica *SlowReplica `json:"slow_replica,omitempty"`
	// WaitsForData is true if the group runs, but all its reads and writes wait, because the owner can reach no complete
	// copy of the data. It is absent without contact with a coordinator.
	WaitsForData bool `json:"waits_for_data,omitempty"`
	// Forwarding is present while the owner forwards the connections that have stayed on a former owner.
	Forwarding Forwarding `json:"forwarding,omitzero"`
	// Permanent means that the group's addresses stay on the owner even if the owner's daemon stops.
	Permanent bool  `json:"permanent,omitempty"`
	Bans      []Ban `json:"bans,omitempty"`
	// ResourceStops lists each "resource" that an operator has stopped, with "by" and "timestamp". The later resources are
	// stopped too, and the group counts as running without them. If "restart" is true, they start again by themselves.
	ResourceStops []ResourceStop `json:"resource_stops,omitempty"`

	Resources []ResourceStatus `json:"resources"`
	// Elsewhere lists the group's resources that are active on other nodes, as happens briefly after a partition, or while
	// an override prevents their stop. The list is empty without contact with a coordinator.
	Elsewhere []ResourceStatus `json:"elsewhere,omitempty"`
	Failures  []Failure        `json:"failures,omitempty"`
	// MayRunOn lists the nodes that used to run the group, do not respond, and may still be running it, whatever
	// "state" says.
	//
	// Such a node keeps the group without quorum, or has not confirmed a stop that an operator has requested.
	MayRunOn []string `json:"may_run_on,omitempty"`
	// AwaitHooks means that a node has yet to finish the start hook, or the stop hook after a planned stop.
	AwaitHooks bool `json:"await_hooks,omitempty"`
	// HookFailures lists the hooks whose last run has failed, since the last cleanup.
	HookFailures []HookFailure `json:"hook_failures,omitempty"`
	// Interference lists each "resource" that another program keeps starting on a "node". If "removes" is true, the
	// program keeps removing the resource instead.
	Interference []Interference `json:"interference,omitempty"`
	// NextRetry is when a group that runs nowhere because of failures is retried, in Unix milliseconds by the coordinator's
	// clock, or 0 if no retry is planned.
	NextRetry int64 `json:"next_retry,omitempty"`
	// Uninspected lists the nodes that have not yet reported whether they can run the current
	// definition.
	Uninspected []string `json:"uninspected,omitempty"`
	// Ineligible lists the nodes that could not get the group even if the checks that are not strict passed there. It may
	// be missing unless the group has a service that runs on all nodes.
	Ineligible []string `json:"ineligible,omitempty"`
	// Why explains the placement with a reason for each node, the most preferred node first.
	Why []Reason `json:"why"`
}

// ShouldRun reports whether an operator has stopped neither the group nor one of its prerequisites.
func (g GroupStatus) ShouldRun() bool { return g.Wanted && g.StoppedWith == "" }

// Movable reports whether a node other than the owner could run the group.
func (g GroupStatus) Movable() bool {
	return slices.ContainsFunc(g.Why, func(r Reason) bool {
		return r.Node != "" && r.Node != g.Owner && !r.Excludes()
	})
}

// HasReason reports whether the group has a placement reason with that code on any node.
func (g GroupStatus) HasReason(code placement.ReasonCode) bool {
	return slices.ContainsFunc(g.Why, func(r Reason) bool { return r.Code == code })
}

// AwaitsFencing reports whether a blocked group's node is being fenced, which will unblock the group.
func (g GroupStatus) AwaitsFencing() bool { return g.HasReason(placement.ReasonFencing) }

// NeedsCheck reports whether the group needs the check with that name.
func (g GroupStatus) NeedsCheck(name string) bool {
	return slices.ContainsFunc(g.Needs, func(n config.Need) bool { return n.Check == name })
}

// IsExcludedEverywhere reports whether a wanted group is excluded from every node, and so needs an operator.
func (g GroupStatus) IsExcludedEverywhere() bool {
	active := g.State == GroupRunning || g.State == GroupStarting || g.State == GroupStopping
	if !g.Wanted || active {
		return false
	}
	starts := func(s DatabaseServer) bool { return s.Role == replication.RoleStarting && s.Error == "" }
	if g.Database != nil && slices.ContainsFunc(g.Database.Servers, starts) {
		return false // a server has not reported its replication position yet
	}
	excluded := 0
	for _, w := range g.Why {
		switch {
		case w.Node == "":
		case !w.Excludes():
			return false
		default:
			excluded++
		}
	}
	return excluded > 0
}

// BlockedOn returns the node on which a blocked group could not be stopped. That node need not be the owner.
func (g GroupStatus) BlockedOn() string {
	for _, code := range []placement.ReasonCode{placement.ReasonBlocked, placement.ReasonFencing} {
		if i := slices.IndexFunc(g.Why, func(r Reason) bool { return r.Code == code }); i >= 0 {
			return g.Why[i].Node
		}
	}
	return g.Owner
}

// StopBlocker returns why a group cannot be stopped until an operator fixes one of its dependents, or nil.
func (g GroupStatus) StopBlocker() *Reason {
	if i := slices.IndexFunc(g.Why, func(w Reason) bool { return w.Code == placement.ReasonHeldUp }); i >= 0 {
		return &g.Why[i]
	}
	return nil
}

// Outage is the newest reason why a group is down. Unlike a Failure, it outlasts a retry and a cleanup.
type Outage struct {
	Node     string `json:"node"`
	Resource string `json:"resource,omitempty"` // the resource that has failed on Node; if empty, Node was the owner
	Reason   string `json:"reason,omitempty"`   // why Resource has failed
	Output   Output `json:"output,omitempty"`
	// Lost means that the owner is silent or fenced. If Lost is false and Resource is empty, the group has stopped on Node
	// for another reason, such as an expired lease.
	Lost bool `json:"lost,omitempty"`
}

// ResourceStatus is the status of one resource on the owner, or on the node where the resource was last seen.
type ResourceStatus struct {
	// Name is the name of the resource.
	Name string `json:"name"`
	// Agent is the agent of the resource.
	Agent string `json:"agent"`
	// Node is the node on which the resource has this state.
	Node string `json:"node,omitempty"`
	// State is "running", "starting", "stopping", "stopped", "failed", "blocked", "stop-failed" or "unknown".
	State ResourceState `json:"state"`
	// Reason says why the resource has this state.
	Reason string `json:"reason,omitempty"`
	Output Output `json:"output,omitempty"`
	Detail string `json:"detail,omitempty"` // of CopyState
	// Since is when the current start or stop began, in Unix milliseconds on the clock of Node. It is set only while an
	// operation has been in progress for ten seconds or more.
	Since int64 `json:"since,omitempty"`
	// Progress says how far a long start has come, such as the check of a file system.
	//
	// It is set only together with Since, and only for a start that may go on for as long as it makes progress.
	Progress string `json:"progress,omitempty"`
	// Recovering says what clients must still wait for although the resource is running, such as the grace period of
	// NFS.
	Recovering string `json:"recovering,omitempty"`
	// Restarting means that somebody else is restarting the service, which does not serve its clients yet.
	Restarting bool `json:"restarting,omitempty"`
	// FoundStopped means that a monitor has found the resource stopped, but its state remains "running", because the
	// group is unmanaged or the failure is ignored.
	FoundStopped bool `json:"found_stopped,omitempty"`
	// Unmonitored means that the agent cannot tell whether the resource runs, so a failure goes unnoticed.
	Unmonitored bool `json:"unmonitored,omitempty"`
	// Unchecked means that the resource was started, and its agent can no longer be run to
	// monitor or stop it. Reason says why.
	Unchecked bool `json:"unchecked,omitempty"`
	// Check is the result of the resource's health check: "ok", "failed" or "unknown". It is empty if the resource has
	// no check.
	//
	// It is CheckFailed while the resource's monitor fails, and CheckUnknown while the resource is not monitored.
	Check CheckState `json:"check,omitempty"`
	// FaultsFollow and DetailsCommand are the agent's advice for a degraded resource. FaultsFollow means that a move would
	// not help, and DetailsCommand is a command that shows more.
	FaultsFollow   bool   `json:"faults_follow,omitempty"`
	DetailsCommand string `json:"details_command,omitempty"`
	// Changing marks an address that a new configuration adds or removes while the group keeps running, or a resource that
	// an operator is starting again.
	Changing bool `json:"changing,omitempty"`
	// Disabled is true if the owner keeps the resource stopped, because an operator has stopped it or an earlier one.
	Disabled bool `json:"disabled,omitempty"`
}

// IsUnhealthy reports whether the resource is running, and its check fails.
func (r ResourceStatus) IsUnhealthy() bool {
	return r.State == ResourceRunning && r.Check == CheckFailed
}

// Elapsed returns how long a slow start or stop has been in progress, in whole seconds, or zero if there is no such
// operation. now is in Unix milliseconds.
func (r ResourceStatus) Elapsed(now int64) time.Duration {
	if r.Since == 0 {
		return 0
	}
	return max(time.Duration(now-r.Since)*time.Millisecond, 0).Truncate(time.Second)
}

// Recovery returns the group's first running resource that still keeps some clients waiting, if there is one.
func (g GroupStatus) Recovery() (ResourceStatus, bool) {
	for _, r := range g.Resources {
		if r.Recovering != "" && r.State == ResourceRunning {
			return r, true
		}
	}
	return ResourceStatus{}, false
}

// Interference says that another program keeps starting a resource on a node where the resource must not run, or keeps
// removing an address from the node that should have it.
type Interference struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Removes  bool   `json:"removes,omitempty"`
}

// StrayStorage is a mount or shared storage that was found active on a node which did not own its group.
type StrayStorage struct {
	Resource  string `json:"resource"`
	Node      string `json:"node"`
	Owner     string `json:"owner,omitempty"` // the owner, if it had the storage at the same time
	Timestamp int64  `json:"timestamp"`       // of the find, in Unix milliseconds on the clock of Node
}

// IsDoubleMount reports whether two nodes had the storage at once.
func (x StrayStorage) IsDoubleMount() bool { return x.Owner != "" }

// Reason explains why a group runs, or does not run, on a node.
type Reason = placement.Reason

// DivergedCopy is a copy that was written during a partition and was not kept.
//
// In a partition, two nodes may both continue, and write to their own copies of a group's data. When the partition heals,
// the copy that has served clients longer is kept, because that copy has more writes to lose. The preferred node and the
// previous owner have no priority.
type DivergedCopy struct {
	Node   string `json:"node"`
	Served int64  `json:"served_ms"` // how long this copy served during the partition, in milliseconds
	Kept   int64  `json:"kept_ms"`   // the same for the copy that was kept
}

// Mismatch is replicated storage whose copies differ in blocks of which the storage knows nothing, because a node was
// restored from a backup.
type Mismatch struct {
	Resource string `json:"resource"`
	Restored string `json:"restored,omitempty"`
}

// Ban is an operator's request that keeps a group off a node.
type Ban struct {
	// Node is a node from which the group is banned.
	Node string `json:"node"`
	// By is the user who has banned the group.
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}
