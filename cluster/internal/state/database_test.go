package state

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// replicating begins a cluster whose database has its primary on n1, and a synchronous replica on n2.
func replicating(voters int) step {
	return steps(idle(voters, databaseUnit("pg")), promoted("n1"), primaryReports(func(r *SynchronousRecord) {
		r.Set = inSync("n2")
		r.Unverified = nil
	}))
}

func inSync(nodes ...string) replication.Set { return replication.Set{WaitFor: nodes, InSync: nodes} }

// confirmation returns the record that says only that the primary is writable.
func (f *fixture) confirmation() *SynchronousRecord {
	d := f.database()
	return &SynchronousRecord{
		Storage: f.Storage[0].StorageID, Node: d.Primary.Node, Prev: d.Index,
		Identity: d.Identity, Set: d.Set, Unverified: d.Unverified, Writable: true,
	}
}

// primaryReports commits a changed confirmation.
func primaryReports(change func(*SynchronousRecord)) step {
	return func(f *fixture) {
		r := f.confirmation()
		change(r)
		f.commit(r)
	}
}

func withReplicas(nodes ...string) step {
	return primaryReports(func(r *SynchronousRecord) { r.Set = inSync(nodes...) })
}

func copyLost(node string) step {
	return func(f *fixture) {
		f.last++
		f.markCopiesLost(f.last, node)
	}
}

func asynchronous(f *fixture) {
	pg := databaseUnit("pg")
	pg.Replication = config.Asynchronous
	withResources(pg)(f)
}

// addedAgain configures the removed group with its database.
func addedAgain(f *fixture) {
	withGroups(pairGroup("web", databaseUnit("pg")))(f)
	f.web = f.Groups["web"]
}

func replicasInSync(f *fixture) string { return strings.Join(f.database().InSync, " ") }

// formerRecord returns the record of the database from another lineage.
func formerRecord(primary string, changes uint64) Storage {
	group := pairGroup("web")
	return Storage{
		StorageID: StorageOf(&group, databaseUnit("pg")),
		Database:  Database{Primary: replication.On(primary), Version: Version{Changes: changes}},
	}
}

func rejoined(node string, former Storage) step {
	return committed(&JoinRecord{Node: node, Boot: firstBoot, Former: []Storage{former}})
}

func TestLateReportOfPrimary(t *testing.T) {
	report := proposed(func(f *fixture) Record { return f.confirmation() })
	reportOfReplica := proposed(func(f *fixture) Record {
		r := f.confirmation()
		r.Node = "n2"
		return r
	})
	verify(t, steps(replicating(3), report), isApplied, []rule[bool]{
		{"a current report is recorded", asGiven, true},
		{"a report about a removed database is dropped", unconfigured, false},
		{"a released primary no longer chooses its replicas", released, false},
		{"a report does not bring back a lost replica", copyLost("n2"), false},
		{"an owner that is not the primary chooses no replicas", steps(keptOn("n2"), reportOfReplica), false},
	})
}

func TestDatabaseOfRemovedGroup(t *testing.T) {
	verify(t, steps(replicating(2), unconfigured), func(f *fixture) string { return f.database().Primary.Node }, []rule[string]{
		{"the group has no access to the record", asGiven, ""},
	})

	verify(t, steps(replicating(2), unconfigured), func(f *fixture) string { return f.Storage[0].Database.Primary.Node }, []rule[string]{
		{"the record outlasts the group", asGiven, "n1"},
		{"the owner of the group does not outrank a newer record", rejoined("n2", formerRecord("n2", 9)), "n2"},
		{"a kept group does not bring back an older record", keptOn("n2", formerRecord("n2", 1)), "n1"},
	})
}

func TestVersionCountsChanges(t *testing.T) {
	confirmed := primaryReports(func(*SynchronousRecord) {})
	given := steps(idle(2, databaseUnit("pg")), promoted("n1"))
	verify(t, given, func(f *fixture) uint64 { return f.database().Version.Changes }, []rule[uint64]{
		{"a promotion and its confirmation are one change", confirmed, 1},
		{"a later report counts", steps(confirmed, confirmed), 2},
		{"a report before the primary is writable counts", primaryReports(func(r *SynchronousRecord) { r.Writable = false }), 2},
		{"a new replica counts", withReplicas("n2"), 2},
		{"a verified node counts", primaryReports(func(r *SynchronousRecord) { r.Unverified = nil }), 2},
		{"a new identity counts", primaryReports(func(r *SynchronousRecord) { r.Identity = "other" }), 2},
		{"a heal continues from the higher version of the other lineage", keptOn("n2", formerRecord("n2", 9)), 9},
		{"a heal never lowers the version", keptOn("n2", formerRecord("n2", 0)), 1},
	})
}

func TestAloneSince(t *testing.T) {
	verify(t, replicating(3), func(f *fixture) bool { return f.database().AloneSince == int64(f.last) }, []rule[bool]{
		{"the time begins with the loss of the last replica", withReplicas(), true},
		{"the time does not begin with a change of replicas", withReplicas("n3"), false},
		{"the time begins with a promotion that loses the replicas", promoted("n1"), true},
		{"the time continues if a primary that was alone is promoted again", steps(withReplicas(), promoted("n1")), false},
		{"the time begins again for another primary", steps(withReplicas(), promotedByForce("n2")), true},
	})
}

func TestSameDatabase(t *testing.T) {
	pg := databaseUnit("pg")
	otherAgent := pg
	otherAgent.Agent = "other"
	if !SameDatabase(pg, databaseUnit("pg.service")) {
		t.Error("the spelling of the unit must not matter")
	}
	if SameDatabase(pg, databaseUnit("mariadb")) || SameDatabase(pg, otherAgent) {
		t.Error("another unit or agent must mean another database")
	}
}

func TestReplicasThatStayInSync(t *testing.T) {
	unrelatedEdit := requiring(config.RequiresQuorum)
	verify(t, replicating(3), replicasInSync, []rule[string]{
		{"a lost replica may have been the only one with some write", steps(withReplicas("n2", "n3"), copyLost("n3")), ""},
		{"the loss of another copy changes nothing", copyLost("n3"), "n2"},
		{"a primary that returns without a record may have written alone", steps(presumedOn("n1"), joined("n1")), ""},
		{"another node without a record changes nothing", steps(presumedOn("n3"), joined("n3")), "n2"},
		{"a replica that was a primary in another lineage is out of sync", rejoined("n2", formerRecord("n2", 1)), ""},
		{"a replica that has remained one stays in sync", rejoined("n2", formerRecord("n1", 1)), "n2"},
		{"a former primary that was not in sync changes nothing", rejoined("n3", formerRecord("n3", 1)), "n2"},
		{"a newer record of the same primary outdates the replicas", rejoined("n2", formerRecord("n1", 9)), ""},
		{"asynchronous replicas outlast a new configuration", steps(asynchronous, unrelatedEdit), "n2"},
	})
}

func TestWhoMayHaveDiverged(t *testing.T) {
	isInDoubt := func(f *fixture) bool { return len(f.database().MayHaveDiverged) > 0 }
	verify(t, idle(3, databaseUnit("pg")), isInDoubt, []rule[bool]{
		{"a node without a copy cannot diverge", steps(withNodes("n1", "n2"), presumedOn("n3")), false},
		{"a join ends the doubt about a new database", steps(presumedOn("n2"), joined("n2")), false},
		{"the primary needs no record to end the doubt", steps(promoted("n2"), presumedOn("n2"), joined("n2")), false},
		{"a replica needs a record to end the doubt", steps(promoted("n1"), presumedOn("n2"), joined("n2")), true},
		{"a new machine cannot answer for a lost one", steps(presumedOn("n2"), copyLost("n2"), joined("n2")), true},
		{"the doubt outlasts the group", steps(presumedOn("n2"), deleted, unconfigured, addedAgain), true},
	})
}

func TestWhichRecordWinsAfterHeal(t *testing.T) {
	older, newer := formerRecord("n2", 1), formerRecord("n2", 9)
	releasedByJoin := steps(
		withResources(databaseUnit("pg"), serviceAddress),
		committed(&JoinRecord{Node: "n1", Boot: secondBoot, Former: []Storage{older}}),
	)
	verify(t, replicating(2), func(f *fixture) string { return f.database().Primary.Node }, []rule[string]{
		{"a node that keeps the group brings its record", keptOn("n2", older), "n2"},
		{"an owner that only joins brings back no older record", rejoined("n1", older), "n1"},
		{"an owner that is released by its join brings back no older record", releasedByJoin, "n1"},
		{"a running primary outranks a newer record", rejoined("n2", newer), "n1"},
		{"a primary that is being stopped does not outrank a newer record", steps(groupRequest(api.RequestStop), rejoined("n2", newer)), "n2"},
	})
}
