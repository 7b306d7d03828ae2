package state

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

func TestLateGrant(t *testing.T) {
	verify(t, steps(idle(2, volume("r0")), grantProposed(GrantRecord{Node: "n1"})), isApplied, []rule[bool]{
		{"a current grant is applied", asGiven, true},
		{"a grant does not override one that came first", grantedTo("n2"), false},
		{"a deleted group is not granted", deleted, false},
		{"a failed stop blocks a grant that was already proposed", blocked(api.BlockingFailure{Node: "n2"}), false},
		{"a node whose copy has become outdated gets no grant", writtenAloneBy("n2"), false},
	})
}

func TestGrantDespiteNewerCopy(t *testing.T) {
	verify(t, idle(2, volume("r0")), isApplied, []rule[bool]{
		{"a running group is adopted", steps(writtenAloneBy("n2"), grantProposed(GrantRecord{Node: "n1", Adopted: true})), true},
		{"an owner whose disk has failed stays the owner", steps(grantedTo("n1"), writtenAloneBy("n2"), grantProposed(GrantRecord{Node: "n1"})), true},
	})

	verify(t, steps(idle(2, volume("r0")), writtenAloneBy("n2")), hasNewestCopy, []rule[bool]{
		{"an adoption makes the running copy authoritative", adoptedBy("n1"), false},
		{"an ordinary grant leaves the other copy outdated", grantedTo("n2"), true},
	})
}

// The stored log of version 0.5.0 may have this record, and must lead to the same state as it did then.
func TestReleaseForABadPathIsRemembered(t *testing.T) {
	releasedForBadPath := func(f *fixture) { f.commit(&ReleaseRecord{Group: "web", Prev: f.web.Index, BadPath: true}) }
	verify(t, running(2, serviceAddress), func(f *fixture) string { return f.web.LeftBadPath }, []rule[string]{
		{"the record of version 0.5.0 names the owner", releasedForBadPath, "n1"},
		{"an ordinary release does not", released, ""},
	})
}

func TestInheritedRoles(t *testing.T) {
	withHook := groupEdited(func(g *config.Group) { g.Hooks.Start = []string{"notify"} })
	given := steps(formed(2, serviceAddress), joined("n1"))
	verify(t, given, func(f *fixture) string { return strings.Join(f.web.Inherited, " ") }, []rule[string]{
		{"all nodes inherit their roles in an adopted group with hooks", steps(withHook, adoptedBy("n1")), "n1 n2"},
		{"a group without hooks has no roles to inherit", adoptedBy("n1"), ""},
		{"a reboot ends the inherited role", steps(withHook, adoptedBy("n1"), rebooted("n1")), "n2"},
		{"the first join is no reboot", steps(withHook, adoptedBy("n1"), joined("n2")), "n1 n2"},
	})
}

func TestGrantEndsDeferralOfWithAddress(t *testing.T) {
	harmless := service("director")
	harmless.WithAddress = true
	given := steps(running(2, serviceAddress, service("director")), withResources(serviceAddress, harmless))
	verify(t, given, func(f *fixture) bool { return f.web.Spec.Resources[1].WithAddress }, []rule[bool]{
		{"the deferral ends once all other nodes have stopped", steps(released, grantedTo("n2")), true},
		{"the deferral lasts while another node may run the resource", grantedAs(GrantRecord{Node: "n2"}), false},
		{"a removed group keeps its last definition", steps(released, unconfigured, grantedTo("n2")), false},
	})
}

func TestLateRelease(t *testing.T) {
	release := proposed(func(f *fixture) Record { return &ReleaseRecord{Group: "web", Prev: f.web.Index} })
	verify(t, steps(running(2, serviceAddress), release), isApplied, []rule[bool]{
		{"a current release is applied", asGiven, true},
		{"a release does not stop the next owner", keptOn("n2"), false},
		{"a deleted group is not released", deleted, false},
		{"a group without an owner is not released", steps(released, release), false},
	})
}

func TestLateStop(t *testing.T) {
	stop := proposed(func(f *fixture) Record { return &StoppedRecord{Group: "web", Node: "n1", Prev: f.web.Index} })
	verify(t, steps(running(2, serviceAddress), released, stop), isApplied, []rule[bool]{
		{"a current stop is recorded", asGiven, true},
		{"a stop proves nothing about a later grant", steps(grantedTo("n1"), released), false},
		{"no stop is recorded for a deleted group", deleted, false},
		{"the stop of a former owner is recorded although the group has a new one", steps(grantedTo("n2"), stop), true},
	})
}

func TestLateDeletion(t *testing.T) {
	deletion := proposed(func(f *fixture) Record { return &DeleteGroupRecord{Group: "web", Prev: f.web.Index} })
	verify(t, steps(idle(2, serviceAddress), unconfigured, deletion), isApplied, []rule[bool]{
		{"a removed group is deleted", asGiven, true},
		{"a group is deleted only once", deleted, false},
		{"a group that has run since may still be stopping", steps(keptOn("n2"), released), false},
		{"a group that is configured again stays", withGroups(pairGroup("web", serviceAddress)), false},
		{"a group with an owner stays", steps(keptOn("n2"), deletion), false},
	})
}

func TestStartHookAfterHeal(t *testing.T) {
	ranTwice := committed(&JoinRecord{Node: "n2", Boot: firstBoot, RanTwice: []string{"web"}})
	regained := &RegainedRecord{Group: "web", Node: "n1"}
	verify(t, steps(running(2, serviceAddress), proposedAs(regained)), isApplied, []rule[bool]{
		{"the owner of a group that ran twice repeats the hook", ranTwice, true},
		{"the hook is repeated only once", steps(ranTwice, committed(regained)), false},
		{"a group without an owner repeats no hook", steps(released, ranTwice), false},
		{"a deleted group repeats no hook", steps(deleted, ranTwice), false},
	})
}

func TestGrantThroughPeer(t *testing.T) {
	given := steps(idle(2, volume("r0")), grantProposed(GrantRecord{Node: "n1", ThroughPeer: true}))
	holderLost := func(f *fixture) { f.Storage[0].Newest.Holder.Lost = true }
	verify(t, given, isApplied, []rule[bool]{
		{"a peer that is in sync has all writes", asGiven, true},
		{"a peer that has written alone has all writes", writtenAloneBy("n2"), true},
		{"the peer lacks what the node has written alone", writtenAloneBy("n1"), false},
		{"a disputed copy may lack writes", steps(writtenAloneBy("n1"), presumedOn("n2")), false},
		{"a replaced peer lacks the writes of the old machine", steps(writtenAloneBy("n2"), holderLost), false},
	})
}
