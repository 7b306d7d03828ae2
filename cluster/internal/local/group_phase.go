package local

import "haven/cluster/internal/lifecycle"

// groupPhase says whether this node is responsible for a group. Each resource of the group has a state of its own.
type groupPhase int

const (
	// The node has neither started the group nor found it running since the group last stopped. Probes may be pending.
	groupNotHeld groupPhase = iota
	// The node wants to start the next resource, and waits for the coordinator to confirm that the node is still the owner.
	groupAwaitingPermit
	// Resources of the group may be starting, running or stopping on the node, or may have failed to stop.
	groupHeld
	// The group is not held, and its resource list has changed. Nothing new begins until the old operations have ended.
	groupSuperseded
	// The group is not held, and is no longer configured for the node. Its resources are not even probed.
	groupRetired
)

// groupEvent is something that changes a groupPhase.
type groupEvent int

const (
	// The node owns the group and has a lease, and the next resource is ready to start. Adjacent addresses start together.
	groupPermitRequested groupEvent = iota
	// The coordinator has answered the request and named the current grant, which is the log entry that makes the node the owner.
	// The permit itself is part of a heartbeat, and is not written to the log. See also restartsWithoutLease.
	groupPermitArrived
	// The start is no longer wanted or allowed, for example because the lease has expired or the group has another owner.
	groupStartWithdrawn
	// A probe or a monitor has found a resource running or failed.
	groupFound
	// The group takes over resources that may be running, from the previous daemon or from a renamed, merged or split group.
	groupInherited
	// All resources are known to be stopped, and no start, stop or probe is in progress.
	groupStopped
	// The group was renamed, merged or split, and other groups have taken over its running resources.
	groupRegrouped
	// The configuration has a new resource list, which the node cannot apply yet.
	groupDefinitionDeferred
	// The node acts on the configured resource list.
	groupDefinitionApplied
	// The configuration no longer has the group, or no longer lists the node for the group.
	groupUnconfigured
	// The configuration lists the node for the group again. All resources are probed.
	groupConfiguredAgain
)

// groupTransitions is the life cycle of a group on one node. A node holds a group from its request to start the first
// resource until all resources are known to be stopped, and records the holding for its next daemon. Resources start in
// order, and each start needs a new permit from the coordinator. A stop needs no permit: the node stops the resources
// in reverse order when the log takes the group away, or when the node's lease expires and the group needs a lease.
// A group that requires quorum always needs a lease, whereas a group that requires fencing normally keeps running.
var groupTransitions = lifecycle.Table[groupPhase, groupEvent]{
	{From: []groupPhase{groupNotHeld, groupHeld}, On: groupPermitRequested, To: groupAwaitingPermit},
	// The resource starts now.
	{From: []groupPhase{groupAwaitingPermit}, On: groupPermitArrived, To: groupHeld},
	// Earlier resources of the group may be running already.
	{From: []groupPhase{groupAwaitingPermit}, On: groupStartWithdrawn, To: groupHeld},
	// If a late monitor finds a resource of a superseded or retired group, Haven does not take charge of the resource.
	{From: []groupPhase{groupNotHeld}, On: groupFound, To: groupHeld},
	{From: []groupPhase{groupNotHeld, groupSuperseded, groupRetired}, On: groupInherited, To: groupHeld},
	// After a failed stop, the group remains held.
	{From: []groupPhase{groupHeld}, On: groupStopped, To: groupNotHeld},
	{From: []groupPhase{groupAwaitingPermit, groupHeld}, On: groupRegrouped, To: groupNotHeld},
	// A held group keeps its old resource list instead, because the old resources must be stopped first.
	{From: []groupPhase{groupNotHeld}, On: groupDefinitionDeferred, To: groupSuperseded},
	{From: []groupPhase{groupSuperseded}, On: groupDefinitionApplied, To: groupNotHeld},
	// A held group must stop before being retired.
	{From: []groupPhase{groupNotHeld, groupSuperseded}, On: groupUnconfigured, To: groupRetired},
	{From: []groupPhase{groupRetired}, On: groupConfiguredAgain, To: groupNotHeld},

	// These events are repeated for as long as their condition holds.
	{From: []groupPhase{groupNotHeld, groupHeld, groupSuperseded, groupRetired}, On: groupStartWithdrawn, Ignore: true},
	{From: []groupPhase{groupAwaitingPermit, groupHeld, groupSuperseded, groupRetired}, On: groupFound, Ignore: true},
	{From: []groupPhase{groupNotHeld, groupAwaitingPermit, groupSuperseded, groupRetired}, On: groupStopped, Ignore: true},
	{From: []groupPhase{groupAwaitingPermit, groupHeld, groupSuperseded, groupRetired}, On: groupDefinitionDeferred, Ignore: true},
	{From: []groupPhase{groupNotHeld, groupAwaitingPermit, groupHeld, groupRetired}, On: groupDefinitionApplied, Ignore: true},
	{From: []groupPhase{groupAwaitingPermit, groupHeld, groupRetired}, On: groupUnconfigured, Ignore: true},
	// A group that keeps its name in a merge or a split is held already.
	{From: []groupPhase{groupAwaitingPermit, groupHeld}, On: groupInherited, Ignore: true},
}

// on moves the group to the phase that follows an event.
func (lg *localGroup) on(event groupEvent) {
	lg.phase = groupTransitions.Next(lg.phase, event, lg.onDefect)
	if event == groupStartWithdrawn || !lg.held() {
		lg.start = ""
	}
}

// held reports whether a part of the group may run on this node under lg.def, or is about to start.
func (lg *localGroup) held() bool { return lg.phase == groupHeld || lg.phase == groupAwaitingPermit }

// retired reports whether the group is not held, and is no longer configured for this node.
func (lg *localGroup) retired() bool { return lg.phase == groupRetired }
