package consensus

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

func TestWhichMessagesReachTheCaller(t *testing.T) {
	foreignRefusal := func(recovered bool) func(*testNode, *protocol.Message) {
		return func(_ *testNode, msg *protocol.Message) {
			msg.Lineage = "other"
			msg.Answer = nil
			msg.Refusal = &api.Refusal{Result: api.RequestResult{Recovered: recovered}}
		}
	}
	for _, tc := range []struct {
		name    string
		change  func(*testNode, *protocol.Message)
		reaches bool
	}{
		{"that of a member", func(*testNode, *protocol.Message) {}, true},
		{"none on a removed node", func(n *testNode, _ *protocol.Message) { n.removal.reportedBy = "n3" }, false},
		{"none of a replaced machine", func(n *testNode, msg *protocol.Message) {
			n.Log.State.Nodes["n2"].Predecessor.Below = 4
			msg.ID = 2
		}, false},
		{"none that a witness has sent under a node's name", func(_ *testNode, msg *protocol.Message) { msg.Untrusted = true }, false},
		{"none under this node's name", func(_ *testNode, msg *protocol.Message) { msg.From = "n1" }, false},
		{"none of a stranger", func(_ *testNode, msg *protocol.Message) { msg.From = "n9" }, false},
		{"none of another lineage", func(_ *testNode, msg *protocol.Message) { msg.Lineage = "other" }, false},
		{"none before the log is stored", func(n *testNode, _ *protocol.Message) { n.Log = nil }, false},
		{"no refusal of another lineage", foreignRefusal(false), false},
		{"the reply from the lineage that a request has begun", foreignRefusal(true), true},
		{"a refusal of this lineage, even before the log is stored", func(n *testNode, msg *protocol.Message) {
			n.Log = nil
			msg.Answer = nil
			msg.Refusal = new(api.Refusal)
		}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
			msg := n.message("n2")
			msg.Answer = new(protocol.Answer)
			tc.change(n, msg)
			got, _ := n.Receive(msg)
			n.expect("the caller gets the message", got != nil, tc.reaches)
		})
	}
}

func TestWhichOvertakenMessagesAreAdmitted(t *testing.T) {
	for _, tc := range []struct {
		name     string
		fill     func(*protocol.Message)
		admitted bool
	}{
		{"no Welcome", func(msg *protocol.Message) { msg.Welcome = new(protocol.Welcome) }, false},
		{"no Leave that ends no promise", func(msg *protocol.Message) { msg.Leave = new(protocol.LeaveMessage) }, false},
		{"no Form of a lineage that the sender has left", func(msg *protocol.Message) { msg.Form = &protocol.Form{Lineage: "other"} }, false},
		{"a Form that is still offered", func(msg *protocol.Message) { msg.Form = &protocol.Form{Lineage: testLineage} }, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
			overtaken := n.message("n2")
			tc.fill(overtaken)
			hello := n.hello("n2")
			hello.Hello.Index = 1
			n.Receive(hello)
			admitted, _ := n.admit(overtaken)
			n.expect("the message is admitted", admitted, tc.admitted)
		})
	}
}

func TestEarlierDaemonIsLateOnlyWhileALaterOneIsHeard(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	n.Receive(n.hello("n2"))
	msg := n.hello("n2")
	msg.RunID = "1"
	n.expect("the message is late at first", n.isLate(msg), true)
	n.pass(pastDeadtime)
	n.expect("the message is late after deadtime", n.isLate(msg), false)
}

// Otherwise the message could be replayed to any other node.
func TestMessageForAnUnknownBootNamesItsRecipient(t *testing.T) {
	n := startWithStore(t, "n1", clusterOf("n1", "n2").Config, protocol.Stored{})
	n.Send("n2", protocol.Message{})
	sent, _ := n.Effects[len(n.Effects)-1].(protocol.Send)
	n.expect("the message names n2", sent.Message.To == "n2", true)
}
