// Package membership carries messages between the nodes of a cluster over up
// to three links. It reports which members are alive, and how well they reach each other.
//
// It runs hashicorp/memberlist over a custom transport. Every packet goes
// over every link as one authenticated frame, and the receiver drops all but
// the first copy, so losing a link loses nothing. A message for a node that
// is not heard directly is relayed through the others. memberlist
// discovers the members, detects their failures, and gossips their versions and paths (gossip.go).
// Send does not depend on that: it tries every node, alive or not.
//
// Everything goes over UDP: short messages in one frame (message.go), long messages in
// acknowledged chunks (transfer.go), and memberlist's streams as long messages (streams.go).
//
// A witness has only the witness key. It can take part and relay, but can neither read the messages between two nodes
// nor impersonate a node (frame.go, ciphers.go), nor gossip about a node (witness.go).
//
// The daemon passes every Send effect to Send, turns Messages and the gossip into events,
// and calls Goodbye (or Close) at the end.
package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
)

// Options configures Start. All fields up to Keepalive are required.
type Options struct {
	Node      string        // this node's name, which must be in Nodes
	Nodes     []config.Node // every node, as for SetNodes
	Port      int           // UDP on every link; TCP for guests and backups
	Cluster   string        // name of the cluster; packets of another are dropped
	Keys      *key.Ring     // the first sends, all receive; a change takes effect with the next packet
	Version   string        // of this program, for the gossip; at most 64 bytes
	Keepalive time.Duration // interval between heartbeats; determines when messages are relayed

	// Listen overrides where the first link is opened.
	Listen config.Listen
	// OnLink is called when a link comes up or goes down. OnLink must not block, because the one goroutine that calls
	// it also probes the links. It may be nil.
	OnLink func(LinkStatus)
	// OnGossip is called with memberlist's view after each change, in order. It must neither block nor call a
	// method of Membership. May be nil.
	OnGossip func(protocol.Gossip)
	// OnUnknownNode is called for packets with the cluster's key from a node that is not in Nodes, at most 20 times a
	// second. The packets may be replays. The function must not block. May be nil.
	OnUnknownNode func(node string)
	// OnReverted is called when a peer has shown that this machine was reverted to a memory snapshot. The peers drop
	// this daemon's packets as replays, so the daemon has to restart. The function may be called repeatedly, and from
	// any goroutine. It must not block. May be nil.
	OnReverted func(peer string)
	// OnBackup is called in its own goroutine for each TCP connection that has begun with backupstream.Marker. The
	// connection has a deadline and a read limit of 8 KiB, and is closed afterwards. May be nil.
	OnBackup func(conn net.Conn)
	// Logger may be nil: nothing is logged then.
	Logger *slog.Logger

	// For tests.
	dropPacket    func(direction direction, link int, peer string, size int) bool // true: drop
	probeInterval time.Duration                                                   // 0: probeInterval
	pingInterval  time.Duration                                                   // 0: twice probeInterval if that is set, otherwise pingInterval
	protocol      int                                                             // 0: protocolVersion
}

// Membership is this node's part in the cluster. Its methods may be called from
// any goroutine.
type Membership struct {
	node      string
	transport *transport
	gossip    *gossip
	inbox     chan *Message // pointers keep the empty buffer small

	wg        sync.WaitGroup
	closeOnce sync.Once

	mu     sync.Mutex // held while the nodes change, and during a goodbye
	closed bool
}

const (
	maxShortMessage = 1100 // bytes of a message that fit into a safe packet; a longer one is a transfer
	maxMessage      = 20<<20 - 1
	inboxSize       = 8192
)

// counters count packets since Start. Tests read them to see what has become of a packet.
type counters struct {
	conflicts  atomic.Uint64 // signs of two machines with one name
	rejected   atomic.Uint64 // datagrams not of this cluster: garbage, wrong key, wrong cluster, unknown node
	duplicates atomic.Uint64 // later copies and replays dropped
	relayed    atomic.Uint64 // messages passed on for others
	dropped    atomic.Uint64 // received or to be sent, lost because a queue was full
	unsent     atomic.Uint64 // copies the kernel did not take: link down, no route
}

// Start opens the links and starts contacting the other nodes. Addresses that
// do not exist yet are bound as soon as they do. Only permanent problems are
// errors: invalid options, or no permission for the port.
func Start(o Options) (*Membership, error) {
	t, err := newTransport(&o)
	if err != nil {
		return nil, err
	}
	m := &Membership{
		node: o.Node, transport: t,
		inbox: make(chan *Message, inboxSize),
	}
	t.deliver = m.receive

	m.wg.Go(func() { t.asyncLog.run(t.ctx) })
	if err := t.open(); err != nil {
		_ = t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}
	m.gossip, err = startGossip(t, &o)
	if err != nil {
		_ = t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}

	for _, p := range t.roster.Load().order {
		m.startPeer(p)
	}
	m.wg.Go(func() { t.monitorLinks(cmp.Or(o.probeInterval, probeInterval), o.OnLink, m.gossip.linksMeasured) })
	m.wg.Go(t.watchCarrier)
	m.wg.Go(t.resolveSilent)
	return m, nil
}

func newTransport(o *Options) (*transport, error) {
	if err := validateOptions(o); err != nil {
		return nil, fmt.Errorf("start membership: %w", err)
	}
	logger := o.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	t := &transport{
		node:          o.Node,
		cluster:       o.Cluster,
		port:          o.Port,
		listenAt:      o.Listen,
		dropPacket:    o.dropPacket,
		onUnknownNode: o.OnUnknownNode,
		onReverted:    o.OnReverted,
		onBackup:      o.OnBackup,
		asyncLog:      newAsyncLog(logger.With("component", "membership")),
		epoch:         time.Now().Add(-1), // so that no reading is 0, which means never
		packets:       make(chan *memberlist.Packet, packetQueue),
		streams:       make(chan net.Conn, 64),
		linksChanged:  make(chan struct{}, 1),
		resolveNeeded: make(chan struct{}, 1),
	}
	t.keepalive.Store(int64(o.Keepalive))
	t.rejections = &rejectionLog{asyncLog: t.asyncLog}
	t.buffers.New = func() any { return new(make([]byte, 0, 2048)) }
	t.senders = newSenders(o.Keys, o.Node)
	t.sealer = newSealer(o.Keys, o.Cluster, o.Node)
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.roster.Store(t.newRoster(o.Nodes, nil))
	return t, nil
}

func validateOptions(o *Options) error {
	switch {
	case o.Cluster == "" || len(o.Cluster) > maxNameLength:
		return fmt.Errorf("the cluster name is %d bytes long; 1 to %d are allowed", len(o.Cluster), maxNameLength)
	case o.Keys == nil:
		return errors.New("no cluster key: create one with `haven key generate`")
	case o.Port < 1 || o.Port > 65535:
		return fmt.Errorf("port %d is not between 1 and 65535", o.Port)
	case o.Keepalive <= 0:
		return fmt.Errorf("keepalive %s is not positive", o.Keepalive)
	}
	return validateNodes(o.Node, o.Nodes)
}

// Send sends a message to a node, best effort: it never waits and never fails. It works from the moment Start returns,
// whether or not the node is known to be alive. The message may be lost, duplicated, delayed or reordered. It goes over
// every link, and through other nodes if its target has been silent. A message of more than one packet, up to 20 MiB,
// is repeated until it has arrived, or the node has acknowledged nothing for five seconds. At most 32 such messages
// wait for a node; a copy of a waiting message is not sent again.
func (m *Membership) Send(to string, payload []byte) { m.SendLatest(to, "", payload) }

// SendLatest is like Send, for a message that supersedes earlier ones of its topic.
// Of the long messages of a topic, one is in flight and only the newest is queued.
func (m *Membership) SendLatest(to, topic string, payload []byte) {
	t := m.transport
	switch p := t.roster.Load().peers[to]; {
	case to == m.node:
		m.receive(Message{From: to, Trusted: true, Payload: bytes.Clone(payload)})
	case p == nil:
	case len(payload) <= maxShortMessage:
		t.sendShort(kindMessage, p, payload)
	case len(payload) <= maxMessage:
		t.sendLong(p, contentMessage, topic, bytes.Clone(payload))
	default:
		t.asyncLog.log(slog.LevelError, fmt.Sprintf("dropped a message of %d bytes to %s: the limit is %d", len(payload), to, maxMessage))
		t.counts.dropped.Add(1)
	}
}

// receive queues a message.
func (m *Membership) receive(message Message) {
	select {
	case m.inbox <- &message:
	default:
		m.transport.counts.dropped.Add(1)
	}
}

// Messages returns the channel of messages sent to this node, including by
// itself. It buffers 8192; further ones are dropped. The receiver owns the
// slices. The channel is always the same and is never closed.
func (m *Membership) Messages() <-chan *Message { return m.inbox }

// DropQueued discards undelivered messages, in this process and in the kernel. Such messages are stale after the
// process was paused. A message that is just being read may still arrive.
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

// Links returns the state of every link to every peer, in the order of the
// configuration.
func (m *Membership) Links() []LinkStatus {
	var all []LinkStatus
	for _, p := range m.transport.roster.Load().order {
		for _, l := range p.links {
			s := l.status(p.name, m.transport.epoch)
			if m.transport.sockets[l.index].Load() == nil {
				s.DownReason = DownOwn
			}
			all = append(all, s)
		}
	}
	return all
}

// goodbyeTimeout limits Goodbye.
const goodbyeTimeout = 2 * time.Second

// Goodbye announces through memberlist that this node is leaving, then calls
// Close. It waits until the live members know, at most two seconds or until
// ctx ends. After an error the other nodes may see a crash.
func (m *Membership) Goodbye(ctx context.Context) error {
	defer m.Close()
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	if err := m.gossip.leave(ctx); err != nil {
		return fmt.Errorf("announce shutdown: %w", err)
	}
	return nil
}

// Close stops at once without notifying the other nodes, which see a crash.
// When it returns, all sockets are closed and nothing more is delivered.
func (m *Membership) Close() {
	m.closeOnce.Do(func() {
		m.mu.Lock()
		m.closed = true // SetNodes starts no more goroutines
		m.mu.Unlock()
		_ = m.gossip.list.Shutdown()
		m.wg.Wait()
	})
}
