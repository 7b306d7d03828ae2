package eventloop_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/cmd/havend/internal/eventloop"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/key"
	"haven/internal/clock"
	"haven/membership"
)

// configuration returns a file with three nodes, the group web, and some further groups.
func configuration(further int) string {
	text := `cluster = "test"
[nodes]
n1 = ["10.0.0.1"]
n2 = ["10.0.0.2"]
n3 = ["10.0.0.3"]
[groups]
web = "n1 10.0.0.100"
`
	for i := range further {
		text += fmt.Sprintf("g%d = \"n1 10.0.1.%d\"\n", i, i+1)
	}
	return text
}

func parse(t *testing.T, text string) *haventoml.Loaded {
	t.Helper()
	loaded, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

var discard = slog.New(slog.DiscardHandler)

// testCluster is three real loops with their cores, on a network that loses nothing. It must be made in a synctest bubble.
type testCluster struct {
	booted time.Time
	nodes  map[string]*testNode
}

// testNode is a loop, and stands in for all its executors.
type testNode struct {
	*eventloop.Loop
	cluster *testCluster
	initial eventloop.Initial
	inbox   *eventloop.Inbox
	packets chan *membership.Message

	mu      sync.Mutex
	running map[string]bool // by group
	pinged  []string
	leases  []renewal
}

// renewal is a NodeLease effect, and its time.
type renewal struct{ at, until clock.Instant }

func newCluster(t *testing.T, text string) *testCluster {
	t.Helper()
	loaded := parse(t, text)
	keys := key.Keys{key.New()}

	c := &testCluster{booted: time.Now().Add(-time.Hour), nodes: map[string]*testNode{}}
	for _, member := range loaded.Cluster.Nodes {
		initial, err := eventloop.Restore(protocol.Options{
			Node: member.Name, Boot: "boot-" + member.Name, RunID: "1", Sealer: key.NewRing(keys), Random: randomBytes,
			Config: loaded.Cluster, Digest: loaded.Digest, Source: text,
		}, c.now())
		if err != nil {
			t.Fatal(err)
		}
		n := &testNode{cluster: c, initial: initial, inbox: eventloop.NewInbox(), packets: make(chan *membership.Message, 100)}
		n.running = map[string]bool{}
		n.Loop = eventloop.New(initial, eventloop.Options{Inbox: n.inbox, Now: c.now, Log: discard})
		c.nodes[member.Name] = n
	}
	return c
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func (c *testCluster) now() clock.Instant { return clock.Instant{}.Add(time.Since(c.booted)) }

// start runs the loops until the test ends, and waits until web runs on n1.
func (c *testCluster) start(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		go func() { _, _ = n.Run(t.Context(), n.executors()) }()
	}
	c.awaitOwner(t, "n1")
}

// awaitOwner waits until the status of n1 shows that web runs on a node.
func (c *testCluster) awaitOwner(t *testing.T, owner string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	state := c.nodes["n1"].Published()
	err := state.AwaitStatus(ctx, func(s *api.Status) bool {
		web, _ := s.FindGroup("web")
		return web.Owner == owner && web.State == api.GroupRunning
	})
	if err != nil {
		t.Fatalf("web does not run on %s: %+v", owner, state.Status().Groups)
	}
}

func (n *testNode) executors() eventloop.Executors {
	return eventloop.Executors{
		Network:    network{n},
		Resources:  agents{n},
		Databases:  noDatabases{},
		Fencer:     noFencer{},
		Supervisor: noSupervisor{},
		Store:      func(s protocol.Store) { n.inbox.Put(protocol.Saved{Seq: s.Seq}) },
		SaveLease:  func(clock.Instant) {},
		QueueHook:  func(protocol.Effect) {},
		UpdateFile: func(protocol.Configured) {},
		Ping:       n.ping,
	}
}

func (n *testNode) ping(hosts []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pinged = hosts
}

type network struct{ *testNode }

func (n network) Messages() <-chan *membership.Message { return n.packets }

// SendLatest delivers a packet at once. A long one, which has a topic, takes 10 ms.
func (n network) SendLatest(to, topic string, payload []byte) {
	packet := &membership.Message{From: n.initial.Node, Trusted: true, Payload: bytes.Clone(payload)}
	deliver := func() {
		select {
		case n.cluster.nodes[to].packets <- packet:
		default:
		}
	}
	if topic == "" {
		deliver()
		return
	}
	time.AfterFunc(10*time.Millisecond, deliver)
}

func (network) PingMachine(string, func())             {}
func (network) DropQueued()                            {}
func (network) SetNodes([]config.Node) error           { return nil }
func (network) SetFormerAddresses(map[string][]string) {}
func (network) SetKeepalive(time.Duration)             {}

type agents struct{ *testNode }

func (n agents) Run(op protocol.Operation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if op.Action == api.Start || op.Action == api.Stop {
		n.running[op.Group] = op.Action == api.Start
	}
	result := protocol.Result{ID: op.ID, Action: op.Action, Outcome: api.Stopped}
	if n.running[op.Group] {
		result.Outcome = api.Running
	}
	n.inbox.Put(result)
}

func (n agents) SetNodeLease(until clock.Instant) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leases = append(n.leases, renewal{at: n.cluster.now(), until: until})
}

func (n agents) SetLifetime(group string, kind protocol.Lifetime) {
	n.inbox.Put(protocol.LifetimeSet{Group: group, Lifetime: kind})
}

func (agents) Cancel(uint64)                                   {}
func (agents) Kill(string, []config.Resource)                  {}
func (agents) SetGrace(time.Duration)                          {}
func (agents) SampleCopies(int64)                              {}
func (agents) PermitConnection(string, replication.Connection) {}
func (agents) WatchClaims(protocol.WatchClaims)                {}
func (agents) Announce(string)                                 {}

type noDatabases struct{}

func (noDatabases) Configure(*config.Cluster)                        {}
func (noDatabases) Assign(string, config.Resource, replication.Task) {}
func (noDatabases) Dismiss(string)                                   {}

type noFencer struct{}

func (noFencer) Configure(config.Cluster)       {}
func (noFencer) Fence(protocol.Fence)           {}
func (noFencer) QueryPower(protocol.QueryPower) {}
func (noFencer) Cancel(uint64)                  {}

type noSupervisor struct{}

func (noSupervisor) SetDeadtime(time.Duration)              {}
func (noSupervisor) Tick(sleep time.Duration) time.Duration { return sleep }
