package consensus

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
)

func TestWhoCountsAsAWitness(t *testing.T) {
	s := clusterOf("n1", "n2", "w3")
	s.Removed = []state.RemovedNode{{Node: config.Node{Name: "n4"}}, {Node: config.Node{Name: "w5", Witness: true}}}
	n := startNode(t, "n1", s)
	n.expect("a removed node counts", n.IsWitness("n4"), false)
	n.expect("a removed witness counts", n.IsWitness("w5"), true)
	n.expect("a stranger counts", n.IsWitness("n9"), true)

	n = startWithStore(t, "w3", s.Config, protocol.Stored{})
	n.expect("a witness without a store counts itself", n.IsWitness("w3"), true)
	n = startWithStore(t, "n9", s.Config, protocol.Stored{})
	n.expect("a node that is not configured counts itself", n.IsWitness("n9"), false)
}

func TestWhatAWitnessMaySay(t *testing.T) {
	response := func(raw *pb.Message) []byte {
		raw.Type = pb.MsgAppResp.Enum()
		return MustMarshal(raw)
	}
	beyondLog := new(uint64(testIndex + 1))
	for _, tc := range []struct {
		name   string
		msg    protocol.Message
		counts bool
	}{
		{"that it has stored the first state", protocol.Message{Form: &protocol.Form{Stored: true}}, true},
		{"no first state of its own", protocol.Message{Form: new(protocol.Form)}, false},
		{"no id with control characters", protocol.Message{Boot: "a\x1b[2J", Hello: new(protocol.Hello)}, false},
		{"no introduction without a seal", protocol.Message{Introduction: new(protocol.Introduction)}, false},
		{"an acknowledgement", protocol.Message{Raft: response(new(pb.Message))}, true},
		{"no acknowledgement beyond the log", protocol.Message{Raft: response(&pb.Message{Index: beyondLog})}, false},
		{"a rejection of any index", protocol.Message{Raft: response(&pb.Message{Index: beyondLog, Reject: new(true)})}, true},
		{"no long response", protocol.Message{Raft: response(&pb.Message{Context: make([]byte, maxResponse)})}, false},
		{"no term of the far future", protocol.Message{Raft: response(&pb.Message{Term: new(uint64(2 * maxTermJump))})}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "w3"))
			n.Options.Sealer = key.NewRing(key.Keys{key.New()})
			tc.msg.From = "w3"
			n.expect("the message counts", n.screenMessage(&tc.msg) != nil, tc.counts)
		})
	}

	n := startWithStore(t, "n1", clusterOf("n1", "n2", "w3").Config, protocol.Stored{})
	n.expect("a node without a log takes a response", n.isResponse(response(new(pb.Message))), false)
}

func TestWhenAWitnessMayRaiseTheTermAgain(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3", "n4", "w5"))
	n.Receive(n.heartbeat("n2", testTerm))
	n.expect("the first attempt is allowed", n.election.acceptWitnessTerm(), true)
	n.expect("a second attempt under a coordinator is allowed", n.election.acceptWitnessTerm(), false)
	n.pass(pastDeadtime)
	n.expect("an attempt is allowed when the witness is needed", n.election.acceptWitnessTerm(), true)
	n.pass(2 * witnessTermInterval)
	n.Receive(n.heartbeat("n2", testTerm))
	n.expect("an attempt is allowed after the interval", n.election.acceptWitnessTerm(), true)
}
