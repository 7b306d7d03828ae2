package local

import (
	"reflect"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// localDatabase is this node's server of a group's database.
type localDatabase struct {
	resource config.Resource
	task     replication.Task   // the newest task that was sent to the server
	entry    uint64             // index of the log entry from which task follows
	report   replication.Report // the newest report from the server
	// elected means that this daemon has reported the server's position for an election, and has not started the
	// primary since. Only then may the daemon start the primary: after a crash, a boot or a stop, the server may have
	// less data than the election has seen.
	elected bool
	// maintenanceEnded is set when maintenance ends. The field is cleared once the primary is found running, the server
	// no longer has the duty to lead, or the log records that the data may have been restored.
	maintenanceEnded bool
	stoppedOnRequest bool // see protocol.DatabaseReport.StoppedOnRequest
}

// updateDatabase gives the server a new task if the log or the group's state requires a change.
func (ln *Node) updateDatabase(lg *localGroup) {
	res, ok := lg.def.Database()
	if !ok && lg.database == nil {
		return
	}
	g := ln.loggedGroup(lg)
	if g != nil && !slices.Contains(g.Spec.Nodes, ln.Self) && lg.allStopped() {
		ok = false // this node no longer belongs to the group
	}
	if !ok {
		ln.dropDatabase(lg)
		return
	}
	if lg.database != nil && !state.SameDatabase(lg.database.resource, res) {
		ln.Emit(lg.dismissal()) // a dismissal after the new task would apply to the new server
		lg.database = nil
	}
	if lg.database == nil {
		lg.database = new(localDatabase)
	}

	if g != nil {
		// The parameters in the log apply at once, even in maintenance, because the log's record of the database relies
		// on those parameters.
		if logged, _ := g.Spec.Database(); state.SameDatabase(logged, res) {
			res = logged
		}
	}
	ln.assignTask(lg, g, res)
}

// assignTask sends the server its task, unless nothing has changed. g may be nil.
func (ln *Node) assignTask(lg *localGroup, g *state.Group, res config.Resource) {
	db := lg.database
	task, entry := ln.taskOf(lg, g, res)
	primaryRuns := lg.databaseResource().phase == resourceRunning
	// A daemon that was down learns of the end of the maintenance before it has joined, and so before it has any duty.
	hasOtherDuty := ln.hasJoined() && task.Duty != replication.Lead
	if hasOtherDuty || task.MayBeRestored || primaryRuns {
		db.maintenanceEnded = false
	}
	switch {
	case !task.Primary.Is(ln.Self), primaryRuns:
		db.stoppedOnRequest = false
	case !g.Wanted():
		db.stoppedOnRequest = true
	}
	task.Index = db.task.Index // the comparison below must ignore Index
	if entry == db.entry && reflect.DeepEqual(task, db.task) && reflect.DeepEqual(res, db.resource) {
		return
	}

	db.elected = task.Duty == replication.Lead && (db.elected || db.detachedAt(ln.consensus.Log.State.DatabaseOf(g).Position))
	// The index of the entry cannot identify the task: a node may have several duties under one entry, and another
	// lineage reuses the indexes.
	ln.taskSeq = max(ln.taskSeq+1, entry)
	task.Index = ln.taskSeq
	db.resource = res
	db.task = task
	db.entry = entry
	ln.Emit(protocol.Replicate{Group: lg.name, Resource: res, Task: task})
}

// detachedAt reports whether the server is detached, and still has all data up to the position p, on which the
// promotion is based.
func (db *localDatabase) detachedAt(p replication.Position) bool {
	if db.task.Duty != replication.Detach || db.report.Index != db.task.Index {
		return false
	}
	current := db.report.Position
	return !p.Known || current.Known && current.Offset >= p.Offset
}

// dropDatabase takes the database server from the group. dismissDroppedDatabases decides what becomes of the server.
func (ln *Node) dropDatabase(lg *localGroup) {
	if lg.database != nil {
		ln.dismissals = append(ln.dismissals, lg.dismissal())
		lg.database = nil
	}
}

// dismissal returns the effect that ends the management of the group's database server.
func (lg *localGroup) dismissal() protocol.Replicate {
	return protocol.Replicate{Group: lg.name, Resource: lg.database.resource, Gone: true}
}

// dismissDroppedDatabases stops managing the servers that their groups have dropped. A server that another group has taken
// over, as after a rename, a merge or a split, is managed without interruption. So all groups must have been advanced.
func (ln *Node) dismissDroppedDatabases() {
	for _, dismissal := range ln.dismissals {
		hasServer := func(lg *localGroup) bool {
			return lg.database != nil && state.SameDatabase(lg.database.resource, dismissal.Resource)
		}
		if !slices.ContainsFunc(ln.sortedGroups(), hasServer) {
			ln.Emit(dismissal)
		}
	}
	ln.dismissals = nil
}

// taskOf returns the task of this node's server, and the index of the log entry from which the task follows. Task.Index
// is not set. g may be nil.
func (ln *Node) taskOf(lg *localGroup, g *state.Group, res config.Resource) (t replication.Task, entry uint64) {
	if g == nil || !ln.hasJoined() { // an outdated record could acknowledge waiting commits, or rewind the newest data
		return t, 0
	}
	d := ln.consensus.Log.State.DatabaseOf(g)
	if logged, _ := g.Spec.Database(); g.Removed() || !state.SameDatabase(logged, res) {
		return t, 0
	}

	t = replication.Task{Primary: d.Primary, Identity: d.Identity, WaitFor: d.WaitFor, InSync: d.InSync}
	t.MayBeRestored = d.MayBeRestored
	t.PromotedAt = d.Position
	t.Provisional = d.Provisional
	t.Forced = d.Forced
	t.KeepData = !ln.mayRewind(g, d)
	_, inMaintenance := ln.freezeState(lg)
	// Once the other cluster manager has stopped all resources of a foreign group, the election needs this server's
	// position.
	foreignRunning := lg.foreign() && !lg.allStopped()
	frozen := inMaintenance || g.Unmanaged || foreignRunning
	switch {
	case d.Primary.Is(ln.Self) && !d.Electing:
		t.Duty = replication.Lead
		if ln.consensus.Log.State.PreparesSwitchover(g) && !frozen {
			t.Successor = d.Successor
		}
	case frozen, lg.databaseResource().phase != resourceStopped:
		// The server is only watched. A primary is demoted by the stop operation, after the later resources have
		// stopped.
	case d.Electing && !ln.Leaving:
		t.Duty = replication.Detach
	case !d.Electing && len(d.MayHaveDiverged) == 0 && slices.Contains(g.Spec.Nodes, d.Primary.Member()):
		t.Duty = replication.Follow
	}
	return t, d.Index
}

// mayRewind reports whether this node's server may discard the writes that the primary lacks. Only the failover away
// from this node may explain such writes.
func (ln *Node) mayRewind(g *state.Group, d *state.Database) bool {
	// A server may notice that the primary was restored from a backup before the log records the restore in Unverified.
	// The divergence then shows while the server is in sync, or while the group should have no primary.
	mayFollowRestore := slices.Contains(d.Unverified, ln.Self) || slices.Contains(d.InSync, ln.Self) || !g.Wanted()
	return slices.Contains(d.Rewindable, ln.Self) && !mayFollowRestore
}

// databaseResource returns the primary role of the group's database, or nil.
func (lg *localGroup) databaseResource() *localResource {
	if i := slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.def.Replication != "" }); i >= 0 {
		return lg.resources[i]
	}
	return nil
}

// needsElection reports whether the group's database does not run, and needs a new election to start.
func (lg *localGroup) needsElection() bool {
	lr := lg.databaseResource()
	if lr == nil || lg.database != nil && lg.database.elected {
		return false
	}
	return lr.phase == resourceFailed || lr.phase == resourceStopping || lr.phase == resourceStopped
}

// handleDatabaseReport records the state of this node's server.
func (ln *Node) handleDatabaseReport(ev protocol.DatabaseReported) {
	if lg := ln.groups[ev.Group]; lg != nil && lg.database != nil {
		lg.database.report = ev.Report
		ln.InvalidateGroup(lg.name)
	}
}

// reportDatabase returns GroupReport.Database.
func (ln *Node) reportDatabase(lg *localGroup) *protocol.DatabaseReport {
	db := lg.database
	if db == nil {
		return nil
	}
	r := &protocol.DatabaseReport{Report: db.report, PrimaryEnded: db.task.Duty == replication.Lead && lg.needsElection()}
	r.EndedInMaintenance = r.PrimaryEnded && db.maintenanceEnded
	r.StoppedOnRequest = db.stoppedOnRequest
	r.Unpromoted = r.Unpromoted || db.elected && r.Role != replication.RolePrimary // no start has begun
	r.Index = db.entry
	// A server that is only watched has not been compared with the primary, even if the server is replicating.
	if db.report.Index != db.task.Index || db.task.Duty == replication.Watch {
		r.Index = 0
		r.Position = replication.Position{}
	}
	return r
}

// rememberStorage saves the storage records of a lineage that this node abandons, for the coordinator of the next
// lineage. Entries that are not applied yet are included, because a previous daemon may have acted on those entries.
func (ln *Node) rememberStorage() {
	l := ln.consensus.Log
	if !l.HasState() || len(l.State.Storage) == 0 {
		return
	}
	s, _ := l.StateAtEnd(func(*state.State) bool { return true })
	if s == nil {
		return
	}
	for _, record := range s.Storage {
		// If this node never joined the abandoned lineage, the record from an even earlier lineage may be newer.
		known := state.FindStorage(ln.formerStorage, record.StorageID)
		switch {
		case known == nil:
			ln.formerStorage = append(ln.formerStorage, record)
		case record.Database.Version.After(known.Database.Version):
			*known = record
		}
	}
}
