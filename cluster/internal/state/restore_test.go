package state

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

func TestRestoredCopyIsOverwrittenOnlyFromACertainSource(t *testing.T) {
	onA := replication.On("a")
	for name, c := range map[string]struct {
		newest   NewestCopy
		mismatch Mismatch
		want     string
	}{
		"the copies were in sync":           {want: "b"},
		"the other node has written alone":  {newest: NewestCopy{Holder: onA}, want: "b"},
		"the restored node had done so":     {newest: NewestCopy{Holder: replication.On("b")}},
		"the other node was restored too":   {newest: NewestCopy{Holder: replication.BeforeRestore("a")}},
		"the newest copy is only presumed":  {newest: NewestCopy{Holder: onA, Presumed: true}},
		"both have written in a partition":  {newest: NewestCopy{Holder: onA, Diverged: &api.DivergedCopy{Node: "b"}}},
		"an operator already has to choose": {newest: NewestCopy{Holder: onA}, mismatch: Mismatch{Phase: MismatchFound}},
	} {
		st := &Storage{Name: "r0", Nodes: []string{"a", "b"}, Newest: c.newest, Mismatch: c.mismatch}
		new(State).markRestored(7, st, "b")
		if want := (Mismatch{Phase: MismatchFound, Restored: c.want}); st.Mismatch != want {
			t.Errorf("%s: got %+v, want %+v", name, st.Mismatch, want)
		}
	}
}

func TestRestoredPrimaryIsNotSaidToHaveTheNewestWrites(t *testing.T) {
	d := Database{Primary: replication.On("a")}
	d.markRestored(7, "a")
	if got, want := d.WhyAlone(), "a had the newest writes, but was restored from a backup"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Logs of version 0.6.0 have such records.
func TestRollbackOfAStoppedPrimaryApplies(t *testing.T) {
	resource := config.Resource{Name: "sql", Agent: "primary", Replicated: true, Replication: config.Synchronous}
	spec := config.Group{Name: "db", Nodes: []string{"a", "b"}, Resources: []config.Resource{resource}}
	id := StorageOf(&spec, resource)
	s := &State{
		Config:  config.Cluster{Groups: []config.Group{spec}},
		Groups:  map[string]*Group{"db": {Spec: spec}},
		Storage: []Storage{{StorageID: id, Database: Database{Primary: replication.On("a"), InSync: []string{"b"}}}},
	}
	record := &SynchronousRecord{Storage: id, Node: "a", RolledBack: true}
	if _, ok := record.apply(s, entryInfo{index: 7}); !ok || !s.Storage[0].Database.Alone() {
		t.Errorf("the replica still counts as in sync: %+v", s.Storage[0].Database)
	}
}
