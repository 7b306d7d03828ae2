package local

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// record returns the log's record of the group's database.
func (f *fixture) record() *state.Database { return f.state.DatabaseOf(f.logged) }

// nextTask brings the server's task up to date, and returns that task.
func (f *fixture) nextTask() replication.Task {
	f.updateDatabase(f.group)
	return f.group.database.task
}

// answerTask delivers a report of the server on its current task.
func (f *fixture) answerTask(r replication.Report) {
	r.Index = f.nextTask().Index
	f.Handle(protocol.DatabaseReported{Group: "web", Report: r})
}

func (f *fixture) becomeReplica() {
	f.stopGroup()
	f.grantToPeer()
	*f.record() = state.Database{Index: fixtureIndex, Primary: replication.On("n2")}
}

func (f *fixture) beginElection() { f.record().Electing = true }

// promote records the promotion of this node's server at the position p.
func (f *fixture) promote(p replication.Position) {
	f.logged.Owner = "n1"
	*f.record() = state.Database{Index: fixtureIndex + 1, Primary: replication.On("n1"), Position: p}
	f.updateDatabase(f.group)
}

func (f *fixture) winElection() {
	f.becomeReplica()
	f.beginElection()
	f.answerTask(replication.Report{Role: replication.RoleDetached, Position: positionAt(100)})
	f.promote(positionAt(100))
}

func (f *fixture) leaveGroup() { f.logged.Spec.Nodes = []string{"n2"} }

// runOtherDatabase gives the node a definition whose database is not the one in the log.
func (f *fixture) runOtherDatabase() { f.group.def.Resources = []config.Resource{mariadb} }

// dropPrimary gives the node a definition without a database.
func (f *fixture) dropPrimary() { f.group.def.Resources = []config.Resource{webServer} }

// addGroupWith returns a change that gives the node a second group with this resource.
func addGroupWith(r config.Resource) func(*fixture) {
	return func(f *fixture) {
		f.updateDatabase(f.addGroup(config.Group{Name: "other", Resources: []config.Resource{r}}))
	}
}

func positionAt(offset uint64) replication.Position {
	return replication.Position{Known: true, Offset: offset}
}

func TestWhenADatabaseServerIsReleased(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"a node that has left the group keeps a running primary", (*fixture).leaveGroup, false},
		{"the server is released once the group has stopped", both((*fixture).leaveGroup, (*fixture).stopGroup), true},
		{"a database that has left the group is released", (*fixture).dropPrimary, true},
		{"a replaced database is released", (*fixture).runOtherDatabase, true},
		{"a database that another group has taken over stays managed", both((*fixture).dropPrimary, addGroupWith(postgres)), false},
		{"the database of another group does not count", both((*fixture).dropPrimary, addGroupWith(mariadb)), true},
		{"a group without a database does not count", both((*fixture).dropPrimary, addGroupWith(webServer)), true},
	}, func(f *fixture, change func()) bool {
		f.promote(positionAt(100))
		change()
		f.updateDatabase(f.group)
		f.dismissDroppedDatabases()
		managed := false
		for _, e := range take[protocol.Replicate](f) {
			if state.SameDatabase(e.Resource, postgres) {
				managed = !e.Gone
			}
		}
		return !managed
	})
}

func TestLateReportOfAReleasedServerIsIgnored(t *testing.T) {
	f := newFixture(t, postgres)
	f.winElection()
	f.leaveGroup()
	f.updateDatabase(f.group)
	f.Handle(protocol.DatabaseReported{Group: "web"})
	f.Handle(protocol.DatabaseReported{Group: "forgotten"})
	if r := f.reportDatabase(f.group); r != nil {
		t.Errorf("the node reports %+v", r)
	}
	if !f.group.needsElection() {
		t.Error("the released server may start as the primary")
	}
}

func TestNewReplicationModeAppliesWithoutARestart(t *testing.T) {
	f := newFixture(t, postgres)
	f.logged.Spec.Resources[0].Replication = config.Strict
	f.updateDatabase(f.group)
	if got := takeOne[protocol.Replicate](f).Resource.Replication; got != config.Strict {
		t.Errorf("the server's mode is %s, want strict", got)
	}
}

func TestDutyOfAStandbyServer(t *testing.T) {
	checkRules(t, postgres, []rule[replication.Duty]{
		{"a standby follows the primary", asIs, replication.Follow},
		{"a standby detaches for an election", (*fixture).beginElection, replication.Detach},
		{"a leaving node takes no part in an election", both((*fixture).beginElection, func(f *fixture) { f.Leaving = true }), replication.Watch},
		{"a daemon that has not joined does not rely on its log", (*fixture).undoJoin, replication.Watch},
		{"the server of a deleted group is left alone", (*fixture).deleteFromLog, replication.Watch},
		{"the record of another database does not apply", (*fixture).runOtherDatabase, replication.Watch},
		{"a server in maintenance is left alone", (*fixture).beginMaintenance, replication.Watch},
		{"an unmanaged server is left alone", func(f *fixture) { f.logged.Unmanaged = true }, replication.Watch},
		{"a former primary must be stopped first", func(f *fixture) { f.setResources(resourceRunning) }, replication.Watch},
		{"no server follows while the data may have diverged", func(f *fixture) {
			f.record().MayHaveDiverged = []replication.Machine{replication.On("n1")}
		}, replication.Watch},
	}, func(f *fixture, change func()) replication.Duty {
		f.becomeReplica()
		change()
		return f.nextTask().Duty
	})
}

func TestWhenADivergedReplicaKeepsItsData(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"the former primary of a failover may be rewound", asIs, false},
		{"any other server keeps its data", func(f *fixture) { f.record().Rewindable = nil }, true},
		{"a server keeps its data after a restore", func(f *fixture) { f.record().Unverified = []string{"n1"} }, true},
		{"a replica that is in sync keeps its data", func(f *fixture) { f.record().InSync = []string{"n1"} }, true},
		{"the replica of a stopped group keeps its data", func(f *fixture) { f.logged.Target = state.TargetStopped }, true},
	}, func(f *fixture, change func()) bool {
		f.becomeReplica()
		f.record().Rewindable = []string{"n1"}
		change()
		return f.nextTask().KeepData
	})
}

func TestWhenAPrimaryPreparesASwitchover(t *testing.T) {
	checkRules(t, postgres, []rule[string]{
		{"the primary is told its successor", asIs, "n2"},
		{"a group without an owner has nothing to prepare", func(f *fixture) { f.logged.Owner = "" }, ""},
		{"a primary in maintenance is left alone", (*fixture).beginMaintenance, ""},
		{"the primary of another cluster manager is left alone", func(f *fixture) { f.group.adoption = adoptionForeign }, ""},
	}, func(f *fixture, change func()) string {
		f.promote(positionAt(100))
		f.record().Successor = "n2"
		change()
		return f.nextTask().Successor
	})
}

func TestWhenAPromotedServerMayStart(t *testing.T) {
	// answered returns a change in which the server reports one position, and is promoted at another.
	answered := func(reported, promoted replication.Position) func(*fixture) {
		return func(f *fixture) {
			f.answerTask(replication.Report{Position: reported})
			f.promote(promoted)
		}
	}
	var unknown replication.Position
	checkRules(t, postgres, []rule[bool]{
		{"the winner of an election starts", answered(positionAt(100), positionAt(100)), true},
		{"a promotion without a position needs no position", answered(unknown, unknown), true},
		{"a server that has lost data since the election does not start", answered(positionAt(99), positionAt(100)), false},
		{"a server that no longer knows its position does not start", answered(unknown, positionAt(0)), false},
		{"a server that was not detached does not start", both((*fixture).becomeReplica, answered(positionAt(100), positionAt(100))), false},
		{"the answer to an earlier election does not count", func(f *fixture) {
			f.answerTask(replication.Report{Position: positionAt(100)})
			f.record().Index++
			f.updateDatabase(f.group)
			f.promote(positionAt(100))
		}, false},
		{"a change of the replicas before the start needs no new election", func(f *fixture) {
			f.winElection()
			f.record().WaitFor = []string{"n2"}
			f.updateDatabase(f.group)
		}, true},
	}, func(f *fixture, change func()) bool {
		f.becomeReplica()
		f.beginElection()
		change()
		return !f.group.needsElection()
	})
}

func TestWhenAPrimaryIsReportedAsEnded(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"a running primary has not ended", asIs, false},
		{"a primary has ended as soon as its stop begins", func(f *fixture) { f.setResources(resourceStopping) }, true},
		{"a replica has no primary that could end", (*fixture).becomeReplica, false},
	}, func(f *fixture, change func()) bool {
		f.promote(positionAt(100))
		change()
		f.updateDatabase(f.group)
		return f.reportDatabase(f.group).PrimaryEnded
	})
}

// The data of a primary that has ended in maintenance may have been restored from a backup. Any later end is an
// ordinary failure.
func TestWhenAPrimaryHasEndedInMaintenance(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"the probe is still pending", asIs, false},
		{"the probe finds the primary stopped", (*fixture).stopGroup, true},
		{"the daemon has learned of the end of the maintenance before it has joined", func(f *fixture) {
			runID := f.state.Nodes["n1"].RunID
			f.undoJoin()
			f.updateDatabase(f.group)
			f.state.Nodes["n1"].RunID = runID
			f.stopGroup()
		}, true},
		{"the log has already recorded the possible restore", both((*fixture).stopGroup, func(f *fixture) { f.record().MayBeRestored = true }), false},
		{"the primary stops after the probe has found it running", func(f *fixture) {
			f.setResources(resourceRunning)
			f.updateDatabase(f.group)
			f.stopGroup()
		}, false},
		{"the server has been a replica since", func(f *fixture) {
			f.becomeReplica()
			f.updateDatabase(f.group)
			f.promote(positionAt(100))
		}, false},
	}, func(f *fixture, change func()) bool {
		f.promote(positionAt(100))
		f.reprobeAfterMaintenance(f.group, true)
		f.reprobeAfterMaintenance(f.group, false)
		change()
		f.updateDatabase(f.group)
		return f.reportDatabase(f.group).EndedInMaintenance
	})
}

func TestWhenAPrimaryWasStoppedOnRequest(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"the group is started, but the server has not run yet", asIs, true},
		{"the server has run since, and has crashed", func(f *fixture) {
			f.setResources(resourceRunning)
			f.updateDatabase(f.group)
			f.stopGroup()
		}, false},
	}, func(f *fixture, change func()) bool {
		f.promote(positionAt(100))
		f.stopGroup()
		f.logged.Target = state.TargetStopped
		f.updateDatabase(f.group)
		f.logged.Target = state.TargetStarted
		change()
		f.updateDatabase(f.group)
		return f.reportDatabase(f.group).StoppedOnRequest
	})
}

// The coordinator may withdraw the promotion of a server that cannot have accepted a write.
func TestWhenAServerIsReportedAsUnpromoted(t *testing.T) {
	start := func(f *fixture) { f.run(f.group, api.Start, []int{0}) }
	checkRules(t, postgres, []rule[bool]{
		{"no start has begun", asIs, true},
		{"a start may have made the server writable", start, false},
		{"the agent knows that the start had no effect", both(start, func(f *fixture) { f.answerTask(replication.Report{Unpromoted: true}) }), true},
		{"the server was promoted by hand", func(f *fixture) { f.answerTask(replication.Report{Role: replication.RolePrimary}) }, false},
	}, func(f *fixture, change func()) bool {
		f.winElection()
		change()
		return f.reportDatabase(f.group).Unpromoted
	})
}

func TestWhenThePositionOfAReplicaCounts(t *testing.T) {
	checkRules(t, postgres, []rule[bool]{
		{"the replica follows the primary", asIs, true},
		{"a watched server has not been compared with the primary", (*fixture).beginMaintenance, false},
	}, func(f *fixture, change func()) bool {
		f.becomeReplica()
		change()
		f.answerTask(replication.Report{Role: replication.RoleReplica, Position: positionAt(100)})
		return f.reportDatabase(f.group).Position.Known
	})
}

func TestNewestRecordOfAbandonedLineagesIsReported(t *testing.T) {
	f := newFixture(t, volume, postgres)
	f.undoJoin()
	for _, epoch := range []int64{1, 3, 2} {
		f.record().Version.Epoch = epoch
		f.LineageAbandoned()
	}
	// Neither an unreadable log nor the lack of a log changes what the node remembers.
	f.consensus = openMember(t, f.Context, f.state, []byte("unreadable"))
	f.LineageAbandoned()
	f.consensus.Log = nil
	f.LineageAbandoned()

	if got := f.Condition().FormerStorage; len(got) != 2 || got[1].Database.Version.Epoch != 3 {
		t.Errorf("got %+v, want the volume's record, and the database's record of epoch 3", got)
	}
}
