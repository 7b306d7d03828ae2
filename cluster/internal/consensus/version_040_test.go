package consensus

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestBootedSoleVoterYieldsToADeciding040(t *testing.T) {
	for _, decides := range []bool{false, true} {
		s := demote(clusterOf("n1", "n2"), "n2")
		s.Nodes["n1"].Boot = "earlier"
		n := startNode(t, "n1", s)
		n.pass(pastDeadtime)
		n.NoteOutdatedSender(protocol.OutdatedSender{Node: "n2", Decides: decides})
		n.Advance()
		n.expect("campaigns", !n.Log.isFollower(), !decides)
	}
}

func TestUpgradedNodeContinuesAloneOnlyAfterMeetingItsPeer(t *testing.T) {
	s := clusterOf("n1", "n2")
	s.Config.BootAlone = config.BootTakeover
	s.ClusterVersion = api.OldestVersion
	n := startNode(t, "n1", s)
	n.identity.Format = protocol.StoreFormat040
	n.expectAfter(2*testInitdead, waits)
	n.Receive(n.hello("n2"))
	n.expectAfter(2*testDeadtime, continues)
}
