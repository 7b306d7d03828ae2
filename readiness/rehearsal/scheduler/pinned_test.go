package scheduler

import (
	"testing"

	"haven/test/repository/pinned"
)

// A call between daemons, and a file that the next daemon reads.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"request": request{}, "record": record{}})
}
