package state

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

func detached(f *fixture) { f.commit(&DetachRecord{Group: "web", Prev: f.web.Index}) }

func promoted(node string) step { return steps(detached, grantedTo(node)) }

func promotedByForce(node string) step {
	return steps(detached, grantedAs(GrantRecord{Node: node, Forced: true}))
}

func primaryFailed(f *fixture) { f.database().Failed = true }

func TestLateElection(t *testing.T) {
	election := proposed(func(f *fixture) Record { return &DetachRecord{Group: "web", Prev: f.web.Index} })
	verify(t, steps(replicating(2), election), isApplied, []rule[bool]{
		{"a current election begins", asGiven, true},
		{"an election does not stop the next primary", promoted("n2"), false},
		{"an election does not stop a group that has lost its database", withResources(serviceAddress), false},
		{"a removed group has no election", unconfigured, false},
		{"a deleted group has no election", deleted, false},
	})
}

func TestWhoMayBePromoted(t *testing.T) {
	promotion := func(node string) step { return grantProposed(GrantRecord{Node: node}) }
	plainGrant := proposed(func(f *fixture) Record { return &GrantRecord{Group: "web", Node: "n2", Prev: f.web.Index} })
	verify(t, steps(replicating(3), released), isApplied, []rule[bool]{
		{"a synchronous replica is promoted", steps(detached, promotion("n2")), true},
		{"no server is promoted without an election", promotion("n2"), false},
		{"a replica that may lack writes is not promoted", steps(detached, promotion("n3")), false},
		{"an operator can give up the missing writes", steps(detached, grantProposed(GrantRecord{Node: "n3", Forced: true})), true},
		{"no server is promoted while another may have diverged", steps(detached, promotion("n2"), presumedOn("n3")), false},
		{"the result of an earlier election does not count", steps(detached, promotion("n2"), detached), false},
		{"a grant needs the result of an election", steps(detached, plainGrant), false},
	})

	verify(t, steps(idle(2, databaseUnit("pg")), grantProposed(GrantRecord{Node: "n1", Adopted: true})), isApplied, []rule[bool]{
		{"an adoption needs no election", asGiven, true},
		{"a removed database is not adopted", unconfigured, false},
	})
}

func TestWithdrawal(t *testing.T) {
	verify(t, replicating(3), func(f *fixture) bool { return f.database().MayWithdraw() }, []rule[bool]{
		{"a provisional promotion can be withdrawn", promoted("n2"), true},
		{"another election does not prevent the withdrawal", steps(promoted("n2"), detached), true},
		{"a withdrawal must not bring back a lost copy", steps(promoted("n2"), copyLost("n1")), false},
		{"an adopted primary has already written", adoptedBy("n2"), false},
		{"the promotion of the last primary leaves nothing to return to", promoted("n1"), false},
		{"the decision against a diverged node is final", steps(presumedOn("n1"), promotedByForce("n2")), false},
	})

	withdrawn := func(f *fixture) { f.commit(&DetachRecord{Group: "web", Prev: f.web.Index, Withdraws: true}) }
	verify(t, replicating(3), replicasInSync, []rule[string]{
		{"a forced promotion may have dropped writes of a synchronous replica", steps(promotedByForce("n2"), withdrawn), ""},
		{"the forced promotion of another server has left that replica intact", steps(promotedByForce("n3"), withdrawn), "n2"},
	})
}

func TestUnverifiedAfterPromotion(t *testing.T) {
	restored := primaryReports(func(r *SynchronousRecord) { r.Unverified = []string{"n2", "n3"} })
	verify(t, replicating(3), func(f *fixture) string { return strings.Join(f.database().Unverified, " ") }, []rule[string]{
		{"no node is listed after an ordinary promotion", promoted("n2"), ""},
		{"the same holds if the last primary is elected again", promoted("n1"), ""},
		{"force protects a replica that may be ahead", promotedByForce("n3"), "n2"},
		{"force on the last primary protects all replicas", promotedByForce("n1"), "n2 n3"},
		{"the promotion of an unverified node leaves the other one protected", steps(restored, promoted("n2")), "n3"},
		{"force on an unverified node protects the other replica too", steps(restored, promotedByForce("n2")), "n3"},
		{"force on the last primary discards diverged writes", steps(presumedOn("n3"), promotedByForce("n1")), "n2"},
		{"force on a replica discards diverged writes", steps(presumedOn("n3"), promotedByForce("n2")), ""},
		{"a pair has no other replica to protect", steps(withNodes("n1", "n2"), promotedByForce("n2")), ""},
		{"force protects a replica after the primary has left the group", steps(withNodes("n2", "n3"), promotedByForce("n2")), "n3"},
		{"force protects a new machine with the primary's name", steps(copyLost("n1"), promotedByForce("n2")), "n1 n3"},
		{"an added node is protected", steps(withNodes("n1", "n2"), withNodes("n1", "n2", "n3")), "n3"},
		{"an added node is listed once", steps(restored, withNodes("n1", "n2"), withNodes("n1", "n2", "n3")), "n2 n3"},
		{"the last primary needs no protection when it is added again", steps(withNodes("n2", "n3"), withNodes("n1", "n2", "n3")), ""},
	})
}

// promotedWithAllWrites is an unforced promotion with synchronous replication.
func promotedWithAllWrites(node string) step {
	return steps(detached, func(f *fixture) {
		grant := f.current(GrantRecord{Node: node, Uncontested: true})
		grant.Promotion.HasAllWrites = true
		f.commit(grant)
	})
}

func TestWhoMayBeRewound(t *testing.T) {
	returns := func(former Database) step {
		return func(f *fixture) { rejoined("n1", Storage{StorageID: f.Storage[0].StorageID, Database: former})(f) }
	}
	n1 := replication.On("n1")
	failedOver := steps(replicating(3), promotedWithAllWrites("n2"))
	verify(t, failedOver, func(f *fixture) string { return strings.Join(f.database().Rewindable, " ") }, []rule[string]{
		{"only the former primary", asGiven, "n1"},
		{"also after a restart of the new primary", promotedWithAllWrites("n2"), "n1"},
		{"also after a second failover", steps(withReplicas("n3"), promotedWithAllWrites("n3")), "n1 n2"},
		{"not after it has been in sync again", withReplicas("n1"), ""},
		{"not after a later promotion that may lose writes", promotedByForce("n3"), ""},
		{"not a new machine with its name", copyLost("n1"), ""},
		{"not a former primary that was lost", steps(withReplicas("n3"), copyLost("n2"), promotedWithAllWrites("n3")), "n1"},
		{"also if it comes from another lineage", returns(Database{Primary: n1, Set: inSync("n2")}), "n1"},
		{"not if it has continued alone there", returns(Database{Primary: n1}), ""},
		{"not if it was promoted by force there", returns(Database{Primary: n1, Set: inSync("n3"), Version: Version{Epoch: 1}}), ""},
	})
}

func TestLastPrimaryInElection(t *testing.T) {
	verify(t, replicating(2), func(f *fixture) bool { return f.NeedsPrimary(f.web) }, []rule[bool]{
		{"a synchronous replica does not need the primary", asGiven, false},
		{"an asynchronous replica needs the primary", asynchronous, true},
		{"a failure justifies the loss of asynchronous writes", steps(asynchronous, primaryFailed), false},
	})

	verify(t, steps(replicating(2), primaryFailed), func(f *fixture) bool { return f.AvoidsPrimary(f.web) }, []rule[bool]{
		{"a synchronous replica is preferred to a failed primary", asGiven, true},
		{"a primary without replicas is not avoided", withReplicas(), false},
		{"a primary with asynchronous replicas is not avoided", asynchronous, false},
	})

	verify(t, replicating(2), func(f *fixture) string { return f.database().WhyNotReelected("n1") }, []rule[string]{
		{"the failure is named as the reason", primaryFailed, "the primary has failed on n1"},
	})
}

func TestWhyPrimaryAlone(t *testing.T) {
	verify(t, replicating(2), func(f *fixture) bool { return f.WhyPrimaryAlone(f.web) != "" }, []rule[bool]{
		{"a primary without replicas is alone", withReplicas(), true},
		{"a primary with a replica is not alone", asGiven, false},
		{"an owner that is not the primary is not reported", steps(withReplicas(), keptOn("n2")), false},
		{"a running group without a database is not reported", withResources(serviceAddress), false},
		{"a stopped group without a database is not reported", steps(withResources(serviceAddress), released), false},
	})
}

func TestLateSwitchover(t *testing.T) {
	switchover := proposed(func(f *fixture) Record { return &SwitchoverRecord{Group: "web", Prev: f.web.Index, Successor: "n2"} })
	verify(t, steps(replicating(3), switchover), isApplied, []rule[bool]{
		{"the current primary prepares the switchover", asGiven, true},
		{"the next primary does not prepare the switchover", promoted("n2"), false},
		{"a group without an owner has no switchover", steps(released, switchover), false},
		{"a deleted group has no switchover", deleted, false},
	})
}

func TestPreparesPlainMove(t *testing.T) {
	preparing := func(f *fixture) { f.commit(&SwitchoverRecord{Group: "web", Prev: f.web.Index, Successor: "n2"}) }
	timedMove := requested(api.Request{Verb: api.RequestMove, Group: "web", Node: "n2", For: time.Hour})
	verify(t, steps(replicating(3), movedTo("n2"), preparing), func(f *fixture) bool { return f.PreparesPlainMove(f.web) }, []rule[bool]{
		{"the move to the successor is being prepared", asGiven, true},
		{"the release ends the preparation", released, false},
		{"a move to another node is not being prepared", movedTo("n3"), false},
		{"a forced move is not plain", forcedTo("n2"), false},
		{"a timed move is not plain", timedMove, false},
	})
}

func manualPromotionProposed(f *fixture) {
	f.proposal = &ManualPromotionRecord{Storage: f.Storage[0].StorageID, Node: "n2", Prev: f.database().Index}
}

func TestLateManualPromotion(t *testing.T) {
	verify(t, steps(replicating(2), manualPromotionProposed), isApplied, []rule[bool]{
		{"a replica that was in sync becomes the primary", asGiven, true},
		{"the replica may have fallen out of sync since", withReplicas(), false},
		{"the group has been removed", deleted, false},
	})
}

func TestCommitsWaitAfterAManualPromotion(t *testing.T) {
	strict := func(f *fixture) { f.web.Spec.Resources[0].Replication = config.Strict }
	waits := func(f *fixture) bool {
		f.commit(f.proposal)
		return len(f.database().WaitFor) > 0
	}
	verify(t, steps(replicating(2), manualPromotionProposed), waits, []rule[bool]{
		{"a primary without replicas continues alone", asGiven, false},
		{"strict replication never continues alone", strict, true},
	})
}
