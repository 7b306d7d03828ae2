package consensus

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/state"
	"haven/config"
)

func TestTakeoverWaits(t *testing.T) {
	startPair := func(t *testing.T, bootAlone config.BootAlone) *testNode {
		s := clusterOf("n1", "n2")
		s.Config.BootAlone = bootAlone
		return startNode(t, "n1", s)
	}
	t.Run("while another machine may have this node's name", func(t *testing.T) {
		n := startPair(t, config.BootWait)
		n.Receive(n.hello("n2"))
		n.pass(pastDeadtime)
		n.suspectDuplicate()
		n.expectAfter(testDeadtime/2, waits)
		n.expectAfter(testDeadtime, continues)
	})
	t.Run("for initdead if this node misses a decision", func(t *testing.T) {
		n := startPair(t, config.BootTakeover)
		n.Receive(n.helloAhead("n2"))
		n.expectAfter(testInitdead/2, waits)
		n.expectAfter(testInitdead, continues)
	})
	t.Run("until a peer in another lineage is silent", func(t *testing.T) {
		n := startPair(t, config.BootTakeover)
		n.pass(pastInitdead)
		n.Receive(n.foreignHello("n2"))
		n.expectAfter(testDeadtime/2, waits)
		n.expectAfter(testDeadtime, continues)
	})
	t.Run("for a peer that was never heard, whose silence counts from the daemon's start", func(t *testing.T) {
		n := startPair(t, config.BootTakeover)
		n.expectAfter(pastInitdead, continues)
		since, _ := n.LastHeard("n2")
		n.expect("the peer is silent since the start", since == n.Started, true)
	})
	t.Run("if a snapshot that is being stored configures a third voter", func(t *testing.T) {
		n := startPair(t, config.BootWait)
		snapshot := MakeSnapshot(testIndex+1, testTerm, demote(clusterOf("n1", "n2", "n3"), "n3"))
		n.Receive(n.raftMessage("n2", testTerm, &pb.Message{Type: pb.MsgSnap.Enum(), Snapshot: snapshot}))
		n.ProcessReady()
		n.pass(pastDeadtime)
		n.expectAfter(testDeadtime, waits)
	})
}

// A peer that had an empty store before it fell silent may have formed a cluster since.
func TestPeerWithAnEmptyStore(t *testing.T) {
	for _, policy := range []config.TwoNode{config.Takeover, config.TwoNodeFence} {
		t.Run(string(policy), func(t *testing.T) {
			s := clusterOf("n1", "n2")
			s.Config.TwoNode = policy
			n := startNode(t, "n1", s)
			n.Receive(n.emptyHello("n2"))
			n.expectAfter(2*testDeadtime, waits)
			n.Receive(n.emptyHello("n2"))
			n.expectAfter(testDeadtime/2, continues)
		})
	}
}

func TestBootedAlone(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*testNode)
		want   bool
	}{
		{"the sole voter of an earlier boot has", func(*testNode) {}, true},
		{"a daemon that has only restarted has not", func(n *testNode) { n.Log.State.Nodes["n1"].Boot = testBoot }, false},
		{"one of two voters has not", func(n *testNode) { n.Log.State.Voters = []uint64{1, 2} }, false},
		{"a node whose peer has left since the boot has not", func(n *testNode) {
			n.Log.State.Voters = []uint64{1, 2}
			n.Advance()
			demote(n.Log.State, "n2")
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := demote(clusterOf("n1", "n2"), "n2")
			s.Nodes["n1"].Boot = "earlier"
			n := startNode(t, "n1", s)
			tc.change(n)
			n.expect("has booted alone", n.BootedAlone(), tc.want)
		})
	}
}

func TestRetiringPeer(t *testing.T) {
	twoRemoved := func() *state.State { return retireLast(retireLast(clusterOf("n1", "n2", "n3"))) }
	borrowedVote := clusterOf("n1", "n2")
	borrowedVote.Config.Nodes[1].Votes = 0
	for _, tc := range []struct {
		name  string
		state *state.State
		want  bool
	}{
		{"is a removed node with the only other vote", retireLast(clusterOf("n1", "n2")), true},
		{"is no longer configured", borrowedVote, false},
		{"leaves no other configured voter behind", demote(retireLast(clusterOf("n1", "n3", "n2")), "n3"), false},
		{"is not one of three voters", twoRemoved(), false},
		{"still votes", demote(twoRemoved(), "n2"), false},
		{"votes together with this node", demote(twoRemoved(), "n1"), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", tc.state)
			n.expect("n2 is retiring", n.Log.isRetiring("n1", "n2"), tc.want)
		})
	}
}

func TestBootAloneInTheFile(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*config.Cluster)
		counts bool
	}{
		{"counts in an edited file", func(*config.Cluster) {}, true},
		{"does not count in the file of another cluster", func(file *config.Cluster) { file.Name = "other" }, false},
		{"does not count in a file with other voters", func(file *config.Cluster) { file.Nodes[1].Name = "n3" }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2"))
			n.file.BootAlone = config.BootTakeover
			tc.change(&n.file)
			n.seekFor(pastInitdead)
			n.expect("continues alone", n.leftLineage(), tc.counts)
		})
	}
}

func TestPeerReturnsWhileAForkIsStored(t *testing.T) {
	for _, tc := range []struct {
		name                string
		off, alone, revoked bool
	}{
		{name: "a sole voter no longer counts as off", off: true, alone: true, revoked: true},
		{name: "a peer that needs this node's vote has started nothing", off: true},
		{name: "a takeover has not relied on the peer being off", alone: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2"))
			n.expect("forks", n.fork("n2", n.Now, "", tc.off), true)
			n.pass(testDeadtime)
			msg := n.foreignHello("n2")
			msg.Hello.Alone = tc.alone
			n.Receive(msg)
			n.flush()
			n.expect("has replaced the fork", len(n.Log.State.Ancestors) == 2, tc.revoked)
		})
	}
}
