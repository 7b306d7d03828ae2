package membership

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"haven/config/key"
)

var errWrongKey = errors.New("packet is authenticated with a different key")

// instancesPerNode is how many daemon instances are remembered for a node:
// the current one, and older ones whose packets may be in flight or replayed.
const instancesPerNode = 4

// maxFrameAge is by how many seconds a frame may be older than the newest of its sender. A daemon that has
// just started has seen no frame yet, and would otherwise accept all replayed frames of a live peer.
const maxFrameAge = 10

// senders authenticates frames, with all keys of its ring, and detects duplicates.
type senders struct {
	node string // the receiver
	ring *key.Ring
	keys atomic.Pointer[acceptedKeys] // see currentKeys

	mu    sync.Mutex
	known map[origin]*sender
	clock uint64 // counts uses, to find the least recently used
}

// origin identifies the sender of a frame. Anybody with the witness key can copy a name and an instance, so frames with
// a proof and frames without a proof count as coming from different senders.
type origin struct {
	name     string
	instance instance
	trusted  bool // see Message.Trusted
}

// sender is one instance of a node's daemon.
type sender struct {
	origin
	keys     atomic.Pointer[acceptedKeys]
	lastUsed uint64
	seen     replayWindow
	age      uint32 // the age in the sender's newest frame
	// Highest sequence received on each link. Only higher ones count as
	// heartbeats, so a replayed frame does not.
	highestSeq [maxLinks]uint64
	lastHeard  int64 // when the sender was last heard, in nanoseconds since the transport's epoch

	newest   []byte // the sender's newest frame, sealed; see revert.go
	newestAt int64  // when the newest frame arrived, or was last returned
}

// acceptedKeys has the receiver's ciphers for each key. It never changes.
type acceptedKeys struct {
	keys    key.Keys
	ciphers []ciphers
}

func newSenders(ring *key.Ring, node string) *senders {
	return &senders{node: node, ring: ring, known: make(map[origin]*sender)}
}

// authenticate checks the frame's tag and its proof. It returns errWrongKey if no key fits the tag.
func (s *senders) authenticate(f *frame) (*sender, error) {
	keys := s.currentKeys()
	for _, c := range keys.ciphers {
		if !c.common.verify(f.signed, f.tag) {
			continue
		}
		if c.private != nil {
			at := len(f.signed) - tagSize
			f.proved = c.private.verify(f.signed[:at], f.signed[at:])
		}
		trusted := f.proved || c.private == nil
		claimed := origin{string(f.from), f.instance, trusted}
		s.mu.Lock()
		from := s.known[claimed]
		s.mu.Unlock()
		if from == nil {
			from = &sender{origin: claimed}
		}
		from.keys.Store(keys)
		return from, nil
	}
	return nil, errWrongKey
}

// currentKeys returns the ciphers for the keys of the ring. The ciphers are derived again only if the keys have
// changed.
func (s *senders) currentKeys() *acceptedKeys {
	keys := s.ring.Keys()
	if last := s.keys.Load(); last != nil && slices.Equal(last.keys, keys) {
		return last
	}
	accepted := &acceptedKeys{keys: keys}
	for _, k := range keys {
		accepted.ciphers = append(accepted.ciphers, newCiphers(k, s.node))
	}
	s.keys.Store(accepted)
	return accepted
}

// decrypt undoes sealer.encrypt, into a new slice. The key may differ from the key of the frame.
func (s *sender) decrypt(id uint64, ciphertext []byte) (plain []byte, ok bool) {
	associated := messageContext(s.name, s.instance, id)
	for _, c := range s.keys.Load().ciphers {
		if c.private != nil && s.trusted {
			if plain, ok := c.private.open(ciphertext, associated); ok {
				return plain, true
			}
		}
		if plain, ok := c.common.open(ciphertext, associated); ok {
			return plain, true
		}
	}
	return nil, false
}

// isLive reports whether a sender is known to be alive (see replay.go).
func (s *senders) isLive(from *sender, now int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[from.origin]
	return known != nil && now-known.lastHeard < int64(proofLifetime)
}

// recordFrame records a frame from a live sender. It reports whether this is the frame's first copy, and whether it is
// the newest frame on the link, which counts as a heartbeat. link may be relayedLink.
func (s *senders) recordFrame(from *sender, f *frame, link int, now int64) (first, alive bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[from.origin]
	if known == nil {
		s.evict(from.origin)
		known = from
		s.known[from.origin] = known
	}
	known.age = max(known.age, f.age)
	if known.age-f.age > maxFrameAge {
		return false, false
	}
	s.clock++
	known.lastUsed = s.clock
	if link != relayedLink && f.seq > known.highestSeq[link] {
		known.highestSeq[link] = f.seq
		alive = true
	}
	known.keepIfNewest(f, now)
	first = known.seen.accept(f.seq)
	if alive || link == relayedLink && first {
		known.lastHeard = now
	}
	return first, alive
}

// evict makes room for another instance of a node: it forgets the least recently used if the limit is reached.
func (s *senders) evict(next origin) {
	var oldest origin
	n := 0
	used := uint64(math.MaxUint64)
	for id, k := range s.known {
		if k.name == next.name && k.trusted == next.trusted {
			n++
			if k.lastUsed < used {
				oldest = id
				used = k.lastUsed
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

// replayWindow remembers which of the newest sequences were seen. Anything older
// than the window counts as seen.
type replayWindow struct {
	highest uint64
	bits    [windowSize / 64]uint64
}

const windowSize = 8192

// accept marks a sequence as seen, and reports whether it was new.
func (w *replayWindow) accept(seq uint64) bool {
	switch {
	case seq > w.highest:
		if seq-w.highest >= windowSize {
			clear(w.bits[:])
		} else {
			for i := w.highest + 1; i < seq; i++ {
				w.bits[i%windowSize/64] &^= 1 << (i % 64)
			}
		}
		w.highest = seq
	case w.highest-seq >= windowSize:
		return false
	case w.bits[seq%windowSize/64]&(1<<(seq%64)) != 0:
		return false
	}
	w.bits[seq%windowSize/64] |= 1 << (seq % 64)
	return true
}
