package simulation

import (
	"fmt"

	"haven/internal/clock"
)

// memorySnapshot is what a snapshot of a running virtual machine holds beside its store.
type memorySnapshot struct {
	boots, starts int
	clocks        clock.Instant
	nodeLease     clock.Instant
}

// takeSnapshot takes a snapshot of the machine with its memory. Its resources are not part of it.
func (n *node) takeSnapshot() error {
	if !n.powered {
		return fmt.Errorf("%s is off", n.name)
	}
	n.snapshot = &memorySnapshot{boots: n.boots, starts: n.starts, clocks: n.clocks(), nodeLease: n.nodeLease}
	return n.backUp()
}

// revert puts the machine back to its snapshot. The real daemon restarts as soon as a peer hears it, and none of
// its messages is delivered before that (membership/revert.go). So only the new daemon is simulated.
func (n *node) revert() error {
	s := n.snapshot
	if s == nil || !n.powered || s.boots != n.boots {
		return fmt.Errorf("%s has no snapshot of this boot", n.name)
	}
	n.w.tracef("%s is reverted to its snapshot", n.name)
	n.endDaemon()
	if err := n.restore(); err != nil {
		return err
	}
	n.clock.base = n.w.now
	n.clock.boot = s.clocks.Boot
	n.clock.raw = s.clocks.Raw
	n.nodeLease = s.nodeLease
	n.starts = s.starts // the real start ID is a reading of the clock
	return n.startDaemon()
}
