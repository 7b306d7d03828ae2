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
	partHead   = 8 + 1 + 1
	minPart    = 128 // minimum bytes of data in a fragment, however long the names are
	maxPartial = 16  // incomplete frames kept for each peer
)

// sendAll sends a sealed frame over every link.
func (t *transport) sendAll(sealed []byte, p *peer) {
	room := p.packet() - headers
	if len(sealed) <= room {
		for i := range p.links {
			t.sendOver(i, sealed, p)
		}
		return
	}
	room = max(room-t.sealer.overhead()-partHead, minPart)
	count := (len(sealed) + room - 1) / room
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	number := byte(0)
	for piece := range slices.Chunk(sealed, room) {
		part := t.sealer.begin((*buffer)[:0], kindPart)
		part = append(part, sealed[4+instanceSize:frameFixed]...)
		part = append(part, number, byte(count))
		part = t.sealer.seal(append(part, piece...), p.name)
		*buffer = part
		for i := range p.links {
			t.sendOver(i, part, p)
		}
		number++
	}
}

// packet returns the largest packet size that is safe on all links to the
// peer.
func (p *peer) packet() int {
	size := safePacket
	for _, l := range p.links {
		if n := int(l.packet.Load()); n > 0 {
			size = min(size, n)
		}
	}
	return size
}

// assembly reassembles the frames that a peer sends in fragments.
type assembly struct {
	mu      sync.Mutex
	partial []*partial // the newest last
}

// partial is a frame with fragments still missing.
type partial struct {
	instance instance
	seq      uint64
	parts    [][]byte
	missing  int
}

// add stores a fragment. It returns the whole frame once that is complete.
func (a *assembly) add(f *frame) []byte {
	if len(f.body) < partHead || len(f.body) > safePacket {
		return nil
	}
	seq := binary.BigEndian.Uint64(f.body)
	number := int(f.body[8])
	count := int(f.body[9])
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.partial, func(t *partial) bool { return t.seq == seq && t.instance == f.instance })
	if i < 0 {
		if len(a.partial) == maxPartial {
			a.partial = slices.Delete(a.partial, 0, 1)
		}
		i = len(a.partial)
		a.partial = append(a.partial, &partial{f.instance, seq, make([][]byte, count), count})
	}
	t := a.partial[i]
	if number >= len(t.parts) || t.parts[number] != nil {
		return nil
	}
	t.parts[number] = bytes.Clone(f.body[partHead:])
	t.missing--
	if t.missing > 0 {
		return nil
	}
	a.partial = slices.Delete(a.partial, i, i+1)
	whole := bytes.Join(t.parts, nil)
	if inner, _ := parseFrame(whole); inner.kind == kindPart {
		return nil // each level of nested fragments would take the memory again
	}
	return whole
}
