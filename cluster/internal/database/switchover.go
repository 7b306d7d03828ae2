package database

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// A promotion must first apply all that the replica has received, and a demotion may have to write a checkpoint. So a
// planned move of a database begins with a switchover entry instead of the release. The primary and the whole group keep
// serving until the primary reports that both would be quick. The wait decides only when a group is released, never who
// is promoted.

// Successor returns the node for which the primary must prepare before the group is released, or "" if the release
// needs no preparation. p is the group's placement. recovering means that the group has failed, or is moving because of
// a failure on the owner. Such a move waits for no preparation.
func (db Rules) Successor(g *state.Group, p placement.Decision, recovering bool) string {
	mustStop := !g.Wanted() || g.Interrupted != "" || len(g.Blocks) > 0
	forced := g.IsForcedTo(p.Node)
	holdsUpAnother := p.YieldsTo != "" // the other group may be down until this group has left
	switch {
	case !db.ownerHasPrimary(g), recovering, mustStop, forced, holdsUpAnother, p.Node == g.Owner:
		return ""
	case p.Node != "":
		return p.Node
	case db.awaitsSuccessor(g, p):
		return db.State.DatabaseOf(g).Successor
	}
	return ""
}

// ownerHasPrimary reports whether the owner has the primary of the database that the group has now.
func (db Rules) ownerHasPrimary(g *state.Group) bool {
	granted := g.Definition(g.Owner)
	old, _ := granted.Database()
	current, _ := g.Spec.Database()
	return state.SameDatabase(old, current) && db.State.DatabaseOf(g).Primary.Is(g.Owner)
}

// awaitsSuccessor reports whether a switchover continues although no node could take the group now. A standby or a ban
// was accepted as a move, and must not become an outage because the replica fails or is restarted during the wait.
func (db Rules) awaitsSuccessor(g *state.Group, p placement.Decision) bool {
	if !db.Nodes.MayAnswer(g.Owner) {
		return false // the owner is shutting down
	}
	temporary := []placement.ReasonCode{placement.ReasonSilent, placement.ReasonNotIn, placement.ReasonOlder}
	return p.Wait != "" || slices.Contains(temporary, p.On(db.State.DatabaseOf(g).Successor).Code)
}

// ReadyFor reports whether the primary has prepared for a switchover to the node.
func (db Rules) ReadyFor(g *state.Group, node string) bool {
	s := db.primaryReport(g).Switchover
	return s.Successor == node && s.Step == replication.SwitchoverReady
}

// SwitchoverOverdue reports whether the primary has reported the preparation of a switchover as overdue.
func (db Rules) SwitchoverOverdue(g *state.Group) bool {
	return db.State.PreparesSwitchover(g) && db.primaryReport(g).Switchover.Overdue
}

// stalledMoveTimeout is how long a move waits for a successor that has stalled.
const stalledMoveTimeout = 5 * time.Minute

// IsMoveStalled reports whether the target of a move that is being prepared applies nothing.
func (db Rules) IsMoveStalled(g *state.Group) bool {
	return db.State.PreparesPlainMove(g) && db.hasStalled(g, g.Moved)
}

// RefuseStalledMove returns the record that cancels a move that has been stalled for too long, or nil. Otherwise the move
// would interrupt the clients at a time that nobody has chosen. A standby or a ban stays, because it says where the group
// must not run.
func (db Rules) RefuseStalledMove(g *state.Group, since clock.Instant) *state.SwitchoverRecord {
	name := g.Spec.Name
	if !db.SurelyElapsed(since, stalledMoveTimeout) {
		return nil
	}
	return &state.SwitchoverRecord{
		Group: name, Prev: g.Index,
		Refusal: fmt.Sprintf("the move of %s to %s is canceled, because the replica there has applied nothing for %s",
			name, g.Moved, phrase.Duration(stalledMoveTimeout)),
	}
}

func (db Rules) hasStalled(g *state.Group, successor string) bool {
	s := db.primaryReport(g).Switchover
	return s.Successor == successor && s.Stalled
}

// successorLagLimit is the lag from which another replica, or the owner, is preferred to the successor. The checkpoint
// itself causes some lag, which must not cancel the switchover.
const successorLagLimit = 10 * time.Second

// isSlowToPromote reports whether a node's replica may have more unapplied writes than other candidates, which would
// delay a promotion.
func (db Rules) isSlowToPromote(g *state.Group, node string) bool {
	d := db.State.DatabaseOf(g)
	if g.Owner == "" { // the positions of an election do not show what is applied
		return d.Successor != "" && node != d.Successor && !d.Primary.Is(node)
	}
	if node == d.Successor {
		return db.lagOf(g, node) >= successorLagLimit
	}
	return db.lagOf(g, node) > 0
}

// lagOf returns the lag of a node's replica according to the owner, or 0.
func (db Rules) lagOf(g *state.Group, node string) time.Duration {
	for _, r := range db.Nodes.Report(g, g.Owner).Replicas {
		if r.Node == node {
			return r.Lag
		}
	}
	return 0
}

// DescribeSwitchover returns a clause for the prediction of a move. successor is the result of Successor.
func (db Rules) DescribeSwitchover(g *state.Group, successor string) string {
	if successor == "" {
		return ""
	}
	text := fmt.Sprintf("; %s keeps serving until the replica on %s has caught up", g.Owner, successor)
	if lag := db.lagOf(g, successor); lag > 0 {
		text += fmt.Sprintf(" (it is %v behind)", lag)
	}
	return text
}
