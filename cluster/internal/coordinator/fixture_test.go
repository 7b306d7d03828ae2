package coordinator

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/clock"
)

// fixture is a coordinator whose knowledge a test sets directly. It serves the states that last too briefly for a script.
//
// At first n1 has just been elected by the voters n1, n2 and n3. All nodes have joined and answer. The group web consists
// of a virtual IP, requires nothing, and runs on n2. Proposals are stored, but never committed.
type fixture struct {
	*Coordinator
	t     *testing.T
	state *state.State
	web   *state.Group
	own   fakeNode
	muted []string // the nodes that no longer answer
	count uint64   // numbers the messages of the other nodes
}

// These values hold for every node of a new fixture.
const (
	firstBoot = "first boot"
	firstRun  = "1"
	lineage   = "lineage"
	deadtime  = 3 * time.Second
)

// example is one sentence of a rule, the result that the sentence calls for, and the changes to a new fixture.
type example[T comparable] struct {
	sentence string
	want     T
	given    []change
}

// change brings a fixture into the state that an example is about.
type change func(*fixture)

func given(changes ...change) []change { return changes }

// verify evaluates a rule for each example. The common changes are made before those of the example.
func verify[T comparable](t *testing.T, common []change, rule func(*fixture) T, examples []example[T]) {
	t.Helper()
	for _, e := range examples {
		t.Run(e.sentence, func(t *testing.T) {
			f := &fixture{t: t}
			f.start(defaultConfig())
			for _, apply := range slices.Concat(common, e.given) {
				apply(f)
			}
			if got := rule(f); got != e.want {
				t.Errorf("got %#v, want %#v", got, e.want)
			}
		})
	}
}

func defaultConfig() config.Cluster {
	return config.Cluster{
		Keepalive: 500 * time.Millisecond, Warntime: 2 * time.Second, Deadtime: deadtime,
		Nodes: []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}, {Name: "n3", Votes: 1}},
		Groups: []config.Group{{
			Name: "web", Nodes: []string{"n1", "n2", "n3"}, Requires: config.RequiresNothing,
			Resources: []config.Resource{{Name: "ip", Agent: "IPaddr", Args: []string{"10.0.0.100"}, Address: true, StartTimeout: time.Minute}},
		}},
	}
}

// start puts the fixture into its first state, with the given configuration.
func (f *fixture) start(cfg config.Cluster) {
	first := state.New(cfg, "digest", lineage)
	first.ConfigIndex = 1
	for _, ns := range first.Nodes {
		*ns = state.Node{RaftID: ns.RaftID, Joined: true, EverJoined: true, Boot: firstBoot, RunID: firstRun}
	}
	now := clock.Instant{}.Add(24 * time.Hour)
	ctx := &step.Context{Self: "n1", Now: now, Started: now, Cache: step.NewCache(first.Related)}
	ctx.Options = protocol.Options{
		Node: "n1", Boot: firstBoot, RunID: firstRun, Config: cfg, Random: func(n int) []byte { return make([]byte, n) },
		Stored: protocol.Stored{
			Identity:  protocol.Identity{Format: protocol.StoreFormat, Lineage: lineage, RaftID: 1},
			Snapshot:  consensus.MustMarshal(consensus.MakeSnapshot(5, 1, first)),
			HardState: consensus.MustMarshal(&pb.HardState{Term: proto.Uint64(1)}),
		},
	}
	member, err := consensus.New(ctx, idleObserver{})
	f.must(err)
	f.elect(member)

	f.own.condition.Probed = true
	f.Coordinator = New(member, &f.own, nil, nil)
	f.fencer.unmark()
	f.state = member.Log.State
	f.web = f.state.Groups["web"]
	f.web.Index = f.log.Applied
	f.web.Ownership = state.Owned
	f.web.Owner = "n2"
	f.web.MayRunOnNodes = []string{"n2"}
	f.web.Granted = f.web.Spec.Resources
	f.web.Adoption.Phase = state.AdoptionClosed
	for _, n := range cfg.Nodes {
		f.peers[n.Name] = &peer{
			Condition: f.own.condition, boot: firstBoot, runID: firstRun, applied: f.log.Applied, appliedInMemory: f.log.Applied,
			report: map[string]protocol.GroupReport{"web": {Group: "web", State: api.GroupStopped, Index: f.web.Index}},
		}
	}
	reports("n2", api.GroupRunning)(f)
	after(time.Millisecond)(f)
}

// elect plays the disk and the other voters until the member is an active leader.
func (f *fixture) elect(member *consensus.Member) {
	for range 1000 {
		member.Now = member.Now.Add(20 * time.Millisecond)
		member.Advance()
		for len(member.Effects) > 0 {
			effect := member.Effects[0]
			member.Effects = member.Effects[1:]
			switch effect := effect.(type) {
			case protocol.Store:
				member.StoreSaved(effect.Seq)
			case protocol.Send:
				f.agree(member, effect)
			}
			member.Advance()
		}
		if member.TryActivate() {
			return
		}
	}
	f.t.Fatal("n1 was not elected")
}

// agree grants a vote or acknowledges entries.
func (f *fixture) agree(member *consensus.Member, send protocol.Send) {
	request := new(pb.Message)
	f.must(proto.Unmarshal(send.Message.Raft, request))
	responses := map[pb.MessageType]pb.MessageType{pb.MsgPreVote: pb.MsgPreVoteResp, pb.MsgVote: pb.MsgVoteResp, pb.MsgApp: pb.MsgAppResp}
	kind, ok := responses[request.GetType()]
	if !ok {
		return
	}
	last := request.GetIndex() + uint64(len(request.GetEntries()))
	message := f.messageFrom(send.To)
	message.Raft = consensus.MustMarshal(&pb.Message{Type: &kind, From: request.To, To: request.From, Term: request.Term, Index: &last})
	member.Receive(message)
}

func (f *fixture) messageFrom(node string) *protocol.Message {
	f.count++
	return &protocol.Message{From: node, Boot: firstBoot, RunID: firstRun, Count: f.count, Lineage: lineage}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// proposals returns the records and the changes of voters that the coordinator has handed to the log.
func (f *fixture) proposals() (all []any) {
	f.consensus.ProcessReady()
	for _, store := range only[protocol.Store](f.Effects) {
		for _, stored := range store.Entries {
			raw := new(pb.Entry)
			f.must(proto.Unmarshal(stored.Data, raw))
			if raw.GetType() == pb.EntryConfChange {
				voters := new(pb.ConfChange)
				f.must(proto.Unmarshal(raw.GetData(), voters))
				all = append(all, voters.GetType())
				continue
			}
			entry, err := state.UnmarshalEntry(stored.Index, raw.GetData())
			f.must(err)
			all = append(all, only[any](entry.Records)...)
		}
	}
	return all
}

// only returns the elements of type T.
func only[T, E any](list []E) (found []T) {
	for _, element := range list {
		if match, ok := any(element).(T); ok {
			found = append(found, match)
		}
	}
	return found
}

// proposalsOf returns a rule whose result names what decide proposes, such as "Grant" or "ToVoter".
func proposalsOf(decide change) func(*fixture) string {
	roles := map[consensus.RoleChange]string{consensus.ToVoter: "ToVoter", consensus.ToLearner: "ToLearner", consensus.ToRemoved: "ToRemoved"}
	return func(f *fixture) string {
		decide(f)
		var names []string
		for _, proposal := range f.proposals() {
			if role, ok := proposal.(consensus.RoleChange); ok {
				names = append(names, roles[role])
			} else {
				names = append(names, strings.TrimSuffix(reflect.TypeOf(proposal).Elem().Name(), "Record"))
			}
		}
		return strings.Join(names, " ")
	}
}

// invalidates returns a rule that reports whether act has all groups examined again.
func invalidates(act change) func(*fixture) bool {
	return func(f *fixture) bool {
		before := f.Cache.Revision()
		act(f)
		return f.Cache.AllInvalidatedSince(before)
	}
}

// marksForFencing returns a rule that reports whether decide marks any node for fencing.
func marksForFencing(decide change) func(*fixture) bool {
	return func(f *fixture) bool {
		decide(f)
		return len(f.fencer.toFence) > 0
	}
}

// idleObserver ignores the events of an election and of a fence race. No other event is expected.
type idleObserver struct{ consensus.Observer }

func (idleObserver) Won()     {}
func (idleObserver) Applied() {}

func (idleObserver) FenceAttempt(string) *consensus.FenceAttempt { return nil }

// fakeNode is the coordinator's own node.
type fakeNode struct {
	condition protocol.Condition
	echoed    bool
	asked     []protocol.Start
}

func (n *fakeNode) Condition() protocol.Condition      { return n.condition }
func (n *fakeNode) ReportSince(uint64) protocol.Report { return protocol.Report{} }
func (n *fakeNode) SurvivedFencing() bool              { return false }

func (n *fakeNode) HandleProbeRequest(r *protocol.ProbeRequest) { n.asked = r.Starts }

func (n *fakeNode) Contacted(clock.Instant, func(protocol.Permission) (uint64, bool)) {
	n.echoed = true
}

// The changes whose names begin with "with" start the fixture again with another configuration, and so must come first.

func withConfig(edit func(*config.Cluster)) change {
	return func(f *fixture) {
		cfg := f.state.Config
		edit(&cfg)
		f.start(cfg)
	}
}

// withVotes configures one node for each number.
func withVotes(votes ...int) change {
	return withConfig(func(cfg *config.Cluster) {
		cfg.Nodes = nil
		for i, v := range votes {
			cfg.Nodes = append(cfg.Nodes, config.Node{Name: fmt.Sprint("n", i+1), Votes: v})
		}
	})
}

func withResource(r config.Resource) change {
	return withConfig(func(cfg *config.Cluster) { cfg.Groups[0].Resources = append(cfg.Groups[0].Resources, r) })
}

func withStorage(f *fixture) {
	withResource(config.Resource{Name: "disk", Agent: "drbd", Replicated: true})(f)
}

// withDatabase adds a database whose primary is on n2, and whose replica on n3 is in sync.
func withDatabase(f *fixture) {
	withResource(config.Resource{Name: "db", Agent: "postgresql", Replicated: true, Replication: config.Synchronous})(f)
	replicas := []string{"n3"}
	*f.state.DatabaseOf(f.web) = state.Database{Index: 1, Primary: replication.On("n2"), WaitFor: replicas, InSync: replicas}
	reportsPrimary("n2")(f)
}

// after lets time pass. At the end, all nodes that are not muted answer a heartbeat.
func after(d time.Duration) change {
	return func(f *fixture) {
		f.Now = f.Now.Add(d)
		f.lease.sent = f.Now
		for node, p := range f.peers {
			if !slices.Contains(f.muted, node) {
				p.contact = f.Now
				p.answered = f.Now
				p.silentSince = f.Now
			}
		}
	}
}

// surelyAfter is like after, with a margin for the drift that the rules allow for.
func surelyAfter(d time.Duration) change { return after(d + d/20) }

// justBooted sets the clock so close to zero that a zero Instant seems recent.
func justBooted(f *fixture) { f.Now = clock.Instant{}.Add(time.Millisecond) }

func muted(nodes ...string) change {
	return func(f *fixture) { f.muted = append(f.muted, nodes...) }
}

func silent(nodes ...string) change {
	return func(f *fixture) {
		muted(nodes...)(f)
		surelyAfter(deadtime)(f)
	}
}

// unknown drops all that the coordinator has learned of a node, as before the first UpdatePresence.
func unknown(node string) change { return func(f *fixture) { delete(f.peers, node) } }

// unheard makes a node one that has not answered in this term.
func unheard(node string) change {
	return func(f *fixture) {
		muted(node)(f)
		f.peers[node] = &peer{report: map[string]protocol.GroupReport{}}
	}
}

func saysHello(node, itsLineage string) change {
	return func(f *fixture) {
		message := f.messageFrom(node)
		message.Lineage = itsLineage
		message.Hello = &protocol.Hello{}
		f.consensus.Receive(message)
	}
}

func leaving(node string) change {
	return func(f *fixture) {
		if node == f.Self {
			f.Leaving = true
		} else {
			f.peers[node].Leaving = true
		}
	}
}

func fenced(node string) change {
	return func(f *fixture) {
		f.state.Nodes[node].Joined = false
		f.state.Nodes[node].FencedBoot = firstBoot
	}
}

// replaced lets another machine answer under a node's name.
func replaced(node string) change {
	return func(f *fixture) {
		rebooted(node)(f)
		f.state.Nodes[node].Hardware.UUID = "old"
		f.peers[node].Hardware.UUID = "new"
	}
}

func learner(node string) change {
	return func(f *fixture) {
		f.state.ApplyVoterChange(f.log.Applied, state.VoterChange{ID: f.state.Node(node).RaftID, Node: node, Learner: true})
	}
}

func rebooted(node string) change       { return func(f *fixture) { f.peers[node].boot = "second boot" } }
func restarted(node string) change      { return func(f *fixture) { f.peers[node].runID = "2" } }
func probing(node string) change        { return func(f *fixture) { f.peers[node].Probed = false } }
func rejoining(node string) change      { return func(f *fixture) { f.peers[node].Rejoining = true } }
func markedOut(node string) change      { return func(f *fixture) { f.markOut(node) } }
func hasLeft(node string) change        { return func(f *fixture) { f.state.Nodes[node].Joined = false } }
func pending(subject string) change     { return func(f *fixture) { f.proposed.Set(subject, f.Now) } }
func requires(r config.Requires) change { return func(f *fixture) { f.web.Spec.Requires = r } }
func ledBefore(node string) change      { return func(f *fixture) { f.previousLeader = node } }

func hasWatchdog(node string) change {
	return func(f *fixture) { f.state.Nodes[node].Watchdog = time.Minute }
}

func thawing(node string) change {
	return func(f *fixture) { f.state.Nodes[node].ThawIndex = f.log.Applied }
}

func hasRaftID(node string, id uint64) change {
	return func(f *fixture) { f.state.Nodes[node].RaftID = id }
}

// assumedLost replaces the coordinator by the sandbox that predicts the loss of a node.
func assumedLost(node string, cutOff ...string) change {
	return func(f *fixture) {
		sandbox := f.Rules().Without(node)
		sandbox.AssumeCutOff(cutOff)
		f.Coordinator = sandbox.c
	}
}

func inactive(f *fixture) { f.lead.Active = false }
func frozen(f *fixture)   { f.web.Maintenance = true }
func unwanted(f *fixture) { f.web.Target = state.TargetStopped }

// released takes web from n2, which has stopped the group.
func released(f *fixture) {
	f.web.Ownership = state.Unowned
	f.web.Owner = ""
	f.web.Last = "n2"
	reports("n2", api.GroupStopped)(f)
}

// regrouped makes a configuration pending for which all of web must stop.
func regrouped(f *fixture) {
	f.state.Pending = &state.PendingConfig{Config: f.state.Config, Scope: state.Scope{Groups: map[string]state.Regrouped{"web": {}}}}
}

func failedToStop(node string) change {
	return func(f *fixture) {
		f.web.Blocks = []api.BlockingFailure{{Node: node, Resource: "ip", Boot: firstBoot, Fence: true}}
	}
}

func newestOn(node string) change {
	return func(f *fixture) { f.state.Storage[0].Newest = state.NewestCopy{Holder: replication.On(node), Index: 1} }
}

// foundOn makes web a new group that another manager has started on a node.
func foundOn(node string) change {
	return func(f *fixture) {
		released(f)
		f.web.Last = ""
		f.web.MayRunOnNodes = nil
		f.web.Adoption = state.Adoption{Found: []string{node}}
		reports(node, api.GroupRunning)(f)
		reporting(node, func(r *protocol.GroupReport) { r.Foreign = true })(f)
	}
}

// reporting edits a node's report about web.
func reporting(node string, edit func(*protocol.GroupReport)) change {
	return func(f *fixture) {
		r := f.peers[node].report["web"]
		edit(&r)
		f.peers[node].report["web"] = r
	}
}

func reports(node string, s api.GroupState) change {
	return reporting(node, func(r *protocol.GroupReport) { r.State = s })
}

// leftInMaintenance makes a node one whose daemon has shut down during a maintenance.
func leftInMaintenance(node string) change {
	return func(f *fixture) {
		f.state.Nodes[node].Joined = false
		f.peers[node].out = true
		f.web.LeftInMaintenance = []string{node}
	}
}

func reportsNothing(node string) change { return func(f *fixture) { clear(f.peers[node].report) } }

func reportsResource(node, name string, s api.ResourceState) change {
	return reporting(node, func(r *protocol.GroupReport) {
		r.Resources = append(r.Resources, api.ResourceStatus{Name: name, State: s})
	})
}

// reportsPrimary lets a node report a primary to which no replica is connected.
func reportsPrimary(node string) change {
	return reporting(node, func(r *protocol.GroupReport) {
		r.Database = &protocol.DatabaseReport{Index: 1, Role: replication.RolePrimary}
	})
}
