package api

// Action is what an operation does to a resource.
type Action string

// The actions of an agent.
const (
	// Probe asks whether the resource runs here. Neither answer is a failure.
	Probe Action = "probe"
	// Start starts it, and succeeds if it is already running.
	Start Action = "start"
	// Stop stops it, and succeeds if it is already stopped.
	Stop Action = "stop"
	// Monitor asks whether it is still healthy.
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
	// Unfinished is a call that could not be ended: something it started is
	// still alive, or a mount may still complete. It is never "stopped".
	Unfinished Outcome = "unfinished"
	// Soft is a problem that causes no restart and counts as no failure, such as an interface
	// without carrier. The status shows it.
	Soft Outcome = "soft"
	// AddressInUse is a start that found its address in use by another machine. It is retried
	// until the previous owner must have released the address. Agents report this outcome as agents.Contested.
	AddressInUse Outcome = "contested"
	// Late is a start that could not begin before the node lease expired, or that a Shortage has aborted. It
	// is not a failure: the resource is stopped, and retried with a new permission.
	Late Outcome = "late"
	// Expired is a monitor of an address that the kernel has removed, because its lifetime was not renewed. Reason
	// says why it was not. It is not a failure.
	Expired Outcome = "expired"
	// NoResult is an operation that a Shortage has kept from running; a start has done nothing. It
	// has neither failed nor succeeded. The core repeats it at once, so the driver pauses before it answers.
	NoResult Outcome = "no-result"
	// Unable means that this node is missing a program, interface or device that the resource
	// needs. Nothing was done. The check is repeated until it passes.
	Unable Outcome = "unable"
	// Undetectable is Stopped for a Foreign probe that cannot see what another manager has started. Such a
	// resource does not keep its group from being adopted.
	Undetectable Outcome = "blind"
	// Unmonitored is a successful start of a resource without a usable status. The resource
	// counts as running, and only its check can find a failure.
	Unmonitored Outcome = "unmonitored"
)
