package database

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

// If no replica is in sync, no election takes place. An operator who forces a promotion must still be able to choose the
// replica that loses least, so the servers also report what they have received without being asked.

// received returns how much of the last primary's history a node's server has. It is unknown while a primary runs.
func (db Rules) received(g *state.Group, node string) replication.Position {
	d := db.State.DatabaseOf(g)
	r := db.Nodes.Report(g, node)
	if d.Primary.IsZero() || r.Empty || r.IsForeign(d.Identity) || db.primaryReport(g).Role == replication.RolePrimary {
		return replication.Position{}
	}
	return r.Received
}

// MostAdvancedFirst returns the group's nodes, ordered by what their servers have received. Without a database, or while
// its primary runs, that is the order of the group's line.
func (db Rules) MostAdvancedFirst(g *state.Group) []string {
	return slices.SortedStableFunc(slices.Values(g.Spec.Nodes), func(a, b string) int {
		return cmp.Compare(db.received(g, b).Offset, db.received(g, a).Offset)
	})
}

// describeDistance says how far a node's server is behind the most advanced replica. It returns "" unless the server is
// known to be behind.
func (db Rules) describeDistance(g *state.Group, node string) string {
	own := db.received(g, node)
	for _, other := range db.MostAdvancedFirst(g) {
		ahead := db.received(g, other)
		if own.Known && own.Offset < ahead.Offset && !db.State.DatabaseOf(g).Primary.Is(other) {
			return fmt.Sprintf("%s is %s behind %s", node, state.FormatDistance(own, ahead), other)
		}
	}
	return ""
}
