package key

import (
	"fmt"
	"testing"

	"haven/test/repository/pinned"
)

// A key file gives the same keys, and they give the same secrets.
func TestPinned(t *testing.T) {
	var today []string
	for _, path := range pinned.Files(t, "*.key") {
		keys, err := Parse(pinned.Read(t, path))
		if err != nil {
			t.Fatal(err)
		}
		sealed, _ := NewRing(keys).Seal([]byte("text"), []byte("context")) // a witness cannot
		today = append(today, fmt.Sprintf("%s: witness %t, IDs %s, for a witness %q, derives %.8x, seals %x.",
			pinned.Name(path), keys.IsWitness(), keys.IDs(), keys.Witness().Text(), keys[0].Derive("purpose"), sealed))
	}
	pinned.Lines(t, "meaning.txt", today)
}
