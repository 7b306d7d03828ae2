package membership

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
)

// lab is a few nodes in this process, each with loopback addresses of its own
// and links that can be cut.
type lab struct {
	t     testing.TB
	nodes []config.Node
	port  int

	mu   sync.Mutex
	cut  map[way]bool
	most [maxLinks]int // larger packets are dropped; 0: no limit
}

// way is one direction over one link.
type way struct {
	from, to string
	link     int
}

func newLab(t testing.TB, nodes, links int) *lab {
	l := &lab{t: t, cut: make(map[way]bool)}
	for n := range nodes {
		node := config.Node{Name: fmt.Sprintf("n%d", n+1), Votes: 1}
		for i := range links {
			node.Addresses = append(node.Addresses, fmt.Sprintf("127.0.%d.%d", i+1, n+1))
		}
		l.nodes = append(l.nodes, node)
	}
	l.port = freePort(t, l.nodes)
	return l
}

func freePort(t testing.TB, nodes []config.Node) int {
	for range 100 {
		port := 20000 + rand.N(12000) // below the ephemeral port range
		free := true
		for _, n := range nodes {
			for _, a := range n.Addresses {
				at := net.JoinHostPort(a, fmt.Sprint(port))
				if c, err := net.ListenPacket("udp", at); err == nil {
					c.Close()
				} else {
					free = false
				}
				if c, err := net.Listen("tcp", at); err == nil {
					c.Close()
				} else {
					free = false
				}
			}
		}
		if free {
			return port
		}
	}
	t.Fatal("no free port on the loopback addresses")
	return 0
}

// carry sets the path MTU of each link.
func (l *lab) carry(most ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	copy(l.most[:], most)
}

// set cuts or restores one direction of the given links.
func (l *lab) set(from, to string, cut bool, links ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, i := range links {
		l.cut[way{from, to, i}] = cut
	}
}

func (l *lab) both(a, b string, cut bool, links ...int) {
	l.set(a, b, cut, links...)
	l.set(b, a, cut, links...)
}

type labNode struct {
	*Membership
	name     string
	inbox    chan string
	taker    func([]byte) // nil: messages go to inbox
	links    chan LinkStatus
	peers    chan protocol.Member
	gossiped atomic.Pointer[protocol.Gossip]
	log      *logBuffer
	over     chan struct{} // closed at the end of the test
	options  Options
}

var testKey = key.FromSecret([key.Size]byte{7})

func ring(keys ...key.Key) *key.Ring { return key.NewRing(keys) }

func (l *lab) options(name string, change func(*Options)) (Options, *labNode) {
	n := &labNode{
		name: name, inbox: make(chan string, 4096), links: make(chan LinkStatus, 256),
		peers: make(chan protocol.Member, 4096), log: &logBuffer{}, over: make(chan struct{}),
	}
	o := Options{
		Node: name, Nodes: l.nodes, Port: l.port, Cluster: "lab", Keys: ring(testKey),
		Version: fmt.Sprint(rand.Uint64()), Keepalive: 50 * time.Millisecond,
		OnLink: func(s LinkStatus) { put(n, n.links, s) },
		OnGossip: func(g protocol.Gossip) {
			n.gossiped.Store(&g)
			for _, m := range g.Members {
				select {
				case n.peers <- m:
				default: // memberlist holds a lock; members still shows the change
				}
			}
		},
		Logger: slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		dropPacket: func(d direction, link int, peer string, size int) bool {
			// Drop at the sender only, so that each entry of l.cut affects one direction.
			l.mu.Lock()
			defer l.mu.Unlock()
			return d == outbound && (l.cut[way{name, peer, link}] || l.most[link] > 0 && size+20+8 > l.most[link])
		},
		probeInterval: 100 * time.Millisecond,
	}
	if change != nil {
		change(&o)
	}
	n.options = o
	return o, n
}

// patient starts a node with these nodes and the daemon's usual times. A test that asserts that
// nothing goes down needs them: a busy machine may pause it for some tenths of a second.
func (l *lab) patient(name string, nodes []config.Node) *labNode {
	l.t.Helper()
	return l.start(name, func(o *Options) { o.Nodes, o.Keepalive, o.probeInterval = nodes, 500*time.Millisecond, probeInterval })
}

func (l *lab) start(name string, change func(*Options)) *labNode {
	l.t.Helper()
	o, n := l.options(name, change)
	return l.begin(o, n)
}

// startTaken starts a node whose messages go to taker.
func (l *lab) startTaken(name string, taker func([]byte)) *labNode {
	l.t.Helper()
	o, n := l.options(name, nil)
	n.taker = taker
	return l.begin(o, n)
}

func (l *lab) begin(o Options, n *labNode) *labNode {
	l.t.Helper()
	m, err := Start(o)
	if err != nil {
		l.t.Fatalf("start %s: %v", n.name, err)
	}
	n.Membership = m
	go n.take()
	l.t.Cleanup(func() {
		close(n.over)
		m.Close()
	})
	return n
}

// take passes received messages to taker, or to inbox if there is no taker.
func (n *labNode) take() {
	for {
		select {
		case b := <-n.Messages():
			if n.taker != nil {
				n.taker(b.Payload)
			} else {
				put(n, n.inbox, string(b.Payload))
			}
		case <-n.transport.ctx.Done():
			return
		}
	}
}

// put sends v to the test, and gives up when the test ends.
func put[T any](n *labNode, to chan<- T, v T) {
	select {
	case to <- v:
	case <-n.over:
	}
}

func (l *lab) startAll() []*labNode {
	l.t.Helper()
	var all []*labNode
	for _, n := range l.nodes {
		all = append(all, l.start(n.Name, nil))
	}
	return all
}

// logBuffer collects log lines and lets a test wait for one.
type logBuffer struct {
	mu    sync.Mutex
	lines strings.Builder
	more  chan struct{}
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines.Write(p)
	if b.more != nil {
		close(b.more)
		b.more = nil
	}
	return len(p), nil
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines.String()
}

func (b *logBuffer) waitFor(t testing.TB, text string) {
	t.Helper()
	deadline := time.After(10 * time.Second)
	for {
		b.mu.Lock()
		found := strings.Contains(b.lines.String(), text)
		if b.more == nil {
			b.more = make(chan struct{})
		}
		more := b.more
		b.mu.Unlock()
		if found {
			return
		}
		select {
		case <-more:
		case <-deadline:
			t.Fatalf("no log line with %q in:\n%s", text, b)
		}
	}
}

// expect waits for one message, which must be text.
func (n *labNode) expect(t testing.TB, text string) {
	t.Helper()
	select {
	case got := <-n.inbox:
		if got != text {
			t.Fatalf("%s received %.40q, want %.40q", n.name, got, text)
		}
	case <-time.After(10 * time.Second):
		t.Fatalf("%s did not receive the %d bytes %.40q; counts %+v; log:\n%s", n.name, len(text), text, n.counts(), n.log)
	}
}

// waitLink waits until a link has the given state.
func (n *labNode) waitLink(t testing.TB, peer string, link int, up bool) (status LinkStatus) {
	t.Helper()
	until(t, fmt.Sprintf("%s: link %d to %s up=%t", n.name, link, peer, up), func() bool {
		for _, s := range n.Links() {
			if s.Peer == peer && s.Link == link && s.Up == up {
				status = s
				return true
			}
		}
		return false
	})
	return status
}

// linkReport waits for a report about one link.
func (n *labNode) linkReport(t testing.TB, peer string, link int, up bool) LinkStatus {
	t.Helper()
	deadline := time.After(10 * time.Second)
	for {
		select {
		case s := <-n.links:
			if s.Peer == peer && s.Link == link && s.Up == up {
				return s
			}
		case <-deadline:
			t.Fatalf("%s: no report of link %d to %s up=%t: %+v", n.name, link, peer, up, n.Links())
		}
	}
}

// members returns memberlist's view of the other nodes, in configuration order.
func (n *labNode) members() []protocol.Member {
	return slices.DeleteFunc(slices.Clone(n.gossiped.Load().Members), func(m protocol.Member) bool { return m.Name == n.name })
}

// counts describes the packet counters, for the message of a failed test.
func (m *Membership) counts() string {
	c := &m.transport.counts
	return fmt.Sprintf("%d conflicts, %d kept out, %d duplicates, %d relayed, %d dropped, %d unsent",
		c.conflicts.Load(), c.rejected.Load(), c.duplicates.Load(), c.relayed.Load(), c.dropped.Load(), c.unsent.Load())
}

// waitPeer waits until memberlist's view of a peer satisfies want.
func (n *labNode) waitPeer(t testing.TB, want func(protocol.Member) bool) (peer protocol.Member) {
	t.Helper()
	until(t, fmt.Sprintf("a change of %s's peers", n.name), func() bool {
		for _, p := range n.members() {
			if want(p) {
				peer = p
				return true
			}
		}
		return false
	})
	return peer
}

// peerReport waits for a report about a peer.
func (n *labNode) peerReport(t testing.TB, want func(protocol.Member) bool) {
	t.Helper()
	deadline := time.After(10 * time.Second)
	for {
		select {
		case p := <-n.peers:
			if want(p) {
				return
			}
		case <-deadline:
			t.Fatalf("%s: timed out waiting for a peer report: %+v", n.name, n.members())
		}
	}
}

func alive(name string) func(protocol.Member) bool {
	return func(p protocol.Member) bool { return p.Name == name && p.Alive }
}
func gone(name string) func(protocol.Member) bool {
	return func(p protocol.Member) bool { return p.Name == name && !p.Alive }
}

// until polls a condition that has no event to wait on.
func until(t testing.TB, what string, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
