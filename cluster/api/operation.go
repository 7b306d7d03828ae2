package api

// Action is what an operation does to a resource.
type Action string

// The actions of an agent.
const (
	// Probe asks whether the resource runs on this node. Neither answer is a failure.
	Probe Action = "probe"
	// Start starts the resource, and succeeds if the resource is already running.
	Start Action = "start"
	// Stop stops the resource, and succeeds if the resource is already stopped.
	Stop Action = "stop"
	// Monitor asks whether the resource is still healthy.
	Monitor Action = "monitor"
)

// Outcome is what an operation found or left behind.
type Outcome string

// The outcomes of an operation.
const (
	Running Outcome = "running" // running and healthy, after a start, probe or monitor
	Stopped Outcome = "stopped" // not running, after a stop, probe or monitor
	Failed  Outcome = "failed"  // the call failed, or the agent finds the resource broken; Reason says why
	// Unhealthy is a start or monitor of a resource that is running according to its agent, and whose health check
	// fails. The service may still be of use to its clients, so it is stopped only if that can help.
	Unhealthy Outcome = "unhealthy"
	// Unfinished is a call that could not be ended: one of its processes is still alive, or a mount may still complete. The
	// resource must not be considered stopped.
	Unfinished Outcome = "unfinished"
	// Soft is a problem that causes no restart and counts as no failure, such as an interface
	// without carrier. The status shows it.
	Soft Outcome = "soft"
	// Restarting is a monitor of a service that an administrator or an upgrade is restarting, and that does not serve
	// its clients yet. Like Soft, it counts as no failure.
	Restarting Outcome = "restarting"
	// Upgrading is a monitor of a service that its package has stopped for an upgrade. It counts as no failure, but the
	// group moves if another node is ready.
	Upgrading Outcome = "upgrading"
	// AddressInUse is a start that found its address in use by another machine. The start is retried for as long as the
	// previous owner may still hold the address. Agents report this outcome as agents.Contested.
	AddressInUse Outcome = "contested"
	// Late is a start that could not begin before the node's lease expired, or that a shortage (see ProblemShortage) has
	// aborted. This is not a failure: the resource is stopped, and started again with a new permission.
	Late Outcome = "late"
	// Expired is a monitor of an address that the kernel has removed because the address's lifetime ran out. Reason says
	// why the lifetime was not renewed. This is not a failure.
	Expired Outcome = "expired"
	// NoResult is an operation that a shortage has kept from running, so that it has neither failed nor succeeded. A start
	// with this outcome has done nothing. The core repeats the operation at once, so the driver pauses before answering.
	NoResult Outcome = "no-result"
	// Unable means that this node is missing a program, interface or device that the resource
	// needs. Nothing was done. The check is repeated until it passes.
	Unable Outcome = "unable"
	// Unanswered takes the place of Unable when the monitor of a stopped resource gets no answer from the program that
	// knows, such as systemd. The resource cannot be started on this node now, but it may be running.
	Unanswered Outcome = "unanswered"
	// Undetectable takes the place of Stopped when a probe for adoption is unable to see whether another manager has
	// started the resource. Such a resource does not keep its group from being adopted.
	Undetectable Outcome = "blind"
	// Unmonitored is a successful start of a resource without a usable status. The resource
	// counts as running, and only its check can find a failure.
	Unmonitored Outcome = "unmonitored"
)

// CountsAsRunning reports whether the resource runs without a failure. That does not include Restarting, because such a
// service may be down at the moment.
func (o Outcome) CountsAsRunning() bool {
	return o == Running || o == Soft || o == Unmonitored
}

// CountsAsFound reports whether a probe or monitor has found a resource that should not be running, so that a stop may
// follow. A failed call counts, because the resource may be running in part.
func (o Outcome) CountsAsFound() bool {
	return o == Running || o == Soft || o == Failed
}
