// Package membership carries messages between the nodes of a cluster over up
// to three links. It reports which links work.
//
// It runs hashicorp/memberlist over a custom transport. Every packet goes
// over every link as one authenticated frame, and the receiver drops all but
// the first copy, so losing a link loses nothing. A message for a node that
// is not heard directly is relayed through the others. memberlist
// tracks members and probes indirectly, but decides nothing: Send tries every
// node, whether memberlist considers it alive or dead.
//
// Everything goes over UDP: short messages in one frame (message.go), long messages in
// acknowledged chunks (transfer.go), and memberlist's streams as long messages (streams.go).
//
// A witness has only the witness key. It can take part and relay, but can neither read the
// messages between two nodes nor impersonate one (frame.go, ciphers.go).
//
// The daemon passes every Send effect to Send, turns Messages into events,
// and calls Goodbye (or Close) at the end.
package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"haven/config"
	"haven/config/key"
	"haven/internal/process"
)

// Options configures Start. All fields up to Keepalive are required.
type Options struct {
	Node      string        // this node's name, which must be in Nodes
	Nodes     []config.Node // every node, as for SetNodes
	Port      int           // UDP on every link; TCP for guests
	Cluster   string        // name of the cluster; packets of another are dropped
	Keys      *key.Ring     // the first sends, all receive; a change takes effect with the next packet
	Boot      string        // boot id of this machine
	Start     string        // unique to this start of the daemon
	Keepalive time.Duration // interval between heartbeats; determines when messages are relayed

	// Listen overrides where the first link is opened.
	Listen config.Listen
	// OnLink is called when a link comes up or goes down, from one goroutine,
	// which probes the links too: it must not block. May be nil.
	OnLink func(LinkStatus)
	// OnUnknownNode is called for packets with the cluster's key from a node that is not in Nodes, at
	// most 20 times a second. They may be replays. It must not block. May be nil.
	OnUnknownNode func(node string)
	// OnReverted is called when a peer has shown that this machine was reverted to a memory snapshot. The
	// peers drop this daemon's packets as replays, so it has to restart. It may be called repeatedly, and from any
	// goroutine. It must not block. May be nil.
	OnReverted func(peer string)
	// Logger may be nil: nothing is logged then.
	Logger *slog.Logger

	// For tests.
	dropPacket    func(direction direction, link int, peer string, size int) bool // true: drop
	onMember      func(member)                                                    // memberlist's view has changed; must not block
	probeInterval time.Duration                                                   // 0: probeInterval
	version       int                                                             // 0: protocolVersion
}

// Membership is this node's part in the cluster. Its methods may be called from
// any goroutine.
type Membership struct {
	node      string
	transport *transport
	list      *memberlist.Memberlist
	delegate  *delegate
	inbox     chan Message

	wg        sync.WaitGroup
	closeOnce sync.Once
	leaveOnce sync.Once

	mu     sync.Mutex // held while the nodes change
	closed bool
}

const (
	maxShortMessage = 1100 // bytes of a message that fit into a safe packet; a longer one is a transfer
	maxMessage      = 20<<20 - 1
	inboxSize       = 8192
	rejoinInterval  = time.Second

	memberProbeInterval = 30 * time.Second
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
	version := cmp.Or(o.version, protocolVersion)
	m := &Membership{
		node: o.Node, transport: t,
		inbox: make(chan Message, inboxSize),
	}
	m.delegate, err = newDelegate(t, meta{Boot: o.Boot, Start: o.Start, Version: version})
	if err != nil {
		t.cancel()
		return nil, err
	}
	t.deliver = m.receive
	m.delegate.changed = o.onMember

	m.wg.Go(func() { t.asyncLog.run(t.ctx) })
	if err := t.open(); err != nil {
		_ = t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}
	m.list, err = memberlist.Create(m.memberlistConfig(&o))
	if err != nil {
		_ = t.Shutdown()
		m.wg.Wait()
		return nil, fmt.Errorf("start membership: %w", err)
	}

	for _, p := range t.roster.Load().order {
		m.startPeer(p)
	}
	m.wg.Go(func() { t.monitorLinks(cmp.Or(o.probeInterval, probeInterval), o.OnLink) })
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
		return fmt.Errorf("name of the cluster has %d bytes, 1 to %d are allowed", len(o.Cluster), maxNameLength)
	case o.Keys == nil:
		return errors.New("no cluster key: make one with `haven key generate`")
	case o.Port < 1 || o.Port > 65535:
		return fmt.Errorf("port %d is not between 1 and 65535", o.Port)
	case o.Keepalive <= 0:
		return fmt.Errorf("keepalive %s is not positive", o.Keepalive)
	}
	return validateNodes(o.Node, o.Nodes)
}

func (m *Membership) memberlistConfig(o *Options) *memberlist.Config {
	t := m.transport
	c := memberlist.DefaultLANConfig()
	c.Name = o.Node
	c.Transport = t
	c.Label = o.Cluster
	c.BindPort = o.Port
	c.AdvertisePort = o.Port
	c.RequireNodeNames = true
	c.EnableCompression = false // and it gets no keyring: the transport encrypts
	c.DisableTcpPings = true    // a stream takes the same path as a ping
	// memberlist's probes and gossip decide nothing, and each wakes two nodes. So they are rare.
	c.ProbeInterval = cmp.Or(2*o.probeInterval, memberProbeInterval)
	c.ProbeTimeout = c.ProbeInterval / 2
	c.PushPullInterval = 0 // rejoin exchanges the lists when they differ
	c.SuspicionMult = 3
	c.SuspicionMaxTimeoutMult = 1 // else two nodes dying together take six times as long
	c.AwarenessMaxMultiplier = 2
	c.GossipInterval = c.ProbeInterval
	c.GossipToTheDeadTime = 5 * time.Second
	c.UDPBufferSize = safePacket - ipUDPHeaderSize - t.sealer.overhead() - messageIDSize - tagSize
	c.Delegate = m.delegate
	c.Events = m.delegate
	c.Conflict = m.delegate
	c.Alive = m.delegate
	c.Logger = log.New(t.asyncLog, "", 0)
	return c
}

// Send sends a message to a node, best effort: it never waits and never
// fails. It works from the moment Start returns, whether or not the node is
// known to be alive. The message may be lost, duplicated, delayed or
// reordered. It goes over every link, and through other nodes if its target has
// been silent. A message of more than one packet, up to 20 MiB, is repeated until
// it has arrived, or the node has acknowledged nothing for five seconds. At most
// 32 of these wait for a node; a copy of one that waits is not sent again.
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
		t.asyncLog.log(slog.LevelError, fmt.Sprintf("message of %d bytes to %s dropped: more than %d cannot be sent", len(payload), to, maxMessage))
		t.counts.dropped.Add(1)
	}
}

// receive queues a message.
func (m *Membership) receive(message Message) {
	select {
	case m.inbox <- message:
	default:
		m.transport.counts.dropped.Add(1)
	}
}

// Messages returns the channel of messages sent to this node, including by
// itself. It buffers 8192; further ones are dropped. The receiver owns the
// slices. The channel is always the same and is never closed.
func (m *Membership) Messages() <-chan Message { return m.inbox }

// DropQueued discards undelivered messages, in this process and in the
// kernel. They are stale after the process was paused. One that is just
// being read may still arrive.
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

// rejoin joins the peer whenever it is not a member: memberlist itself never
// notices that a partition has healed.
func (m *Membership) rejoin(p *peer) {
	address := p.name + "/" + p.links[0].remote.String()
	for {
		if m.delegate.isAlive(p.name) {
			select {
			case <-p.ctx.Done():
				return
			case <-p.left:
			}
		} else {
			_, _ = m.list.Join([]string{address}) // memberlist logs why it failed
		}
		// Jitter, or two nodes that started together would collide every time.
		pause := rejoinInterval*3/4 + rand.N(rejoinInterval/2)
		if process.Pause(p.ctx, pause) != nil {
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

// Goodbye announces through memberlist that this node is leaving, then calls
// Close. It waits until the announcement is sent (a few tenths of a second),
// at most two seconds or until ctx ends. After an error the other nodes may
// see a crash.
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
	m.leaveOnce.Do(func() {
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

// Close stops at once without notifying the other nodes, which see a crash.
// When it returns, all sockets are closed and nothing more is delivered.
func (m *Membership) Close() {
	m.closeOnce.Do(func() {
		m.leaveOnce.Do(func() {}) // no Leave after Shutdown: memberlist would panic
		m.mu.Lock()
		m.closed = true // SetNodes starts no more goroutines
		m.mu.Unlock()
		_ = m.list.Shutdown()
		m.wg.Wait()
	})
}
