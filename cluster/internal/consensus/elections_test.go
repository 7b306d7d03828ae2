package consensus

import (
	"testing"
	"time"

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
