package state

import (
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// withVolumes returns a cluster whose only group has these DRBD resources. Without any it has no group.
func withVolumes(group string, volumes ...string) *config.Cluster {
	c := &config.Cluster{Nodes: []config.Node{{Name: "n1"}, {Name: "n2"}}}
	g := config.Group{Name: group, Nodes: []string{"n1", "n2"}}
	for _, name := range volumes {
		r := config.Resource{Name: name, Agent: "drbddisk", Args: []string{name}, Replicated: true}
		g.Resources = append(g.Resources, r)
	}
	if len(volumes) > 0 {
		c.Groups = []config.Group{g}
	}
	return c
}

func TestNewestCopySurvivesRemoval(t *testing.T) {
	deleteGroup := func(s *State) {
		record := DeleteGroupRecord{Group: "nfs", Prev: s.Groups["nfs"].Index}
		if _, ok := record.apply(s, entryInfo{}); !ok {
			t.Error("the group was not deleted")
		}
	}
	tests := []struct {
		name                   string
		change                 func(s *State)
		n1Outdated, n2Outdated bool
	}{
		{name: "group deleted", n1Outdated: true, change: func(s *State) {
			s.configure(3, withVolumes(""), "b")
			deleteGroup(s)
		}},
		{name: "resource removed", n1Outdated: true, change: func(s *State) {
			s.configure(3, withVolumes("nfs", "r1"), "b")
			s.Groups["nfs"].setNewest(4, "r1", "")
		}},
		{name: "holder replaced", n1Outdated: true, n2Outdated: true, change: func(s *State) {
			s.configure(3, withVolumes(""), "b")
			deleteGroup(s)
			s.replaceNode(&appliedOrder{Order: &api.Order{Verb: api.OrderReplace, Node: "n2"}, index: 4})
		}},
		{name: "renamed and resynced", change: func(s *State) {
			s.configure(3, withVolumes("files", "r0"), "b")
			s.Groups["files"].setNewest(4, "r0", "")
			deleteGroup(s)
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := New(*withVolumes("nfs", "r0"), "a", "lineage")
			s.Groups["nfs"].setNewest(2, "r0", "n2")
			test.change(s)
			s, err := Unmarshal(s.Marshal())
			if err != nil {
				t.Fatal(err)
			}

			s.configure(5, withVolumes("files", "r0"), "d")
			for node, want := range map[string]bool{"n1": test.n1Outdated, "n2": test.n2Outdated} {
				if got := s.Groups["files"].NewerCopyThan(node) != nil; got != want {
					t.Errorf("%s is outdated: %v, want %v", node, got, want)
				}
			}
			if len(s.ShelvedCopies) > 0 {
				t.Errorf("still shelved: %v", s.ShelvedCopies)
			}
		})
	}
}
