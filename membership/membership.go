// Package membership keeps the nodes of a cluster in touch: it carries messages
// between them over up to three links, tells which links work, and who joined
// and who left.
//
// It is hashicorp/memberlist over a transport of its own. Every packet goes
// over every link as one authenticated frame, and the receiver drops all but
// the first copy, so losing a link loses nothing. A message for a node that is
// not heard directly is relayed through the others. memberlist encrypts, knows
// the members, and probes indirectly; its opinion decides nothing here: Send
// reaches whoever can be reached, alive or dead in memberlist's eyes.
//
// The daemon's part: hand every Send effect to Send, take what Messages
// brings as events, and call Goodbye (or Close) at the end.
package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"haven/config"
)

// Options is what Start needs. All fields up to Keepalive are required.
type Options struct {
	Node      string        // this node's name, which must be in Nodes
	Nodes     []config.Node // every node, with the same number of addresses, one, two or three; a witness may have fewer
	Port      int           // UDP and TCP, on every link
	Cluster   string        // name of the cluster; packets of another are dropped
	Keys      [][]byte      // cluster keys of at least 16 bytes; the first sends, all receive
	Boot      string        // boot id of this machine
	Start     string        // unique to this start of the daemon
	Keepalive time.Duration // time between two beats: silence is judged by it when relaying

	// OnLink is told when a link comes up or goes down, from one goroutine,
	// which probes the links too: it must not block. May be nil.
	OnLink func(LinkStatus)
	// OnPeer is told when memberlist's opinion of a peer changes, from one
	// goroutine. It must not block. May be nil.
	OnPeer func(Peer)
	// Logger may be nil: nothing is logged then.
	Logger *slog.Logger

	// For tests.
	cut        func(direction direction, link int, peer string, size int) bool // true: drop; size 0: a connection
	probeEvery time.Duration                                                   // 0: probeInterval
	version    int                                                             // 0: ProtocolVersion
}

// Membership is this node's part in the cluster. Its methods may be called from
// any goroutine.
type Membership struct {
	node      string
	transport *transport
	list      *memberlist.Memberlist
	delegate  *delegate
	inbox     chan []byte

	wg      sync.WaitGroup
	closing sync.Once
	left    sync.Once
	news    chan Peer

	mu     sync.Mutex // held while the nodes change
	closed bool
}

const (
	maxDatagram = 16 << 10 // messages up to this size go by UDP
	maxMessage  = 20<<20 - 1
	inboxSize   = 8192
	bulkQueue   = 16
	rejoinEvery = time.Second
)

type counters struct {
	conflicts, keptOut, duplicates, relayed, dropped, unsent atomic.Uint64
}

// Counts says what happened since the start.
type Counts struct {
	Conflicts  uint64 // signs of two machines with one name
	KeptOut    uint64 // datagrams not of this cluster: garbage, wrong key, wrong cluster, unknown node
	Duplicates uint64 // later copies and replays dropped
	Relayed    uint64 // messages passed on for others
	Dropped    uint64 // received or to be sent, lost because a queue was full
	Unsent     uint64 // copies the kernel did not take: link down, no route
}

// Start opens the links and begins to look for the other nodes. Addresses that
// do not exist yet are bound as soon as they do; only what waiting cannot mend
// is an error: a mistake in the options, or no permission for the port.
func Start(o Options) (*Membership, error) {
	t, err := newTransport(&o)
	if err != nil {
		return nil, err
	}
	version := o.version
	if version == 0 {
		version = ProtocolVersion
	}
	m := &Membership{
		node: o.Node, transport: t,
		inbox: make(chan []byte, inboxSize),
		news:  make(chan Peer, 64),
	}
	if m.delegate, err = newDelegate(t, meta{Boot: o.Boot, Start: o.Start, Version: version}); err != nil {
		t.cancel()
		return nil, err
	}
	m.delegate.deliver = m.receive
	m.delegate.changed = func(p Peer) {
		select {
		case m.news <- p:
		default: // Peers has it all the same
		}
	}
	m.wg.Go(func() { t.journal.run(t.ctx) })
	if err := t.open(); err != nil {
		t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}
	if m.list, err = memberlist.Create(m.memberlistConfig(&o)); err != nil {
		t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}
	every := o.probeEvery
	if every == 0 {
		every = probeInterval
	}
	for _, p := range t.roster.Load().order {
		m.attend(p)
	}
	m.wg.Go(func() { t.monitorLinks(every, o.OnLink) })
	m.wg.Go(t.heedCarrier)
	m.wg.Go(t.seek)
	m.wg.Go(func() { m.run(o.OnPeer) })
	return m, nil
}

func newTransport(o *Options) (*transport, error) {
	if err := checkOptions(o); err != nil {
		return nil, fmt.Errorf("start membership: %w", err)
	}
	logger := o.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	t := &transport{
		node: o.Node, cluster: o.Cluster, port: o.Port, keepalive: o.Keepalive, cut: o.cut,
		journal:  newJournal(logger.With("component", "membership")),
		epoch:    time.Now().Add(-1), // so that no reading is 0, which means never
		packets:  make(chan *memberlist.Packet, packetQueue),
		streams:  make(chan net.Conn, 64),
		woken:    make(chan struct{}, 1),
		returned: make(chan struct{}, 1),
		conns:    make(map[*stream]struct{}),
		room:     make(chan struct{}),
		closer:   make(map[closable]struct{}),
	}
	t.strangers = &strangers{journal: t.journal}
	t.journal.rewrite = func(text string) bool { return t.strangers.fromMemberlist(text, o.Cluster) }
	t.buffers.New = func() any { b := make([]byte, 0, 2048); return &b }
	var derived []keys
	for _, secret := range o.Keys {
		k, err := deriveKeys(secret)
		if err != nil {
			return nil, fmt.Errorf("start membership: %w", err)
		}
		derived = append(derived, k)
	}
	t.senders = newSenders(derived)
	var err error
	if t.sealer, err = newSealer(derived[0], o.Cluster, o.Node); err != nil {
		return nil, fmt.Errorf("start membership: %w", err)
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.roster.Store(t.newRoster(o.Nodes, nil))
	return t, nil
}

// checkOptions refuses what cannot work.
func checkOptions(o *Options) error {
	switch {
	case o.Cluster == "" || len(o.Cluster) > maxNameLength:
		return fmt.Errorf("name of the cluster has %d bytes, 1 to %d are allowed", len(o.Cluster), maxNameLength)
	case len(o.Keys) == 0:
		return errors.New("no cluster key: make one with `haven key generate`")
	case o.Port < 1 || o.Port > 65535:
		return fmt.Errorf("port %d is not between 1 and 65535", o.Port)
	case o.Keepalive <= 0:
		return fmt.Errorf("keepalive %s is not positive", o.Keepalive)
	}
	return checkNodes(o.Node, o.Nodes)
}

// checkNodes validates the nodes given to Start. It is stricter than checkChange.
func checkNodes(self string, nodes []config.Node) error {
	names := make(map[string]bool)
	owners := make(map[netip.Addr]string)
	links := 0
	for i, n := range nodes {
		if n.Name == "" || len(n.Name) > maxNameLength || names[n.Name] {
			return fmt.Errorf("node name %q is empty, too long or given twice", n.Name)
		}
		names[n.Name] = true
		if i == 0 {
			links = len(n.Addresses)
		}
		if got := len(n.Addresses); links < 1 || links > maxLinks || got != links && (got < 1 || got > links || !n.Witness) {
			return fmt.Errorf("node %s has %d addresses: every node needs the same number of them, 1 to %d; only a witness may have fewer", n.Name, got, maxLinks)
		}
		for _, text := range n.Addresses {
			a, err := linkAddress(n.Name, text)
			if err != nil {
				return err
			}
			if owner, ok := owners[a]; ok {
				return fmt.Errorf("node %s: address %s is given twice, also to %s", n.Name, text, owner)
			}
			owners[a] = n.Name
		}
	}
	if !names[self] {
		return fmt.Errorf("node %s is not among the configured nodes", self)
	}
	return nil
}

func (m *Membership) memberlistConfig(o *Options) *memberlist.Config {
	t := m.transport
	c := memberlist.DefaultLANConfig()
	c.Name = o.Node
	c.Transport = t
	c.Label = o.Cluster
	c.BindPort, c.AdvertisePort = o.Port, o.Port
	c.RequireNodeNames = true
	c.EnableCompression = false
	c.Keyring = &memberlist.Keyring{}
	for i, k := range t.senders.keys {
		// Both calls only fail for keys of a wrong length.
		c.Keyring.AddKey(k.packets)
		if i == 0 {
			c.Keyring.UseKey(k.packets)
		}
	}
	c.TCPTimeout = tcpTimeout
	// Each time the process wakes costs more than what it then does: what
	// decides nothing here is done seldom.
	c.ProbeInterval = min(max(4*o.Keepalive, 200*time.Millisecond), 2*time.Second)
	c.ProbeTimeout = c.ProbeInterval / 2
	c.SuspicionMult = 3
	c.SuspicionMaxTimeoutMult = 1 // else two nodes dying together take six times as long
	c.AwarenessMaxMultiplier = 2
	c.GossipInterval = c.ProbeInterval
	c.GossipToTheDeadTime = 5 * time.Second
	c.UDPBufferSize = safePacket - headers - t.sealer.overhead()
	c.Delegate, c.Events, c.Conflict, c.Alive = m.delegate, m.delegate, m.delegate, m.delegate
	c.Logger = log.New(t.journal, "", 0)
	return c
}

// Send sends a message to a node, best effort: it never waits and never fails.
// It works from the moment Start returns, whether or not the node is known to
// be alive. The message may be lost, doubled, late and out of order. Up to 16
// KiB it goes by UDP over every link, and through other nodes if its
// target has been silent; larger ones, up to 20 MiB, go over TCP from a queue of
// 16 for each node, and are dropped when it is full.
func (m *Membership) Send(to string, payload []byte) {
	if to == m.node {
		m.receive(append([]byte(nil), payload...))
		return
	}
	p := m.transport.roster.Load().peers[to]
	if p == nil {
		return
	}
	if len(payload) <= maxDatagram {
		m.list.SendToAddress(memberlist.Address{Addr: messageAddress, Name: to}, payload)
		return
	}
	if len(payload) > maxMessage {
		m.transport.journal.log(slog.LevelError, fmt.Sprintf("message of %d bytes to %s dropped: more than %d cannot be sent", len(payload), to, maxMessage))
		m.transport.counts.dropped.Add(1)
		return
	}
	select {
	case p.bulk <- append([]byte(nil), payload...):
	default:
		m.transport.counts.dropped.Add(1)
	}
}

func (m *Membership) sendBulk(p *peer) {
	target := &memberlist.Node{Name: p.name, Addr: p.links[0].remote.Addr().AsSlice(), Port: p.links[0].remote.Port()}
	for {
		select {
		case <-p.ctx.Done():
			return
		case payload := <-p.bulk:
			if err := m.list.SendReliable(target, payload); err != nil {
				m.transport.counts.dropped.Add(1)
				m.transport.journal.log(slog.LevelDebug, fmt.Sprintf("message of %d bytes to %s not sent: %v", len(payload), p.name, err))
			}
		}
	}
}

// receive queues a message. It takes the slice over.
func (m *Membership) receive(payload []byte) {
	select {
	case m.inbox <- payload:
	default:
		m.transport.counts.dropped.Add(1)
	}
}

// Messages brings what the other nodes, and this one, have sent to this node.
// 8192 are queued, then they are dropped. The slices are the receiver's to keep.
// It is the same channel each time and is never closed.
func (m *Membership) Messages() <-chan []byte { return m.inbox }

func (m *Membership) run(onPeer func(Peer)) {
	for {
		select {
		case <-m.transport.ctx.Done():
			return
		case p := <-m.news:
			if onPeer != nil {
				onPeer(p)
			}
		}
	}
}

// DropQueued throws away the messages that wait to be delivered, in this
// process and in the kernel: after a time in which the process was not
// scheduled they are old. A few that memberlist is just handling may still come.
func (m *Membership) DropQueued() {
	m.transport.dropQueued()
	for {
		select {
		case <-m.inbox:
			m.transport.counts.dropped.Add(1)
		default:
			return
		}
	}
}

// rejoin joins the peer whenever it is no member: memberlist itself never
// notices that a partition has healed.
func (m *Membership) rejoin(p *peer) {
	address := p.name + "/" + net.JoinHostPort(p.links[0].remote.Addr().String(), strconv.Itoa(m.transport.port))
	for {
		if m.delegate.alive(p.name) {
			select {
			case <-p.ctx.Done():
				return
			case <-p.left:
			}
		} else {
			m.list.Join([]string{address}) // memberlist logs why it failed
		}
		// Not all at once: two nodes that started together would meet in the middle each time.
		pause := rejoinEvery*3/4 + rand.N(rejoinEvery/2)
		select {
		case <-p.ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Peers is what memberlist says of the other configured nodes, in their order.
func (m *Membership) Peers() []Peer { return m.delegate.list() }

// Links is the state of every link to every peer, in the order of the configuration.
func (m *Membership) Links() []LinkStatus {
	var all []LinkStatus
	for _, p := range m.transport.roster.Load().order {
		for _, l := range p.links {
			s := l.status(p.name, m.transport.epoch)
			if m.transport.sockets[l.index].Load() == nil {
				s.Trouble = TroubleOwn
			}
			all = append(all, s)
		}
	}
	return all
}

// Counts says what happened since the start.
func (m *Membership) Counts() Counts {
	c := &m.transport.counts
	return Counts{
		Conflicts: c.conflicts.Load(), KeptOut: c.keptOut.Load(), Duplicates: c.duplicates.Load(),
		Relayed: c.relayed.Load(), Dropped: c.dropped.Load(), Unsent: c.unsent.Load(),
	}
}

// Goodbye tells the other nodes' memberlist that this one leaves, waiting for
// the news to be sent (a few tenths of a second) but no longer than ctx or two
// seconds, and closes. An error means that it may look like a crash to them.
func (m *Membership) Goodbye(ctx context.Context) error {
	defer m.Close()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("say goodbye: %w", err)
	}
	timeout := 2 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	if timeout <= 0 {
		return fmt.Errorf("say goodbye: %w", context.DeadlineExceeded)
	}
	done := make(chan error, 1)
	started := false
	m.left.Do(func() {
		started = true
		go func() { // ends after timeout at the latest
			defer func() {
				if recover() != nil { // Leave after Shutdown: ctx ended before it began
					done <- net.ErrClosed
				}
			}()
			done <- m.list.Leave(timeout)
		}()
	})
	if !started {
		return nil
	}
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("say goodbye: %w", err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("say goodbye: %w", ctx.Err())
	}
}

// Close ends at once, without a word to the others: to them it is a crash. All
// sockets are closed and nothing is delivered any more when it returns.
func (m *Membership) Close() {
	m.closing.Do(func() {
		m.left.Do(func() {}) // no Leave after Shutdown: memberlist would panic
		m.mu.Lock()
		m.closed = true // nobody is attended to any more
		m.mu.Unlock()
		m.list.Shutdown()
		m.wg.Wait()
	})
}
