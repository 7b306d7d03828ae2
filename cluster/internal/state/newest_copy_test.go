package state

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// writtenAloneBy records that only the node has the newest data of the first storage.
func writtenAloneBy(node string) step {
	return func(f *fixture) {
		f.commit(&NewestCopyRecord{Storage: f.Storage[0].StorageID, Node: node, Prev: f.Storage[0].Newest.Index})
	}
}

// presumedOn assumes that the node has written without the knowledge of this log.
func presumedOn(node string) step {
	return func(f *fixture) { f.presumeWritten(f.last, f.web, node) }
}

func hasNewestCopy(f *fixture) bool { return f.HasNewestCopy(f.web) }

// upToDate names the nodes whose copies allow them to start the group.
func upToDate(f *fixture) string {
	isOutdated := func(node string) bool { return f.NewerCopyThan(f.web, node) != nil }
	return strings.Join(slices.DeleteFunc(slices.Clone(f.web.Spec.Nodes), isOutdated), " ")
}

func TestLateReportOfCopies(t *testing.T) {
	report := proposed(func(f *fixture) Record { return &NewestCopyRecord{Storage: f.Storage[0].StorageID, Node: "n1"} })
	verify(t, steps(idle(2, volume("r0")), report), isApplied, []rule[bool]{
		{"a current report is recorded", asGiven, true},
		{"a report does not replace a newer record", writtenAloneBy("n2"), false},
		{"copies that are in sync again leave no record to replace", steps(writtenAloneBy("n2"), writtenAloneBy("")), true},
		{"a report about forgotten storage is dropped", steps(deleted, unconfigured), false},
	})
}

func TestDivergedCopyIsAWarning(t *testing.T) {
	reported := func(diverged *api.DivergedCopy) step {
		return func(f *fixture) {
			f.commit(&NewestCopyRecord{Storage: f.Storage[0].StorageID, Node: "n1", Diverged: diverged, Reason: "n1 writes alone"})
		}
	}
	verify(t, running(2, volume("r0")), noticeLevel, []rule[api.NoticeLevel]{
		{"an outdated copy catches up by itself", reported(nil), api.LevelInfo},
		{"a diverged copy needs an operator", reported(&api.DivergedCopy{}), api.LevelWarn},
	})
}

func TestDatabaseHasNoNewestCopy(t *testing.T) {
	mayClaim := func(f *fixture) bool {
		return f.RejectNewest(&api.Request{Storage: f.Storage[0].Name, Node: "n1"}) == nil
	}
	verify(t, replicating(2), mayClaim, []rule[bool]{
		{"not even the primary can claim the newest copy", asGiven, false},
	})

	verify(t, replicating(2), hasNewestCopy, []rule[bool]{
		{"no newest copy is presumed", presumedOn("n2"), false},
	})
}

func TestNewestCopyOfSeveralVolumes(t *testing.T) {
	nodesRemoved := func(f *fixture) { f.web.Spec.Nodes = nil }
	verify(t, idle(2, volume("r0"), volume("r1")), hasNewestCopy, []rule[bool]{
		{"the first volume is enough", writtenAloneBy("n1"), true},
		{"the second volume is enough", steps(presumedOn("n1"), writtenAloneBy("")), true},
		{"a removed group whose nodes are removed too has no copies", steps(writtenAloneBy("n1"), unconfigured, nodesRemoved), false},
	})
}

func TestGainsOutdatedCopy(t *testing.T) {
	added := withResources(volume("r1"), volume("r0"))
	verify(t, running(2, volume("r0")), func(f *fixture) bool { return f.GainsOutdatedCopy(f.web) }, []rule[bool]{
		{"the owner must not start added storage that is outdated", steps(added, writtenAloneBy("n2")), true},
		{"added storage that is up to date is no reason to move", added, false},
		{"storage that already runs is no reason to move", steps(writtenAloneBy("n2"), added), false},
	})
}

func TestCopiesAfterBootingAlone(t *testing.T) {
	verify(t, steps(idle(3, volume("r0")), withoutVote("n3"), withNodes("n1", "n2")), upToDate, []rule[string]{
		{"a silent peer may have written alone", bootedAlone("n1"), "n2"},
		{"a peer that has shut down has not written", steps(shutDown("n2"), bootedAlone("n1")), "n1 n2"},
		{"a peer without a copy has not written", steps(withNodes("n1", "n3"), bootedAlone("n1")), "n1 n3"},
		{"a node with a borrowed vote has no peer", bootedAlone("n3"), "n1 n2"},
	})
}

func TestCopiesAfterAwaitedNodeJoins(t *testing.T) {
	bringsRecordOf := func(holder string) step {
		return func(f *fixture) {
			rejoined("n2", Storage{StorageID: f.Storage[0].StorageID, Newest: newestOn(1, holder)})(f)
		}
	}
	given := steps(idle(2, volume("r0")), requiring(config.RequiresQuorum), shutDown("n2"), bootedAlone("n1"))
	verify(t, given, upToDate, []rule[string]{
		{"the node has written alone", bringsRecordOf("n2"), "n2"},
		{"both have written alone", steps(writtenAloneBy("n1"), bringsRecordOf("n2")), ""},
		{"the node has not written", bringsRecordOf(""), "n1 n2"},
		{"the node has no record", joined("n2"), "n1 n2"},
		{"the group has not waited", steps(requiring(config.RequiresNothing), bringsRecordOf("n2")), "n1 n2"},
	})
}

func TestWhyHolderIsOutdated(t *testing.T) {
	verify(t, idle(2, volume("r0")), func(f *fixture) string { return f.WhyOutdated(f.web, "n2") }, []rule[string]{
		{"a presumed holder is up to date", presumedOn("n2"), ""},
		{
			"the holder of a disputed record is not", steps(writtenAloneBy("n1"), presumedOn("n2")),
			"another node had the newest data of r0, and the replicas have not been in sync since",
		},
	})
}

func TestOwnerOfOldCopyMayNotWriteAlone(t *testing.T) {
	mayClaim := func(f *fixture) bool {
		return f.RejectNewest(&api.Request{Storage: f.Storage[0].Name, Node: "n1"}) == nil
	}
	verify(t, running(2, volume("r0")), mayClaim, []rule[bool]{
		{"the holder of the newest copy may ask again", writtenAloneBy("n1"), true},
		{"an owner may not while its peer has the newest copy", writtenAloneBy("n2"), false},
	})
}
