package local

import "haven/internal/clock"

// leaveProgress is the progress of an orderly shutdown.
type leaveProgress struct {
	Asked bool // by the operator or a shutdown; otherwise this node has been removed
	Began clock.Instant
	Since clock.Instant // since when it waits for its goodbye
	Out   clock.Instant // when its goodbye was applied here
	Index uint64        // the entry that holds it
}
