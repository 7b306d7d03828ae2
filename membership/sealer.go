package membership

import (
	"crypto/rand"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"haven/config/key"
)

// sealer makes frames, with the first key of its ring. It may be used by many goroutines at once.
// Its instance and its sequence outlast a change of the key, so the peers miss nothing then.
type sealer struct {
	id      instance
	node    string
	ring    *key.Ring
	started time.Time
	names   []byte
	seq     atomic.Uint64
	sending atomic.Pointer[sendingKey]
	// lastMessageID is the id of the newest message, long or short. It begins at random, so that an
	// acknowledgement for another daemon matches none.
	lastMessageID atomic.Uint64
}

// sendingKey keeps the ciphers that were made from a key.
type sendingKey struct {
	key key.Key

	mu sync.Mutex
	to map[string]ciphers
}

func newSealer(ring *key.Ring, cluster, node string) *sealer {
	s := &sealer{node: node, ring: ring, started: time.Now(), names: appendName(appendName(nil, cluster), node)}
	rand.Read(s.id[:])
	s.lastMessageID.Store(binary.BigEndian.Uint64(s.id[:]))
	return s
}

func (s *sealer) ciphers(to string) ciphers {
	k := s.sending.Load()
	if first := s.ring.Keys()[0]; k == nil || k.key != first {
		k = &sendingKey{key: first, to: map[string]ciphers{}}
		s.sending.Store(k)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c, ok := k.to[to]
	if !ok {
		c = newCiphers(k.key, to)
		k.to[to] = c
	}
	return c
}

// overhead returns what a frame adds to its body.
func (s *sealer) overhead() int { return fixedHeaderSize + len(s.names) + ageSize + trailerSize }

// begin appends the head of a new frame to b, which must be empty; the caller
// appends the body and calls seal.
func (s *sealer) begin(b []byte, kind frameKind) []byte {
	b = append(b, 'H', 'v', frameVersion, byte(kind))
	b = append(b, s.id[:]...)
	b = binary.BigEndian.AppendUint64(b, s.seq.Add(1))
	b = append(b, s.names...)
	return binary.BigEndian.AppendUint32(b, s.age())
}

// age returns the seconds since the instance has started.
func (s *sealer) age() uint32 { return uint32(time.Since(s.started) / time.Second) }

// seal ends a frame for the named node.
func (s *sealer) seal(b []byte, to string) []byte {
	c := s.ciphers(to)
	if c.private != nil {
		b = c.private.appendTag(b)
	} else {
		b = append(b, make([]byte, tagSize)...)
	}
	return c.common.appendTag(b)
}

// encrypt appends the ciphertext of a message for a peer to b. Only what is meant for a witness can be read
// with the witness key.
func (s *sealer) encrypt(b []byte, id uint64, plain []byte, p *peer) []byte {
	c := s.ciphers(p.name)
	cipher := c.private
	hasOnlyWitnessKey := p.witness.Load() && !p.proved.isValid()
	if cipher == nil || hasOnlyWitnessKey {
		cipher = c.common
	}
	return append(b, cipher.seal(plain, messageContext(s.node, s.id, id))...)
}
