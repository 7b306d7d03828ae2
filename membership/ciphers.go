package membership

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"

	"haven/config/key"
)

// ciphers are derived from one cluster key, for the frames and messages from one daemon to one node.
type ciphers struct {
	// common comes from the witness key. It makes tags, and encrypts what goes to or comes from a witness.
	common cipher.AEAD
	// private comes from the node key; nil without one. It makes proofs, and encrypts messages between two
	// holders of that key. It depends on the receiver, so a relay cannot pass a frame to another node.
	private cipher.AEAD
}

func newCiphers(k key.Key, id instance, from, to string) ciphers {
	sender := string(appendName(id[:], from))
	c := ciphers{common: newGCM(k.Witness().Derive("frames of " + sender))}
	if !k.IsWitness() {
		c.private = newGCM(k.Derive("proofs of " + sender + to))
	}
	return c
}

func newGCM(secret []byte) cipher.AEAD {
	block, err := aes.NewCipher(secret)
	if err != nil {
		panic("membership: a derived key is an AES-256 key: " + err.Error())
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic("membership: AES has GCM: " + err.Error())
	}
	return aead
}

// frameNonce sets nonce to the frame's sequence number.
func frameNonce(nonce *[12]byte, signed []byte) {
	clear(nonce[:4])
	copy(nonce[4:], signed[4+instanceSize:fixedHeaderSize])
}

// transferNonce differs from the nonce of every frame, which begins with 0.
func transferNonce(id uint64) []byte { return binary.BigEndian.AppendUint64([]byte{1, 0, 0, 0}, id) }
