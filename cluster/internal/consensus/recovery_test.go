package consensus

import (
	"slices"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// hellos says how to make the Hello of each node that is heard.
type hellos map[string]func(n *testNode, from string) *protocol.Message

var (
	sameLog      = (*testNode).hello
	longerLog    = (*testNode).helloAhead
	otherLineage = (*testNode).foreignHello
	emptyStore   = (*testNode).emptyHello
)

// startSurvivor returns a node that has listened for deadtime, and has just got these Hellos.
func startSurvivor(t *testing.T, self string, s *state.State, heard hellos) *testNode {
	t.Helper()
	n := startNode(t, self, s)
	n.pass(pastDeadtime)
	for from, hello := range heard {
		n.Receive(hello(n, from))
	}
	return n
}

// confirmLost returns the reply of ConfirmLost, or nil if there is none.
func (n *testNode) confirmLost(node string) (reply *api.RequestResult) {
	n.ConfirmLost(&api.Request{Node: node}, func(r api.RequestResult) { reply = &r })
	n.flush()
	return reply
}

func TestAwaitedVoters(t *testing.T) {
	borrowedVote := clusterOf("n1", "n2")
	borrowedVote.Config.Nodes[1].Votes = 0
	for _, tc := range []struct {
		name  string
		state *state.State // its first node is the survivor
		heard hellos
		want  []string
	}{
		{"none while a majority survives", clusterOf("n1", "n2", "n3"), hellos{"n2": sameLog}, nil},
		{"the silent voters, but no learner", clusterOf("n1", "n2", "n3", "l4"), nil, []string{"n2", "n3"}},
		{"a learner makes no majority", clusterOf("n1", "n2", "n3", "l4"), hellos{"l4": sameLog}, []string{"n2", "n3"}},
		{"a silent node that may have got its vote", demote(clusterOf("n1", "n2", "n3"), "n3"), nil, []string{"n2", "n3"}},
		{"no survivor that awaits its vote", demote(clusterOf("n1", "n2", "n3"), "n3"), hellos{"n3": sameLog}, []string{"n2"}},
		{"a removed node that still votes", retireLast(clusterOf("n1", "n2")), nil, []string{"n2"}},
		{"a configured learner that still votes", borrowedVote, nil, []string{"n2"}},
		{"a voter with an empty store", clusterOf("n1", "n2", "n3"), hellos{"n2": emptyStore}, []string{"n2", "n3"}},
		{"a witness of another lineage", clusterOf("n1", "n2", "w3"), hellos{"w3": otherLineage}, []string{"n2", "w3"}},
		{"no witness of this lineage", clusterOf("n1", "n2", "w3"), hellos{"w3": sameLog}, nil},
		{"no node of another lineage, whose log may win", clusterOf("n1", "n2", "n3"), hellos{"n2": otherLineage}, nil},
		{"not the silent peer in a pair", clusterOf("n1", "n2"), nil, nil},
		{"the empty peer in a pair", clusterOf("n1", "n2"), hellos{"n2": emptyStore}, []string{"n2"}},
		{"both of a pair, for their learner", clusterOf("l1", "n2", "n3"), nil, []string{"n2", "n3"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startSurvivor(t, tc.state.Config.Nodes[0].Name, tc.state, tc.heard)
			if got := n.AwaitedVoters(); !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}

func TestUnheardWitnessIsNotEmptyAfterABoot(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "w3"))
	n.expect("the witness is empty", n.recovery.isEmpty("w3"), false)
}

func TestBestSurvivor(t *testing.T) {
	for _, tc := range []struct {
		name  string
		heard hellos
		want  string
	}{
		{"is the first of equal voters", hellos{"n2": sameLog, "n4": sameLog}, "n2"},
		{"is a voter rather than a learner", hellos{"l1": sameLog}, "n3"},
		{"is a learner with a newer log", hellos{"l1": longerLog}, "l1"},
		{"is never a witness", hellos{"w5": longerLog}, "n3"},
		{"is of this lineage", hellos{"n2": otherLineage}, "n3"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startSurvivor(t, "n3", clusterOf("l1", "n2", "n3", "n4", "w5"), tc.heard)
			if got := n.recovery.bestSurvivor(); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestWhenALossIsConfirmed(t *testing.T) {
	for _, tc := range []struct {
		name    string
		change  func(*testNode)
		replies bool
	}{
		{"when the majority is lost", func(*testNode) {}, true},
		{"not while a majority survives", func(n *testNode) { n.Receive(n.hello("n2")) }, false},
		{"not while another machine may have this node's name", (*testNode).suspectDuplicate, false},
		{"not while this node cannot write", func(n *testNode) { n.DiskChanged(protocol.DiskState{Fault: "full"}) }, false},
		{"not without a log", func(n *testNode) { n.dropLineage() }, false},
		{"not while a survivor is a coordinator", func(n *testNode) {
			msg := n.foreignHello("l4")
			msg.Hello.Lead = true
			n.Receive(msg)
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startSurvivor(t, "n1", clusterOf("n1", "n2", "n3", "l4"), nil)
			tc.change(n)
			n.expect("replies", n.confirmLost("n3") != nil, tc.replies)
		})
	}
}

func TestConfirmationOfALossIsRefused(t *testing.T) {
	t.Run("for a node that survives", func(t *testing.T) {
		n := startSurvivor(t, "n1", clusterOf("n1", "n2", "n3", "n4"), hellos{"n2": sameLog})
		n.expect("refuses", n.confirmLost("n2").Code == api.CodeUnsafe, true)
	})
	t.Run("if only a node that is being removed has a state", func(t *testing.T) {
		n := startSurvivor(t, "n4", retireLast(clusterOf("n1", "n2", "n3", "n4")), nil)
		awaitsSnapshot := n.message("n1")
		awaitsSnapshot.Hello = new(protocol.Hello)
		n.Receive(awaitsSnapshot)
		reply := n.confirmLost("n2")
		n.expect("refuses", reply != nil && reply.Code == api.CodeUnsatisfied, true)
	})
}

// A fork backdates the peer's silence by deadtime, which can reach back before this node's boot.
func TestSilenceSinceBeforeTheBootIsNoConfirmation(t *testing.T) {
	n := startSurvivor(t, "n1", clusterOf("n1", "n2", "n3"), nil)
	n.Now.Boot, n.Now.Raw = time.Second, time.Second
	n.heard["n2"] = n.Now.Add(-pastDeadtime)
	n.expect("is confirmed", n.recovery.isConfirmed("n2"), false)
}

func TestConfirmationOfAnEmptyNode(t *testing.T) {
	n := startSurvivor(t, "n1", clusterOf("n1", "n2", "n3"), hellos{"n2": emptyStore})
	n.confirmLost("n2")
	n.pass(time.Second)
	n.Receive(n.emptyHello("n2"))
	n.expect("holds while the node is heard to be empty", n.recovery.isConfirmed("n2"), true)
	n.pass(pastDeadtime)
	n.expect("holds when the node is silent, and may have joined the others", n.recovery.isConfirmed("n2"), false)
}

func TestLineageDoesNotOverruleItself(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	msg := n.hello("n2")
	msg.Hello.Origin = n.Log.State.Origin()
	msg.Hello.Recovered = 1
	n.Receive(msg)
	n.expect("gives up its log", n.leftLineage(), false)
}

func TestCoordinatorHeardAfter(t *testing.T) {
	n := startNode(t, "n1", clusterOf("n1", "n2", "n3"))
	began := n.Now
	n.pass(time.Second)
	n.Receive(n.hello("n2"))
	n.expect("a node that does not lead counts", n.recovery.coordinatorHeardAfter(began) != "", false)
	msg := n.hello("n2")
	msg.Hello.Lead = true
	n.Receive(msg)
	n.expect("a coordinator counts", n.recovery.coordinatorHeardAfter(began) == "n2", true)
	n.expect("an earlier Hello counts", n.recovery.coordinatorHeardAfter(n.Now) != "", false)
}
