package protocol

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"

	"haven/cluster/api"
)

// A witness keeps the log without being able to read or write it (docs/internals/log.md). The nodes' own
// logs are plain. They seal whatever they send to a witness, and open what it hands back.

// Sealer encrypts and authenticates with a key that only nodes have. A text opens only with the context
// that it was sealed with. Seal is deterministic, so another result means another key.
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
	After    api.Position `json:"a"`           // the entry before the first
	Entries  SealedList   `json:"e,omitempty"`
}

// SealedList has sealed texts. In JSON it is one string of words in base64, so that it passes DecodeWitnessPacket.
type SealedList [][]byte

// minSealedWord is less than the length of any of these words. It bounds the memory that a list takes.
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
