package local

import (
	"reflect"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// localDatabase is this node's server of a group's database.
type localDatabase struct {
	resource config.Resource
	task     replication.Task   // the newest one
	entry    uint64             // that task follows from
	report   replication.Report // the newest one
	// elected means that this daemon has told the server's position, and has not started it since. Only then may it
	// start it: after a crash, a boot or a stop the server may have less than the election has seen.
	elected bool
	former  *state.Database
}

// replicate gives the server a new task if the log or the group's state calls for one.
func (ln *Node) replicate(lg *localGroup) {
	res, ok := lg.def.Database()
	if !ok && lg.database == nil {
		return
	}
	g := ln.loggedGroup(lg)
	ok = ok && (g == nil || slices.Contains(g.Spec.Nodes, ln.Self) || !lg.allStopped())
	if lg.database != nil && (!ok || !state.SameDatabase(lg.database.resource, res)) {
		ln.dropDatabase(lg)
	}
	if !ok {
		return
	}
	if lg.database == nil {
		lg.database = new(localDatabase)
	}
	db := lg.database
	if g != nil {
		// The log's parameters count at once, also in maintenance: its record promises what they say.
		if logged, _ := g.Spec.Database(); state.SameDatabase(logged, res) {
			res = logged
		}
	}
	task, entry := ln.taskOf(lg, g, res)
	if task.Index = db.task.Index; entry == db.entry && reflect.DeepEqual(task, db.task) && reflect.DeepEqual(res, db.resource) {
		return
	}
	db.elected = task.Duty == replication.Lead && (db.elected || db.hasAnswered(g.Database.Position))
	// The entry alone would not do: a node has several duties under one, and another lineage has other entries.
	ln.tasks = max(ln.tasks+1, entry)
	task.Index = ln.tasks
	db.resource, db.task, db.entry = res, task, entry
	ln.Emit(protocol.Replicate{Group: lg.name, Resource: res, Task: task})
}

// hasAnswered reports whether the server is detached, and still has the position for which it is promoted.
func (db *localDatabase) hasAnswered(p replication.Position) bool {
	now := db.report.Position
	return db.task.Duty == replication.Detach && db.report.Index == db.task.Index && (!p.Known || now.Known && now.Offset >= p.Offset)
}

// loggedGroup returns the log's state of a group, or nil.
func (ln *Node) loggedGroup(lg *localGroup) *state.Group {
	if !ln.consensus.Log.HasState() {
		return nil
	}
	return ln.consensus.Log.State.Groups[lg.name]
}

// dropDatabase leaves a server to itself.
func (ln *Node) dropDatabase(lg *localGroup) {
	if lg.database != nil {
		ln.Emit(protocol.Replicate{Group: lg.name, Resource: lg.database.resource, Gone: true})
		lg.database = nil
	}
}

// taskOf returns the task of this node's server without its Index, and the entry that it follows from. g may be nil.
func (ln *Node) taskOf(lg *localGroup, g *state.Group, res config.Resource) (t replication.Task, entry uint64) {
	if g == nil || !ln.isIn() { // an old record could release commits, or rewind the newest data
		return t, 0
	}
	d := &g.Database
	if logged, _ := g.Spec.Database(); g.Removed || !state.SameDatabase(logged, res) {
		return t, 0
	}
	t = replication.Task{Primary: d.Primary, Identity: d.Identity, WaitFor: d.WaitFor, InSync: d.InSync}
	_, inMaintenance := ln.frozen(lg)
	// Once the other manager has stopped all that was found, the election needs this server's position.
	frozen := inMaintenance || g.Unmanaged || lg.Foreign && !lg.allStopped()
	switch {
	case d.Primary.Is(ln.Self) && !d.Electing:
		t.Duty = replication.Lead
	case frozen, lg.databaseResource().state != api.ResourceStopped: // a primary ends by a stop, after the later resources
	case d.Electing && !ln.Leaving:
		t.Duty = replication.Detach
	case !d.Electing && len(d.MayHaveDiverged) == 0 && slices.Contains(g.Spec.Nodes, d.Primary.Member()):
		t.Duty = replication.Follow
	}
	return t, d.Index
}

// databaseResource returns the primary role of the group's database, or nil.
func (lg *localGroup) databaseResource() *localResource {
	if i := slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.def.Replication != "" }); i >= 0 {
		return lg.resources[i]
	}
	return nil
}

// spent reports whether the group's database does not run, and needs a new election to start.
func (lg *localGroup) spent() bool {
	lr := lg.databaseResource()
	return lr != nil && (lg.database == nil || !lg.database.elected) && inState(api.ResourceFailed, api.ResourceStopping, api.ResourceStopped)(lr)
}

// DatabaseReported records the state of this node's server.
func (ln *Node) DatabaseReported(ev protocol.DatabaseReported) {
	if lg := ln.Groups[ev.Group]; lg != nil && lg.database != nil {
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
	r := &protocol.DatabaseReport{Report: db.report, PrimaryEnded: db.task.Duty == replication.Lead && lg.spent()}
	if r.Index = db.entry; db.report.Index != db.task.Index || db.task.Duty == replication.Watch {
		r.Index, r.Position = 0, replication.Position{}
	}
	if ln.isIn() {
		db.former = nil
	}
	r.Former = db.former
	return r
}

// RememberDatabases keeps the records of a lineage that is given up, for the next one. Entries that
// are not applied yet count, because a previous daemon may have acted on them.
func (ln *Node) RememberDatabases() {
	l := ln.consensus.Log
	if !l.HasState() || len(l.State.Databases()) == 0 {
		return
	}
	s, _ := l.StateAtEnd(func(*state.State) bool { return true })
	for _, lg := range ln.sorted() {
		if ln.replicate(lg); s == nil || s.Groups[lg.name] == nil || lg.database == nil {
			continue
		}
		// A node that was never taken in between two lineages still knows most from the first.
		if d, db := s.Groups[lg.name].Database, lg.database; db.former == nil || d.Version.After(db.former.Version) {
			db.former = &d
		}
	}
}
