package key

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
)

// A sealed text is:
//
//	tag         16 bytes: HMAC-SHA256 of the context and the plain text
//	ciphertext  AES-256-CTR, with the tag as the counter's first value
//
// That is the SIV construction (RFC 5297) with HMAC as its pseudorandom function. It needs no random numbers, so the
// same input gives the same output; the output reveals only whether two inputs are equal, and their length.

// Overhead is the number of bytes by which a sealed text is longer than the plain one.
const Overhead = aes.BlockSize

var (
	// ErrWitness is returned by a ring of witness keys, which can neither seal nor open.
	ErrWitness = errors.New("a witness key cannot encrypt or decrypt secrets")
	// ErrNotAuthentic says that no key of the ring has sealed this text with this context.
	ErrNotAuthentic = errors.New("not encrypted with a node key of this cluster")
)

// Ring holds the keys that a daemon uses. Its methods may be called from any goroutine; they do no I/O,
// never wait, and are deterministic.
type Ring struct{ current atomic.Pointer[ringKeys] }

// ringKeys is an immutable snapshot of a Ring.
type ringKeys struct {
	keys    Keys
	ciphers []siv // one for each node key
}

// NewRing returns a ring with these keys; there must be at least one.
func NewRing(keys Keys) *Ring {
	r := new(Ring)
	r.Set(keys)
	return r
}

// Set replaces the keys; there must be at least one.
func (r *Ring) Set(keys Keys) {
	next := &ringKeys{keys: slices.Clone(keys)}
	for _, k := range keys {
		if !k.witness {
			block, _ := aes.NewCipher(k.Derive("seal: cipher")) // fails only for a wrong size
			next.ciphers = append(next.ciphers, siv{block, k.Derive("seal: tag")})
		}
	}
	r.current.Store(next)
}

// Keys returns the keys in use. The caller must not change them.
func (r *Ring) Keys() Keys { return r.current.Load().keys }

// IsWitness reports whether the ring has only witness keys.
func (r *Ring) IsWitness() bool { return r.Keys().IsWitness() }

// Seal encrypts and authenticates plain with the first key. context is authenticated too, but is not part
// of the result: Open needs the same. The only error is ErrWitness.
func (r *Ring) Seal(plain, context []byte) ([]byte, error) {
	ciphers := r.current.Load().ciphers
	if len(ciphers) == 0 {
		return nil, ErrWitness
	}
	sealed := make([]byte, Overhead+len(plain))
	copy(sealed, ciphers[0].tag(plain, context))
	cipher.NewCTR(ciphers[0].block, sealed[:Overhead]).XORKeyStream(sealed[Overhead:], plain)
	return sealed, nil
}

// Open returns what any key of the ring has sealed with this context. The error is ErrWitness or ErrNotAuthentic.
func (r *Ring) Open(sealed, context []byte) ([]byte, error) {
	ciphers := r.current.Load().ciphers
	if len(ciphers) == 0 {
		return nil, ErrWitness
	}
	for _, c := range ciphers {
		if plain, ok := c.open(sealed, context); ok {
			return plain, nil
		}
	}
	return nil, ErrNotAuthentic
}

// siv holds the cipher and the MAC key that are derived from one node key.
type siv struct {
	block  cipher.Block
	tagKey []byte
}

func (s siv) tag(plain, context []byte) []byte {
	mac := hmac.New(sha256.New, s.tagKey)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(len(context))))
	mac.Write(context)
	mac.Write(plain)
	return mac.Sum(nil)[:Overhead]
}

func (s siv) open(sealed, context []byte) ([]byte, bool) {
	if len(sealed) < Overhead {
		return nil, false
	}
	plain := make([]byte, len(sealed)-Overhead)
	cipher.NewCTR(s.block, sealed[:Overhead]).XORKeyStream(plain, sealed[Overhead:])
	return plain, hmac.Equal(sealed[:Overhead], s.tag(plain, context))
}
