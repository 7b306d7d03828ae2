package state

import (
	"bytes"
	"testing"

	"haven/config"
)

// Only the coordinator asks about a node that is not configured yet. If that added the node,
// its state would differ from that of the other nodes.
func TestReadingAnUnknownNodeChangesNothing(t *testing.T) {
	s := New(config.Cluster{Nodes: []config.Node{{Name: "n1", Votes: 1}}}, "digest", "lineage")
	before := s.Marshal()
	if s.Node("n2").Joined {
		t.Error("an unknown node has joined")
	}
	s.RaceDelay("n2", "boot", "n1", 0)
	if after := s.Marshal(); !bytes.Equal(before, after) {
		t.Errorf("the state has changed from\n%s\nto\n%s", before, after)
	}
}

func TestForcedPromotionOutranksAnyNumberOfChanges(t *testing.T) {
	ascending := []Version{{}, {Changes: 1}, {Changes: 1 << 60}, {Epoch: 1}, {Epoch: 1, Changes: 5}, {Epoch: 2}}
	for i, a := range ascending {
		for j, b := range ascending {
			if a.After(b) != (i > j) {
				t.Errorf("%+v.After(%+v) = %t", a, b, a.After(b))
			}
		}
	}
}
