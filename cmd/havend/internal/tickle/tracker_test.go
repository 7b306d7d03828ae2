package tickle

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/tcp"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
)

var virtualIP = netip.MustParseAddr("10.0.0.100")

// clients returns n connections to the virtual IP, each from another client.
func clients(first, n int) []tcp.Connection {
	var all []tcp.Connection
	for i := first; i < first+n; i++ {
		client := netip.AddrFrom4([4]byte{172, byte(i >> 16), byte(i >> 8), byte(i)})
		all = append(all, tcp.Connection{Local: netip.AddrPortFrom(virtualIP, 5432), Remote: netip.AddrPortFrom(client, uint16(i*7919))})
	}
	return all
}

// fakeKernel has the connections that a test sets, and counts the rest.
type fakeKernel struct {
	mu          sync.Mutex
	connections []tcp.Connection
	changes     uint64
	addressGone bool
	scans       int
	tickles     map[tcp.Connection]int
	packets     int
}

func (k *fakeKernel) set(connections []tcp.Connection) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.connections = connections
	k.changes++
}

func (k *fakeKernel) counters() (tcp.Counters, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return tcp.Counters{PassiveOpens: k.changes}, nil
}

func (k *fakeKernel) each(addresses []netip.Addr, visit func(tcp.Connection) bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.scans++
	for _, c := range k.connections {
		if slices.Contains(addresses, c.Local.Addr()) {
			visit(c)
		}
	}
	return nil
}

func (k *fakeKernel) has(netip.Addr) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.addressGone
}

func (k *fakeKernel) tickle(connections []tcp.Connection, _ int) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range connections {
		k.tickles[c]++
	}
	k.packets += len(connections)
	return nil
}

func (k *fakeKernel) packetsSent() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.packets
}

func (*fakeKernel) forgetTickles([]tcp.Connection) error { return nil }

func (*fakeKernel) close() {}

// testNode is a node with a Tracker.
type testNode struct {
	*fakeKernel
	tracker   *Tracker
	published published.Publisher
	stop      func()
}

// testCluster has the nodes n1, n2 and n3, the witness w1, and one group. It must be used in a synctest bubble.
type testCluster struct {
	t      *testing.T
	config config.Cluster

	mu         sync.Mutex
	nodes      map[string]*testNode // those that are on
	group      api.GroupStatus
	calls      map[string]int // by receiver
	bytes      map[string]int // likewise
	loseEvery  int            // every nth reply is lost; 0: none
	totalCalls int
}

var nodeNames = []string{"n1", "n2", "n3", "w1"}

// inCluster runs a test in a cluster whose group runs on n1.
func inCluster(t *testing.T, test func(c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		address, _ := config.ParseWord(virtualIP.String())
		address.Name = "address"
		address.Address = true
		c := &testCluster{
			t:      t,
			config: config.Cluster{Groups: []config.Group{{Name: "db", Resources: []config.Resource{address}}}},
			nodes:  map[string]*testNode{},
			calls:  map[string]int{},
			bytes:  map[string]int{},
		}
		for _, name := range nodeNames {
			c.powerOn(name)
		}
		defer c.powerOff(nodeNames...)
		c.runOn("n1")
		c.wait(2 * time.Second)
		test(c)
	})
}

func (c *testCluster) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (c *testCluster) powerOn(name string) {
	c.start(name, &fakeKernel{tickles: map[tcp.Connection]int{}})
}

func (c *testCluster) start(name string, k *fakeKernel) {
	ctx, cancel := context.WithCancel(c.t.Context())
	n := &testNode{fakeKernel: k, published: published.New(name), stop: cancel}
	call := func(ctx context.Context, to, _, arg string) (rpc.Reply, error) { return c.call(ctx, name, to, arg) }
	n.tracker = New(Options{Node: name, Log: slog.New(slog.DiscardHandler), Published: n.published.State, Call: call})
	n.tracker.kernel = k
	n.published.SetActive(c.config, "")
	c.mu.Lock()
	c.nodes[name] = n
	c.mu.Unlock()
	c.publish()
	go n.tracker.Run(ctx)
}

// restartDaemon is so quick that no status shows the node as absent.
func (c *testCluster) restartDaemon(name string) {
	n := c.nodes[name]
	n.stop()
	synctest.Wait()
	c.start(name, n.fakeKernel)
}

func (c *testCluster) powerOff(names ...string) {
	for _, name := range names {
		c.mu.Lock()
		if n := c.nodes[name]; n != nil {
			n.stop()
		}
		delete(c.nodes, name)
		c.mu.Unlock()
	}
	c.publish()
}

func (c *testCluster) call(ctx context.Context, from, to, arg string) (rpc.Reply, error) {
	c.mu.Lock()
	c.calls[to]++
	c.bytes[to] += len(arg)
	c.totalCalls++
	isLost := c.loseEvery > 0 && c.totalCalls%c.loseEvery == 0
	n := c.nodes[to]
	c.mu.Unlock()
	if n == nil {
		return rpc.Reply{}, context.DeadlineExceeded
	}
	reply := serve(ctx, n.tracker, from, arg)
	if isLost {
		return rpc.Reply{}, context.DeadlineExceeded
	}
	return reply, nil
}

// serve passes an encoded update to a tracker.
func serve(ctx context.Context, t *Tracker, from, arg string) rpc.Reply {
	handlers := map[string]rpc.Handler{}
	MethodConnections.Serve(handlers, t.HandleUpdate)
	return handlers[peers.NameConnections](ctx, rpc.Request{From: from, Arg: arg})
}

func (c *testCluster) publish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range c.nodes {
		s := &api.Status{Node: name, Groups: []api.GroupStatus{c.group}}
		for _, other := range nodeNames {
			state := api.NodeOnline
			if c.nodes[other] == nil {
				state = api.NodeOffline
			}
			s.Nodes = append(s.Nodes, api.NodeStatus{Name: other, State: state, Witness: other == "w1"})
		}
		n.published.SetStatus(s)
		n.published.NotifyChange()
	}
}

func (c *testCluster) setGroup(owner string, state api.GroupState, address api.ResourceStatus) {
	address.Name = "address"
	c.group = api.GroupStatus{Name: "db", Owner: owner, State: state, Resources: []api.ResourceStatus{address}}
	c.publish()
	synctest.Wait()
}

func (c *testCluster) runOn(node string) {
	c.setGroup(node, api.GroupRunning, api.ResourceStatus{Node: node, State: api.ResourceRunning})
}

func (c *testCluster) stopOn(node string) {
	c.setGroup(node, api.GroupStopping, api.ResourceStatus{Node: node, State: api.ResourceStopping})
}

// connect sets a node's connections, and allows the time for its peers to learn of them.
func (c *testCluster) connect(node string, connections []tcp.Connection) {
	c.nodes[node].set(connections)
	c.wait(2 * time.Second)
}

func (c *testCluster) failOver(from, to string) {
	c.powerOff(from)
	c.runOn(to)
}

// expectTickles checks that the node has tickled exactly these connections since the last check.
func (c *testCluster) expectTickles(node string, want []tcp.Connection) {
	c.t.Helper()
	k := c.nodes[node].fakeKernel
	k.mu.Lock()
	defer k.mu.Unlock()
	isMissing := func(connection tcp.Connection) bool { return k.tickles[connection] == 0 }
	if len(k.tickles) != len(want) || slices.ContainsFunc(want, isMissing) {
		c.t.Errorf("%s has tickled %d connections, which are not the %d expected ones", node, len(k.tickles), len(want))
	}
	clear(k.tickles)
}

func TestNewOwnerTicklesRepeatedlyAndStops(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 5))
		c.connect("n1", clients(2, 5))
		c.expectTickles("n1", nil)
		c.failOver("n1", "n2")
		c.expectTickles("n2", clients(2, 5))
		c.wait(3 * time.Second)
		c.expectTickles("n2", clients(2, 5))
		c.wait(time.Minute)
		c.expectTickles("n2", clients(2, 5))
		c.wait(time.Minute) // the clients may have been unreachable until now
		c.expectTickles("n2", clients(2, 5))
		c.wait(time.Hour)
		c.expectTickles("n2", nil)
		c.expectTickles("n3", nil)
	})
}

func TestTicklesWaitForTheAnnouncementAndBrieflyForTheService(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 1))
		c.powerOff("n1")
		c.setGroup("n2", api.GroupStarting, api.ResourceStatus{Node: "n1", State: api.ResourceRunning})
		c.wait(time.Minute)
		c.setGroup("n2", api.GroupStarting, api.ResourceStatus{Node: "n2", State: api.ResourceStarting})
		c.wait(time.Minute)
		c.setGroup("n2", api.GroupStarting, api.ResourceStatus{Node: "n2", State: api.ResourceRunning})
		c.wait(900 * time.Millisecond)
		c.expectTickles("n2", nil)
		c.wait(200 * time.Millisecond)
		c.expectTickles("n2", clients(0, 1))

		c.stopOn("n2")
		c.wait(time.Minute)
		c.expectTickles("n2", nil)
	})
}

// NFS destroys its sockets after the address has gone, and its newest client was not listed yet.
func TestPlannedMoveKeepsTheConnectionsThatEndSilently(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.nodes["n1"].set(clients(0, 3))
		c.stopOn("n1")
		c.connect("n1", nil)
		c.setGroup("", api.GroupStopped, api.ResourceStatus{State: api.ResourceStopped})
		c.wait(time.Hour)
		c.runOn("n2")
		c.expectTickles("n2", clients(0, 3))

		c.wait(time.Minute)
		c.failOver("n2", "n3")
		c.expectTickles("n3", nil) // they have been dropped since
	})
}

func TestConnectionsStayListedIfTheStatusIsLate(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.nodes["n1"].addressGone = true
		c.connect("n1", nil)
		c.runOn("n2")
		c.expectTickles("n2", clients(0, 2))
	})
}

func TestOwnerThatGetsItsAddressBackTicklesOnlyWhatItHasLost(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 3))
		c.stopOn("n1")
		c.setGroup("", api.GroupStopped, api.ResourceStatus{State: api.ResourceStopped})
		c.connect("n1", clients(1, 2))
		c.runOn("n1")
		c.wait(time.Minute)
		c.expectTickles("n1", clients(0, 1))
		c.failOver("n1", "n2")
		c.expectTickles("n2", clients(1, 2))
	})
}

// With IPVS synchronization, or if it is a real server, the new owner has the connections too.
func TestSurvivingConnectionsAreNotTickled(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 3))
		c.connect("n2", clients(1, 2))
		c.connect("n3", clients(10, 2)) // a real server
		c.failOver("n1", "n2")
		c.wait(time.Minute)
		c.expectTickles("n2", clients(0, 1))
	})
}

func TestSecondFailover(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.failOver("n1", "n2")
		c.connect("n2", clients(2, 2))
		c.failOver("n2", "n3")
		c.expectTickles("n3", clients(0, 4))
	})
}

func TestStandbyWhoseDaemonRestartsGetsTheListAgain(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.restartDaemon("n2")
		c.wait(time.Second)
		c.failOver("n1", "n2")
		c.expectTickles("n2", clients(0, 2))
	})
}

func TestOwnerWhoseDaemonRestartsTicklesNothing(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.restartDaemon("n1")
		c.wait(time.Minute)
		c.expectTickles("n1", nil)
		c.failOver("n1", "n2")
		c.expectTickles("n2", clients(0, 2))
	})
}

func TestOwnerThatRebootsGetsItsListBack(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		c.powerOff("n1")
		c.setGroup("", api.GroupWaiting, api.ResourceStatus{})
		c.wait(time.Minute)
		c.powerOn("n1")
		c.wait(time.Minute)
		c.runOn("n1")
		c.expectTickles("n1", clients(0, 2))
	})
}

func TestLostRepliesLoseNoChange(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.loseEvery = 3
		for i := range 10 {
			c.nodes["n1"].set(clients(i%4, 3))
			c.wait(time.Second)
		}
		c.wait(5 * time.Second)
		c.failOver("n1", "n2")
		c.expectTickles("n2", clients(1, 3))
	})
}

func TestIdleClusterNeitherScansNorSends(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 1000))
		c.powerOff("n3")
		bytes := c.bytes["n2"]
		c.connect("n1", clients(0, 1001))
		if sent := c.bytes["n2"] - bytes; sent > 200 {
			c.t.Errorf("one more connection took %d bytes", sent)
		}

		calls, scans := c.totalCalls, c.nodes["n1"].scans
		c.wait(time.Hour)
		if c.totalCalls != calls || c.nodes["n1"].scans != scans || c.nodes["n2"].scans != 0 {
			c.t.Errorf("%d calls, %d scans on the owner, %d on the standby", c.totalCalls-calls, c.nodes["n1"].scans-scans, c.nodes["n2"].scans)
		}
	})
}

func TestWitnessGetsNothing(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.connect("n1", clients(0, 2))
		hello := peers.Request[update]{From: "w1", Arg: update{From: "thief", Number: 1}}
		if _, err := c.nodes["n1"].tracker.HandleUpdate(c.t.Context(), hello); err == nil {
			c.t.Error("the witness has become a peer")
		}
		c.failOver("n1", "n2")
		c.connect("n2", clients(2, 2))
		if c.calls["w1"] > 0 {
			c.t.Errorf("the witness has got %d calls", c.calls["w1"])
		}
	})
}

func TestCostIsBounded(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		const n = 100_000
		c.nodes["n1"].set(clients(0, n))
		c.wait(4 * time.Second)
		if c.bytes["n2"] > 8*n {
			c.t.Errorf("%d connections took %d bytes", n, c.bytes["n2"])
		}
		c.failOver("n1", "n2")
		c.wait(time.Second)
		if packets := c.nodes["n2"].packetsSent(); packets > packetsPerSecond*102/100 {
			c.t.Errorf("%d tickles in a second", packets)
		}
		c.wait(time.Second)
		c.expectTickles("n2", clients(0, n))
		c.wait(time.Minute)
		if packets := c.nodes["n2"].packetsSent(); packets != tcp.TickleVariants*n {
			c.t.Errorf("%d tickles in all", packets)
		}

		c.nodes["n2"].set(clients(n, 2*maxConnections))
		c.wait(10 * time.Second)
		if listed := len(c.nodes["n3"].tracker.peers["n2"].listed); listed != maxConnections {
			c.t.Errorf("%d connections are listed", listed)
		}
	})
}
