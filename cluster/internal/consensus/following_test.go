package consensus

import (
	"testing"
	"time"

	"haven/cluster/protocol"
)

func TestResignationIsOfOneNodeAndTerm(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.Receive(n.heartbeat("n2", testTerm))
	n.Receive(n.leave("n2", testTerm))
	n.expect("the coordinator has resigned", n.Follow.hasResigned("n2", testTerm), true)
	n.expect("another node has resigned", n.Follow.hasResigned("n3", testTerm), false)
	n.expect("the coordinator has resigned from the next term", n.Follow.hasResigned("n2", testTerm+1), false)
}

func TestWhichHeartbeatsCount(t *testing.T) {
	t.Run("not a deposed coordinator's, even before raft knows the new term", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.Receive(n.heartbeat("n3", testTerm+1))
		toAnswer, _ := n.Receive(n.heartbeat("n2", testTerm))
		n.expect("answers", toAnswer != nil, false)
	})
	t.Run("that of a second coordinator in a term, as after a restored backup", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.Receive(n.heartbeat("n2", testTerm))
		n.Receive(n.heartbeat("n3", testTerm))
		n.expect("follows the node that has its promise", n.Follow.From == "n3", true)
	})
	t.Run("one that was sent after a Leave, but not one that the Leave has overtaken", func(t *testing.T) {
		n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
		n.Receive(n.heartbeat("n2", testTerm))
		overtaken := n.heartbeat("n2", testTerm)
		n.Receive(n.leave("n2", testTerm))
		toAnswer, _ := n.Receive(overtaken)
		n.expect("answers the overtaken heartbeat", toAnswer != nil, false)
		toAnswer, _ = n.Receive(n.heartbeat("n2", testTerm))
		n.expect("answers the later heartbeat", toAnswer != nil, true)
	})
}

// A node sets its store aside if the coordinator has revoked its raft id. A stale heartbeat must not cause that.
func TestHeartbeatWithAnotherRaftID(t *testing.T) {
	const none, lower, higher = 0, 1, 9
	current := func(*protocol.Message) {}
	overtaken := func(msg *protocol.Message) { msg.Count = 1 }
	for _, tc := range []struct {
		name    string
		id      uint64
		change  func(*protocol.Message)
		revokes bool
	}{
		{"a higher id revokes", higher, current, true},
		{"a higher id revokes although it was overtaken", higher, overtaken, true},
		{"a missing id revokes", none, current, true},
		{"a missing id is stale if it was overtaken", none, overtaken, false},
		{"a lower id is stale", lower, current, false},
		{"an earlier term is stale", none, func(msg *protocol.Message) { msg.Heartbeat.Term-- }, false},
		{"a shorter log is stale", none, func(msg *protocol.Message) { msg.Heartbeat.Applied-- }, false},
		{"an earlier send time is stale", none, func(msg *protocol.Message) { msg.Heartbeat.Sent.Boot = 1 }, false},
		{"the send times of two terms are not compared", none, func(msg *protocol.Message) {
			msg.Heartbeat.Term++
			msg.Heartbeat.Sent.Boot = 1
		}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n3", clusterOf("n1", "n2", "n3"))
			n.Receive(n.heartbeat("n2", testTerm+1))
			msg := n.heartbeat("n2", testTerm+1)
			msg.Heartbeat.RaftID = tc.id
			tc.change(msg)
			n.Receive(msg)
			n.expect("sets its store aside", n.leftLineage(), tc.revokes)
		})
	}
}

// Just after a boot, a time that was never set lies only a moment in the past.
func TestContactAfterABoot(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.expect("has a recent heartbeat before the first", n.hasRecentHeartbeat(), false)
	n.Receive(n.heartbeat("n2", testTerm))
	n.expect("is in contact before the first echo", n.InContact(), false)
	n.Follow.Echoed(n.Now)
	n.expect("is in contact after the first echo", n.InContact(), true)
}

func TestLateEchoDoesNotEndTheContact(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.pass(time.Minute)
	n.Receive(n.heartbeat("n2", testTerm))
	n.Follow.Echoed(n.Now)
	n.expect("the late echo is the newest", n.Follow.Echoed(n.Started), false)
	n.expect("is in contact", n.InContact(), true)
}
