package reservation

import (
	"testing"

	"haven/test/repository/pinned"
)

// The other nodes read the key from the disk.
func TestPinned(t *testing.T) {
	pinned.Lines(t, "key.txt", []string{newKey("origin", 7, "n1").String()})
}
