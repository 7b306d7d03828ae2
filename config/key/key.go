// Package key holds the cluster's secrets: the node key, and the witness key that is derived from it.
//
// Whoever has the node key can act as a node. The witness key is enough to take part in the cluster and to vote, but
// not to read or forge what nodes tell each other or seal. Nobody can compute the node key from the witness key.
package key

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// Size of a key in bytes: AES-256.
const Size = 32

// witnessPrefix precedes a witness key in a key file.
const witnessPrefix = "witness "

// Key is a node key or a witness key. Keys can be compared with ==. Printing one shows only its ID; in JSON a key is
// written as the secret, as in a key file.
type Key struct {
	secret  [Size]byte
	witness bool
}

// New returns a random node key.
func New() Key {
	var k Key
	rand.Read(k.secret[:])
	return k
}

// FromSecret returns the node key with these bytes.
func FromSecret(secret [Size]byte) Key { return Key{secret: secret} }

// IsWitness reports whether k is a witness key.
func (k Key) IsWitness() bool { return k.witness }

// Witness returns the witness key that belongs to k; of a witness key, that is k itself.
func (k Key) Witness() Key {
	if k.witness {
		return k
	}
	return Key{secret: [Size]byte(k.Derive("witness key")), witness: true}
}

// Derive returns Size secret bytes for one purpose (HKDF-SHA256, RFC 5869). They reveal nothing about k or
// about the bytes for another purpose. Secrets that witnesses need too are derived from k.Witness().
func (k Key) Derive(purpose string) []byte {
	derived, err := hkdf.Key(sha256.New, k.secret[:], []byte("haven"), purpose, Size)
	if err != nil {
		panic(err) // only for a length that SHA-256 cannot give
	}
	return derived
}

// ID identifies a key without revealing it. A node key and its witness key have the same ID.
type ID string

// idSize is the length of an ID in bytes, before hex encoding.
const idSize = 6

// ID returns the key's identifier.
func (k Key) ID() ID { return ID(hex.EncodeToString(k.Witness().Derive("id")[:idSize])) }

// String returns the ID, so that a key never reaches a log.
func (k Key) String() string { return string(k.ID()) }

func (k Key) appendText(b []byte) []byte {
	if k.witness {
		b = append(b, witnessPrefix...)
	}
	return base64.StdEncoding.AppendEncode(b, k.secret[:])
}

// MarshalText returns the key's line in a key file: the secret.
func (k Key) MarshalText() ([]byte, error) { return k.appendText(nil), nil }

// UnmarshalText reads a line of a key file. Its errors continue "line 3 …", and never quote the text.
func (k *Key) UnmarshalText(line []byte) error {
	line, witness := bytes.CutPrefix(line, []byte(witnessPrefix))
	secret, err := base64.StdEncoding.Strict().DecodeString(string(line))
	switch {
	case err != nil:
		return errors.New("is not base64; a key is the 44 characters that haven key generate writes")
	case len(secret) != Size:
		return fmt.Errorf("has %d bytes; a key has %d", len(secret), Size)
	case [Size]byte(secret) == [Size]byte{}:
		return errors.New("is all zeros, which is not secret; create a key with haven key generate")
	}
	*k = Key{[Size]byte(secret), witness}
	return nil
}

// Keys are the keys of one machine: at least one, and either all node keys or all witness keys. The first
// is used for sending and sealing, and all are accepted: while a key is being replaced, machines hold both.
type Keys []Key

// IsWitness reports whether these are witness keys.
func (ks Keys) IsWitness() bool { return len(ks) > 0 && ks[0].witness }

// Witness returns the witness key of each.
func (ks Keys) Witness() Keys {
	derived := make(Keys, len(ks))
	for i, k := range ks {
		derived[i] = k.Witness()
	}
	return derived
}

// IDs returns the ID of each key, in order.
func (ks Keys) IDs() []ID {
	ids := make([]ID, len(ks))
	for i, k := range ks {
		ids[i] = k.ID()
	}
	return ids
}

// Compatible reports whether machines with these two lists of keys can communicate: each accepts the
// other's primary (first) key.
func Compatible(a, b []ID) bool {
	return len(a) > 0 && len(b) > 0 && slices.Contains(a, b[0]) && slices.Contains(b, a[0])
}
