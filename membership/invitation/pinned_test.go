package invitation

import (
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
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
	opens := func(line string) bool {
		b, _ := hex.DecodeString(line)
		got, err := s.open(b)
		return err == nil && got.File == g.File && slices.Equal(got.Keys, g.Keys)
	}
	// Each seal is random, so a sample that still opens is kept.
	previous, _ := os.ReadFile(pinned.CurrentFile("grant.txt"))
	current := strings.TrimSpace(string(previous))
	if !opens(current) {
		current = hex.EncodeToString(sealed)
	}
	for _, line := range pinned.Samples(t, "grant.txt", []string{current}) {
		if !opens(line) {
			t.Errorf("the sealed grant %s cannot be opened; %s", line, pinned.Advice)
		}
	}
}
