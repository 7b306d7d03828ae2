package local

import (
	"haven/cluster/internal/lifecycle"
	"haven/internal/clock"
)

// displacementPhase says whether a group has been granted to another node while this node still runs the group as the
// owner.
type displacementPhase int

const (
	// The node manages no running resource of the group that was started or kept under a grant to this node.
	displacementNone displacementPhase = iota
	// The running resources were started or kept under a grant to this node.
	displacementPossible
	// Another node has been given the group. An armed watchdog resets this node unless the group stops within stop_time.
	displacementStopping
)

// displacementEvent is something that changes a displacementPhase.
type displacementEvent int

const (
	// The node runs the group, and the log names the node as the owner.
	displacementOwned displacementEvent = iota
	// The node learns that the group was granted to another node without waiting for this node to stop or be fenced.
	displacementLearned
	// The group has stopped on the node, is no longer in the log, or is left alone, as in maintenance.
	displacementEnded
)

// displacementTransitions is the displacement of an owner, as that owner sees it. If a group's storage shuts out the
// old owner by itself, the coordinator may move the group without fencing that node. An old owner that regains contact
// has a lease again, but its frozen storage could hold up the new owner. So the old owner has a limited time to stop.
var displacementTransitions = lifecycle.Table[displacementPhase, displacementEvent]{
	{From: []displacementPhase{displacementNone, displacementStopping}, On: displacementOwned, To: displacementPossible},
	// A node is not reset for resources that it has merely found running.
	{From: []displacementPhase{displacementPossible}, On: displacementLearned, To: displacementStopping},
	{From: []displacementPhase{displacementPossible, displacementStopping}, On: displacementEnded, To: displacementNone},

	// These events are repeated for as long as their condition holds.
	{From: []displacementPhase{displacementPossible}, On: displacementOwned, Ignore: true},
	{From: []displacementPhase{displacementNone, displacementStopping}, On: displacementLearned, Ignore: true},
	{From: []displacementPhase{displacementNone}, On: displacementEnded, Ignore: true},
}

// displacement is a displacementPhase with its data.
type displacement struct {
	phase displacementPhase
	since clock.Instant // when the phase began
}

// onDisplacement moves the displacement to the phase that follows an event.
func (lg *localGroup) onDisplacement(event displacementEvent, now clock.Instant) {
	d := &lg.displacement
	if next := displacementTransitions.Next(d.phase, event, lg.onDefect); next != d.phase {
		*d = displacement{phase: next, since: now}
	}
}

// updateDisplacement derives the next event from the log and from the states of the group's resources.
func (ln *Node) updateDisplacement(lg *localGroup) {
	g := ln.loggedGroup(lg)
	switch {
	case g == nil || !lg.active() || ln.isFrozen(lg):
		lg.onDisplacement(displacementEnded, ln.Now)
	case g.Owner == ln.Self:
		if lg.ranAsOwner() {
			lg.onDisplacement(displacementOwned, ln.Now)
		}
	case g.UnfencedOwner == ln.Self:
		lg.onDisplacement(displacementLearned, ln.Now)
	}
}
