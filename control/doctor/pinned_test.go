package doctor

import (
	"testing"

	"haven/test/repository/pinned"
)

// The facts that daemons exchange.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"port": portState{}})
}
