package state

import (
	"testing"

	"haven/config"
)

func TestFencesItself(t *testing.T) {
	inspected := func(f *fixture) { f.commit(&SelfFencingRecord{Group: "web", Found: f.RevisionOf(f.web)}) }
	stopConfirmed := func(f *fixture) { f.commit(&StoppedRecord{Group: "web", Node: "n1", Prev: f.web.Index}) }
	given := steps(running(2, volume("r0"), service("nfs")), inspected)
	verify(t, given, func(f *fixture) bool { return f.FencesItself(f.web) }, []rule[bool]{
		{"the finding of the owner counts", asGiven, true},
		{"the finding holds while the released group stops", released, true},
		{"the finding ends with the stop", steps(released, stopConfirmed), false},
		{"the finding ends with the next grant", steps(released, grantedTo("n1")), false},
		{"the finding of a forgotten owner does not count", func(f *fixture) { f.AssumeStale("n1", "n2") }, false},
		{"storage does not fence an owner that writes alone", writtenAloneBy("n1"), false},
		{"the finding does not cover a removed resource that may still run", steps(withResources(volume("r0")), inspected), false},
	})

	verify(t, steps(running(2, volume("r0")), proposedAs(&SelfFencingRecord{Group: "web"})), isApplied, []rule[bool]{
		{"a finding about a deleted group is dropped", deleted, false},
	})
}

func TestAddressesOfDisplacedOwner(t *testing.T) {
	displaced := steps(running(3, volume("r0"), serviceAddress), grantedAs(GrantRecord{Node: "n2", UnfencedOwner: "n1"}))
	verify(t, displaced, func(f *fixture) bool { return f.web.AddressesHeld() }, []rule[bool]{
		{"the displaced node may have the addresses", asGiven, true},
		{"a release proves nothing about the displaced node", released, true},
		{"an ordinary failover has waited for all other nodes", grantedTo("n3"), false},
	})

	vacated := proposed(func(f *fixture) Record { return &VacatedRecord{Group: "web", Prev: f.web.Index} })
	verify(t, steps(displaced, vacated), isApplied, []rule[bool]{
		{"a current proof frees the addresses", asGiven, true},
		{"the proof does not cover the next displaced node", grantedAs(GrantRecord{Node: "n3", UnfencedOwner: "n2"}), false},
		{"a proof about a deleted group is dropped", deleted, false},
	})
}

func TestHolder(t *testing.T) {
	verify(t, running(3, volume("r0"), serviceAddress), func(f *fixture) string { return f.web.Holder() }, []rule[string]{
		{"the owner holds the group", asGiven, "n1"},
		{"a previous owner holds the group while it stops", released, "n1"},
		{"a displaced owner does not", steps(released, grantedAs(GrantRecord{Node: "n2", UnfencedOwner: "n1"})), "n2"},
	})
}

func TestUnfencedStorage(t *testing.T) {
	fencing := config.Resource{Name: "disk", Agent: "disk", Exclusive: true, SelfFencing: true}
	files := config.Resource{Name: "files", Agent: "files", Exclusive: true}
	finding := &UnfencedStorageRecord{Group: "web", Found: UnfencedFinding{Resource: "files"}}
	verify(t, idle(2, fencing, files), func(f *fixture) string { return f.web.UnfencedStorage() }, []rule[string]{
		{"later storage is built on the storage that fences itself", asGiven, ""},
		{"earlier storage is unfenced", withResources(files, fencing), "files"},
		{"a group without storage has none that is unfenced", idle(2, serviceAddress), ""},
		{"the finding of an owner counts", committed(finding), "files"},
		{"the finding covers a removed resource that may still run", steps(committed(finding), withResources(fencing)), "files"},
		{"the finding ends with its resource", steps(committed(finding), withResources(fencing), grantedTo("n1")), ""},
	})

	verify(t, steps(idle(2, fencing, files), proposedAs(finding)), isApplied, []rule[bool]{
		{"a finding about a deleted group is dropped", deleted, false},
	})
}
