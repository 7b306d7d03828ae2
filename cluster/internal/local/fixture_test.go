package local

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// The tests of this package cover the rules that depend on an exact order of events, or that back up a rule of the
// coordinator. The scripts in cluster/testdata cover the behavior of whole clusters.

var (
	virtualIP  = config.Resource{Name: "ip", Agent: "IPaddr2", Address: true}
	webServer  = config.Resource{Name: "nginx", Agent: "systemd:nginx"}
	sharedDisk = config.Resource{Name: "disk", Agent: "reservation", Exclusive: true, SelfFencing: true}
	volume     = config.Resource{Name: "r0", Agent: "drbddisk", Args: []string{"r0"}, Replicated: true}
	postgres   = config.Resource{Name: "pg", Agent: "primary", Args: []string{"postgresql"}, Replicated: true, Replication: config.Synchronous}
	mariadb    = config.Resource{Name: "pg", Agent: "primary", Args: []string{"mariadb"}, Replicated: true, Replication: config.Synchronous}
)

// The fixture's log ends with this term and index.
const (
	fixtureTerm  = 3
	fixtureIndex = 10
)

// fixture is the node n1 of a cluster with the coordinator n2 and the witness w1. At first the node has joined, is up
// to date, has a new lease, and owns and runs the only group.
type fixture struct {
	*Node
	t      *testing.T
	state  *state.State
	logged *state.Group
	group  *localGroup
}

// quietObserver ignores the events of consensus that these tests cause. Any other event panics.
type quietObserver struct{ consensus.Observer }

func (quietObserver) ContactNow(bool)   {}
func (quietObserver) Lost()             {}
func (quietObserver) LineageAbandoned() {}

// newFixture returns a fixture whose group "web" has these resources.
func newFixture(t *testing.T, resources ...config.Resource) *fixture {
	t.Helper()
	def := config.Group{Name: "web", Nodes: []string{"n1", "n2"}, Requires: config.RequiresNothing, Resources: resources}
	cfg := config.Cluster{
		Keepalive: time.Second,
		Deadtime:  4 * time.Second,
		Initdead:  time.Minute,
		Nodes:     []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}, {Name: "w1", Votes: 1, Witness: true}},
		Groups:    []config.Group{def},
	}
	ctx := &step.Context{
		Options: protocol.Options{Node: "n1", Boot: "boot", RunID: "2"},
		Self:    "n1",
		Now:     clock.Instant{}.Add(time.Hour),
		Cache:   step.NewCache(func(string) []string { return nil }),
	}
	member := openMember(t, ctx, state.New(cfg, "digest", "lineage"))
	member.Follow = &consensus.Following{Term: fixtureTerm, From: "n2"}

	f := &fixture{Node: New(ctx, member), t: t, state: member.Log.State}
	f.state.Nodes["n1"] = &state.Node{RaftID: 1, Joined: true, Boot: "boot", RunID: "2"}
	f.logged = f.state.Groups["web"]
	f.logged.Owner = "n1"
	f.logged.Ownership = state.Owned
	f.logged.Index = fixtureIndex
	f.logged.Adoption.Phase = state.AdoptionClosed
	f.hadLog = true
	f.HandleEcho(f.echo())
	f.catchUp.update()
	f.group = f.addGroup(def)
	f.setResources(resourceRunning)
	f.Effects = nil
	return f
}

// openMember returns a Member whose store has a snapshot of s, followed by entries that are not applied.
func openMember(t *testing.T, ctx *step.Context, s *state.State, entries ...[]byte) *consensus.Member {
	t.Helper()
	stored := protocol.Stored{
		Identity:  protocol.Identity{Format: protocol.StoreFormat, Lineage: s.Lineage, RaftID: 1},
		Snapshot:  consensus.MustMarshal(consensus.MakeSnapshot(fixtureIndex, fixtureTerm, s)),
		HardState: consensus.MustMarshal(&pb.HardState{Term: new(uint64(fixtureTerm))}),
	}
	for i, data := range entries {
		index := uint64(fixtureIndex + 1 + i)
		entry := &pb.Entry{Term: new(uint64(fixtureTerm)), Index: &index, Data: data}
		stored.Entries = append(stored.Entries, protocol.Entry{Index: index, Data: consensus.MustMarshal(entry)})
	}
	ctx.Options.Stored = stored
	member, err := consensus.New(ctx, quietObserver{})
	if err != nil {
		t.Fatal(err)
	}
	return member
}

// asIs is the change of a test case that uses the fixture as it is.
func asIs(*fixture) {}

// pass lets time pass without a step of the node.
func (f *fixture) pass(d time.Duration) { f.Now = f.Now.Add(d) }

// echo returns the coordinator's echo of an answer that the node sends now.
func (f *fixture) echo(grants ...protocol.GrantIndex) *protocol.Message {
	return &protocol.Message{From: "n2", Echo: &protocol.Echo{Term: fixtureTerm, Boot: "boot", RunID: "2", Sent: f.Now, Grants: grants}}
}

// permit returns an echo that permits a start of the group.
func (f *fixture) permit() *protocol.Message {
	return f.echo(protocol.GrantIndex{For: f.group.startPermission(), Index: f.logged.Index})
}

func (f *fixture) setResources(phase resourcePhase) {
	for _, lr := range f.group.resources {
		lr.phase = phase
	}
	f.reindex(f.group)
}

func (f *fixture) stopGroup()        { f.setResources(resourceStopped) }
func (f *fixture) grantToPeer()      { f.logged.Owner = "n2" }
func (f *fixture) deleteFromLog()    { delete(f.state.Groups, "web") }
func (f *fixture) beginMaintenance() { f.logged.Maintenance = true }
func (f *fixture) requireQuorum()    { f.logged.Spec.Requires = config.RequiresQuorum }
func (f *fixture) requireFencing()   { f.logged.Spec.Requires = config.RequiresFencing }

// undoJoin makes the log know only the previous daemon of the node.
func (f *fixture) undoJoin() { f.state.Nodes["n1"].RunID = "1" }

// inheritLease makes the daemon the successor of one that had a lease.
func (f *fixture) inheritLease() { f.Options.NodeLease = f.nodeLease }

func (f *fixture) expireLease() {
	f.Now = f.nodeLease
	f.CheckLease()
}

// beginRejoin makes the node yield to another lineage. The fixture's log then stands for the log of that lineage.
func (f *fixture) beginRejoin() {
	log := f.consensus.Log
	f.consensus.Follow = new(consensus.Following)
	f.consensus.Receive(&protocol.Message{From: "n2", ID: 2, Boot: "boot", Lineage: "fork", Hello: &protocol.Hello{Descendant: true}})
	if !f.consensus.Rejoining() {
		f.t.Fatal("the node has not given up its lineage")
	}
	f.consensus.Log = log
}

// take removes the effects of type E from those that the node has emitted, and returns the removed effects.
func take[E protocol.Effect](f *fixture) []E {
	var taken []E
	f.Effects = slices.DeleteFunc(f.Effects, func(effect protocol.Effect) bool {
		e, ok := effect.(E)
		if ok {
			taken = append(taken, e)
		}
		return ok
	})
	return taken
}

// takeOne is take for an effect that the node must have emitted exactly once.
func takeOne[E protocol.Effect](f *fixture) E {
	f.t.Helper()
	taken := take[E](f)
	if len(taken) != 1 {
		f.t.Fatalf("got %#v, want one effect", taken)
	}
	return taken[0]
}

// rule is a test case that says which result follows from a change of the fixture.
type rule[T comparable] struct {
	sentence string
	change   func(*fixture)
	want     T
}

// checkRules plays each rule on a new fixture with this resource. play must call change, and return the result.
func checkRules[T comparable](t *testing.T, resource config.Resource, rules []rule[T], play func(f *fixture, change func()) T) {
	for _, r := range rules {
		t.Run(r.sentence, func(t *testing.T) {
			f := newFixture(t, resource)
			if got := play(f, func() { r.change(f) }); got != r.want {
				t.Errorf("got %#v, want %#v", got, r.want)
			}
		})
	}
}

// both returns a change that makes two changes in order.
func both(first, second func(*fixture)) func(*fixture) {
	return func(f *fixture) {
		first(f)
		second(f)
	}
}
