package database

import (
	"fmt"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

// The log's record holds only while nobody but Haven changes a server's data. In maintenance an operator may restore a
// backup on the primary. Its replicas are then ahead of it, with the very writes that were to be undone. They must
// neither win an election nor be rewound: both are for the operator to decide.

// suspectRestore returns the record that says that the primary may have been restored, or nil if that is not due. A
// stop of its server is enough, because the node may be lost before the restored server reports.
func (db Rules) suspectRestore(g *state.Group, id state.StorageID) *state.SynchronousRecord {
	d := db.State.DatabaseOf(g)
	node := d.Primary.Member()
	if d.MayBeRestored || node == "" {
		return nil
	}

	r := db.Nodes.Report(g, node)
	stopped := r.Role != replication.RolePrimary && r.Role != replication.RoleUnknown
	inMaintenance := db.State.Frozen(g) || db.State.Node(node).Maintenance
	primary := db.primaryReport(g)
	var cause string
	switch {
	case stopped && inMaintenance, r.EndedInMaintenance:
		cause = "has stopped during maintenance, and may have been restored"
	case primary.RolledBack && primary.Index == d.Index:
		cause = "has lost a part of its history, as after a restore"
	default:
		return nil
	}
	return &state.SynchronousRecord{
		Storage: id, Node: node, Prev: d.Index, Identity: d.Identity, Set: d.Set,
		MayBeRestored: true, Unverified: g.OtherNodes(node),
		Reason: fmt.Sprintf("the server of %s on %s %s; replicas count as in sync only after they have been compared with it",
			g.Spec.Name, node, cause),
	}
}

// trustsReplicas reports whether the replicas in sync take part in an election. They do after a possible restore only if
// there is nothing to undo, or if the operator has kept the primary's node out of the election.
func (db Rules) trustsReplicas(g *state.Group) bool {
	d := db.State.DatabaseOf(g)
	if !d.MayBeRestored {
		return true
	}
	node := d.Primary.Member()
	r := db.Nodes.Report(g, node)
	wiped := r.Empty && (r.Identity == "" || r.Identity != d.Identity)
	return wiped || g.Owner == "" && db.State.Node(node).Maintenance
}

// isVerified reports whether a node has found, under the current record, that its server has the primary's history.
// The primary cannot tell: a server with another history may connect by itself, and report any position.
// A node that only watches its server, as in maintenance, reports no Index (local.Node.reportDatabase).
func (db Rules) isVerified(g *state.Group, node string) bool {
	r := db.Nodes.Report(g, node)
	return r.Index == db.State.DatabaseOf(g).Index && r.Role == replication.RoleReplica
}

// stillUnverified returns Database.Unverified for the next record.
func (db Rules) stillUnverified(g *state.Group) []string {
	d := db.State.DatabaseOf(g)
	if d.MayBeRestored {
		return d.Unverified // a replica may have been compared with the server as it was before
	}
	return slices.DeleteFunc(slices.Clone(d.Unverified), func(n string) bool { return db.isVerified(g, n) })
}

// forceHint returns the command that accepts a node's data, for the end of a reason. It is empty for a copy that an
// operator cannot want. If another replica has more, it says that instead.
func (db Rules) forceHint(g *state.Group, node string) string {
	d := db.State.DatabaseOf(g)
	r := db.Nodes.Report(g, node)
	command := fmt.Sprintf("`haven resource move %s %s --force`", g.Spec.Name, node)
	switch {
	case r.Empty:
		return ""
	case r.IsForeign(d.Identity) && d.Primary.Is(node):
		return " (" + command + " accepts the new database)"
	case r.IsForeign(d.Identity):
		return ""
	}
	if distance := db.describeDistance(g, node); distance != "" {
		return " (" + distance + ")"
	}
	return " (" + command + ", only if the newer data is permanently lost)"
}
