package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/lifecycle"
)

// resourcePhase is the phase of a resource on this node.
type resourcePhase int

const (
	resourceUnknown       resourcePhase = iota // The resource awaits a probe. Meanwhile this node starts and stops nothing of the group.
	resourceStopped                            // The resource does not run on this node.
	resourceStarting                           // The agent's start is in progress.
	resourceStartingEarly                      // Self-fencing replicated storage is starting, although the previous owner may still hold the storage.
	resourceRunning                            // The resource runs, and is monitored.
	resourceStopping                           // The agent's stop is in progress.
	resourceFailed                             // The resource may run in part, and must be stopped before the next start.
	resourceBlocked                            // The resource has failed, and is left alone until a cleanup, or until this node loses the group.
	resourceStopFailed                         // The resource may still run, so the group is blocked. This node keeps retrying.
)

// resourceEvent is something that happens to a resource on this node.
type resourceEvent int

const (
	foundRunning      resourceEvent = iota // A probe, or the monitor of a stopped resource, has found the resource running.
	foundStopped                           // A probe has found the resource stopped.
	assumedRunning                         // The agent cannot tell, but the resource was started on this node, or the rest of its group runs.
	probeFailed                            // A probe has returned an error or timed out.
	probeNeeded                            // The phase is in doubt, as after a cleanup, maintenance, a stuck disk or a change by another manager.
	startBegan                             // This node owns the group, the earlier resources run, and the coordinator has permitted the start.
	earlyStartBegan                        // A start has begun without waiting for the previous owner, because the storage admits only one writer.
	startSucceeded                         // The agent has started the resource, whether or not the health check passes.
	startPostponed                         // Nothing was started: another host still uses the address, or this node could not launch the agent.
	startFailed                            // The start has returned an error, has timed out, was canceled, or came too late for the lease.
	monitorFoundFault                      // A monitor has found the resource stopped, broken or unhealthy, or the address expired.
	monitorFoundBlock                      // A monitor has failed, and on_failure is "block" or "fence".
	faultIgnored                           // A first probe has found the resource down while a later resource runs, and on_failure is "ignore".
	stopBegan                              // The resource or an earlier one has failed, or the resource must no longer run on this node.
	stopSucceeded                          // The agent has stopped the resource.
	stopPostponed                          // This node could not launch the agent, for example for lack of memory.
	stopFailed                             // The stop has returned an error or timed out.
	agentStuck                             // A probe, start or stop has timed out, and its process could not be killed.
	dependencyMissing                      // A program, interface or device is missing, so the resource cannot be running. No failure is counted.
	resourceGivenUp                        // The resource is no longer configured for this node, and Haven ceases to manage it.
)

var (
	// probedPhases are the phases in which a probe can end. A resource that is given up during a probe counts as
	// stopped.
	probedPhases = []resourcePhase{resourceUnknown, resourceStopFailed, resourceStopped}

	startingPhases = []resourcePhase{resourceStarting, resourceStartingEarly}
)

// resourceTransitions is the life cycle of a resource on a node. Each node of a group probes the resources first. The
// owner then starts them in order and monitors them, and any other node stops what it has found, in reverse order. To
// recover a failed resource, the node stops the later resources and then the failed one. The node reports each failure,
// and on_failure and failure_limit decide whether the next start is on this node or on another.
var resourceTransitions = lifecycle.Table[resourcePhase, resourceEvent]{
	{From: probedPhases, On: foundStopped, To: resourceStopped},
	{From: probedPhases, On: foundRunning, To: resourceRunning},
	{From: probedPhases, On: assumedRunning, To: resourceRunning},
	// A stop brings the resource into a known state.
	{From: probedPhases, On: probeFailed, To: resourceFailed},

	{From: []resourcePhase{resourceStopped}, On: startBegan, To: resourceStarting},
	{From: []resourcePhase{resourceStopped}, On: earlyStartBegan, To: resourceStartingEarly},
	{From: startingPhases, On: startSucceeded, To: resourceRunning},
	{From: startingPhases, On: startPostponed, To: resourceStopped},
	// One failed start excludes this node for the group, unless the start was early, late or canceled.
	{From: startingPhases, On: startFailed, To: resourceFailed},

	// A failure that is tolerated, as in an unmanaged group, changes only the health of the resource.
	{From: []resourcePhase{resourceRunning}, On: monitorFoundFault, To: resourceFailed},
	{From: []resourcePhase{resourceRunning}, On: monitorFoundBlock, To: resourceBlocked},
	{From: []resourcePhase{resourceStopped, resourceFailed}, On: faultIgnored, To: resourceRunning},

	{From: []resourcePhase{resourceRunning, resourceFailed, resourceBlocked}, On: stopBegan, To: resourceStopping},
	// A retry that succeeds ends the block without an operator.
	{From: []resourcePhase{resourceStopping, resourceStopFailed}, On: stopSucceeded, To: resourceStopped},
	{From: []resourcePhase{resourceStopping}, On: stopPostponed, To: resourceFailed},
	// The earlier resources keep running. The node reports the failure, and may be fenced or reset so that the group can move.
	{From: []resourcePhase{resourceStopping}, On: stopFailed, To: resourceStopFailed},
	// The process may still act on the resource. A stuck start has counted as a failed start just before.
	{From: []resourcePhase{resourceUnknown, resourceStopped, resourceFailed, resourceStopping}, On: agentStuck, To: resourceStopFailed},

	{From: []resourcePhase{resourceStopped, resourceRunning, resourceFailed, resourceBlocked, resourceStopFailed}, On: probeNeeded, To: resourceUnknown},
	// The group is kept off this node until the missing part is back.
	{
		From: []resourcePhase{resourceUnknown, resourceStarting, resourceStartingEarly, resourceRunning, resourceStopping, resourceStopFailed},
		On:   dependencyMissing, To: resourceStopped,
	},
	// The group had already stopped on this node, the last attempt to stop after a cleanup has failed, or another group
	// has taken the resource over, which can happen in any phase.
	{
		From: []resourcePhase{
			resourceUnknown, resourceStarting, resourceStartingEarly, resourceRunning,
			resourceStopping, resourceFailed, resourceBlocked, resourceStopFailed,
		},
		On: resourceGivenUp, To: resourceStopped,
	},

	// The group stays blocked while the stop is repeated.
	{From: []resourcePhase{resourceStopFailed}, On: stopBegan, Ignore: true},
	// The resource is already in the phase to which these events lead.
	{From: []resourcePhase{resourceUnknown}, On: probeNeeded, Ignore: true},
	{From: []resourcePhase{resourceStopped}, On: resourceGivenUp, Ignore: true},
	{From: []resourcePhase{resourceStopped}, On: dependencyMissing, Ignore: true},
}

// on moves the resource to the phase that follows an event.
func (lr *localResource) on(event resourceEvent) {
	lr.phase = resourceTransitions.Next(lr.phase, event, lr.onDefect)
	if lr.phase != resourceStopFailed {
		lr.onRetry(retryNeedless)
	}
	if lr.phase == resourceRunning {
		lr.onFirstRun(seenRunning)
	}
	if lr.phase == resourceRunning || lr.phase == resourceFailed {
		lr.onTarget(resumeEnded)
	}
	switch lr.phase {
	case resourceStarting, resourceStartingEarly, resourceRunning:
		lr.wasActive = true
	case resourceStopped:
		lr.wasActive = false
	}
}

// state returns the state that this node reports for the resource's phase.
func (lr *localResource) state() api.ResourceState {
	switch lr.phase {
	case resourceStopped:
		return api.ResourceStopped
	case resourceStarting, resourceStartingEarly:
		return api.ResourceStarting
	case resourceRunning:
		return api.ResourceRunning
	case resourceStopping:
		return api.ResourceStopping
	case resourceFailed:
		return api.ResourceFailed
	case resourceBlocked:
		return api.ResourceBlocked
	case resourceStopFailed:
		return api.ResourceStopFailed
	}
	return api.ResourceUnknown
}
