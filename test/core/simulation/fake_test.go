package simulation

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// fake is a core whose behaviour the test supplies. It is woken every 100 ms.
type fake struct {
	opts   protocol.Options
	now    clock.Instant
	first  bool
	owners map[string]string // group: owner, as Status shows it
	leader string            // the coordinator, as Status shows it
	index  uint64            // as Status shows it
	id     uint64
	on     func(f *fake, ev protocol.Event) []protocol.Effect
	seen   []protocol.Event
}

func (f *fake) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	f.now = now
	f.seen = append(f.seen, ev)
	effects := f.on(f, ev)
	f.first = false
	return append(effects, protocol.Wake{After: 100 * time.Millisecond})
}

func (f *fake) Digest() string { return f.opts.Digest }

func (f *fake) Voters() []string { return nil }

func (f *fake) Status() *api.Status {
	s := &api.Status{Node: f.opts.Node, Index: f.index, LogID: "l", Digest: f.opts.Digest, Coordinator: f.leader, Quorum: f.leader != ""}
	for name, owner := range f.owners {
		def, _ := f.opts.Config.Group(name)
		s.Groups = append(s.Groups, api.GroupStatus{Name: name, Owner: owner, Wanted: true, Requires: string(def.Requires)})
	}
	return s
}

func (f *fake) renewLease(d time.Duration) protocol.Effect {
	return protocol.NodeLease{Until: f.now.Add(d)}
}

// operate runs an operation on resource i of the only group.
func (f *fake) operate(a api.Action, i int) protocol.Effect {
	g := f.opts.Config.Groups[0]
	f.id++
	op := protocol.Operation{ID: f.id, Action: a, Group: g.Name, Resource: g.Resources[i], Earlier: g.Resources[:i], Timeout: 5 * time.Second}
	if a == api.Start {
		op.Before = f.now.Add(time.Second)
	}
	return protocol.Operate{Operation: op}
}

// fenceEffect fences a node with one device.
func (f *fake) fenceEffect(target string, action string) protocol.Effect {
	f.id++
	d := config.FenceDevice{Name: "pdu", Agent: "fence_simulated", Targets: []string{"n1", "n2"}, Level: 1, Action: action, Timeout: 10 * time.Second}
	return protocol.Fence{ID: f.id, Target: target, Devices: []config.FenceDevice{d}, Before: f.now.Add(time.Second)}
}

func (f *fake) send(to string, m protocol.Message) protocol.Effect {
	m.From, m.Boot, m.RunID, m.Count, m.Lineage = f.opts.Node, f.opts.Boot, f.opts.RunID, f.id, "l"
	return protocol.Send{To: to, Message: m}
}

// entry is a committed raft entry with this text, and the hard state for it.
func entry(text string) protocol.Store {
	data, err := proto.Marshal(&raftpb.Entry{Term: proto.Uint64(1), Index: proto.Uint64(1), Data: []byte(text)})
	if err != nil {
		panic(err)
	}
	hard, err := proto.Marshal(&raftpb.HardState{Term: proto.Uint64(1), Commit: proto.Uint64(1)})
	if err != nil {
		panic(err)
	}
	return protocol.Store{Seq: 1, Identity: &protocol.Identity{Lineage: "l"}, HardState: hard, Entries: []protocol.Entry{{Index: 1, Data: data}}}
}

// fakes builds a world of fake cores and runs the script lines.
func fakes(t *testing.T, on func(f *fake, ev protocol.Event) []protocol.Effect, lines ...string) (*World, map[string]*fake) {
	t.Helper()
	cores := map[string]*fake{}
	// A fake takes its lease without any election. The mutants of the real core test those invariants.
	ignore := []string{"I28", "I29", "I30", "I31", "I32"}
	w := NewWorld(Options{Ignore: ignore, New: func(o protocol.Options, now clock.Instant) (Core, error) {
		f := &fake{opts: o, first: true, on: on, owners: map[string]string{}}
		cores[o.Node] = f
		return f, nil
	}})
	for _, line := range lines {
		if err := w.Do(line); err != nil {
			t.Fatal(err)
		}
	}
	return w, cores
}
