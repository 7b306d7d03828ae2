package database

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/replication"
	"haven/internal/phrase"
)

// If no replica is in sync, no election takes place. An operator who forces a promotion must still be able to choose the
// replica that loses least, so the servers also report what they have received without being asked.

// received returns how much of the last primary's history a node's server has. The position is unknown while a primary
// runs.
func (db Rules) received(g *state.Group, node string) replication.Position {
	if !db.isComparable(g, node) {
		return replication.Position{}
	}
	return db.Nodes.Report(g, node).Received
}

// isComparable reports whether the last primary is gone, and a node's server may have a part of that primary's history.
func (db Rules) isComparable(g *state.Group, node string) bool {
	d := db.State.DatabaseOf(g)
	r := db.Nodes.Report(g, node)
	return !d.Primary.IsZero() && !r.Empty && !r.HasOtherDatabase(d.Identity) && db.primaryReport(g).Role != replication.RolePrimary
}

// unknownPositions returns the other replicas that may have more than a node's server, because their positions are unknown.
func (db Rules) unknownPositions(g *state.Group, node string) []string {
	return slices.DeleteFunc(g.OtherNodes(node), func(other string) bool {
		r := db.Nodes.Report(g, other)
		return !db.isComparable(g, other) || db.State.DatabaseOf(g).Primary.Is(other) || r.Received.Known || r.Role == replication.RoleCopying
	})
}

// CheckChosenReplica refuses the node that the cluster has chosen for a forced move, if a replica on another node that
// is present may lose less. Only the operator can decide not to wait for that replica.
func (db Rules) CheckChosenReplica(g *state.Group, req *api.Request, node string) *api.RequestResult {
	if !req.Force || req.Node != "" || db.DataLossOfMove(g, node) == "" {
		return nil
	}
	awaited := slices.DeleteFunc(db.unknownPositions(g, node), func(other string) bool { return !db.Nodes.Present(other) })
	if len(awaited) == 0 {
		return nil
	}
	return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved to the most advanced replica, because the position of %s is unknown: "+
		"try again when the server there is running, or name the node: `haven resource move %[1]s %[3]s --force`",
		phrase.Shell(g.Spec.Name), phrase.And(awaited), phrase.Shell(node))
}

// MostAdvancedFirst returns the group's nodes, beginning with the node whose server has received the most. Without a
// database, or while the primary runs, the nodes keep their configured order.
func (db Rules) MostAdvancedFirst(g *state.Group) []string {
	return slices.SortedStableFunc(slices.Values(g.Spec.Nodes), func(a, b string) int {
		return cmp.Compare(db.received(g, b).Offset, db.received(g, a).Offset)
	})
}

// describeDistance says how far a node's server is behind the most advanced replica. The result is "" unless the server
// is known to be behind.
func (db Rules) describeDistance(g *state.Group, node string) string {
	own := db.received(g, node)
	if !own.Known {
		return ""
	}
	for _, other := range db.MostAdvancedFirst(g) {
		ahead := db.received(g, other)
		if own.Offset < ahead.Offset && !db.State.DatabaseOf(g).Primary.Is(other) {
			return fmt.Sprintf("%s is %s behind %s", node, state.FormatDistance(own, ahead), other)
		}
	}
	return ""
}
