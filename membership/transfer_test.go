package membership

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config/key"
)

// noise returns a text that cannot be compressed. It is another at each call, because Send drops a copy of a
// long message until its acknowledgement is back, which may be after the test has seen the message arrive.
func noise(size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return string(b)
}

// path is a network in virtual time: a link of limited speed behind a queue without a limit.
type path struct {
	name       string
	bitsPerSec float64
	delay      time.Duration // one way
	loss       float64       // in each direction
	within     time.Duration // for 300 kB
}

// carry plays one transfer. It returns how long that took, and the longest wait of a heartbeat in the queue.
func (p path) carry(t *testing.T, seed uint64) (took, queued time.Duration) {
	type ack struct {
		head chunkHeader
		at   int64
	}
	random, message := rand.New(rand.NewPCG(seed, 0)), []byte(noise(300_000))
	o, in := newOutgoing(), &incoming{}
	o.resetWindow(1)
	o.enqueue(&transfer{queued: 1})
	o.split(o.startNext(), 7, message, 1100)
	var acks []ack
	var free int64 // when the link has sent its queue
	var got []byte
	for now := int64(1); ; {
		bodies, wait, done := o.nextChunks(now)
		if done {
			if !bytes.Equal(got, message) {
				t.Fatalf("%s, seed %d: %d bytes have arrived", p.name, seed, len(got))
			}
			return time.Duration(now), queued
		}
		for _, b := range bodies {
			free = max(free, now) + int64(safePacket*8/p.bitsPerSec*1e9)
			if queued = max(queued, time.Duration(free-now)); random.Float64() < p.loss {
				continue
			}
			h, data, _ := parseChunk(b)
			var packed []byte
			h.count, packed = in.add(origin{}, h, data, now)
			if got = append(got, packed...); random.Float64() >= p.loss {
				acks = append(acks, ack{h, free + 2*int64(p.delay)})
			}
		}
		if now += int64(wait); len(acks) > 0 && acks[0].at <= now {
			now = acks[0].at
			o.handleAck(acks[0].head, now)
			acks = acks[1:]
		}
	}
}

// A transfer uses a slow link well, overcomes loss, and leaves room for heartbeats.
func TestTransferKeepsTheQueueShort(t *testing.T) {
	for _, p := range []path{
		{"LAN", 1e9, 100 * time.Microsecond, 0, 20 * time.Millisecond},
		{"LAN with loss", 1e9, 100 * time.Microsecond, 0.05, time.Second},
		{"slow", 512e3, 20 * time.Millisecond, 0, 7 * time.Second},
		{"slow with loss", 512e3, 20 * time.Millisecond, 0.05, 12 * time.Second},
		{"far", 10e6, 75 * time.Millisecond, 0, 4 * time.Second},
		{"bad", 10e6, 5 * time.Millisecond, 0.2, 10 * time.Second},
	} {
		for seed := range uint64(20) {
			if took, queued := p.carry(t, seed); took > p.within || queued > 150*time.Millisecond {
				t.Errorf("%s, seed %d: it took %v, and a heartbeat waited for %v", p.name, seed, took, queued)
			}
		}
	}
}

func TestRepetitionsDoNotPileUp(t *testing.T) {
	o := newOutgoing()
	for i := range 100 {
		o.enqueue(&transfer{topic: "view", payload: fmt.Append(nil, "view ", i)})
		o.enqueue(&transfer{payload: []byte("reply")})
		o.startNext()
	}
	var got []string
	for _, n := range o.transfers {
		got = append(got, fmt.Sprintf("%s %t", n.payload, n.started))
	}
	if want := []string{"view 0 true", "reply true", "view 99 false"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	for i := range 100 {
		o.enqueue(&transfer{payload: fmt.Append(nil, i)})
	}
	if len(o.transfers) != maxTransfers {
		t.Errorf("%d transfers wait", len(o.transfers))
	}
	if _, _, done := o.nextChunks(int64(transferTimeout) + 1); !done {
		t.Error("transfers to a dead node are kept")
	}
}

// A node's report is its heartbeat. It must not wait until a snapshot has gone through.
func TestTransfersTakeTurns(t *testing.T) {
	o := newOutgoing()
	o.resetWindow(0)
	for id, size := range []int{1000, 1} {
		o.enqueue(&transfer{payload: make([]byte, size)})
		o.split(o.startNext(), uint64(id), make([]byte, size), 1)
	}
	bodies, _, _ := o.nextChunks(1)
	if !slices.ContainsFunc(bodies, func(b []byte) bool { h, _, _ := parseChunk(b); return h.id == 1 }) {
		t.Error("the short transfer waits for the long one")
	}
}

// On a slow link memberlist opens streams faster than they end. Those that it has given up must not take
// turns with the messages.
func TestExpiredStreamsAreDropped(t *testing.T) {
	o := newOutgoing()
	for _, c := range []contentType{contentRequest, contentMessage, contentReply} {
		o.enqueue(&transfer{content: c})
	}
	o.lastProgress = int64(streamTimeout)
	o.nextChunks(int64(streamTimeout))
	if len(o.transfers) != 3 {
		t.Fatalf("%d of 3 transfers are left before the timeout", len(o.transfers))
	}
	o.nextChunks(int64(streamTimeout) + 1)
	if len(o.transfers) != 1 || o.transfers[0].content != contentMessage {
		t.Errorf("%d transfers are left, want only the message", len(o.transfers))
	}
}

func TestTransferSurvivesARestartOfTheReceiver(t *testing.T) {
	o, in := newOutgoing(), &incoming{}
	o.resetWindow(0)
	o.enqueue(&transfer{})
	o.split(o.startNext(), 1, []byte("a long message"), 1)
	var got []byte
	for now := int64(1); now < 100; now++ {
		if now == 2 {
			in = &incoming{}
		}
		bodies, _, _ := o.nextChunks(now)
		for _, b := range bodies {
			h, data, _ := parseChunk(b)
			var packed []byte
			h.count, packed = in.add(origin{}, h, data, now)
			got = append(got, packed...)
			o.handleAck(h, now)
		}
	}
	if string(got) != "a long message" {
		t.Errorf("received %q", got)
	}
}

func TestReassemblyIsBounded(t *testing.T) {
	var in incoming
	data := make([]byte, 60_000)
	for i := range 2000 {
		in.add(origin{}, chunkHeader{id: uint64(i / 1000), number: uint32(i), count: 1 << 31}, data, 1)
		in.add(origin{}, chunkHeader{id: uint64(100 + i), count: 2}, nil, 1)
		if in.size > maxIncomingBytes || len(in.transfers) > maxIncoming {
			t.Fatalf("%d bytes in %d transfers", in.size, len(in.transfers))
		}
	}
	if in.expire(int64(time.Minute)); in.size != 0 || len(in.transfers) != 0 {
		t.Errorf("%d bytes in %d transfers did not expire", in.size, len(in.transfers))
	}
	_, s := fuzzPair(t)
	id, packed := s.pack(contentMessage, make([]byte, maxMessage+1), toN1)
	f, _ := parseFrame(sealPacket(s))
	from, _ := newSenders(ring(testKey), "n1").authenticate(&f)
	if _, _, err := from.unpack(id, packed); err == nil {
		t.Errorf("%d bytes were unpacked beyond the limit", len(packed))
	}
}

// Chunks take memory only if a live daemon with the key has sent them, and are not readable.
func TestChunksNeedTheKeyAndALiveSender(t *testing.T) {
	tr, s := fuzzPair(t)
	n2 := tr.roster.Load().peers["n2"]
	id, packed := s.pack(contentMessage, []byte("a secret"), toN1)
	if bytes.Contains(packed, []byte("secret")) {
		t.Error("the message is sent in cleartext")
	}
	stranger := newSealer(ring(key.New()), "lab", "n2")
	for _, from := range []*sealer{stranger, s} {
		tr.receive(0, seal(from, kindChunk, chunkHeader{id: id, count: 2}.append(nil), packed), n2.links[0].remote)
	}
	if n2.incoming.size != 0 {
		t.Errorf("%d bytes are kept", n2.incoming.size)
	}
	if meet(tr, s, "n2"); n2.incoming.size != len(packed)+chunkOverhead {
		t.Errorf("%d bytes are kept of a live daemon", n2.incoming.size)
	}
}

// Another program has the TCP port of both nodes, and the network loses packets.
func TestNothingNeedsTCP(t *testing.T) {
	l := newLab(t, 2, 1)
	for _, n := range l.nodes {
		taken, err := net.Listen("tcp", fmt.Sprintf("%s:%d", n.Addresses[0], l.port))
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
	}
	lossy := func(o *Options) {
		o.dropPacket = func(d direction, _ int, _ string, _ int) bool { return d == outbound && rand.N(100) < 5 }
	}
	n1, n2 := l.start("n1", lossy), l.start("n2", lossy)
	n1.waitPeer(t, alive("n2"))
	n2.waitPeer(t, alive("n1"))
	for _, text := range []string{noise(maxShortMessage + 1), noise(300_000), strings.Repeat("shrinks", 500_000)} {
		n1.Send("n2", []byte(text))
		n2.expect(t, text)
	}
}

func TestLongMessageSurvivesAGap(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	text := noise(100_000)
	n1.Send("n2", []byte(text))
	n1.linkReport(t, "n2", 0, false)
	l.start("n2", nil).expect(t, text)
}
