package consensus

import (
	"testing"
	"time"

	"haven/cluster/protocol"
)

func TestReturnedHello(t *testing.T) {
	for _, tc := range []struct {
		name    string
		change  func(*testNode, *protocol.Message)
		extends bool
	}{
		{"extends the lease if it completes a majority", func(*testNode, *protocol.Message) {}, true},
		{"must be of this boot", func(_ *testNode, msg *protocol.Message) { msg.Hello.Extends.Boot = "earlier" }, false},
		{"must be of this daemon", func(_ *testNode, msg *protocol.Message) { msg.Hello.Extends.RunID = "1" }, false},
		{"must not be of the future", func(n *testNode, msg *protocol.Message) { msg.Hello.Extends.Sent = n.Now.Add(time.Hour) }, false},
		{"must come from this lineage", func(_ *testNode, msg *protocol.Message) { msg.Lineage = "other" }, false},
		{"makes no majority with a node that keeps a promise", func(n *testNode, _ *protocol.Message) {
			n.Receive(n.heartbeat("n3", testTerm))
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
			n.pass(pastDeadtime)
			msg := n.hello("n2")
			msg.Hello.Extends = protocol.HelloStamp{Boot: testBoot, RunID: testRunID, Sent: n.Now}
			tc.change(n, msg)
			n.Receive(msg)
			n.expect("the lease is extended", n.observed.extended, tc.extends)
		})
	}
}

// The next coordinator waits for each extension that is counted, so a needless one delays a failover.
func TestWhichExtensionsAreCounted(t *testing.T) {
	for _, tc := range []struct {
		name    string
		node    string
		silence time.Duration
		counted bool
	}{
		{"that of a node which asks", "n2", 0, true},
		{"none for a node that has fallen silent", "n2", pastDeadtime, false},
		{"none for a witness, which has no lease", "w3", 0, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startNode(t, "n1", clusterOf("n1", "n2", "w3"))
			n.pass(pastDeadtime)
			n.Receive(n.hello(tc.node))
			n.pass(tc.silence)
			n.SeekQuorum()
			n.expect("an extension is counted", n.Extensions() > 0, tc.counted)
		})
	}
}
