package consensus

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

func TestForkOnConfirmation(t *testing.T) {
	newPair := clusterOf("n1", "n2")
	newPair.PairIndex = testIndex
	for _, tc := range []struct {
		name  string
		state *state.State
		off   string
		forks bool
	}{
		{"one of two continues without its peer", clusterOf("n1", "n2"), "n2", true},
		{"the peer need not know that they are a pair", newPair, "n2", true},
		{"the peer may be a removed node that still votes", retireLast(clusterOf("n1", "n2")), "n2", true},
		{"the peer may have a successor that does not vote yet", demote(retireLast(clusterOf("n1", "n2", "n3")), "n2"), "n3", true},
		{"the peer may have lost its vote", demote(clusterOf("n1", "n2"), "n2"), "n2", true},
		{"a configured learner is not the peer", demote(clusterOf("n1", "n2", "l3"), "n2"), "l3", false},
		{"a third node that is configured to vote prevents it", demote(clusterOf("n1", "n2", "n3"), "n3"), "n2", false},
		{"a third node that still votes prevents it", retireLast(clusterOf("n1", "n2", "n3")), "n2", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", tc.state)
			n.appendUncommitted()
			n.pass(pastDeadtime)
			n.expect("replies", n.confirmFenced(tc.off) != nil, tc.forks)
			n.expect("continues alone", n.leftLineage(), tc.forks)
		})
	}
}

func TestConfirmationWithoutAState(t *testing.T) {
	t.Run("an unknown node is refused", func(t *testing.T) {
		n := startWithStore(t, "n1", clusterOf("n1", "n2").Config, protocol.Stored{})
		n.expect("refuses", n.confirmFenced("n9").Code == api.CodeNoSuch, true)
	})
	t.Run("a learner forms no cluster without the only voter", func(t *testing.T) {
		n := startWithStore(t, "l2", clusterOf("n1", "l2").Config, protocol.Stored{})
		n.confirmFenced("n1")
		n.expect("has a log", n.Log != nil, false)
	})
	t.Run("a node that awaits its first snapshot has nothing to continue with", func(t *testing.T) {
		welcomed := protocol.Stored{Identity: protocol.Identity{Lineage: testLineage, RaftID: 3}}
		n := startWithStore(t, "n1", clusterOf("n1", "n2").Config, welcomed)
		n.confirmFenced("n2")
		n.expect("continues alone", n.leftLineage(), false)
	})
}
