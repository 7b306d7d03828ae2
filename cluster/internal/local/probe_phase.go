package local

import "haven/cluster/internal/lifecycle"

// probePhase says what the newest probe, start or stop of a resource has left in doubt.
type probePhase int

const (
	probeOrdinary           probePhase = iota // The agent's answers are taken at face value.
	probeNoStatus                             // The agent has no usable status. The resource counts as running because Haven has started it.
	probeUndetectable                         // The agent cannot see an instance that another manager has started. The resource counts as stopped.
	probeAdopted                              // The undetectable resource was adopted, and awaits a start. The later resources keep running.
	probePresumedRunning                      // The undetectable resource counts as running, so that it is stopped with its group.
	probeUnanswered                           // The resource was started on this node, and counts as running until its agent can be run again.
	probeInconclusive                         // The failed probe proves nothing. An owner starts the earlier resources before stopping this resource.
	probeInHang                               // The resource may be healthy. The owner does not restart it, and probes again when the disk answers.
	probeInconclusiveInHang                   // Both a stopped earlier resource and a stuck disk can explain the failed probe.
	probeAfterCleanup                         // An operator vouches for the resource, so the next probe disregards the record of its start.
)

// probeEvent is something that changes what is in doubt about a resource.
type probeEvent int

const (
	agentAnswered        probeEvent = iota // A probe, start or stop has ended, or a monitor has run the agent that the probe could not run.
	agentHasNoStatus                       // The result says that the agent's status is unusable.
	agentCannotDetect                      // The result says that the agent sees only the instances that Haven has started.
	agentCannotRun                         // The probe could not run the agent, for example because its script is missing.
	failedWithoutEarlier                   // The probe has failed while an earlier resource of the group was stopped.
	failedOnStuckDisk                      // The probe has failed while a disk of the group left requests waiting.
	restAdopted                            // The rest of the group was found running, and this node has become the owner.
	restRejected                           // The rest of the group was found running, and this node must stop the group.
	takeoverDropped                        // A part of the adopted group is being stopped, or the resource was seen running after all.
	operatorCleanedUp                      // An operator has cleaned up the failed resource.
)

var allProbePhases = []probePhase{
	probeOrdinary, probeNoStatus, probeUndetectable, probeAdopted, probePresumedRunning,
	probeUnanswered, probeInconclusive, probeInHang, probeInconclusiveInHang, probeAfterCleanup,
}

// probeTransitions covers the probes that cannot simply answer "running" or "stopped". The resource then gets the phase
// that is safest to assume, and this life cycle remembers the reason. Each result of a probe, start or stop first ends
// the old doubt, and may then raise a new one.
var probeTransitions = lifecycle.Table[probePhase, probeEvent]{
	{From: allProbePhases, On: agentAnswered, To: probeOrdinary},
	{From: []probePhase{probeOrdinary}, On: agentHasNoStatus, To: probeNoStatus},
	{From: []probePhase{probeOrdinary}, On: agentCannotRun, To: probeUnanswered},

	// Some agents need an earlier resource. For example, the agent of a container needs the container daemon.
	{From: []probePhase{probeOrdinary}, On: failedWithoutEarlier, To: probeInconclusive},
	{From: []probePhase{probeOrdinary}, On: failedOnStuckDisk, To: probeInHang},
	{From: []probePhase{probeInconclusive}, On: failedOnStuckDisk, To: probeInconclusiveInHang},

	{From: []probePhase{probeOrdinary}, On: agentCannotDetect, To: probeUndetectable},
	{From: []probePhase{probeUndetectable}, On: restAdopted, To: probeAdopted},
	{From: []probePhase{probeUndetectable, probeAdopted}, On: restRejected, To: probePresumedRunning},
	{From: []probePhase{probeAdopted}, On: takeoverDropped, To: probeUndetectable},

	{From: allProbePhases, On: operatorCleanedUp, To: probeAfterCleanup},

	// Each stop raises this event for all resources of the group.
	{
		From: []probePhase{
			probeOrdinary, probeNoStatus, probeUndetectable, probePresumedRunning, probeUnanswered,
			probeInconclusive, probeInHang, probeInconclusiveInHang, probeAfterCleanup,
		},
		On: takeoverDropped, Ignore: true,
	},
}

func (lr *localResource) onProbe(event probeEvent) {
	lr.probe = probeTransitions.Next(lr.probe, event, lr.onDefect)
}

// lacksStatus reports whether the resource counts as running although the agent has no usable status.
func (p probePhase) lacksStatus() bool { return p == probeNoStatus || p == probePresumedRunning }

// isUndetectable reports whether the probe has returned api.Undetectable.
func (p probePhase) isUndetectable() bool {
	return p == probeUndetectable || p == probeAdopted || p == probePresumedRunning
}

// isInconclusive reports whether the probe has failed while an earlier resource was stopped.
func (p probePhase) isInconclusive() bool {
	return p == probeInconclusive || p == probeInconclusiveInHang
}

// failedInHang reports whether the probe has failed while the disk was stuck.
func (p probePhase) failedInHang() bool { return p == probeInHang || p == probeInconclusiveInHang }
