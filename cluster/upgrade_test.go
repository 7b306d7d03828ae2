package cluster

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// upgradedNode is n1 of a pair, which starts from a store of version 0.3.0. Its peer never sends a message.
type upgradedNode struct {
	*Core
	now  time.Duration
	sent []protocol.Message
}

// startUpgraded starts n1 with boot_alone = "takeover". The last entry of its log is not known to be committed, and says
// that only n2 has the newest data.
func startUpgraded(t *testing.T, voters ...uint64) *upgradedNode {
	t.Helper()
	list := "1"
	if len(voters) > 1 {
		list = "1,2"
	}
	snapshot := `{"format":3,"lineage":"old","next_id":3,"voters":[` + list + `],"nodes":{"n1":{"raft_id":1},"n2":{"raft_id":2}},` +
		`"groups":{"data":{"wanted":true}},"config":{"name":"two","keepalive":1000000000,"deadtime":3000000000,"initdead":6000000000,` +
		`"two_node":"takeover","boot_alone":"takeover","nodes":[{"name":"n1","votes":1},{"name":"n2","votes":1}],"groups":[{"name":"data",` +
		`"nodes":["n1","n2"],"resources":[{"name":"disk","agent":"drbddisk","args":["r0"],"exclusive":true,"replicated":true}]}]}}`
	const last = `{"v":3,"rs":[{"k":"newest","p":{"g":"data","m":"disk","n":"n2"}}]}`
	one, two := new(uint64(1)), new(uint64(2))
	metadata := &pb.SnapshotMetadata{Index: one, Term: one, ConfState: &pb.ConfState{Voters: voters}}
	n := &upgradedNode{now: time.Minute}
	var err error
	n.Core, err = New(protocol.Options{Node: "n1", Boot: "boot", RunID: "1", Random: func(n int) []byte { return make([]byte, n) },
		Stored: protocol.Stored{
			Identity:  protocol.Identity{Format: 2, Node: "n1", Lineage: "old", RaftID: 1},
			Snapshot:  consensus.MustMarshal(&pb.Snapshot{Data: []byte(snapshot), Metadata: metadata}),
			HardState: consensus.MustMarshal(&pb.HardState{Term: one, Commit: one}),
			Entries:   []protocol.Entry{{Index: 2, Data: consensus.MustMarshal(&pb.Entry{Term: one, Index: two, Data: []byte(last)})}},
		}}, clock.Instant{Boot: n.now, Raw: n.now})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// run passes an event to the core, and lets a minute pass.
func (n *upgradedNode) run(event protocol.Event) {
	for end := n.now + time.Minute; n.now < end; n.now += time.Second / 2 {
		for events := []protocol.Event{event}; len(events) > 0; events = events[1:] {
			for _, effect := range n.Step(events[0], clock.Instant{Boot: n.now, Raw: n.now}) {
				switch effect := effect.(type) {
				case protocol.Store:
					events = append(events, protocol.Saved{Seq: effect.Seq})
				case protocol.Send:
					n.sent = append(n.sent, effect.Message)
				}
			}
		}
		event = protocol.Tick{}
	}
}

func (n *upgradedNode) knowsOfNewestCopy() bool {
	s := n.consensus.Log.State
	return s.NewerCopyThan(s.Groups["data"], "n1") != nil
}

func (n *upgradedNode) signsOfLife() (count int) {
	for _, m := range n.sent {
		if m.Format == protocol.LegacyMessageFormat {
			count++
		}
	}
	return count
}

var peerWithLegacyVersion = protocol.Gossip{Members: []protocol.Member{{Name: "n2", Alive: true, Version: "0.3.0"}}}

func TestUpgradedNodeOfAPairWaitsForItsPeer(t *testing.T) {
	n := startUpgraded(t, 1, 2)
	n.run(peerWithLegacyVersion)
	if s := n.Status(); s.Coordinator != "" || !strings.Contains(s.Waiting, "0.3.0 is still running on n2") {
		t.Errorf("while the peer is up, the coordinator is %q, and n1 waits: %s", s.Coordinator, s.Waiting)
	}
	if n.signsOfLife() > 0 {
		t.Error("n1 cannot run a group, but keeps its peer from continuing alone")
	}

	n.run(protocol.Gossip{})
	if s := n.Status(); s.Coordinator != "" || !strings.Contains(s.Waiting, "confirm-fenced n2") {
		t.Errorf("while the peer is down, the coordinator is %q, and n1 waits: %s", s.Coordinator, s.Waiting)
	}

	n.run(protocol.Requested{Request: api.Request{ID: "1", Verb: api.RequestConfirm, Node: "n2"}})
	if s := n.Status(); s.Coordinator != "n1" || !n.knowsOfNewestCopy() {
		t.Errorf("after the confirmation, the coordinator is %q, and the storage is %+v", s.Coordinator, n.consensus.Log.State.Storage)
	}
}

func TestUpgradedSoleVoterShowsLifeToItsPeer(t *testing.T) {
	n := startUpgraded(t, 1)
	n.run(protocol.Tick{})
	if n.Status().Coordinator != "n1" || !n.knowsOfNewestCopy() || n.signsOfLife() > 0 {
		t.Fatalf("the coordinator is %q, and the storage is %+v", n.Status().Coordinator, n.consensus.Log.State.Storage)
	}
	n.run(peerWithLegacyVersion)
	if count := n.signsOfLife(); count < 60 {
		t.Errorf("n1 has sent %d signs of life in 60 keepalives", count)
	}
}

func TestMaintenanceLastsWhileTheOwnerRunsTheLegacyVersion(t *testing.T) {
	n := startUpgraded(t, 1)
	n.run(peerWithLegacyVersion)
	n.run(protocol.Requested{Request: api.Request{ID: "1", Verb: api.RequestMaintenance}})
	s := n.consensus.Log.State

	s.Groups["data"].Owner = "n2"
	n.run(protocol.Requested{Request: api.Request{ID: "2", Verb: api.RequestReady}})
	if !s.Maintenance {
		t.Error("the maintenance has ended, although n2 runs the group with version 0.3.0")
	}

	s.Groups["data"].Owner = ""
	n.run(protocol.Requested{Request: api.Request{ID: "3", Verb: api.RequestReady}})
	if s.Maintenance {
		t.Error("the maintenance continues, although n2 runs nothing")
	}
}
