package state

import (
	"reflect"
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

func volume(name string) config.Resource {
	return config.Resource{Name: name, Agent: "drbddisk", Args: []string{name}, Replicated: true, Claims: []string{"drbddisk::" + name}}
}

func databaseUnit(unit string) config.Resource {
	return config.Resource{Name: "primary", Agent: "primary", Args: []string{unit}, Replicated: true, Replication: config.Synchronous}
}

var serviceAddress = config.Resource{Name: "10.0.0.1", Agent: "IPaddr2", Args: []string{"10.0.0.1"}, Address: true}

// pairGroup returns a group on n1 and n2.
func pairGroup(name string, resources ...config.Resource) config.Group {
	return config.Group{Name: name, Nodes: []string{"n1", "n2"}, Resources: resources}
}

func onNodes(g config.Group, nodes ...string) config.Group {
	g.Nodes = nodes
	return g
}

func clusterOf(groups ...config.Group) *config.Cluster {
	return &config.Cluster{Nodes: []config.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}, {Name: "n4"}}, Groups: groups}
}

// reconfigure puts the groups in force, deletes the others as their stop would, and returns the state from a snapshot.
func reconfigure(s *State, groups ...config.Group) *State {
	s.configure(s.ConfigIndex+10, clusterOf(groups...), "digest")
	for name, g := range s.Groups {
		if g.Removed() {
			delete(s.Groups, name)
		}
	}
	return s.Clone()
}

func TestNewestCopyFollowsTheStorage(t *testing.T) {
	r0, r1 := volume("r0"), volume("r1")
	withOption := config.Resource{Name: "disk", Agent: "drbddisk", Replicated: true, Claims: r0.Claims, Params: map[string]string{"resource": "r0"}}
	type edits [][]config.Group
	tests := []struct {
		name     string
		edits    edits
		outdated bool // whether the first node of the group files has an old copy
	}{
		{"group renamed", edits{{pairGroup("files", r0)}}, true},
		{"group renamed and resource written differently", edits{{pairGroup("files", withOption)}}, true},
		{"group split", edits{{pairGroup("nfs", serviceAddress), pairGroup("files", r0)}}, true},
		{"group deleted and added again", edits{{}, {}, {pairGroup("files", r0)}}, true},
		{"resource removed and added to another group", edits{{pairGroup("nfs", serviceAddress)}, {pairGroup("files", r0)}}, true},
		{"DRBD resource renamed", edits{{pairGroup("nfs", r1)}, {pairGroup("files", r1)}}, true},
		{"DRBD resource and group renamed", edits{{pairGroup("files", r1, serviceAddress)}}, true},
		{"all nodes changed", edits{{onNodes(pairGroup("nfs", r0), "n3", "n4")}, {onNodes(pairGroup("files", r0), "n3", "n4")}}, true},
		{"other storage added", edits{{pairGroup("nfs", r0), pairGroup("files", r1, serviceAddress)}}, false},
		{"other storage in an unrelated group", edits{{pairGroup("files", r1)}}, false},
		{"same name on other nodes", edits{{pairGroup("nfs", r0), onNodes(pairGroup("files", r0), "n3", "n4")}}, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := New(*clusterOf(pairGroup("nfs", r0, serviceAddress)), "a", "lineage")
			s.Storage[0].Newest = newestOn(2, "n2")
			for _, groups := range test.edits {
				s = reconfigure(s, groups...)
			}
			g := s.Groups["files"]
			if got := s.NewerCopyThan(g, g.Spec.Nodes[0]) != nil; got != test.outdated {
				t.Errorf("%s has an old copy: %v, want %v", g.Spec.Nodes[0], got, test.outdated)
			}
			if n := s.NewerCopyThan(g, "n2"); n != nil {
				t.Errorf("n2 has an old copy: %+v", n)
			}
		})
	}
}

// Either the storage has only got its old name back, or it is other storage. So neither copy is known to be the newest.
func TestConflictingRecordsOfRenamedStorage(t *testing.T) {
	s := New(*clusterOf(pairGroup("nfs", volume("r0"))), "a", "lineage")
	s.Storage[0].Newest = newestOn(2, "n1")
	s = reconfigure(s, pairGroup("nfs", volume("r1")))
	s.Storage[0].Newest = newestOn(12, "n2")
	s = reconfigure(s, pairGroup("nfs", volume("r0")))
	for _, node := range []string{"n1", "n2"} {
		if s.NewerCopyThan(s.Groups["nfs"], node) == nil {
			t.Errorf("%s may start", node)
		}
	}
}

func TestHolderOfRemovedStorageIsReplaced(t *testing.T) {
	s := New(*clusterOf(pairGroup("nfs", volume("r0"))), "a", "lineage")
	s.Storage[0].Newest = newestOn(2, "n2")
	s = reconfigure(s)
	s.replaceNode(&appliedRequest{Request: &api.Request{Verb: api.RequestReplace, Node: "n2"}, index: 11})
	s = reconfigure(s, pairGroup("files", volume("r0")))
	for _, node := range []string{"n1", "n2"} {
		if s.NewerCopyThan(s.Groups["files"], node) == nil {
			t.Errorf("%s may start", node)
		}
	}
}

func TestBlankRecordsOfRemovedStorageAreDropped(t *testing.T) {
	s := New(*clusterOf(pairGroup("nfs", volume("r0"), databaseUnit("pg"))), "a", "lineage")
	s = reconfigure(reconfigure(s))
	if len(s.Storage) > 0 {
		t.Errorf("still recorded: %+v", s.Storage)
	}
}

func TestDatabaseFollowsItsServers(t *testing.T) {
	pg := databaseUnit("pg")
	type edits [][]config.Group
	tests := []struct {
		name    string
		edits   edits
		primary string // of the group shop
		inSync  bool
	}{
		{"group renamed", edits{{pairGroup("shop", pg)}}, "n2", true},
		{"group split", edits{{pairGroup("db", serviceAddress), pairGroup("shop", pg)}}, "n2", true},
		{"replica removed", edits{{onNodes(pairGroup("shop", pg), "n2", "n3")}}, "n2", false},
		{"removed and added again", edits{{}, {pairGroup("shop", pg)}}, "n2", false},
		{"unit and group renamed", edits{{pairGroup("shop", databaseUnit("pg16"), serviceAddress)}}, "n2", false},
		{"same unit on other nodes", edits{{pairGroup("db", pg), onNodes(pairGroup("shop", pg), "n3", "n4")}}, "", false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := New(*clusterOf(pairGroup("db", pg, serviceAddress)), "a", "lineage")
			before := Database{Index: 2, Primary: replication.On("n2"), WaitFor: []string{"n1"}, InSync: []string{"n1"}}
			s.Storage[0].Database = before
			for _, groups := range test.edits {
				s = reconfigure(s, groups...)
			}
			d := s.DatabaseOf(s.Groups["shop"])
			if d.Primary.Node != test.primary || d.Alone() == test.inSync {
				t.Errorf("got %+v, want the primary %q and a replica in sync: %v", d, test.primary, test.inSync)
			}
			if test.inSync && !reflect.DeepEqual(*d, before) {
				t.Errorf("the record has changed to %+v", d)
			}
		})
	}
}

func TestAddedNodeIsUnverified(t *testing.T) {
	pair := pairGroup("db", databaseUnit("pg"))
	s := New(*clusterOf(pair), "a", "lineage")
	if d := s.Storage[0].Database; len(d.Unverified) > 0 {
		t.Errorf("a new database has the record %+v", d)
	}
	s.Storage[0].Database = Database{Index: 2, Primary: replication.On("n2"), Set: inSync("n1")}
	s = reconfigure(s, onNodes(pairGroup("shop", databaseUnit("pg")), "n1", "n2", "n3"))

	// The new index keeps a record that is in flight from replacing Unverified.
	want := Database{Index: 10, Primary: replication.On("n2"), Set: inSync("n1"), Unverified: []string{"n3"}}
	if got := *s.DatabaseOf(s.Groups["shop"]); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A record that was proposed before a rename is applied after it.
func TestRecordsOutlastRename(t *testing.T) {
	r0, pg := volume("r0"), databaseUnit("pg")
	old := pairGroup("old", r0, pg)
	s := New(*clusterOf(old), "a", "lineage")
	s.DatabaseOf(s.Groups["old"]).Primary = replication.On("n1")
	s = reconfigure(s, pairGroup("new", r0, pg))
	s.Groups["new"].grant(11, &GrantRecord{Node: "n1", Uncontested: true})

	for _, record := range []Record{
		&NewestCopyRecord{Storage: StorageOf(&old, r0), Node: "n1"},
		&SynchronousRecord{Storage: StorageOf(&old, pg), Node: "n1"},
	} {
		if notice, ok := record.apply(s, entryInfo{index: 12}); !ok || notice.Group != "new" {
			t.Errorf("%T: applied %v, for the group %q", record, ok, notice.Group)
		}
	}
}

func TestWhoMayWriteAlone(t *testing.T) {
	r0 := volume("r0")
	grant := func(s *State, index uint64, group, node string) {
		s.Groups[group].grant(index, &GrantRecord{Node: node, Uncontested: true})
	}
	moveStorage := func(s *State) {
		s.configure(3, clusterOf(pairGroup("nfs", serviceAddress)), "b")
		s.configure(4, clusterOf(pairGroup("nfs", serviceAddress), pairGroup("files", r0)), "c")
	}
	tests := []struct {
		name   string
		change func(s *State)
		writer string
	}{
		{"the owner", func(*State) {}, "n1"},
		{"the last owner", func(s *State) { s.Groups["nfs"].release(3) }, "n1"},
		{"the owner of a deleted group", func(s *State) { s.configure(3, clusterOf(), "b") }, "n1"},
		{"an owner that is no longer one of the nodes", func(s *State) {
			s.configure(3, clusterOf(onNodes(pairGroup("nfs", r0), "n2")), "b")
		}, "n1"},
		{"the owner under its granted resource list", moveStorage, "n1"},
		{"the owner of the next group", func(s *State) {
			moveStorage(s)
			s.Groups["nfs"].release(5)
			grant(s, 6, "files", "n2")
		}, "n2"},
		{"the last owner of the next group", func(s *State) {
			moveStorage(s)
			s.Groups["nfs"].release(5)
			grant(s, 6, "files", "n2")
			s.Groups["files"].release(7)
		}, "n2"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := New(*clusterOf(pairGroup("nfs", r0, serviceAddress)), "a", "lineage")
			grant(s, 2, "nfs", "n1")
			test.change(s)
			for _, node := range []string{"n1", "n2", "n3"} {
				refusal := s.RejectNewest(&api.Request{Verb: api.RequestNewest, Storage: "drbddisk::r0", Node: node})
				if (refusal == nil) != (node == test.writer) {
					t.Errorf("%s gets the answer %+v; only %s may write alone", node, refusal, test.writer)
				}
			}
		})
	}
}

// Each group has a DRBD resource r0, on nodes of its own.
func TestNewestCopyWhenGroupsSwapTheirNames(t *testing.T) {
	r0 := volume("r0")
	s := New(*clusterOf(pairGroup("a", r0), onNodes(pairGroup("b", r0), "n3", "n4")), "a", "lineage")
	s.Storage[0].Newest = newestOn(2, "n2")
	s = reconfigure(s, pairGroup("b", r0), onNodes(pairGroup("a", r0), "n3", "n4"))
	if s.NewerCopyThan(s.Groups["b"], "n1") == nil {
		t.Error("n1 may start with its old copy")
	}
	if n := s.NewerCopyThan(s.Groups["a"], "n3"); n != nil {
		t.Errorf("n3 has an old copy: %+v", n)
	}
}

func TestOnlyGroupsWithoutDataAreKeptUnclaimed(t *testing.T) {
	tests := []struct {
		name     string
		resource config.Resource
		kept     bool
	}{
		{"a service", config.Resource{Name: "nginx", Agent: "nginx"}, true},
		{"shared storage", config.Resource{Name: "fs", Agent: "Filesystem", Exclusive: true}, false},
		{"a copy on each node, which is not exclusive", config.Resource{Name: "copy", Agent: "ocf:local:copy", Replicated: true}, false},
		{"a database", databaseUnit("postgresql"), false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			g := pairGroup("web", serviceAddress, test.resource)
			g.Requires = config.RequiresNothing
			s := New(*clusterOf(g), "a", "lineage")
			if kept := s.Groups["web"].MayKeepUnclaimed(s, "n1"); kept != test.kept {
				t.Errorf("MayKeepUnclaimed returns %v, want %v", kept, test.kept)
			}
		})
	}
}
