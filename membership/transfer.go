package membership

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"time"
)

// A message that does not fit into one packet is a transfer: it is split into
// chunks, and each chunk is retransmitted until the receiver acknowledges it. Chunks
// are frames like any other, so they use every link and the relays.
//
// Heartbeats share the path, and must not queue behind chunks. So only a window
// of chunks is in flight, and the window is halved when a chunk is lost or the
// round trip grows. The transfers to one node take turns, chunk by chunk.
const (
	maxTransfers    = 32              // to one node, in progress or waiting
	transferTimeout = 5 * time.Second // without any acknowledgement from the node

	minWindow     = 2 // chunks
	initialWindow = 4
	maxWindow     = 64 // the receiver's socket buffer holds the windows of several senders

	maxQueueDelay = 25 * time.Millisecond // what chunks may add to the round trip
	minTimeout    = 10 * time.Millisecond // added to two round trips
	maxTimeout    = time.Second
	maxBackoff    = 250 * time.Millisecond
)

// chunkHeader begins the body of a kindChunk frame, and is the body of a kindAck frame.
type chunkHeader struct {
	id     uint64 // of the transfer
	number uint32
	count  uint32 // in a chunk: of all chunks; in an acknowledgement: of those still missing
	sent   int64  // nanoseconds on the sender's clock
}

const chunkHeaderSize = 8 + 4 + 4 + 8

func (h chunkHeader) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, h.id)
	b = binary.BigEndian.AppendUint32(b, h.number)
	b = binary.BigEndian.AppendUint32(b, h.count)
	return binary.BigEndian.AppendUint64(b, uint64(h.sent))
}

func parseChunk(body []byte) (h chunkHeader, data []byte, ok bool) {
	if len(body) < chunkHeaderSize {
		return h, nil, false
	}
	h = chunkHeader{
		id:     binary.BigEndian.Uint64(body),
		number: binary.BigEndian.Uint32(body[8:]),
		count:  binary.BigEndian.Uint32(body[12:]),
		sent:   int64(binary.BigEndian.Uint64(body[16:])),
	}
	return h, body[chunkHeaderSize:], true
}

// transfer is an outgoing long message.
type transfer struct {
	content contentType
	topic   string // see Membership.SendLatest; may be empty
	payload []byte
	queued  int64
	started bool // a newer message can no longer replace this transfer

	id     uint64
	chunks [][]byte // nil until the payload is packed
	acked  []bool
	unsent []uint32 // the chunks to send
}

// sentChunk is a chunk that was sent, and is neither acknowledged nor lost.
type sentChunk struct {
	transfer *transfer
	number   uint32
	sent     int64
}

// outgoing has the transfers to one node. All times are nanoseconds since the transport's epoch.
type outgoing struct {
	wake chan struct{}

	mu        sync.Mutex
	running   bool // a goroutine is in sendTransfers
	transfers []*transfer
	turn      int
	inFlight  []sentChunk // oldest first

	window       float64
	threshold    float64 // ends slow start; the window doubles per round trip below this size, and grows by one above
	reducedAt    int64   // when the window was last reduced
	rtt          int64   // smoothed
	minRTT       int64   // since the queue was last empty; 0: not measured
	lastProgress int64   // the newest acknowledgement, or when the queue was last empty
}

func newOutgoing() *outgoing {
	return &outgoing{wake: make(chan struct{}, 1), rtt: int64(maxQueueDelay)}
}

// sendLong queues a transfer. It takes ownership of the payload, and never waits.
func (t *transport) sendLong(p *peer, c contentType, topic string, payload []byte) {
	o := p.outgoing
	o.mu.Lock()
	defer o.mu.Unlock()
	queued := o.enqueue(&transfer{content: c, topic: topic, payload: payload, queued: t.now()})
	if !queued {
		t.counts.dropped.Add(1)
	}
	if !o.running {
		o.resetWindow(t.now())
		o.running = t.start(func() { t.sendTransfers(p.name, o) })
	}
	signal(o.wake)
}

// resetWindow resets congestion control: the path may have changed while nothing was sent.
func (o *outgoing) resetWindow(now int64) {
	o.window = initialWindow
	o.threshold = maxWindow
	o.minRTT = 0
	o.lastProgress = now
}

// enqueue queues a transfer, unless the queue is full. Senders retry until they get a reply,
// faster than a slow link carries the messages. So duplicates must not pile up.
func (o *outgoing) enqueue(n *transfer) bool {
	for i, old := range o.transfers {
		switch {
		case old.content != n.content || old.topic != n.topic:
		case bytes.Equal(old.payload, n.payload):
			old.queued = n.queued
			return true
		case n.topic != "" && !old.started:
			o.transfers[i] = n
			return true
		}
	}
	if len(o.transfers) == maxTransfers {
		return false
	}
	o.transfers = append(o.transfers, n)
	return true
}

// sendTransfers sends to a node until nothing is left. The node's addresses may change meanwhile.
func (t *transport) sendTransfers(name string, o *outgoing) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		p := t.roster.Load().peers[name]
		if p == nil || p.outgoing != o {
			return // the node is no longer configured
		}
		for n := o.startNext(); n != nil; n = o.startNext() {
			id, packed := t.sealer.pack(n.content, n.payload, p) // without the lock: packing takes milliseconds
			o.split(n, id, packed, t.chunkSize(p))
		}
		bodies, wait, done := o.nextChunks(t.now())
		if done {
			return
		}
		for _, body := range bodies {
			t.sendFrame(kindChunk, body, p, true)
		}
		timer.Reset(wait)
		select {
		case <-t.ctx.Done():
			return
		case <-o.wake:
		case <-timer.C:
		}
	}
}

// chunkSize leaves room in a packet for the frame of a relay request.
func (t *transport) chunkSize(p *peer) int {
	return max(p.packetLimit()-ipUDPHeaderSize-2*t.sealer.overhead()-1-len(p.name)-chunkHeaderSize, minFragment)
}

// startNext starts a waiting transfer, if none of its topic is in progress. It returns nil if no transfer can start.
func (o *outgoing) startNext() *transfer {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, n := range o.transfers {
		sameTopic := func(m *transfer) bool { return n.topic != "" && m.topic == n.topic && m.content == n.content }
		if !n.started && !slices.ContainsFunc(o.transfers[:i], sameTopic) {
			n.started = true
			return n
		}
	}
	return nil
}

// split splits a packed message into chunks.
func (o *outgoing) split(n *transfer, id uint64, packed []byte, size int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n.id = id
	n.chunks = slices.Collect(slices.Chunk(packed, size))
	n.rewind()
}

// rewind queues all chunks for sending.
func (n *transfer) rewind() {
	n.acked = make([]bool, len(n.chunks))
	n.unsent = make([]uint32, len(n.chunks))
	for i := range n.unsent {
		n.unsent[i] = uint32(i)
	}
}

// nextChunks returns the chunks to send now, the longest wait until the next call, and whether the queue is empty.
func (o *outgoing) nextChunks(now int64) (bodies [][]byte, wait time.Duration, done bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.remove(func(n *transfer) bool { return o.hasExpired(n, now) })
	if len(o.transfers) == 0 {
		o.running = false
		return nil, 0, true
	}

	backoff := min((now-o.lastProgress)/2, int64(maxBackoff))
	timeout := min(2*o.rtt+int64(minTimeout)+backoff, int64(maxTimeout))
	o.markLost(now-timeout, now)

	// Fill the window round-robin, until no transfer has a chunk to send.
	for idle := 0; len(o.inFlight) < int(o.window) && idle < len(o.transfers); {
		o.turn++
		n := o.transfers[o.turn%len(o.transfers)]
		number, ok := n.next()
		if !ok {
			idle++
			continue
		}
		idle = 0
		o.inFlight = append(o.inFlight, sentChunk{n, number, now})
		header := chunkHeader{id: n.id, number: number, count: uint32(len(n.chunks)), sent: now}
		bodies = append(bodies, append(header.append(nil), n.chunks[number]...))
	}
	if len(o.inFlight) > 0 {
		timeout -= now - o.inFlight[0].sent
	}
	return bodies, max(time.Duration(timeout), time.Millisecond), false
}

// hasExpired reports whether a transfer has timed out. A message is kept as long as the node acknowledges anything.
// A stream is useless after its deadline, and would only delay messages.
func (o *outgoing) hasExpired(n *transfer, now int64) bool {
	if n.content == contentRequest || n.content == contentReply {
		return now-n.queued > int64(streamTimeout)
	}
	return now-max(n.queued, o.lastProgress) > int64(transferTimeout)
}

// next takes the number of a chunk to send.
func (n *transfer) next() (number uint32, ok bool) {
	for len(n.unsent) > 0 {
		number = n.unsent[0]
		n.unsent = n.unsent[1:]
		if !n.acked[number] {
			return number, true
		}
	}
	return 0, false
}

func (o *outgoing) remove(gone func(*transfer) bool) {
	o.transfers = slices.DeleteFunc(o.transfers, gone)
	o.inFlight = slices.DeleteFunc(o.inFlight, func(f sentChunk) bool { return gone(f.transfer) })
}

// markLost queues the chunks for retransmission that were sent before the given time.
func (o *outgoing) markLost(before, now int64) {
	for len(o.inFlight) > 0 && o.inFlight[0].sent < before {
		f := o.inFlight[0]
		o.inFlight = o.inFlight[1:]
		f.transfer.unsent = append(f.transfer.unsent, f.number)
		o.reduceWindow(f.sent, now)
	}
}

// reduceWindow halves the window because of a chunk that was lost or slow, once for each round trip.
func (o *outgoing) reduceWindow(sent, now int64) {
	if sent >= o.reducedAt {
		o.window = max(o.window/2, minWindow)
		o.threshold = o.window
		o.reducedAt = now
	}
}

// handleAck records that a chunk has arrived, and ends the transfer if no chunk is missing.
func (o *outgoing) handleAck(h chunkHeader, now int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer signal(o.wake)
	i := slices.IndexFunc(o.transfers, func(n *transfer) bool { return n.id == h.id && int(h.number) < len(n.chunks) })
	if i < 0 || h.sent > now {
		return
	}
	n := o.transfers[i]
	o.sampleRTT(h.sent, now)
	n.acked[h.number] = true
	o.inFlight = slices.DeleteFunc(o.inFlight, func(f sentChunk) bool { return f.transfer == n && f.number == h.number })
	o.markLost(h.sent, now) // this chunk has overtaken the chunks that were sent earlier
	if h.count == 0 {
		o.remove(func(m *transfer) bool { return m == n })
	} else if !slices.Contains(n.acked, false) {
		n.rewind() // the receiver has lost chunks that it had: its daemon was restarted
	}
}

// sampleRTT adapts the window to the round trip of a chunk.
func (o *outgoing) sampleRTT(sent, now int64) {
	rtt := max(now-sent, 1)
	if o.minRTT == 0 {
		o.minRTT = rtt
		o.rtt = rtt
	}
	o.lastProgress = now
	o.minRTT = min(o.minRTT, rtt)
	o.rtt = max(rtt, (7*o.rtt+rtt)/8)
	switch {
	case rtt-o.minRTT > int64(maxQueueDelay):
		o.reduceWindow(sent, now)
	case o.window < o.threshold:
		o.window++
	default:
		o.window = min(o.window+1/o.window, maxWindow)
	}
}

// resume retransmits the chunks in flight at once: the node is back, and need not wait for a timeout.
func (o *outgoing) resume(now int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.markLost(now, now)
	signal(o.wake)
}
