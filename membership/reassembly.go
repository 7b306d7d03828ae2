package membership

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
)

// contentType selects the consumer of a long message.
type contentType byte

const (
	contentMessage contentType = 1 // the reader of Messages
	contentRequest contentType = 2 // memberlist: see streams.go
	contentReply   contentType = 3

	flagCompressed contentType = 0x80 // a flag
)

// compressAbove is the length from which messages are compressed. The messages of a large cluster repeat the same words
// for each group, and shrink to a tenth or less.
const compressAbove = 8 << 10

var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // only a wrong level is an error
	return w
}}

// pack compresses and encrypts a long message, and gives it an id.
func (s *sealer) pack(c contentType, payload []byte, p *peer) (id uint64, packed []byte) {
	var plain bytes.Buffer // writing to a buffer never fails
	if len(payload) <= compressAbove || s.ring.IsWitness() {
		plain.WriteByte(byte(c))
		plain.Write(payload)
	} else {
		plain.WriteByte(byte(c | flagCompressed))
		w := compressors.Get().(*flate.Writer)
		defer compressors.Put(w)
		w.Reset(&plain)
		_, _ = w.Write(payload)
		_ = w.Close()
	}
	id = s.lastMessageID.Add(1)
	return id, s.encrypt(nil, id, plain.Bytes(), p)
}

// unpack undoes pack.
func (s *sender) unpack(id uint64, packed []byte) (c contentType, payload []byte, err error) {
	plain, ok := s.decrypt(id, packed)
	if !ok || len(plain) == 0 {
		return 0, nil, errors.New("it cannot be decrypted")
	}
	c = contentType(plain[0])
	payload = plain[1:]
	if c&flagCompressed != 0 {
		if !s.trusted { // a few packets would cost as much as the longest message
			return 0, nil, errors.New("it is compressed, which is not allowed from a witness")
		}
		payload, err = io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(payload)), maxMessage+1))
	}
	if len(payload) > maxMessage {
		return 0, nil, fmt.Errorf("it has more than %d bytes", maxMessage)
	}
	return c &^ flagCompressed, payload, err
}

// Only chunks of a live daemon that has the key reach the reassembly. Even so the memory for one node is bounded.
const (
	maxIncoming      = 2 * maxTransfers // transfers that are remembered, complete or not
	maxIncomingBytes = 2 * maxMessage
	chunkOverhead    = 64 // bytes that a chunk takes beside its data
)

// incoming reassembles the transfers from one node.
type incoming struct {
	mu         sync.Mutex
	transfers  []*reassembly // the one with the newest chunk last
	size       int
	deliveries []func() // deliveries, in order; one goroutine runs them
}

// reassembly is an incoming transfer. A transfer is remembered even after its completion, because its last
// acknowledgement may be lost.
type reassembly struct {
	from      origin
	id        uint64
	count     uint32
	missing   uint32
	chunks    map[uint32][]byte
	size      int
	lastChunk int64
}

// add stores a chunk. It returns how many chunks are missing, and the packed message if this chunk has completed the
// message.
func (in *incoming) add(from origin, h chunkHeader, data []byte, now int64) (missing uint32, packed []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	r := &reassembly{from: from, id: h.id, count: h.count, missing: h.count}
	if i := slices.IndexFunc(in.transfers, func(r *reassembly) bool { return r.id == h.id && r.from == from }); i >= 0 {
		r = in.transfers[i]
		in.transfers = slices.Delete(in.transfers, i, i+1)
	} else {
		r.chunks = map[uint32][]byte{}
	}
	r.lastChunk = now
	in.transfers = append(in.transfers, r)

	_, duplicate := r.chunks[h.number]
	if !duplicate && r.missing > 0 && h.number < r.count {
		r.chunks[h.number] = bytes.Clone(data)
		r.size += len(data) + chunkOverhead
		in.size += len(data) + chunkOverhead
		r.missing--
		if r.missing == 0 {
			packed = make([]byte, 0, r.size)
			for i := range r.count {
				packed = append(packed, r.chunks[i]...)
			}
			in.size -= r.size
			r.size = 0
			r.chunks = nil
		}
	}
	for len(in.transfers) > maxIncoming || in.size > maxIncomingBytes {
		in.dropOldest()
	}
	return r.missing, packed
}

func (in *incoming) dropOldest() {
	in.size -= in.transfers[0].size
	in.transfers = slices.Delete(in.transfers, 0, 1)
}

// expire frees the transfers that their sender has given up.
func (in *incoming) expire(now int64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(in.transfers) > 0 && now-in.transfers[0].lastChunk > int64(2*transferTimeout) {
		in.dropOldest()
	}
}

// handleChunk stores and acknowledges a chunk.
func (t *transport) handleChunk(f *frame, from *sender, p *peer) {
	h, data, ok := parseChunk(f.body)
	if !ok || h.number >= h.count {
		return
	}
	missing, packed := p.incoming.add(from.origin, h, data, t.now())
	ack := h
	ack.count = missing
	t.sendFrame(kindAck, ack.append(nil), p, true)
	if packed != nil {
		t.deliverInOrder(p.incoming, func() { t.deliverLong(from, h.id, packed, p) })
	}
}

// deliverInOrder runs a delivery after the earlier ones of the node, in another goroutine:
// the reader of a socket must not spend its time on decompression.
func (t *transport) deliverInOrder(in *incoming, deliver func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.deliveries) == maxTransfers {
		t.counts.dropped.Add(1)
		return
	}
	in.deliveries = append(in.deliveries, deliver)
	if len(in.deliveries) > 1 {
		return
	}
	t.start(func() {
		for deliver != nil {
			deliver()
			in.mu.Lock()
			in.deliveries = slices.Delete(in.deliveries, 0, 1)
			deliver = nil
			if len(in.deliveries) > 0 {
				deliver = in.deliveries[0]
			}
			in.mu.Unlock()
		}
	})
}

func (t *transport) deliverLong(from *sender, id uint64, packed []byte, p *peer) {
	c, payload, err := from.unpack(id, packed)
	switch {
	case err != nil:
		t.rejections.report(p.links[0].remote.Addr(), reasonTransfer, slog.LevelWarn, "dropped a long message from %s: %v", p.name, err)
	case c == contentMessage:
		t.deliverMessage(from, payload, p)
	case c == contentRequest, c == contentReply:
		t.handleStream(c, payload, from, p)
	}
}
