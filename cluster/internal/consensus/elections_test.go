package consensus

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// TestPromiseToADeadDaemon: a voter's promise to a coordinator ends when it hears from a
// later daemon of the same node and boot. A message from another boot or an earlier daemon
// proves nothing, because it may have been delayed.
func TestPromiseToADeadDaemon(t *testing.T) {
	for _, msg := range []struct {
		protocol.Message
		void bool
	}{
		{protocol.Message{From: "n2", Boot: "b", RunID: "2"}, false},
		{protocol.Message{From: "n2", Boot: "b", RunID: "1"}, false},
		{protocol.Message{From: "n2", Boot: "a", RunID: "9"}, false},
		{protocol.Message{From: "n3", Boot: "b", RunID: "9"}, false},
		{protocol.Message{From: "n2", Boot: "b", RunID: "10"}, true},
	} {
		e := election{answered: clock.Instant{Boot: 1, Raw: 1}, promisedTo: "n2", promiseSeq: messageSeq{boot: "b", runID: "2"}}
		e.releaseIfRestarted(&msg.Message)
		if void := e.answered.IsZero(); void != msg.void {
			t.Errorf("%s, boot %s, start %s: the promise is void: %v", msg.From, msg.Boot, msg.RunID, void)
		}
	}
}

// TestTimingOfAnEditedFile: raft's election timeout comes from the cluster's deadtime. With the
// shorter one of an edited file, a coordinator would step down while it still has quorum.
func TestTimingOfAnEditedFile(t *testing.T) {
	cfg := config.Cluster{Keepalive: time.Second, Deadtime: 10 * time.Second, Nodes: []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}}}
	stored := firstStored(protocol.Identity{RaftID: 1}, state.New(cfg, "digest", "lineage"), 1, 1)
	cfg.Deadtime = 2 * time.Second
	l, err := openRaftLog(&stored)
	if err != nil {
		t.Fatal(err)
	}
	for range 9 {
		l.Tick()
	}
	if !l.isFollower() {
		t.Error("raft has timed out before the cluster's deadtime")
	}
}

func TestPromiseHoldsWhileARemovedNodeStillVotes(t *testing.T) {
	n := startNode(t, "n1", retireLast(clusterOf("n1", "n2", "n3")))
	n.pass(pastDeadtime)
	n.Receive(n.heartbeat("n2", testTerm))
	n.expect("may vote", n.election.mayVote(), false)
}

func TestWhoCampaigns(t *testing.T) {
	campaigns := func(n *testNode) bool {
		n.Advance()
		return !n.Log.isFollower()
	}
	t.Run("a removed node does not", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.removal.reportedBy = "n2"
		n.pass(time.Minute)
		n.expect("campaigns", campaigns(n), false)
	})
	t.Run("a witness does not", func(t *testing.T) {
		n := startNode(t, "w3", clusterOf("n1", "n2", "w3"))
		n.Log.State.Witness = new(state.WitnessState)
		n.pass(time.Minute)
		n.expect("campaigns", campaigns(n), false)
	})
	t.Run("a single node does at once after its boot", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1"))
		n.expect("campaigns", campaigns(n), true)
	})
	t.Run("a single node does at once, even with a pending configuration", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1"))
		n.Log.State.Pending = &state.PendingConfig{Config: clusterOf("n1").Config}
		n.expect("campaigns", campaigns(n), true)
	})
	t.Run("a single node listens first if the pending configuration has a second voter", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1"))
		n.Log.State.Pending = &state.PendingConfig{Config: clusterOf("n1", "n2").Config}
		n.expect("campaigns after its boot", campaigns(n), false)
		n.pass(pastDeadtime)
		n.expect("campaigns after deadtime", campaigns(n), true)
	})
	t.Run("a sole voter does when its promise to the former coordinator has ended", func(t *testing.T) {
		n := startNode(t, "n1", demote(clusterOf("n1", "n2"), "n2"))
		n.pass(pastDeadtime)
		n.Receive(n.heartbeat("n2", testTerm))
		n.expect("campaigns during the promise", campaigns(n), false)
		n.pass(testDeadtime)
		n.expect("campaigns after the promise", campaigns(n), true)
	})
	t.Run("the successor of a coordinator that leaves does at once, even after its boot", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2"))
		n.Receive(n.heartbeat("n2", testTerm))
		n.Receive(n.leave("n2", testTerm))
		n.expect("campaigns", campaigns(n), true)
	})
	t.Run("a voter that has refused its vote does not wait for that candidate", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.pass(pastDeadtime)
		n.receiveRaft("n2", testTerm+1, &pb.Message{Type: pb.MsgVote.Enum()}) // with an empty log
		n.expect("campaigns", campaigns(n), true)
	})
	t.Run("a winner that has lost its majority before its first commit waits", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.becomeLeader()
		n.pass(pastDeadtime)
		n.Log.CheckQuorum()
		n.expect("campaigns", campaigns(n), false)
	})
}

func TestCandidateGivesUp(t *testing.T) {
	t.Run("when it hears no majority", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.becomeCandidate()
		n.pass(pastDeadtime)
		n.Advance()
		n.expect("is a candidate", n.Log.isCandidate(), false)
	})
	t.Run("after a refusal, even if one of an earlier term follows", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.becomeCandidate()
		n.receiveRaft("n2", testTerm+1, &pb.Message{Type: pb.MsgVoteResp.Enum(), Reject: new(true)})
		n.receiveRaft("n3", testTerm, &pb.Message{Type: pb.MsgVoteResp.Enum(), Reject: new(true)})
		n.pass(2 * n.Pace())
		n.Advance()
		n.expect("is a candidate", n.Log.isCandidate(), false)
	})
}

func TestLeaveOfAnEarlierTermEndsNoPromise(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.pass(pastDeadtime)
	n.Receive(n.heartbeat("n2", testTerm))
	n.Receive(n.leave("n2", testTerm-1))
	n.expect("may vote after the old Leave", n.election.mayVote(), false)
	n.Receive(n.leave("n2", testTerm))
	n.expect("may vote after the current Leave", n.election.mayVote(), true)
}

func TestOvertakenLeave(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*protocol.Message)
		ends   bool
	}{
		{"ends the promise to an earlier heartbeat", func(*protocol.Message) {}, true},
		{"does not end the promise to a later heartbeat", func(msg *protocol.Message) { msg.Count = 1 }, false},
		{"does not end the promise to another node", func(msg *protocol.Message) { msg.From = "n3" }, false},
		{"does not end the promise to another boot", func(msg *protocol.Message) { msg.Boot = "earlier" }, false},
		{"does not end the promise to another daemon", func(msg *protocol.Message) { msg.RunID = "1" }, false},
		{"is the only kind of message that ends a promise", func(msg *protocol.Message) { msg.Leave = nil }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
			n.Receive(n.heartbeat("n2", testTerm))
			leave := n.leave("n2", testTerm)
			tc.change(leave)
			n.expect("ends the promise", n.election.endsPromise(leave), tc.ends)
		})
	}
}
