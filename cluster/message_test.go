package cluster

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// lone returns n1 of a two-node cluster with one group, after two seconds without its peer.
// If alone is set, n1 has become coordinator; otherwise it is still waiting.
func lone(t testing.TB, alone bool) (*Core, clock.Instant) {
	t.Helper()
	cfg := config.Cluster{Name: "c", Keepalive: 50 * time.Millisecond, Deadtime: 150 * time.Millisecond, Warntime: 75 * time.Millisecond,
		Initdead: time.Second, TwoNode: config.Takeover, BootAlone: config.BootTakeover,
		Nodes: []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}},
		Groups: []config.Group{{Name: "web", Nodes: []string{"n1", "n2"}, Preferred: 1, Requires: config.RequiresNothing,
			Resources: []config.Resource{{Name: "ip", Agent: "IPaddr2", Address: true}}}}}
	if !alone {
		cfg.BootAlone = config.BootWait
	}
	now := clock.Instant{}.Add(time.Hour)
	c, err := New(protocol.Options{Node: "n1", Boot: "b1", RunID: "s1", Config: cfg, Digest: "d",
		Random: func(n int) []byte { return make([]byte, n) }}, now)
	if err != nil {
		t.Fatal(err)
	}
	for range 200 {
		now = now.Add(10 * time.Millisecond)
		queue := []protocol.Event{protocol.Tick{}}
		for len(queue) > 0 {
			ev := queue[0]
			queue = queue[1:]
			for _, e := range c.Step(ev, now) {
				switch e := e.(type) {
				case protocol.Store:
					queue = append(queue, protocol.Saved{Seq: e.Seq})
				case protocol.Operate:
					out := map[api.Action]api.Outcome{api.Probe: api.Stopped, api.Start: api.Running,
						api.Stop: api.Stopped, api.Monitor: api.Running}[e.Operation.Action]
					queue = append(queue, protocol.Result{ID: e.Operation.ID, Action: e.Operation.Action, Outcome: out})
				}
			}
		}
	}
	if c.consensus.Active() != alone {
		t.Fatalf("active is %v after two seconds alone", c.consensus.Active())
	}
	return c, now
}

// FuzzReceived feeds a core arbitrary messages from an authenticated peer. The core may
// drop them but must not panic.
func FuzzReceived(f *testing.F) {
	add := func(m protocol.Message) {
		m.From, m.Boot, m.RunID, m.Count = "n2", "b2", "s2", 1
		b, err := m.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	zero := strings.Repeat("0", 32)
	for _, lineage := range []string{"", zero, "other"} {
		add(protocol.Message{Lineage: lineage, Heartbeat: &protocol.Heartbeat{Term: 9, Announce: []string{"web", "none"}}})
		add(protocol.Message{
			Lineage: lineage,
			Answer: &protocol.Answer{
				Term: 1, Probed: true,
				Ask:     []protocol.Permission{{Start: "web"}, {}, {Fence: "n2"}},
				Version: 1, Groups: []protocol.GroupReport{{Group: "web",
					State: "running", Failures: []api.FailureReport{{Number: 1}}}},
			},
		})
		add(protocol.Message{Lineage: lineage,
			Echo: &protocol.Echo{Term: 1, Boot: "b1", RunID: "s1", Grants: []protocol.GrantIndex{{For: protocol.Permission{Start: "web"}, Index: 3}}}})
		add(protocol.Message{Lineage: lineage, Hello: &protocol.Hello{Lead: true, Alone: true, Empty: lineage == "", Meet: zero, LedFor: 1 << 60}})
		add(protocol.Message{Lineage: lineage, Form: &protocol.Form{Lineage: "x", Digest: "d", Initial: []byte("x")}})
		for _, id := range []uint64{7, 0, 1<<64 - 1} {
			add(protocol.Message{Lineage: lineage, Welcome: &protocol.Welcome{RaftID: id, Boot: "b1", RunID: "s1"}})
		}
		add(protocol.Message{Lineage: lineage, Forward: &api.Request{ID: "1", Verb: api.RequestMove, Group: "web"}})
		add(protocol.Message{Lineage: lineage, Forward: &api.Request{ID: "2", Verb: api.RequestConfig, Config: &config.Cluster{}}})
		add(protocol.Message{Lineage: lineage, Refusal: &api.Refusal{ID: "1"}})
		add(protocol.Message{Lineage: lineage, Leave: &protocol.LeaveMessage{Term: 1 << 60}})
		add(protocol.Message{Lineage: lineage, View: &protocol.View{Version: 1 << 60}})
		for _, typ := range []pb.MessageType{pb.MsgApp, pb.MsgVote, pb.MsgSnap, pb.MsgHeartbeat, pb.MsgAppResp, pb.MsgProp, pb.MsgHup, pb.MsgPreVoteResp} {
			rm := &pb.Message{
				Type: typ.Enum(), To: proto.Uint64(1), From: proto.Uint64(2), Term: proto.Uint64(3),
				Index: proto.Uint64(1), Commit: proto.Uint64(99),
			}
			add(protocol.Message{Lineage: lineage, Raft: consensus.MustMarshal(rm)})
		}
	}
	f.Add([]byte(`{"f":3}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, b []byte) {
		messages, _ := protocol.DecodePacket(b)
		if len(messages) == 0 {
			return
		}
		for _, alone := range []bool{true, false} {
			c, now := lone(t, alone)
			for range 3 {
				now = now.Add(time.Millisecond)
				for i := range messages {
					c.Step(protocol.Received{Message: messages[i]}, now)
					messages[i].Count++
				}
				c.Step(protocol.Tick{}, now)
				c.Status()
			}
		}
	})
}
