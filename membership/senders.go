package membership

import (
	"crypto/cipher"
	"errors"
	"sync"
)

var errWrongKey = errors.New("packet is authenticated with another key")

// instancesPerNode is how many daemon instances are remembered for a node:
// the current one, and older ones whose packets may be in flight or replayed.
const instancesPerNode = 4

// senders authenticates frames and detects duplicates.
type senders struct {
	keys []keys

	mu     sync.Mutex
	known  map[instance]*sender
	clock  uint64 // counts uses, to find the least recently used
	nonces sync.Pool
}

// sender is one instance of a node's daemon.
type sender struct {
	name string
	aead cipher.AEAD
	used uint64
	seen window
	// Highest sequence received on each link. Only higher ones count as
	// heartbeats, so a replayed frame does not.
	top   [maxLinks]uint64
	heard int64 // when it was last heard, in nanoseconds since the transport's epoch
}

func newSenders(k []keys) *senders {
	return &senders{
		keys:   k,
		known:  make(map[instance]*sender),
		nonces: sync.Pool{New: func() any { return new([12]byte) }},
	}
}

// authenticate checks the frame's tag. It returns errWrongKey if no key fits.
func (s *senders) authenticate(f *frame) (*sender, error) {
	s.mu.Lock()
	known := s.known[f.instance]
	s.mu.Unlock()

	nonce := s.nonces.Get().(*[12]byte)
	defer s.nonces.Put(nonce)
	frameNonce(nonce, f.signed)
	if known != nil {
		if known.name != string(f.from) {
			return nil, errWrongKey
		}
		if _, err := known.aead.Open(nil, nonce[:], f.tag, f.signed); err != nil {
			return nil, errWrongKey
		}
		return known, nil
	}
	for _, k := range s.keys {
		aead, err := k.frameAEAD(f.instance)
		if err != nil {
			return nil, err
		}
		if _, err := aead.Open(nil, nonce[:], f.tag, f.signed); err == nil {
			return &sender{name: string(f.from), aead: aead}, nil
		}
	}
	return nil, errWrongKey
}

// live reports whether the frame's sender is known to be alive (see
// alive.go).
func (s *senders) live(f *frame, now int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[f.instance]
	return known != nil && now-known.heard < int64(proofLifetime)
}

// fresh records a frame from a live sender. first: it is not a duplicate.
// alive: it is the newest on this link. link is -1 for a relayed frame.
func (s *senders) fresh(from *sender, f *frame, link int, now int64) (first, alive bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[f.instance]
	if known == nil {
		s.evict(from.name)
		known = from
		s.known[f.instance] = known
	}
	s.clock++
	known.used = s.clock
	if link >= 0 && f.seq > known.top[link] {
		known.top[link] = f.seq
		alive = true
	}
	if alive || link < 0 {
		known.heard = now
	}
	return known.seen.accept(f.seq), alive
}

// evict evicts the node's least recently used instance if the limit is
// reached.
func (s *senders) evict(name string) {
	var oldest instance
	n, used := 0, ^uint64(0)
	for id, k := range s.known {
		if k.name == name {
			n++
			if k.used < used {
				oldest, used = id, k.used
			}
		}
	}
	if n >= instancesPerNode {
		delete(s.known, oldest)
	}
}

// forget removes all instances of a node.
func (s *senders) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, k := range s.known {
		if k.name == name {
			delete(s.known, id)
		}
	}
}

// window remembers which of the newest sequences were seen. Anything older
// than the window counts as seen.
type window struct {
	top  uint64
	bits [windowSize / 64]uint64
}

const windowSize = 8192

func (w *window) accept(seq uint64) bool {
	switch {
	case seq > w.top:
		if seq-w.top >= windowSize {
			clear(w.bits[:])
		} else {
			for i := w.top + 1; i < seq; i++ {
				w.bits[i%windowSize/64] &^= 1 << (i % 64)
			}
		}
		w.top = seq
	case w.top-seq >= windowSize:
		return false
	case w.bits[seq%windowSize/64]&(1<<(seq%64)) != 0:
		return false
	}
	w.bits[seq%windowSize/64] |= 1 << (seq % 64)
	return true
}
