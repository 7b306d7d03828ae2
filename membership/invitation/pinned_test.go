package invitation

import (
	"encoding/hex"
	"fmt"
	"testing"

	"haven/config/key"
	"haven/test/repository/pinned"
)

// The messages and the secrets of a join.
func TestPinned(t *testing.T) {
	g := grant{Keys: key.Keys{key.FromSecret([key.Size]byte{1})}, File: "cluster = 'office'"}
	pinned.JSON(t, map[string]any{"welcome": welcome{}, "candidate": candidate{}, "validation": validation{}, "consent": consent{},
		"admission": admission{}, "grant": g})

	s := &session{token: normalizeToken("abcd-efgh"), channelBinding: []byte("connection")}
	pinned.Lines(t, "secrets.txt", []string{fmt.Sprint("format ", format),
		fmt.Sprintf("guest %x, probe %x", s.secret(guestProof), s.secret(guestProbe)),
		fmt.Sprintf("host %x, probe %x", s.secret(hostProof), s.secret(hostProbe))})

	sealed, err := s.seal(g)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range pinned.Samples(t, "grant.txt", []string{hex.EncodeToString(sealed)}) {
		b, _ := hex.DecodeString(line)
		if got, err := s.open(b); err != nil || got.File != g.File || got.Keys[0] != g.Keys[0] {
			t.Errorf("a sealed grant gives %v, %v", got, err)
		}
	}
}
