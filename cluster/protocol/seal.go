package protocol

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"

	"haven/cluster/api"
)

// A witness stores the log without being able to read or forge entries (docs/internals/log.md). The nodes' own logs are
// not encrypted. The nodes seal whatever they send to a witness, and open what the witness hands back.

// Sealer encrypts and authenticates with a key that only nodes have. A text opens only with the context that it was
// sealed with. Seal is deterministic, so a different result for the same input shows that the key has changed.
type Sealer interface {
	Seal(plain, context []byte) ([]byte, error)
	Open(sealed, context []byte) ([]byte, error)
}

// KeyMark names the key that a Sealer uses now; see NodeStatus.SealedWith. It is empty if the Sealer cannot seal.
func KeyMark(s Sealer) string {
	mark, _ := s.Seal(nil, []byte("key"))
	return hex.EncodeToString(mark[:min(len(mark), 6)])
}

// Handover is a witness's log, for a node whose log is behind. A witness is never elected, so this is how its
// entries reach the next coordinator.
type Handover struct {
	Snapshot []byte       `json:"s,omitempty"` // sealed; only if the node needs entries that are compacted
	After    api.Position `json:"a"`           // the entry that precedes Entries
	Entries  SealedList   `json:"e,omitempty"`
}

// SealedList is a list of sealed texts. Its JSON form is one string of base64 words, because DecodeWitnessPacket refuses
// long arrays.
type SealedList [][]byte

// minSealedWord is a lower bound of the length of a word in a SealedList. Refusing shorter words bounds the memory that a
// decoded list takes.
const minSealedWord = 16

// MarshalText implements encoding.TextMarshaler.
func (l SealedList) MarshalText() (text []byte, _ error) {
	for _, sealed := range l {
		text = append(base64.StdEncoding.AppendEncode(text, sealed), ' ')
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *SealedList) UnmarshalText(text []byte) error {
	for word := range bytes.FieldsSeq(text) {
		sealed, err := base64.StdEncoding.AppendDecode(nil, word)
		if err != nil || len(word) < minSealedWord {
			return errors.New("an entry is not sealed")
		}
		*l = append(*l, sealed)
	}
	return nil
}
