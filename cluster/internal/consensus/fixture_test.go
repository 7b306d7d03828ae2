package consensus

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// The cluster of a testNode has these values, unless a test changes them.
const (
	testLineage = "lineage"
	testBoot    = "boot"
	testRunID   = "5"
	testTerm    = 2
	testIndex   = 10

	testDeadtime = 2 * time.Second
	testInitdead = 10 * time.Second
	pastDeadtime = testDeadtime + 100*time.Millisecond
	pastInitdead = testInitdead + 500*time.Millisecond
)

// clusterOf returns the state of a cluster whose nodes have all joined. A name that begins with "w" is a witness, and
// one that begins with "l" is a learner. The voters have the raft ids from 1 on.
func clusterOf(names ...string) *state.State {
	cfg := config.Cluster{
		Name: "test", Keepalive: 500 * time.Millisecond, Deadtime: testDeadtime, Initdead: testInitdead,
		TwoNode: config.Takeover, BootAlone: config.BootWait,
		Groups: []config.Group{{Name: "web"}},
	}
	for _, name := range names {
		node := config.Node{Name: name, Votes: 1, Witness: strings.HasPrefix(name, "w")}
		if strings.HasPrefix(name, "l") {
			node.Votes = 0
		}
		cfg.Nodes = append(cfg.Nodes, node)
	}
	s := state.New(cfg, "digest", testLineage)
	for _, name := range names {
		ns := s.Nodes[name]
		ns.Joined = true
		ns.EverJoined = true
		ns.Boot = testBoot
		if ns.RaftID == 0 {
			s.ApplyVoterChange(0, state.VoterChange{ID: s.NextID, Node: name, Learner: true})
		}
	}
	return s
}

// demote takes a node's vote, and returns s. The node is still configured as a voter.
func demote(s *state.State, node string) *state.State {
	s.ApplyVoterChange(0, state.VoterChange{ID: s.Nodes[node].RaftID, Node: node, Learner: true})
	return s
}

// retireLast removes the last node from the configuration, and returns s. The node keeps its vote.
func retireLast(s *state.State) *state.State {
	last := len(s.Config.Nodes) - 1
	node := s.Config.Nodes[last]
	s.Config.Nodes = s.Config.Nodes[:last]
	s.Nodes[node.Name].Retired = &node
	return s
}

// testNode is a single Member. The test plays its clock, its disk and the other nodes, and so reaches orders of events
// that a script of the simulator cannot arrange.
type testNode struct {
	*Member
	t        *testing.T
	observed *testObserver
	received uint64 // the Count of the newest message
}

// startNode starts a daemon whose store has s, just after its machine has booted.
func startNode(t *testing.T, self string, s *state.State) *testNode {
	t.Helper()
	identity := protocol.Identity{Lineage: s.Lineage, RaftID: s.Node(self).RaftID}
	return startWithStore(t, self, s.Config, firstStored(identity, s, testIndex, testTerm))
}

func startWithStore(t *testing.T, self string, file config.Cluster, stored protocol.Stored) *testNode {
	t.Helper()
	now := clock.Instant{}.Add(10 * time.Millisecond)
	ctx := &step.Context{Self: self, Now: now, Started: now, Cache: step.NewCache(func(string) []string { return nil })}
	ctx.Options = protocol.Options{
		Node: self, Boot: testBoot, RunID: testRunID, Config: file, Digest: "digest", Stored: stored,
		Random: func(size int) []byte { return make([]byte, size) },
	}
	observed := new(testObserver)
	m, err := New(ctx, observed)
	if err != nil {
		t.Fatal(err)
	}
	return &testNode{Member: m, t: t, observed: observed, received: 100}
}

// pass moves the clocks, and runs nothing.
func (n *testNode) pass(d time.Duration) { n.Now = n.Now.Add(d) }

// flush completes all writes.
func (n *testNode) flush() {
	n.ProcessReady()
	for n.disk.saved < n.disk.storeSeq {
		n.StoreSaved(n.disk.saved + 1)
		n.ProcessReady()
	}
}

// seekFor lets the node seek quorum for a while, in which no message arrives.
func (n *testNode) seekFor(d time.Duration) {
	const interval = 50 * time.Millisecond
	for range d / interval {
		n.pass(interval)
		n.SeekQuorum()
		n.flush()
	}
}

// message returns the header of the next message from a node.
func (n *testNode) message(from string) *protocol.Message {
	n.received++
	return &protocol.Message{From: from, Boot: testBoot, RunID: testRunID, Count: n.received, Lineage: testLineage}
}

// hello returns the Hello of a node that has the same log, and no coordinator.
func (n *testNode) hello(from string) *protocol.Message {
	msg := n.message(from)
	msg.Hello = &protocol.Hello{Term: testTerm, Index: testIndex, Sent: n.Now}
	return msg
}

// helloAhead returns the Hello of a node that has applied an entry which this node lacks.
func (n *testNode) helloAhead(from string) *protocol.Message {
	msg := n.hello(from)
	msg.Hello.Index++
	msg.Applied = msg.Hello.End()
	return msg
}

// foreignHello returns the Hello of a node in another lineage.
func (n *testNode) foreignHello(from string) *protocol.Message {
	msg := n.hello(from)
	msg.Lineage = "other"
	return msg
}

// emptyHello returns the Hello of a node without a store.
func (n *testNode) emptyHello(from string) *protocol.Message {
	msg := n.message(from)
	msg.Lineage = ""
	msg.Hello = &protocol.Hello{Empty: true}
	return msg
}

// heartbeat returns a heartbeat that was sent after all earlier ones.
func (n *testNode) heartbeat(from string, term uint64) *protocol.Message {
	n.pass(time.Millisecond)
	msg := n.message(from)
	msg.Heartbeat = &protocol.Heartbeat{Term: term, Sent: n.Now, Applied: testIndex, RaftID: n.Log.ID}
	return msg
}

func (n *testNode) leave(from string, term uint64) *protocol.Message {
	msg := n.message(from)
	msg.Leave = &protocol.LeaveMessage{Term: term}
	return msg
}

// raftMessage addresses a message of raft to this node.
func (n *testNode) raftMessage(from string, term uint64, raw *pb.Message) *protocol.Message {
	raw.From = new(n.Log.State.Node(from).RaftID)
	raw.To = new(n.Log.ID)
	raw.Term = new(term)
	msg := n.message(from)
	msg.Raft = MustMarshal(raw)
	return msg
}

// receiveRaft delivers a message of raft, and completes the writes that it causes.
func (n *testNode) receiveRaft(from string, term uint64, raw *pb.Message) {
	n.Receive(n.raftMessage(from, term, raw))
	n.flush()
}

// appendUncommitted stores an entry from n2, which n2 may or may not have committed.
func (n *testNode) appendUncommitted() {
	entry := state.Entry{Records: []state.Record{&state.OfflineRecord{Node: n.Self}}}
	end := n.Log.end()
	n.receiveRaft("n2", testTerm, &pb.Message{
		Type: pb.MsgApp.Enum(), Index: new(end.Index), LogTerm: new(end.Term),
		Entries: []*pb.Entry{{Index: new(end.Index + 1), Term: new(end.Term), Data: entry.Marshal()}},
	})
}

// becomeCandidate wins the pre-vote for the next term, with the help of n2.
func (n *testNode) becomeCandidate() {
	n.t.Helper()
	n.pass(pastDeadtime)
	n.Advance()
	n.receiveRaft("n2", testTerm+1, &pb.Message{Type: pb.MsgPreVoteResp.Enum()})
	n.Advance()
	if !n.Log.isCandidate() {
		n.t.Fatal("the node has not become a candidate")
	}
}

// becomeLeader wins the next term with the vote of n2. The first entry of the term is not committed.
func (n *testNode) becomeLeader() {
	n.t.Helper()
	n.becomeCandidate()
	n.receiveRaft("n2", testTerm+1, &pb.Message{Type: pb.MsgVoteResp.Enum()})
	n.Advance()
	if n.Lead == nil {
		n.t.Fatal("the node has not become the leader")
	}
}

// suspectDuplicate makes the node suspect that another machine has its name.
func (n *testNode) suspectDuplicate() {
	n.duplicates.extendConflict(&n.duplicates.misaddressed, "other-boot", testDeadtime)
}

// confirmFenced returns the reply of ConfirmFenced, or nil if there is none.
func (n *testNode) confirmFenced(node string) (reply *api.RequestResult) {
	n.ConfirmFenced(&api.Request{Node: node}, func(r api.RequestResult) { reply = &r })
	n.flush()
	return reply
}

// leftLineage reports whether the node has forked, or has given up its log.
func (n *testNode) leftLineage() bool { return n.Lineage() != testLineage }

// expect fails the test unless a statement about the node is as true as it should be.
func (n *testNode) expect(statement string, got, want bool) {
	n.t.Helper()
	if got != want {
		n.t.Errorf("%s: got %v, want %v", statement, got, want)
	}
}

// reaction is what a node does about its silent peer.
type reaction string

const (
	waits     reaction = "waits"
	fences    reaction = "fences"
	continues reaction = "continues alone"
)

// expectAfter checks what the node has done after its peer has been silent for a while longer.
func (n *testNode) expectAfter(silence time.Duration, want reaction) {
	n.t.Helper()
	n.seekFor(silence)
	got := waits
	if n.FencingPeer() {
		got = fences
	} else if n.leftLineage() {
		got = continues
	}
	if got != want {
		n.t.Fatalf("after %v: got %q, want %q", silence, got, want)
	}
}

// testObserver stands for the rest of the core.
type testObserver struct {
	extended bool          // LeaseExtended has been called
	attempt  *FenceAttempt // the result of FenceAttempt
}

func (o *testObserver) LeaseExtended(clock.Instant) { o.extended = true }
func (o *testObserver) IsStopped(string) bool       { return false }

func (o *testObserver) FenceAttempt(string) *FenceAttempt { return o.attempt }

func (*testObserver) Won()                             {}
func (*testObserver) Lost()                            {}
func (*testObserver) SteppedDown()                     {}
func (*testObserver) Applied()                         {}
func (*testObserver) RecordApplied(state.Record, bool) {}
func (*testObserver) RequestApplied(*api.Request)      {}
func (*testObserver) VotersChanged()                   {}
func (*testObserver) Opened()                          {}
func (*testObserver) LineageAbandoned()                {}
func (*testObserver) Removed()                         {}
func (*testObserver) ContactNow(bool)                  {}
