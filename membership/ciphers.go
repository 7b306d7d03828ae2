package membership

import (
	"encoding/binary"
	"slices"

	"github.com/tink-crypto/tink-go/v2/daead/subtle"

	"haven/config/key"
)

// ciphers are derived from one cluster key, for the frames and messages to one node.
//
// The ciphers do not depend on the content of a frame, so a receiver derives them once. Otherwise each forged frame
// would cost a key derivation. A rate limit would not help, because only the tag distinguishes a peer that has
// restarted from a forger.
type ciphers struct {
	// common comes from the witness key. It makes tags, and encrypts what goes to or comes from a witness.
	common *siv
	// private comes from the node key; it is nil on a machine without that key. This cipher makes proofs, and encrypts
	// messages between two holders of that key. It depends on the receiver, so a relay cannot pass a frame to another
	// node.
	private *siv
}

func newCiphers(k key.Key, to string) ciphers {
	c := ciphers{common: newSIV(k.Witness(), "frames")}
	if !k.IsWitness() {
		c.private = newSIV(k, "proofs for "+to)
	}
	return c
}

// siv is AES-256-SIV (RFC 5297), which needs no nonce. No source of nonces is safe in a virtual machine that is
// reverted to a memory snapshot: counters and clocks go back, and the kernel repeats its random numbers unless the
// hypervisor reports the revert. With SIV, a repetition reveals only that the same input was sealed twice.
type siv struct{ cipher *subtle.AESSIV }

func newSIV(k key.Key, purpose string) *siv {
	cipher, err := subtle.NewAESSIV(slices.Concat(k.Derive("CMAC of "+purpose), k.Derive("CTR of "+purpose)))
	if err != nil {
		panic("membership: two derived keys are an AES-SIV key: " + err.Error())
	}
	return &siv{cipher}
}

// seal encrypts plain, and authenticates it together with associated.
func (s *siv) seal(plain, associated []byte) []byte {
	sealed, err := s.cipher.EncryptDeterministically(plain, associated)
	if err != nil {
		panic("membership: AES-SIV takes any message that fits into memory: " + err.Error())
	}
	return sealed
}

// appendTag appends the authentication tag of b to b.
func (s *siv) appendTag(b []byte) []byte { return append(b, s.seal(nil, b)...) }

// verify reports whether tag is the authentication tag of signed.
func (s *siv) verify(signed, tag []byte) bool {
	_, ok := s.open(tag, signed)
	return ok
}

// open undoes seal, into a new slice.
func (s *siv) open(sealed, associated []byte) (plain []byte, ok bool) {
	plain, err := s.cipher.DecryptDeterministically(sealed, associated)
	return plain, err == nil
}

// messageContext returns the associated data of a message. The data binds the ciphertext to the sending daemon, and
// gives equal messages different ciphertexts. The data never begins like a frame, so no ciphertext can serve as the tag
// of a frame.
func messageContext(from string, daemon instance, id uint64) []byte {
	const prefix = "message"
	b := make([]byte, 0, len(prefix)+instanceSize+messageIDSize+len(from))
	b = append(b, prefix...)
	b = append(b, daemon[:]...)
	b = binary.BigEndian.AppendUint64(b, id)
	return append(b, from...)
}
