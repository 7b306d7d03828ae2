package startup

import (
	"testing"

	"haven/config/key"
	"haven/test/repository/pinned"
)

// What one daemon leaves for the next.
func TestPinned(t *testing.T) {
	keys := key.Keys{key.FromSecret([key.Size]byte{1})}
	pinned.JSON(t, map[string]any{"predecessor": predecessor{Keys: keys}})
}
