package state

import (
	"testing"

	"haven/config"
)

func noLongerReplicated(f *fixture) {
	r := f.web.Spec.Resources[0]
	r.Replicated = false
	withResources(r)(f)
}

func TestUserOfStorage(t *testing.T) {
	r0 := volume("r0")
	user := func(f *fixture) string {
		if g, _ := f.UserOf(StorageID{Name: r0.StorageName(), Nodes: []string{"n1"}}); g != nil {
			return g.Spec.Name
		}
		return ""
	}
	renamed := withGroups(pairGroup("files", r0))
	passedOn := withGroups(pairGroup("web", serviceAddress), pairGroup("files", r0))
	filesGranted := committed(&GrantRecord{Group: "files", Node: "n2"})
	filesReleased := func(f *fixture) { f.commit(&ReleaseRecord{Group: "files", Prev: f.Groups["files"].Index}) }
	verify(t, idle(3, r0), user, []rule[string]{
		{"without a grant the definition decides", passedOn, "files"},
		{"a configured group outranks a removed one", renamed, "files"},
		{"an owner outranks a later release", steps(grantedTo("n1"), passedOn, filesGranted, released), "files"},
		{"the newer grant counts if its group is listed last", steps(grantedTo("n1"), passedOn, filesGranted), "files"},
		{"the newer grant counts if its group is listed first", steps(grantedTo("n1"), renamed, filesGranted), "files"},
		{"the newer release counts", steps(grantedTo("n1"), released, renamed, filesGranted, filesReleased), "files"},
		{"the same name on other nodes is other storage", withNodes("n2", "n3"), ""},
		{"a resource that is not replicated uses no record", noLongerReplicated, ""},
	})
}

func TestRecordsAfterNewConfiguration(t *testing.T) {
	r0 := volume("r0")
	unrelatedEdit := requiring(config.RequiresQuorum)
	verify(t, idle(2, r0), func(f *fixture) int { return len(f.Storage) }, []rule[int]{
		{"storage has only one record", unrelatedEdit, 1},
	})

	verify(t, idle(2, r0), func(f *fixture) Database { return f.Storage[0].Database }, []rule[Database]{
		{"a volume gets no database record", steps(unconfigured, withGroups(pairGroup("web", r0))), Database{}},
	})

	verify(t, steps(replicating(2), unconfigured), func(f *fixture) bool { return f.Storage[0].Database.Index == f.last }, []rule[bool]{
		{"the removal of a database invalidates the reports", asGiven, true},
		{"a later configuration leaves the record alone", unconfigured, false},
		{"the return of the database invalidates the reports", addedAgain, true},
	})
}

func TestWhichRecordStorageGets(t *testing.T) {
	r0, r1 := volume("r0"), volume("r1")
	group := func(name string, r config.Resource, nodes ...string) config.Group {
		return onNodes(pairGroup(name, r, serviceAddress), nodes...)
	}
	holder := func(f *fixture) string {
		g := f.OrderedGroups()[0]
		return f.NewestOf(g, g.Spec.Resources[0]).Holder.Node
	}
	neighborAdded := withGroups(group("other", r0, "n3", "n4"), group("web", r0, "n1", "n2"))
	verify(t, steps(idle(4, r0, serviceAddress), withNodes("n1", "n2"), writtenAloneBy("n2")), holder, []rule[string]{
		{"a group that gains a node of another group keeps its record", steps(neighborAdded, withGroups(group("web", r0, "n2", "n3"))), "n2"},
		{"a group that moves to new nodes keeps its record", withNodes("n3", "n4"), "n2"},
		{"another group on other nodes inherits nothing", withGroups(group("files", r1, "n3", "n4")), ""},
		{"a database inherits nothing from a volume", withResources(databaseUnit("pg")), ""},
		{"a resource that is not replicated has no record", noLongerReplicated, ""},
		{"the record also stays if another group takes over the old nodes", withGroups(group("web", r0, "n3", "n4"), pairGroup("other", r0)), "n2"},
	})
}

func TestWhichRecordDatabaseGets(t *testing.T) {
	renamed, renamedBack := withResources(databaseUnit("pg16")), withResources(databaseUnit("pg"))
	otherAgent := databaseUnit("pg")
	otherAgent.Agent = "other"
	otherIdentity := primaryReports(func(r *SynchronousRecord) { r.Identity = "other" })
	verify(t, replicating(2), func(f *fixture) string { return f.Storage[0].Database.Primary.Node }, []rule[string]{
		{"another agent may manage the same servers", withResources(otherAgent), "n1"},
		{"a volume inherits nothing from a database", withResources(volume("r0")), ""},
		{"a promotion under another name counts", steps(renamed, promotedByForce("n2"), renamedBack), "n2"},
		{"a promotion in another database does not count", steps(renamed, promotedByForce("n2"), otherIdentity, renamedBack), "n1"},
		{"a newer record under the old name stays", steps(renamed, rejoined("n2", formerRecord("n2", 9)), renamedBack), "n2"},
	})

	given := steps(idle(2, databaseUnit("pg")), presumedOn("n2"))
	verify(t, given, func(f *fixture) int { return len(f.database().MayHaveDiverged) }, []rule[int]{
		{"a blank record does not erase a doubt", steps(withResources(serviceAddress), renamed, renamedBack), 1},
	})
}
