package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"haven/config"
	"haven/internal/process"
)

const (
	maxLinks    = 3
	maxRelays   = 8   // how many nodes one message is relayed through
	packetQueue = 256 // packets waiting for memberlist

	unknownNodeInterval = 50 * time.Millisecond // between two calls of Options.OnUnknownNode
)

// transport is memberlist's transport over up to three links: every packet
// goes over every link, and the receiver drops later copies. It implements
// memberlist.NodeAwareTransport.
type transport struct {
	node         string
	cluster      string
	port         int
	listenAt     config.Listen
	keepalive    atomic.Int64 // in nanoseconds
	roster       atomic.Pointer[roster]
	predecessors atomic.Pointer[map[string][]string] // see SetFormerAddresses

	onUnknownNode   func(node string)
	lastUnknownNode atomic.Int64 // when onUnknownNode was last called
	onReverted      func(peer string)
	onBackup        func(conn net.Conn)

	asyncLog   *asyncLog
	rejections *rejectionLog
	sealer     *sealer
	senders    *senders
	pending    pendingQueue
	counts     counters
	guests     atomic.Pointer[Guests] // nil: no invitation is open
	guestConns atomic.Int32
	epoch      time.Time // link times are counted from this instant
	dropPacket func(direction direction, link int, peer string, size int) bool

	sockets [maxLinks]atomic.Pointer[socket]
	buffers sync.Pool

	bindMu   sync.Mutex
	unbound  [maxLinks]netip.AddrPort // the address that was logged as not open
	retrying bool                     // bindUntilDone runs

	packets      chan *memberlist.Packet
	streams      chan net.Conn
	replies      sync.Map      // by the number of a dialed stream: the channel for its reply
	deliver      func(Message) // takes a message
	linksChanged chan struct{} // a link has come up, or was bound

	resolveNeeded chan struct{} // a link is silent, or a peer is heard again over a silent link

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// direction lets tests cut a link one way.
type direction int

const (
	inbound direction = iota
	outbound
)

// start runs f in a goroutine that Shutdown waits for; false: Shutdown has begun.
func (t *transport) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

func (t *transport) now() int64 { return int64(time.Since(t.epoch)) }

func (t *transport) wakeMonitor() { signal(t.linksChanged) }

// signal wakes the receiver of a channel with capacity one. It never blocks.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (t *transport) read(s *socket) {
	b := make([]byte, 1<<16)
	for {
		n, from, err := s.conn.ReadFromUDPAddrPort(b)
		if err != nil {
			if errors.Is(err, net.ErrClosed) || t.ctx.Err() != nil {
				return
			}
			// An unconnected UDP socket should not fail permanently, but do not spin if it does.
			if process.Pause(t.ctx, 10*time.Millisecond) != nil {
				return
			}
			continue
		}
		t.receive(int(s.link.Load()), b[:n], netip.AddrPortFrom(from.Addr().Unmap(), from.Port()))
	}
}

// receive handles one datagram. All datagrams are authenticated here. It
// never blocks.
func (t *transport) receive(link int, b []byte, from netip.AddrPort) {
	source := from.Addr()
	if g := t.guests.Load(); g != nil && (*g).HandleDatagram(link, b) {
		return
	}
	f, sender, ok := t.authenticate(b, source)
	if !ok {
		return
	}
	p, ok := t.lookupPeer(&f, sender, source)
	if !ok {
		return
	}
	if t.dropPacket != nil && t.dropPacket(inbound, link, p.name, len(b)) {
		return
	}
	if link >= len(p.links) {
		return // a witness is not on this link
	}
	if l := p.links[link]; !l.expects(source) && !t.followPredecessor(p, l, source) {
		t.counts.conflicts.Add(1)
		t.rejections.report(source, reasonConflict, slog.LevelError,
			"node %s sends from %s on link %d, but %s is configured for it: two machines have the same name, or their haven.toml differ",
			p.name, source, link, l.remote.Addr())
	}

	if t.detectRevert(&f, sender, p) {
		return
	}
	live := t.senders.isLive(sender, t.now())
	moved := t.validatePath(&f, from, p.links[link], p)
	if !moved && !live && !t.answersRecentProbe(&f, link, p) {
		t.challenge(&f, b, link, from, p)
		return
	}
	first, alive := t.senders.recordFrame(sender, &f, link, t.now())
	if alive {
		t.recordHeartbeat(p, link, from, !live)
		if f.kind == kindMessage {
			p.links[link].lastMessage.Store(t.now())
		}
	}
	if !first {
		t.counts.duplicates.Add(1)
		return
	}
	p.proved.record(&f)
	t.handle(&f, sender, link, from, p)
}

// handle acts on a new frame of a live daemon.
func (t *transport) handle(f *frame, from *sender, link int, source netip.AddrPort, p *peer) {
	switch f.kind {
	case kindMessage, kindPacket, kindChunk, kindAck:
		t.recordRelayFlag(f, p)
		t.handleData(f, from, p)
	case kindRelay:
		t.forward(f, p)
	case kindForwarded:
		t.receiveForwarded(f.body, from, source.Addr())
	case kindFragment:
		if whole := p.fragments.add(f); whole != nil {
			t.receive(link, whole, source)
		}
	case kindProbe:
		t.answerProbe(link, f.body, p)
	case kindEcho:
		t.handleEcho(link, f.body, p)
		t.releasePending(f.instance)
	}
}

// handleData handles the kinds of frame that may also come through a relay.
func (t *transport) handleData(f *frame, from *sender, p *peer) {
	switch f.kind {
	case kindMessage:
		if payload, ok := from.openMessage(f.body); ok {
			t.deliverMessage(from, payload, p)
		}
	case kindPacket:
		if packet, ok := from.openMessage(f.body); ok {
			t.deliverPacket(packet, from, p)
		}
	case kindChunk:
		t.handleChunk(f, from, p)
	case kindAck:
		if h, _, ok := parseChunk(f.body); ok {
			p.outgoing.handleAck(h, t.now())
		}
	}
}

// recordHeartbeat records that a new frame came from the peer over the link. reconnected means that the peer's daemon
// is new, or was unreachable.
func (t *transport) recordHeartbeat(p *peer, link int, source netip.AddrPort, reconnected bool) {
	if l := p.links[link]; l.confirmsNewAddress(source) {
		l.previousRemote.Store(nil)
	}
	now := t.now()
	p.lastHeard.Store(now)
	t.resendBacklog(p)
	down, recovered := p.links[link].recordFrame(now, t.idleLimit())
	if down {
		t.wakeMonitor()
	}
	if reconnected {
		p.outgoing.resume(now)
	}
	if recovered {
		signal(t.resolveNeeded)
	}
}

// authenticate parses and authenticates a frame, and logs rejected senders.
func (t *transport) authenticate(b []byte, source netip.Addr) (frame, *sender, bool) {
	f, err := parseFrame(b)
	switch {
	case errors.Is(err, errNewer):
		t.recordRejection(source, DownNewer)
		t.rejections.report(source, reasonNewer, slog.LevelError,
			"node at %s uses packet version %d, but this node supports %d: it runs a newer Haven, so upgrade this node", source, b[2], frameVersion)
		return frame{}, nil, false
	case err != nil:
		t.counts.rejected.Add(1)
		t.rejections.report(source, reasonForeign, slog.LevelWarn, "dropped a datagram of %d bytes from %s: %v", len(b), source, err)
		return frame{}, nil, false
	case string(f.cluster) != t.cluster:
		t.recordRejection(source, DownCluster)
		t.rejections.wrongCluster(source, string(f.cluster), t.cluster)
		return frame{}, nil, false
	}
	sender, err := t.senders.authenticate(&f)
	if err != nil {
		t.recordRejection(source, DownKey)
		t.rejections.wrongKey(source)
		return frame{}, nil, false
	}
	return f, sender, true
}

// lookupPeer finds the sender in the configuration. Only a witness may come without a proof of the node key.
func (t *transport) lookupPeer(f *frame, from *sender, source netip.Addr) (*peer, bool) {
	if p := t.roster.Load().peers[from.name]; p != nil {
		if !from.trusted && !p.witness.Load() {
			t.recordRejection(source, DownUnproved)
			t.rejections.invalidProof(source, p.name, f.hasProof())
			return nil, false
		}
		return p, true
	}
	if string(f.from) != t.node {
		t.recordRejection(source, DownName)
		t.rejections.unknownNode(source, string(f.from))
		last := t.lastUnknownNode.Load()
		now := t.now()
		due := last == 0 || now-last > int64(unknownNodeInterval)
		if due && t.onUnknownNode != nil {
			t.lastUnknownNode.Store(now)
			t.onUnknownNode(string(f.from))
		}
	} else if f.instance != t.sealer.id {
		t.counts.conflicts.Add(1)
		t.rejections.report(source, reasonSelf, slog.LevelError,
			"a host at %s claims this node's name, %s: two machines have the same name", source, t.node)
	}
	return nil, false
}

// deliverPacket hands a packet to memberlist. It takes ownership of the slice.
func (t *transport) deliverPacket(body []byte, from *sender, p *peer) {
	packets := [][]byte{body}
	if isWitness(from, p) {
		packets = t.admitPacket(body, p)
	}
	for _, b := range packets {
		select {
		case t.packets <- &memberlist.Packet{Buf: b, From: memberAddress, Timestamp: time.Now()}:
		default:
			t.counts.dropped.Add(1)
		}
	}
}

// WriteTo is part of memberlist.Transport; with RequireNodeNames it is never used.
func (t *transport) WriteTo(b []byte, _ string) (time.Time, error) { return time.Now(), nil }

// WriteToAddress sends b over every link to the named node. It never waits and
// never fails: memberlist's failure detector gives up silently on most errors.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	now := time.Now()
	p := t.roster.Load().peers[to.Name]
	if p == nil {
		return now, nil
	}
	if p.witness.Load() {
		p.filter.notePings(b)
	}
	t.sendShort(kindPacket, p, b)
	return now, nil
}

// sendFrame sends a frame over every link. With relay it also goes through other nodes, if the direct path is in doubt.
func (t *transport) sendFrame(kind frameKind, body []byte, p *peer, relay bool) {
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	silent := t.isSilent(p, t.silenceLimit())
	if silent {
		kind |= flagNeedsRelay
	}
	sealed := t.sealer.begin((*buffer)[:0], kind)
	sealed = append(sealed, body...)
	sealed = t.sealer.seal(sealed, p.name)
	*buffer = sealed
	t.sendAll(sealed, p)
	if relay && (silent || t.needsRelay(p)) && t.mayRelay(p) {
		t.relay(sealed, p)
	}
	if relay && silent {
		t.addToBacklog(sealed, p)
	}
}

func (t *transport) sendOver(link int, sealed []byte, p *peer) {
	s := t.sockets[link].Load()
	if s == nil || t.dropPacket != nil && t.dropPacket(outbound, link, p.name, len(sealed)) {
		return
	}
	l := p.links[link]
	if err := s.send(sealed, l.target()); err != nil {
		t.counts.unsent.Add(1)
	}
	// A witness cannot tell whom a frame is meant for, so the frame must not reach the address's next owner.
	if former := l.previousRemote.Load(); former != nil && !t.roster.Load().uses(*former) {
		_ = s.send(sealed, *former) // the address may be gone
	}
}

// PacketCh is part of memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh is part of memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// FinalAdvertiseAddr is part of memberlist.Transport.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return memberAddress.IP, memberAddress.Port, nil
}

// dropQueued discards packets that were received but not yet handled.
func (t *transport) dropQueued() {
	for i := range t.sockets {
		if s := t.sockets[i].Load(); s != nil {
			t.counts.dropped.Add(uint64(s.drain()))
		}
	}
	for {
		select {
		case <-t.packets:
			t.counts.dropped.Add(1)
		default:
			return
		}
	}
}

// Shutdown closes every socket and waits for the goroutines of
// the transport. It may be called more than once.
func (t *transport) Shutdown() error {
	t.cancel()
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.closeSockets()
	t.wg.Wait()
	return nil
}
