package database

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
)

// primaryReport returns the owner's report about its server if the server is a working primary, and otherwise a zero
// report. A server that is shutting down loses its replicas, but must not be recorded as alone for that reason.
func (db Rules) primaryReport(g *state.Group) replication.Report {
	r := db.Nodes.Report(g, g.Owner)
	if db.State.DatabaseOf(g).Primary.Is(g.Owner) && r.Role == replication.RolePrimary && !r.PrimaryEnded {
		return r.Report
	}
	return replication.Report{}
}

// inSyncNow reports whether the log lists a replica as in sync, and the primary confirms that the replica keeps up.
func (db Rules) inSyncNow(g *state.Group, node string) bool {
	return db.State.DatabaseOf(g).Current(node) && slices.ContainsFunc(db.primaryReport(g).Replicas, func(x replication.Replica) bool {
		return x.Node == node && x.KeepsUp
	})
}

// NextSynchronous returns the record that updates the set of synchronous replicas to those that the primary sees, or
// nil. The set is updated in maintenance too, or a lost replica would stop all writes. If losesLastReplica is set, the
// caller must first make sure that the owner still receives messages.
func (db Rules) NextSynchronous(g *state.Group) (_ *state.SynchronousRecord, losesLastReplica bool) {
	res, _ := g.Spec.Database()
	d, name := db.State.DatabaseOf(g), g.Spec.Name
	if d.Primary.IsZero() { // also true if the group has no database, or has been removed
		return nil, false
	}
	id := state.StorageOf(&g.Spec, res)
	if record := db.suspectRestore(g, id); record != nil {
		return record, false
	}
	r := db.primaryReport(g)
	if db.awaitsReplicas(g) {
		return db.awaitReplicaStart(g, id), false
	}
	if r.Index != d.Index {
		return nil, false
	}

	next := state.Database{
		Identity: d.Identity, Unverified: db.stillUnverified(g),
		Set: db.nextSet(g, r.Replicas, res.Replication == config.Strict),
	}
	if r.Identity != "" && r.Identity != d.Identity {
		next.Identity = r.Identity
		next.InSync = nil
	}
	verified := d.MayBeRestored || len(next.Unverified) != len(d.Unverified)
	record := &state.SynchronousRecord{
		Storage: id, Node: g.Owner, Prev: d.Index, Identity: next.Identity,
		Set: next.Set, Unverified: next.Unverified, Writable: true,
	}
	if !next.Equal(d.Set) || next.Identity != d.Identity || verified {
		record.Reason = describeSet(name, g.Owner, d.Set, next.Set)
		return record, next.Alone() && !d.Alone()
	}
	if d.Provisional {
		return record, false
	}
	return nil, false
}

// nextSet returns the next set of synchronous replicas, given the replicas that are connected to the primary. Only a
// verified replica joins InSync.
func (db Rules) nextSet(g *state.Group, connected []replication.Replica, strict bool) replication.Set {
	d := db.State.DatabaseOf(g)
	unverified := func(node string) bool { return !slices.Contains(d.InSync, node) && !db.isVerified(g, node) }
	replicas := slices.DeleteFunc(slices.Clone(connected), func(x replication.Replica) bool {
		// Unless the primary is alone, any replica that commits wait for joins InSync at once, so unverified replicas
		// are left out.
		return !slices.Contains(g.Spec.Nodes, x.Node) || !d.Alone() && unverified(x.Node)
	})
	eligible := func(node string) bool { return !db.Nodes.WhyExcluded(g, node).Excludes() }
	next := d.Next(replicas, eligible, strict)
	if d.MayBeRestored || slices.ContainsFunc(next.InSync, unverified) {
		next.InSync = nil
	}
	return next
}

// replicaStartTimeout is how long replicas that are still starting remain in sync in the log, while the group is not
// yet running. PostgreSQL's former primary is such a replica after a move. The wait matters if a later resource fails
// to start, because the group can go back only to a replica in sync.
const replicaStartTimeout = 5 * time.Second

// awaitsReplicas reports whether the commits of a new primary wait for replicas that are still starting.
func (db Rules) awaitsReplicas(g *state.Group) bool {
	res, _ := g.Spec.Database()
	return res.Replication == config.Synchronous && len(db.primaryReport(g).Replicas) == 0 && db.replicasStarting(g)
}

// replicasStarting reports whether the database's record is unchanged since the promotion, and all replicas in sync are
// still starting.
func (db Rules) replicasStarting(g *state.Group) bool {
	d := db.State.DatabaseOf(g)
	if !d.Primary.Is(g.Owner) || d.Index != g.Index || d.Alone() {
		return false
	}
	return !slices.ContainsFunc(d.InSync, func(n string) bool {
		return db.Nodes.Report(g, n).Role != replication.RoleStarting
	})
}

// awaitReplicaStart lets a new primary continue without replicas that are starting, as soon as its group runs. No
// report on the replicas is needed, because an empty set makes no replica eligible for promotion.
func (db Rules) awaitReplicaStart(g *state.Group, id state.StorageID) *state.SynchronousRecord {
	d, name := db.State.DatabaseOf(g), g.Spec.Name
	waitIsOver := db.Nodes.OwnerRuns(g) || db.SurelyElapsed(db.Elections.Since(name, db.Now), replicaStartTimeout)
	if waitIsOver && db.primaryReport(g).Role == replication.RolePrimary {
		return &state.SynchronousRecord{
			Storage: id, Node: g.Owner, Prev: d.Index, Identity: d.Identity, Unverified: d.Unverified,
			Writable: true,
			Reason: fmt.Sprintf("%s accepts writes for %s while the server on %s is starting", g.Owner, name,
				phrase.And(d.InSync)),
		}
	}
	return nil
}

// describeSet returns the history's text about a new set of synchronous replicas, or "" for an intermediate set.
func describeSet(name, primary string, old, next replication.Set) string {
	switch {
	case next.Alone() && !old.Alone():
		return fmt.Sprintf("%s continues as primary of %s with no replica in sync, so failover is not possible", primary, name)
	case !next.Alone() && slices.Equal(next.InSync, next.WaitFor):
		servers := append([]string{primary}, next.InSync...)
		slices.Sort(servers)
		return fmt.Sprintf("%s is in sync on %s", name, phrase.And(servers))
	}
	return ""
}
