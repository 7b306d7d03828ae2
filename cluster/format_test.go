package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Data from a newer Haven is reported as a newer format, even if a field has changed type.
func TestNewerFormatsAreNamed(t *testing.T) {
	if _, err := state.Unmarshal([]byte(`{"format":9,"lineage":["a","b"]}`)); err == nil || !strings.Contains(err.Error(), "install Haven 0.9 or newer") {
		t.Errorf("a state: %v", err)
	}
	if _, err := state.UnmarshalEntry(7, []byte(`{"rs":"grant","v":9}`)); err == nil ||
		!strings.Contains(err.Error(), "entry 7 of the cluster state: the cluster version is 0.9") {
		t.Errorf("an entry: %v", err)
	}
	if _, err := protocol.DecodeMessage([]byte(`{"f":9,"from":["n1"]}`)); !errors.Is(err, protocol.ErrNewerFormat) {
		t.Errorf("a message: %v", err)
	}
	if _, err := consensus.DecodePublicState(consensus.MustMarshal(&pb.Snapshot{Data: []byte(`{"format":9}`)})); err == nil ||
		!strings.Contains(err.Error(), "install Haven 0.9 or newer") {
		t.Errorf("a brief: %v", err)
	}
	if _, err := New(protocol.Options{Node: "n1", Boot: "boot", RunID: "1",
		Config: config.Cluster{Name: "one", Keepalive: time.Second, Deadtime: 3 * time.Second,
			Nodes: []config.Node{{Name: "n1", Votes: 1}}}, Stored: protocol.Stored{Identity: protocol.Identity{Format: 9, Node: "n1"}}},
		clock.Instant{}); err == nil ||
		!strings.Contains(err.Error(), "newer version of Haven (format 9") {
		t.Errorf("a store: %v", err)
	}
}

// Version 0.4.0 converts what it has inherited only when it compacts its log. Until then its store is refused before the
// first write, even if the entry is not committed.
func TestDataOf030IsRefused(t *testing.T) {
	const advice = `"From 0.3.0"`
	if _, err := state.Unmarshal([]byte(`{"format":4}`)); err == nil || !strings.Contains(err.Error(), advice) {
		t.Errorf("a snapshot: got %v, want the way through 0.4.0", err)
	}

	cfg := config.Cluster{Name: "one", Keepalive: time.Second, Deadtime: 3 * time.Second, Nodes: []config.Node{{Name: "n1", Votes: 1}}}
	s := state.New(cfg, "digest", "l")
	s.ClusterVersion = api.OldestVersion
	entry := &pb.Entry{Term: proto.Uint64(1), Index: proto.Uint64(2), Data: []byte(`{"v":3,"rs":[]}`)}
	_, err := New(protocol.Options{Node: "n1", Boot: "boot", RunID: "1", Stored: protocol.Stored{
		Identity:  protocol.Identity{Format: protocol.StoreFormat040, Node: "n1", Lineage: "l", RaftID: 1},
		Snapshot:  consensus.MustMarshal(consensus.MakeSnapshot(1, 1, s)),
		HardState: consensus.MustMarshal(&pb.HardState{Term: proto.Uint64(1), Commit: proto.Uint64(1)}),
		Entries:   []protocol.Entry{{Index: 2, Data: consensus.MustMarshal(entry)}},
	}}, clock.Instant{Boot: time.Minute, Raw: time.Minute})
	if err == nil || !strings.Contains(err.Error(), advice) {
		t.Errorf("an entry: got %v, want the way through 0.4.0", err)
	}
}

// A newer Haven may add fields without a new format.
func TestUnknownFieldsAreSkipped(t *testing.T) {
	if _, err := state.Unmarshal([]byte(`{"format":5,"nodes":{},"groups":{},"later":[1]}`)); err != nil {
		t.Errorf("a state: %v", err)
	}
	if r, err := state.UnmarshalEntry(1, []byte(`{"v":4,"later":[1],"rs":[{"k":"fence","p":{"later":1}}]}`)); err != nil || len(r.Records) != 1 {
		t.Errorf("an entry: %+v, %v", r, err)
	}
	if m, err := protocol.DecodeMessage([]byte(`{"f":3,"later":[1],"from":"n1","boot":"b","start":"s"}`)); err != nil || m.From != "n1" {
		t.Errorf("a message: %+v, %v", m, err)
	}
}

// A newer Haven may add kinds of entries and requests that an older one can do without.
func TestUnknownKindsAreVoid(t *testing.T) {
	s := state.New(config.Cluster{Nodes: []config.Node{{Name: "n1", Votes: 1}}}, "digest", "l")
	entry, err := state.UnmarshalEntry(2, []byte(`{"v":4,"rs":[{"k":"later","p":{}},{"k":"order","p":{"o":{"id":"1","verb":"later"}}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	s.Apply(2, entry, func(r state.Record, ok bool) {
		if ok {
			t.Errorf("%+v is carried out", r)
		}
	})
}

// A node of a pair does not continue alone if it cannot read the last entry of its log. Its
// peer may have acted on that entry.
func TestUnreadableLastEntryPreventsRunningAlone(t *testing.T) {
	const unreadable = "n1 cannot continue without its peer"
	for _, c := range []struct {
		end    string
		commit uint64
		waits  string
	}{
		{`{"v":4,"rs":[{"k":"cancel-fence","p":{}}]}`, 1, ""},
		{`{"v":4,"rs":[{"k":"cancel-fence","p":{}}]}`, 2, ""},
		{`{"v":3,"rs":[{"k":"cancel-fence","p":{}}]}`, 1, unreadable},
		{`{"k":"grant","v":9}`, 1, unreadable},
		{`{"k":`, 1, unreadable},
	} {
		cfg := config.Cluster{Name: "two", Keepalive: time.Second, Deadtime: 3 * time.Second, Initdead: 6 * time.Second,
			TwoNode: config.Takeover, BootAlone: config.BootTakeover,
			Nodes: []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}}}
		end := consensus.MustMarshal(&pb.Entry{Term: proto.Uint64(1), Index: proto.Uint64(2), Data: []byte(c.end)})
		core, err := New(protocol.Options{Node: "n1", Boot: "boot", RunID: "1", Config: cfg,
			Random: func(n int) []byte { return make([]byte, n) }, Stored: protocol.Stored{
				Identity:  protocol.Identity{Format: protocol.StoreFormat, Node: "n1", Lineage: "old", RaftID: 1},
				Snapshot:  consensus.MustMarshal(consensus.MakeSnapshot(1, 1, state.New(cfg, "digest", "old"))),
				HardState: consensus.MustMarshal(&pb.HardState{Term: proto.Uint64(1), Commit: new(c.commit), Vote: proto.Uint64(0)}),
				Entries:   []protocol.Entry{{Index: 2, Data: end}},
			}}, clock.Instant{Boot: time.Minute, Raw: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		for at := time.Minute; at < 2*time.Minute; at += time.Second {
			now := clock.Instant{Boot: at, Raw: at}
			for events := []protocol.Event{protocol.Tick{}}; len(events) > 0; events = events[1:] {
				for _, e := range core.Step(events[0], now) {
					if s, ok := e.(protocol.Store); ok {
						events = append(events, protocol.Saved{Seq: s.Seq})
					}
				}
			}
		}
		if s := core.Status(); (s.Coordinator == "n1") != (c.waits == "") || !strings.Contains(s.Waiting, c.waits) {
			t.Errorf("with %s at the end of its log n1 has the coordinator %q and waits: %s", c.end, s.Coordinator, s.Waiting)
		}
	}
}

// A Core shows the entries after its snapshot before its first Step, and does not log them again.
func TestNewReplaysTheLog(t *testing.T) {
	cfg := config.Cluster{Name: "one", Keepalive: time.Second, Deadtime: 3 * time.Second, Nodes: []config.Node{{Name: "n1", Votes: 1}}}
	start := func(data string) (*Core, error) {
		return New(protocol.Options{Node: "n1", Boot: "boot", RunID: "1", Config: cfg, Stored: protocol.Stored{
			Identity:  protocol.Identity{Format: protocol.StoreFormat, Node: "n1", Lineage: "l", RaftID: 1},
			Snapshot:  consensus.MustMarshal(consensus.MakeSnapshot(1, 1, state.New(cfg, "digest", "l"))),
			HardState: consensus.MustMarshal(&pb.HardState{Term: proto.Uint64(1), Commit: proto.Uint64(2)}),
			Entries:   []protocol.Entry{{Index: 2, Data: consensus.MustMarshal(&pb.Entry{Term: proto.Uint64(1), Index: proto.Uint64(2), Data: []byte(data)})}},
		}}, clock.Instant{Boot: time.Minute, Raw: time.Minute})
	}
	request := &state.RequestRecord{Request: api.Request{ID: "1", Verb: api.RequestMaintenance}}
	entry := state.Entry{Records: []state.Record{request}}.Marshal()
	core, err := start(string(entry))
	if err != nil {
		t.Fatal(err)
	}
	if s := core.Status(); !s.Maintenance || len(core.History()) != 1 {
		t.Errorf("before the first step: maintenance %t, history %v", s.Maintenance, core.History())
	}
	for _, e := range core.Step(protocol.Tick{}, clock.Instant{Boot: time.Minute, Raw: time.Minute}) {
		if n, ok := e.(protocol.Note); ok && n.Note.Index > 0 {
			t.Errorf("logged again: %s", n.Note.Text)
		}
	}
	if _, err := start(`{"k":"grant","v":9}`); err == nil {
		t.Error("a core starts although it cannot read a committed entry")
	}
}
