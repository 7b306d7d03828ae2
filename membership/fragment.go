package membership

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
)

// A frame too large for a link, such as a tunnel, is sent in fragments. Each fragment is a frame
// with the sequence of the whole, its own number, the number of fragments, and
// its data. The kernel would fragment by the interface's MTU, which the
// network may not carry.

const (
	fragmentHeaderSize = 8 + 1 + 1
	minFragment        = 128 // minimum bytes of data in a fragment, however long the names are
	maxPartial         = 16  // incomplete frames kept for each peer
)

// sendAll sends a sealed frame over every link.
func (t *transport) sendAll(sealed []byte, p *peer) {
	capacity := p.packetLimit() - ipUDPHeaderSize
	if len(sealed) <= capacity {
		for i := range p.links {
			t.sendOver(i, sealed, p)
		}
		return
	}
	capacity = max(capacity-t.sealer.overhead()-fragmentHeaderSize, minFragment)
	count := (len(sealed) + capacity - 1) / capacity
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	number := byte(0)
	for piece := range slices.Chunk(sealed, capacity) {
		fragment := t.sealer.begin((*buffer)[:0], kindFragment)
		fragment = append(fragment, sealed[4+instanceSize:fixedHeaderSize]...)
		fragment = append(fragment, number, byte(count))
		fragment = t.sealer.seal(append(fragment, piece...), p.name)
		*buffer = fragment
		for i := range p.links {
			t.sendOver(i, fragment, p)
		}
		number++
	}
}

// packetLimit returns the largest packet size that is safe on all links to the
// peer.
func (p *peer) packetLimit() int {
	size := safePacket
	for _, l := range p.links {
		if n := int(l.packetLimit.Load()); n > 0 {
			size = min(size, n)
		}
	}
	return size
}

// defragmenter reassembles the frames that a peer sends in fragments.
type defragmenter struct {
	mu      sync.Mutex
	partial []*partialFrame // the newest last
}

// partialFrame is a frame with fragments still missing.
type partialFrame struct {
	instance  instance
	seq       uint64
	fragments [][]byte
	missing   int
}

// add stores a fragment. It returns the whole frame once all fragments have arrived.
func (a *defragmenter) add(f *frame) []byte {
	if len(f.body) < fragmentHeaderSize || len(f.body) > safePacket {
		return nil
	}
	seq := binary.BigEndian.Uint64(f.body)
	number := int(f.body[8])
	count := int(f.body[9])
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.partial, func(t *partialFrame) bool { return t.seq == seq && t.instance == f.instance })
	if i < 0 {
		if len(a.partial) == maxPartial {
			a.partial = slices.Delete(a.partial, 0, 1)
		}
		i = len(a.partial)
		a.partial = append(a.partial, &partialFrame{f.instance, seq, make([][]byte, count), count})
	}
	t := a.partial[i]
	if number >= len(t.fragments) || t.fragments[number] != nil {
		return nil
	}
	t.fragments[number] = bytes.Clone(f.body[fragmentHeaderSize:])
	t.missing--
	if t.missing > 0 {
		return nil
	}
	a.partial = slices.Delete(a.partial, i, i+1)
	whole := bytes.Join(t.fragments, nil)
	if inner, _ := parseFrame(whole); inner.kind == kindFragment {
		return nil // each level of nested fragments would take the memory again
	}
	return whole
}
