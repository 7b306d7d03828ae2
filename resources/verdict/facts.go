// Package verdict turns what was observed during an operation into the outcome that the core is told.
//
// The agent's answer alone proves little: a program of the operation may still be running, the node may have been
// unable to start that program, and the status of a script may be useless. Package resources observes such [Facts], and
// [Of] weighs them. This package does no I/O, so the simulator judges its own operations by the same rules.
package verdict

import (
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/internal/diag"
)

// Facts is what has been observed of one operation. The zero value of each field after Report means that nothing speaks
// against the report. So [Of] can also be asked midway, to spare an observation that would change nothing.
type Facts struct {
	Op     protocol.Operation
	Report agents.Report // the agent's answer

	// The call and its own processes.

	// Timeout is why the operation's time had ended when the agent answered.
	Timeout error
	// Overdue is how long the agent was awaited in vain after its timeout. There is no Report then.
	Overdue time.Duration
	// Killed names the processes that the agent had left running, and that did not exit in time.
	Killed string
	// Unkillable lists the processes of the operation that have survived SIGKILL.
	Unkillable error
	// Unlisted is why the processes of the operation could not be checked.
	Unlisted error
	// Refused is why a start was not allowed to run its first program. Nothing has been done then.
	Refused error
	// LeaseEnded means that the start of an address or a route can no longer get a lifetime in the kernel.
	LeaseEnded bool

	// The node.

	// Shortage is the lack of descriptors, processes, memory or space that the operation or the node has met.
	Shortage error
	// ShortagePersists means that only this resource has the Shortage, and that the retries have not helped.
	ShortagePersists bool
	// NothingDone means that a start is known to have changed nothing. It is needed only with a Shortage.
	NothingDone bool

	// What earlier operations of the resource have left.

	// WasActive means that the service may have been active on this node since its last stop.
	WasActive bool
	// Survivors is why the processes of the service may have outlived its stop.
	Survivors diag.Message
	// Mark is the resource's mark before a probe, and MarkUnreadable why it is unknown.
	Mark           Mark
	MarkUnreadable error
	// Remains is why a service whose status is "stopped" may still have processes.
	Remains diag.Message
	// RemainsUnlisted is why a probe could not look for such processes.
	RemainsUnlisted error
}
