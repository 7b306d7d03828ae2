package membership

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"haven/config"
)

// setNodes changes the list of nodes of several members.
func setNodes(t *testing.T, nodes []config.Node, members ...*labNode) {
	t.Helper()
	for _, m := range members {
		if err := m.SetNodes(nodes); err != nil {
			t.Fatal(err)
		}
	}
}

// silent fails if anything was delivered.
func (n *labNode) silent(t *testing.T) {
	t.Helper()
	select {
	case got := <-n.inbox:
		t.Errorf("%s received %.40q", n.name, got)
	default:
	}
}

// undisturbed fails if a link or the peer was reported as lost.
func (n *labNode) undisturbed(t *testing.T, peer string) {
	t.Helper()
	for {
		select {
		case s := <-n.links:
			if s.Peer == peer && !s.Up {
				t.Errorf("%s: link %d to %s went down", n.name, s.Link, peer)
			}
			continue
		case p := <-n.peers:
			if p.Name == peer && !p.Alive {
				t.Errorf("%s: %s was reported as lost", n.name, peer)
			}
			continue
		default:
		}
		return
	}
}

func TestNodesComeAndGo(t *testing.T) {
	l := newLab(t, 3, 2)
	two := l.nodes[:2]
	n1 := l.patient("n1", two)
	n2 := l.patient("n2", two)
	n3 := l.start("n3", nil)
	n1.waitPeer(t, alive("n2"))
	n2.waitPeer(t, alive("n1"))
	n1.waitLink(t, "n2", 1, true)
	n1.log.waitFor(t, `is not in this node's [nodes]`)
	kept := n1.transport.counts.rejected.Load()
	for range 50 {
		n3.Send("n1", []byte("too early"))
	}
	until(t, "the packets of an unknown node", func() bool { return n1.transport.counts.rejected.Load() >= kept+110 }) // two links, and a few probes after them

	setNodes(t, l.nodes, n1, n2)
	for _, n := range []*labNode{n1, n2} {
		n.waitPeer(t, alive("n3"))
		n.waitLink(t, "n3", 0, true)
		n.waitLink(t, "n3", 1, true)
		if got := len(n.Links()); got != 4 {
			t.Errorf("%s shows %d links", n.name, got)
		}
	}
	n3.waitPeer(t, alive("n1"))
	n3.waitLink(t, "n1", 0, true)
	n1.silent(t)
	large := strings.Repeat("large", 100_000)
	for _, text := range []string{"welcome", large} {
		n1.Send("n3", []byte(text))
		n3.expect(t, text)
		n3.Send("n2", []byte(text))
		n2.expect(t, text)
	}
	n1.undisturbed(t, "n2")
	n2.undisturbed(t, "n1")

	// Remove n3 again: no message passes in either direction.
	setNodes(t, two, n1, n2)
	if slices.ContainsFunc(n1.Links(), func(s LinkStatus) bool { return s.Peer == "n3" }) || len(n1.members()) != 1 {
		t.Errorf("still known: %+v, %+v", n1.Links(), n1.members())
	}
	kept = n1.transport.counts.rejected.Load()
	for i := range 50 {
		n3.Send("n1", []byte(fmt.Sprint("hello ", i)))
		n1.Send("n3", []byte(fmt.Sprint("hello ", i)))
	}
	n3.Send("n1", []byte(large))
	until(t, "the packets of the removed node", func() bool { return n1.transport.counts.rejected.Load() >= kept+110 })
	n3.waitLink(t, "n1", 0, false)
	n3.waitPeer(t, gone("n1"))
	n1.silent(t)
	n3.silent(t)
	n1.Send("n2", []byte("between us"))
	n2.expect(t, "between us")
	n1.undisturbed(t, "n2")

	// Adding n3 back must work whether or not memberlist has declared it dead.
	setNodes(t, l.nodes, n1, n2)
	n1.waitPeer(t, alive("n3"))
	n3.waitPeer(t, alive("n1"))
	n1.waitLink(t, "n3", 0, true)
	n3.waitLink(t, "n1", 0, true)
	converse(t, n3, n1, "again")
}

// emptyInboxes discards the received messages.
func emptyInboxes(nodes ...*labNode) {
	for _, n := range nodes {
		for len(n.inbox) > 0 {
			<-n.inbox
		}
	}
}

// A node is removed and added back while memberlist still considers it alive, so
// memberlist sends no event.
func TestBackBeforeAnybodyNoticed(t *testing.T) {
	l := newLab(t, 2, 1)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	n1.waitPeer(t, alive("n2"))
	setNodes(t, l.nodes[:1], n1)
	setNodes(t, l.nodes, n1)
	n1.waitPeer(t, alive("n2"))
	n1.waitLink(t, "n2", 0, true)
	n2.waitLink(t, "n1", 0, true)
	n1.Send("n2", []byte("still here"))
	n2.expect(t, "still here")
}

func TestLinksFollow(t *testing.T) {
	l := newLab(t, 2, 3)
	with := func(links ...int) []config.Node {
		var nodes []config.Node
		for _, n := range l.nodes {
			c := n
			c.Addresses = nil
			for _, i := range links {
				c.Addresses = append(c.Addresses, n.Addresses[i])
			}
			nodes = append(nodes, c)
		}
		return nodes
	}
	n1 := l.patient("n1", with(0))
	n2 := l.patient("n2", with(0))
	n1.waitPeer(t, alive("n2"))
	n1.waitLink(t, "n2", 0, true)
	n2.waitLink(t, "n1", 0, true)

	// Add a second link, on one node before the other.
	setNodes(t, with(0, 1), n1)
	n1.Send("n2", []byte("over the old one"))
	n2.expect(t, "over the old one")
	setNodes(t, with(0, 1), n2)
	n1.waitLink(t, "n2", 1, true)
	n2.waitLink(t, "n1", 1, true)
	n1.undisturbed(t, "n2")
	l.both("n1", "n2", true, 0)
	n1.Send("n2", []byte("over the new one"))
	n2.expect(t, "over the new one")
	l.both("n1", "n2", false, 0)

	// Change the addresses of the first link.
	setNodes(t, with(2, 1), n1, n2)
	for _, n := range []*labNode{n1, n2} {
		peer := map[string]string{"n1": "n2", "n2": "n1"}[n.name]
		until(t, "the link at its new address", func() bool {
			return slices.ContainsFunc(n.Links(), func(s LinkStatus) bool {
				return s.Peer == peer && s.Link == 0 && s.Up && strings.HasPrefix(s.Local, "127.0.3.") && strings.HasPrefix(s.Remote, "127.0.3.")
			})
		})
	}
	l.both("n1", "n2", true, 1)
	n2.Send("n1", []byte("over the moved one"))
	n1.expect(t, "over the moved one")
	l.both("n1", "n2", false, 1)
	// The old address is free.
	c, err := net.ListenPacket("udp", net.JoinHostPort("127.0.1.1", fmt.Sprint(l.port)))
	if err != nil {
		t.Error(err)
	} else {
		c.Close()
	}

	// Keep only the second link, which becomes link 0. Its socket stays open.
	second := n1.transport.sockets[1].Load()
	setNodes(t, with(1), n1, n2)
	if n1.transport.sockets[0].Load() != second {
		t.Error("the socket was closed for its new number")
	}
	n1.waitLink(t, "n2", 0, true)
	n2.waitLink(t, "n1", 0, true)
	if got := n1.Links(); len(got) != 1 || got[0].Local != "127.0.2.1" {
		t.Errorf("links %+v", got)
	}
	large := strings.Repeat("large", 100_000)
	n1.Send("n2", []byte(large))
	n2.expect(t, large)
}

// withAddress returns the nodes with another first address for one of them.
func withAddress(nodes []config.Node, i int, address string) []config.Node {
	nodes = slices.Clone(nodes)
	nodes[i].Addresses = []string{address}
	return nodes
}

// converse waits until two nodes have received a message from each other.
func converse(t *testing.T, a, b *labNode, text string) {
	t.Helper()
	for _, way := range [][2]*labNode{{a, b}, {b, a}} {
		until(t, way[1].name+" receives: "+text, func() bool {
			way[0].Send(way[1].name, []byte(text))
			for len(way[1].inbox) > 0 {
				if <-way[1].inbox == text {
					return true
				}
			}
			return false
		})
	}
}

// A node learns of its new address from the others, over its only link.
func TestOnlyAddressChanges(t *testing.T) {
	l := newLab(t, 2, 2)
	old := withAddress(withAddress(l.nodes, 0, "127.0.1.1"), 1, "127.0.1.2")
	next := withAddress(old, 1, "127.0.2.2")
	n1 := l.start("n1", func(o *Options) { o.Nodes = old })
	n2 := l.start("n2", func(o *Options) { o.Nodes = old })
	setNodes(t, next, n1)
	converse(t, n1, n2, "only n1 knows")
	if n := n1.transport.counts.conflicts.Load(); n > 0 {
		t.Errorf("%d signs of two machines with one name", n)
	}
	setNodes(t, next, n2)
	until(t, "n1 stops sending to the old address", func() bool {
		return n1.transport.roster.Load().peers["n2"].links[0].previousRemote.Load() == nil
	})
	converse(t, n1, n2, "both know")

	// n2 cannot open its next address yet.
	var taken net.PacketConn
	until(t, "the old address is free", func() bool {
		var err error
		taken, err = net.ListenPacket("udp", net.JoinHostPort("127.0.1.2", fmt.Sprint(l.port)))
		return err == nil
	})
	defer taken.Close()
	setNodes(t, old, n2)
	n2.log.waitFor(t, "cannot open link")
	converse(t, n1, n2, "n2 keeps the address that works")
	setNodes(t, next, n2)
	converse(t, n1, n2, "n2 is back at that address")
}

// Messages do not name their receiver, so an address must never serve two nodes.
func TestAddressGoesToAnotherNode(t *testing.T) {
	l := newLab(t, 3, 1)
	n1 := l.start("n1", func(o *Options) { o.Nodes = l.nodes[:2] })
	next := withAddress(withAddress(l.nodes, 1, "127.0.1.9"), 2, "127.0.1.2")
	n3 := l.start("n3", func(o *Options) { o.Nodes = next })
	setNodes(t, next, n1)
	converse(t, n1, n3, "hello")
	n1.Send("n2", []byte("for n2"))
	n1.Send("n3", []byte("for n3"))
	for got := ""; got != "for n3"; {
		if got = <-n3.inbox; got == "for n2" {
			t.Fatal("n3 has received a message for n2")
		}
	}
}

func TestWrongChanges(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	for want, nodes := range map[string][]config.Node{
		"node n1 is not among the configured nodes": l.nodes[1:],
		"or duplicated":                     append(slices.Clone(l.nodes), l.nodes[1]),
		"node n9 has 0 addresses":           append(slices.Clone(l.nodes), config.Node{Name: "n9"}),
		"node n9: ParseAddr":                append(slices.Clone(l.nodes), config.Node{Name: "n9", Addresses: []string{"nine"}}),
		"0.0.0.0 cannot be used for a link": append(slices.Clone(l.nodes), config.Node{Name: "n9", Addresses: []string{"0.0.0.0"}}),
	} {
		if err := n1.SetNodes(nodes); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
	if len(n1.Links()) != 1 {
		t.Error("a refused change altered the peer list")
	}
	n1.Close()
	if err := n1.SetNodes(l.nodes); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// TestChangesUnderLoad changes the node list while all nodes send, to find data races and
// deadlocks.
func TestChangesUnderLoad(t *testing.T) {
	l := newLab(t, 3, 2)
	all := l.startAll()
	stop := make(chan bool)
	var wg sync.WaitGroup
	for _, n := range all {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-n.inbox:
				case <-time.After(time.Millisecond):
				}
				for _, to := range []string{"n1", "n2", "n3"} {
					n.Send(to, []byte("word"))
				}
				n.Links()
				n.members()
			}
		})
	}
	for i := range 40 {
		nodes := slices.Clone(l.nodes)
		switch i % 4 {
		case 0:
			nodes = nodes[:2]
		case 1:
			nodes[1].Addresses = nodes[1].Addresses[:1]
		case 2:
			nodes[0].Addresses = nodes[0].Addresses[:1]
		}
		setNodes(t, nodes, all[0])
		<-time.After(20 * time.Millisecond)
	}
	setNodes(t, l.nodes, all...)
	close(stop)
	wg.Wait()
	all[0].waitPeer(t, alive("n3"))
	all[0].waitLink(t, "n2", 1, true)
	all[0].waitLink(t, "n3", 1, true)
	all[2].waitLink(t, "n1", 0, true)
	emptyInboxes(all...)
	again := time.NewTicker(100 * time.Millisecond) // a queue may still be full
	defer again.Stop()
	deadline := time.After(10 * time.Second)
	for got := ""; got != "at last"; {
		select {
		case got = <-all[2].inbox:
		case <-again.C:
			all[0].Send("n3", []byte("at last"))
		case <-deadline:
			t.Fatal("no message arrives after the changes")
		}
	}
}
