package membership

import (
	"encoding/binary"
	"slices"

	"github.com/tink-crypto/tink-go/v2/daead/subtle"

	"haven/config/key"
)

// ciphers are derived from one cluster key, for the frames and messages from one daemon to one node.
type ciphers struct {
	// common comes from the witness key. It makes tags, and encrypts what goes to or comes from a witness.
	common *siv
	// private comes from the node key; nil without one. It makes proofs, and encrypts messages between two
	// holders of that key. It depends on the receiver, so a relay cannot pass a frame to another node.
	private *siv
}

func newCiphers(k key.Key, id instance, from, to string) ciphers {
	sender := string(appendName(id[:], from))
	c := ciphers{common: newSIV(k.Witness(), "frames of "+sender)}
	if !k.IsWitness() {
		c.private = newSIV(k, "proofs of "+sender+to)
	}
	return c
}

// siv is AES-256-SIV (RFC 5297), which needs no nonce. No source of nonces is safe in a virtual machine that is
// reverted to a memory snapshot: counters and clocks go back, and the kernel repeats its random numbers unless
// the hypervisor tells it of the revert. With SIV, a repetition reveals only that the same input was sealed twice.
type siv struct{ cipher *subtle.AESSIV }

func newSIV(k key.Key, purpose string) *siv {
	cipher, err := subtle.NewAESSIV(slices.Concat(k.Derive("CMAC of "+purpose), k.Derive("CTR of "+purpose)))
	if err != nil {
		panic("membership: two derived keys are an AES-SIV key: " + err.Error())
	}
	return &siv{cipher}
}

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
	_, err := s.cipher.DecryptDeterministically(tag, signed)
	return err == nil
}

// encrypt returns the ciphertext of a message. The id makes that of equal messages differ.
func (s *siv) encrypt(id uint64, plain []byte) []byte {
	return s.seal(plain, binary.BigEndian.AppendUint64(nil, id))
}

// decrypt undoes encrypt, into a new slice.
func (s *siv) decrypt(id uint64, ciphertext []byte) (plain []byte, ok bool) {
	plain, err := s.cipher.DecryptDeterministically(ciphertext, binary.BigEndian.AppendUint64(nil, id))
	return plain, err == nil
}
