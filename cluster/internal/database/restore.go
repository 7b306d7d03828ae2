package database

import (
	"fmt"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/replication"
	"haven/internal/phrase"
)

// The log's record of a database is valid only while nobody but Haven changes a server's data. In maintenance, and while
// the group is stopped, an operator may restore a backup on the primary. The replicas are then ahead of the primary, with
// the very writes that were to be undone. Such replicas must neither win an election nor be rewound, because only the
// operator can make those decisions.

// suspectRestore returns a record that marks the primary as possibly restored from a backup, or nil if no such record
// is due. A stop of the server on request or during maintenance is enough, because the node may be lost before the
// restored server reports.
func (db Rules) suspectRestore(g *state.Group, id state.StorageID) *state.SynchronousRecord {
	d := db.State.DatabaseOf(g)
	node := d.Primary.Member()
	if d.MayBeRestored {
		return nil
	}

	r := db.Nodes.Report(g, node)
	stopped := r.Role != replication.RolePrimary && r.Role != replication.RoleUnknown
	inMaintenance := db.State.IsLeftToOperator(g) || db.State.Node(node).Maintenance
	primary := db.primaryReport(g)
	var cause string
	switch {
	case stopped && inMaintenance, r.EndedInMaintenance:
		cause = "has stopped during maintenance, and may have been restored"
	case db.missedMaintenance(g):
		cause = "was out of contact during maintenance, and may have been restored"
	case db.isStoppedOnRequest(g):
		cause = "has been stopped with its group, and may be restored now"
	case primary.RolledBack && primary.Index == d.Index:
		cause = "has gone back to an earlier state, for example after a restore"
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

// isStoppedOnRequest reports whether the group is not wanted, and its primary has stopped or is out of contact. A primary
// that is still stopping does not count, because its last commits need the replicas.
func (db Rules) isStoppedOnRequest(g *state.Group) bool {
	node := db.State.DatabaseOf(g).Primary.Member()
	if g.Wanted() || g.Owner != "" || node == "" {
		return false
	}
	return db.Nodes.HasStopped(g, node) || !db.Nodes.MayAnswer(node)
}

// missedMaintenance reports whether the primary may have been restored in a maintenance, although its node could not
// report that. A daemon that is merely stopped in maintenance does not count before the maintenance ends: its server may
// well be serving, and the commits would hang if the replicas were held back.
func (db Rules) missedMaintenance(g *state.Group) bool {
	d := db.State.DatabaseOf(g)
	node := d.Primary.Member()
	if node == "" || d.Electing || db.Nodes.MayAnswer(node) {
		return false
	}
	isReplicating := func(replica string) bool { return db.Nodes.Report(g, replica).Role == replication.RoleReplica }
	if slices.ContainsFunc(d.InSync, isReplicating) {
		return false // the primary still has the replica's history
	}
	ns := db.State.Node(node)
	if !db.State.IsManagedOn(g, node) {
		return ns.FencedBoot != "" // the log forgets how a node has left once it is known to be off
	}
	return slices.Contains(g.LeftInMaintenance, node) || ns.ThawIndex > 0
}

// mayBeRestored reports whether the log suspects a restore of the primary, or is about to.
func (db Rules) mayBeRestored(g *state.Group) bool {
	return db.State.DatabaseOf(g).MayBeRestored || db.missedMaintenance(g)
}

// ManualPromotion returns the record of a switchover that an operator has made by hand in maintenance, or nil. Its signs
// are that a replica which was in sync accepts writes, and that the primary does not. The old primary lacks the writes
// that follow, and must not be started again. Outside maintenance, a replica that accepts writes is demoted at once.
func (db Rules) ManualPromotion(g *state.Group) *state.ManualPromotionRecord {
	d := db.State.DatabaseOf(g)
	i := slices.IndexFunc(d.InSync, func(node string) bool {
		return db.Nodes.Report(g, node).Role == replication.RolePrimary && !db.State.IsManagedOn(g, node)
	})
	if i < 0 || db.mayStillWrite(g, d.Primary.Member()) {
		return nil
	}
	node := d.InSync[i]
	id, _ := g.DatabaseID()
	return &state.ManualPromotionRecord{
		Storage: id, Node: node, Prev: d.Index,
		Reason: fmt.Sprintf("the server of %s on %s has been promoted by hand, and is the primary now", g.Spec.Name, node),
	}
}

// mayStillWrite reports whether the primary on a node may be serving clients. A primary that has not reported its role is
// given the benefit of the doubt, unless its node is out, or in maintenance too.
func (db Rules) mayStillWrite(g *state.Group, node string) bool {
	role := db.Nodes.Report(g, node).Role
	if role == replication.RoleUnknown {
		return db.State.Node(node).Joined && db.State.IsManagedOn(g, node)
	}
	return role == replication.RolePrimary
}

// trustsReplicas reports whether all replicas in sync take part in an election. After a possible restore, that is so only
// if the primary's data has been wiped.
func (db Rules) trustsReplicas(g *state.Group) bool {
	if !db.mayBeRestored(g) {
		return true
	}
	d := db.State.DatabaseOf(g)
	r := db.Nodes.Report(g, d.Primary.Member())
	return r.Empty && (r.Identity == "" || r.Identity != d.Identity)
}

// levelReplicas returns the replicas in sync whose promotion undoes no restore: the primary still has its history, and
// they are at exactly its position. So a group that was merely stopped can start on another node. A primary that has
// ended in maintenance is started again in any case, because not every change of its data shows in its position.
func (db Rules) levelReplicas(g *state.Group, b *ballot) []string {
	d := db.State.DatabaseOf(g)
	primary := d.Primary.Member()
	position := b.Position(primary)
	if g.Owner != "" || d.Failed || !position.Known || db.Nodes.Report(g, primary).RolledBack {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.InSync), func(n string) bool { return b.Position(n) != position })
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
		return d.Unverified // a replica may have been compared with the primary before the restore
	}
	return slices.DeleteFunc(slices.Clone(d.Unverified), func(n string) bool { return db.isVerified(g, n) })
}

// forceHint returns the command that accepts a node's data, to be appended to a reason. The hint is omitted for an
// empty database unless a new group waits for a server that has not answered, and for an unrelated database on a
// replica's node. If another replica has more data, the hint names that replica instead.
func (db Rules) forceHint(g *state.Group, node string) string {
	d := db.State.DatabaseOf(g)
	r := db.Nodes.Report(g, node)
	command := fmt.Sprintf("`haven resource move %s %s --force`", phrase.Shell(g.Spec.Name), phrase.Shell(node))
	switch {
	case r.Empty && d.Primary.IsZero() && !db.Nodes.Report(g, db.initialCandidates(g)[0]).Position.Known:
		return " (" + command + " begins with the empty database)"
	case r.Empty:
		return ""
	case r.HasOtherDatabase(d.Identity) && d.Primary.Is(node):
		return " (" + command + " accepts the new database)"
	case r.HasOtherDatabase(d.Identity):
		return ""
	case r.RolledBack && d.Primary.Is(node):
		return " (" + command + " accepts the restored data)"
	}
	if distance := db.describeDistance(g, node); distance != "" {
		return " (" + distance + ")"
	}
	return " (" + command + ", only if the newer data is permanently lost)"
}
