package eventloop_test

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/reporting"
	"haven/config"
	"haven/control"
	"haven/control/server"
	"haven/internal/process"
	"haven/resources/censor"
)

// daemonSubscribers returns the subscribers that havend has, for a node of a test, and the history that they write.
func daemonSubscribers(n *testNode) ([]reporting.Subscriber, *server.Journal) {
	name := n.initial.Node
	journal := reporting.NewJournal()
	status := reporting.NewStatusSource(reporting.StatusOptions{Node: name, Published: n.Published(), Exits: new(reporting.PeerExits)})
	reporter := reporting.New(reporting.Options{Node: name, Log: discard, Censor: new(censor.Censor), Journal: journal, Status: status})
	ports := &reporting.Ports{
		Metrics: server.NewPort("metrics", "/", http.NotFoundHandler(), discard),
		Page:    server.NewPort("page", "/", http.NotFoundHandler(), discard),
		Address: func(string) string { return "" },
	}
	return reporter.Subscribers(&eventloop.Snapshot{Status: n.initial.Status}, ports), journal
}

// move moves web, and waits until it runs on its new node.
func (c *testCluster) move(t *testing.T, to string) {
	t.Helper()
	result, err := c.nodes["n1"].Requests().Request(t.Context(), api.Request{Verb: api.RequestMove, Group: "web", Node: to})
	if err != nil || result.Code != api.CodeOK {
		t.Fatalf("move web to %s: %v, %+v", to, err, result)
	}
	c.awaitOwner(t, to)
}

// checkLeases fails unless a node has had a limited lease from a time until now, which was renewed at every heartbeat.
func (n *testNode) checkLeases(t *testing.T, since time.Duration) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	timing := n.initial.Timing
	renewals := append(n.leases, renewal{at: n.cluster.now()})
	first := slices.IndexFunc(renewals, func(r renewal) bool { return r.at.Boot > since })
	if first < 1 {
		t.Fatalf("%s had no lease at the beginning", n.initial.Node)
	}
	for i := first; i < len(renewals); i++ {
		previous, at := renewals[i-1], renewals[i].at.Boot
		if gap := at - previous.at.Boot; gap > timing.Keepalive*11/10 || at >= previous.until.Boot {
			t.Fatalf("%s renewed its lease after %v, with %v left; keepalive is %v",
				n.initial.Node, gap, previous.until.Boot-at, timing.Keepalive)
		}
	}
}

// Each subscriber of the daemon in turn blocks for a minute, on all nodes at once. Meanwhile all leases are renewed on
// time, and a group moves. Afterwards the history is complete.
func TestBlockedSubscriberDelaysNoLease(t *testing.T) {
	all, _ := daemonSubscribers(newCluster(t, configuration(0)).nodes["n1"])
	for _, blocked := range all {
		t.Run(blocked.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testBlockedSubscriber(t, blocked.Name) })
		})
	}
}

func testBlockedSubscriber(t *testing.T, blocked string) {
	c := newCluster(t, configuration(0))
	c.start(t)
	entered := make(chan struct{}, len(c.nodes))
	release := make(chan struct{})
	journals := map[string]*server.Journal{}
	for name, n := range c.nodes {
		var subscribers []reporting.Subscriber
		subscribers, journals[name] = daemonSubscribers(n)
		block := sync.OnceFunc(func() {
			entered <- struct{}{}
			<-release
		})
		for _, s := range subscribers {
			n.Feed().Subscribe(t.Context(), s.Name, func(update eventloop.Update) {
				if s.Name == blocked {
					block()
				}
				s.Handle(update)
			})
		}
	}
	for range c.nodes {
		<-entered
	}

	began := c.now().Boot
	time.Sleep(50 * time.Second) // in the bubble's time, which fills the backlog
	c.move(t, "n2")
	if took := c.now().Boot - began - 50*time.Second; took > time.Second {
		t.Errorf("the move took %v", took)
	}
	time.Sleep(10 * time.Second)
	for _, n := range c.nodes {
		n.checkLeases(t, began)
	}
	if got, want := hasGrant(journals["n1"], "n2"), blocked != "history"; got != want {
		t.Errorf("the history has the move: %t, want %t", got, want)
	}

	close(release)
	synctest.Wait()
	for name, journal := range journals {
		if !hasGrant(journal, "n2") {
			t.Errorf("the history of %s lacks the move: %+v", name, journal.Records())
		}
	}
}

func hasGrant(journal *server.Journal, node string) bool {
	return slices.ContainsFunc(journal.Records(), func(r control.Record) bool { return r.Kind == api.NoticeGrant && r.Node == node })
}

// toggleStandby has a node put n3 into standby and back, twice. It calls check as soon as each reply has arrived.
func toggleStandby(t *testing.T, n *testNode, check func(standby bool, index uint64)) {
	t.Helper()
	for _, verb := range []api.Verb{api.RequestStandby, api.RequestOnline, api.RequestStandby, api.RequestOnline} {
		result, err := n.Requests().Request(t.Context(), api.Request{Verb: verb, Node: "n3"})
		if err != nil || result.Code != api.CodeOK || result.Index == 0 {
			t.Fatalf("%s on %s: %v, %+v", verb, n.initial.Node, err, result)
		}
		check(verb == api.RequestStandby, result.Index)
	}
}

// A client reads the status as soon as it has the reply, on the coordinator or on any other node.
func TestReplyFollowsTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, configuration(200)) // with many groups, the core and the loop both defer the status
		c.start(t)
		for name, n := range c.nodes {
			toggleStandby(t, n, func(standby bool, index uint64) {
				if n3, _ := n.Published().Status().FindNode("n3"); n3.Standby != standby {
					t.Errorf("after the entry %d, the status of %s shows n3 in standby: %t", index, name, n3.Standby)
				}
			})
		}
	})
}

// A client may also read the history as soon as it has the reply.
func TestReplyFollowsTheSubscribers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, configuration(0))
		c.start(t)
		n := c.nodes["n2"]
		var handled atomic.Uint64
		n.Feed().Subscribe(t.Context(), "slow", func(update eventloop.Update) {
			if update.Snapshot != nil && process.Pause(t.Context(), 10*time.Millisecond) == nil {
				handled.Store(update.Snapshot.Status.Index)
			}
		})
		toggleStandby(t, n, func(_ bool, index uint64) {
			if got := handled.Load(); got < index {
				t.Errorf("after the entry %d, the subscriber is at %d", index, got)
			}
		})
	})
}

func TestNewConfigurationReachesAllParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, configuration(0))
		c.start(t)
		n := c.nodes["n2"]
		configs := make(chan *config.Cluster, 10)
		n.Feed().Subscribe(t.Context(), "test", func(update eventloop.Update) {
			if update.Config != nil {
				configs <- update.Config
			}
		})

		text := "ping = [\"10.0.0.254\"]\n" + configuration(0)
		next := parse(t, text)
		request := api.Request{Verb: api.RequestConfig, Config: &next.Cluster, Digest: next.Digest, Source: text, Base: n.initial.Digest}
		if result, err := n.Requests().Request(t.Context(), request); err != nil || result.Code != api.CodeOK {
			t.Fatalf("%v, %+v", err, result)
		}
		c.move(t, "n2") // its statuses must not repeat the configuration
		synctest.Wait()

		want := []string{"10.0.0.254"}
		if active := n.Published().Active(); active.Digest != next.Digest || !slices.Equal(active.Config.Ping, want) {
			t.Errorf("the published configuration is %+v", active)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if !slices.Equal(n.pinged, want) {
			t.Errorf("the node pings %q", n.pinged)
		}
		if count := len(configs); count != 1 || !slices.Equal((<-configs).Ping, want) {
			t.Errorf("the subscriber got %d configurations, want only the new one", count)
		}
	})
}
