package api

// NodeState is the state of a node in a Status.
type NodeState string

// The states of a node.
const (
	NodeOnline      NodeState = "online"
	NodeStandby     NodeState = "standby"     // online, but an operator has told the node to run no groups
	NodeMaintenance NodeState = "maintenance" // online, and its groups are not touched
	NodePending     NodeState = "pending"     // has not joined yet, and is not silent
	NodeRestarting  NodeState = "restarting"  // its daemon is in a crash loop
	NodeLeaving     NodeState = "leaving"     // stops its groups before its daemon exits
	NodeLeft        NodeState = "left"        // shut down cleanly
	NodeOffline     NodeState = "offline"     // silent
	NodeFenced      NodeState = "fenced"      // fenced, or an operator confirmed that it is off
)

// GroupState is the state of a group, on one node or in the cluster.
type GroupState string

// The states of a group.
const (
	GroupUnknown  GroupState = "unknown" // not probed yet
	GroupStopped  GroupState = "stopped" // every resource is known to be stopped
	GroupWaiting  GroupState = "waiting" // should run and has no owner; only in a Status
	GroupStarting GroupState = "starting"
	GroupRunning  GroupState = "running" // every resource runs, except those that an operator has stopped
	GroupStopping GroupState = "stopping"
	GroupFailed   GroupState = "failed"  // a resource failed and is not being restarted
	GroupBlocked  GroupState = "blocked" // a resource cannot be stopped
)

// ResourceState is the state of a resource on one node.
type ResourceState string

// The states of a resource.
const (
	ResourceUnknown    ResourceState = "unknown" // not probed yet
	ResourceStopped    ResourceState = "stopped"
	ResourceStarting   ResourceState = "starting"
	ResourceRunning    ResourceState = "running"
	ResourceStopping   ResourceState = "stopping"
	ResourceFailed     ResourceState = "failed"      // must be stopped before anything else
	ResourceBlocked    ResourceState = "blocked"     // failed under on_failure = "block": not touched until a cleanup
	ResourceStopFailed ResourceState = "stop-failed" // the resource, or a process that it has started, may still run
)

// CheckState is the newest result of a check, or of a fence device's monitor.
type CheckState string

// The states of a check.
const (
	CheckOK      CheckState = "ok"
	CheckFailed  CheckState = "failed"
	CheckUnknown CheckState = "unknown" // no result yet, or its node is silent
)

// FencingState is how far the fencing of a node has come.
type FencingState string

// The states of a fencing that has not succeeded yet.
const (
	FencingWanted  FencingState = "wanted"      // no executor is chosen yet
	FencingDelayed FencingState = "delayed"     // one of two nodes waits for its turn in the fence race
	FencingRunning FencingState = "in-progress" // the devices are being called
	FencingFailed  FencingState = "failed"      // an attempt has failed, and another will follow
)
