package instances

import (
	"testing"

	"haven/test/repository/pinned"
)

// A file that the next daemon reads. Package control pins the calls between daemons.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"replaced-files": replacedFile{}})
}
